//go:build e2e

package main

import (
	"regexp"
	"strings"
	"testing"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
)

// Every ratio is of two series that there are, so that none is left out in silence.
func TestReport(t *testing.T) {
	t.Parallel()
	o := options{size: 1024, rounds: 1, old: "weedd", peers: peers{{"other", "{http} {master}"}, {"files", "{http}"}}, only: regexp.MustCompile("")}
	var small, large []*turn
	for _, s := range choose(o) {
		for _, n := range s.connections {
			one := &turn{series: s, connections: n, runs: []result{{rate: 2, cpu: time.Millisecond, latency: hdr.New(1, 10, 3)}}}
			if s.size == 0 {
				small = append(small, one)
			} else {
				large = append(large, one)
			}
		}
	}
	var copied []*turn
	for _, c := range chooseCopies(o) {
		c.cp.runs, c.backup.runs, c.restore.runs = []result{{rate: 10}}, []result{{rate: 9, memory: 20 * mib}}, []result{{rate: 6, memory: 129 * mib}}
		copied = append(copied, c.all()...)
	}
	rep := newReport(o, &measured{small: small, half: small, large: large, copied: copied})
	named := map[string]bool{}
	for _, r := range rep.Ratios {
		named[r.Name] = true
	}
	for _, q := range ratios {
		if name := q.of(small[0], small[0]).Name; !named[name] {
			t.Errorf("%s is not reported", name)
		}
	}
	for work := range against {
		if !named[work+" weedd / "+work+" other"] {
			t.Errorf("%s is not compared with the other server", work)
		}
	}
	var out strings.Builder
	if err := rep.print(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"GET weedd / GET old", "GET 4M weedd / GET 4M files", "1.10 missed", "0.70 reached", "s/GiB", "0.70 missed", "128 reached", "128 missed"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in the report:\n%s", want, out.String())
		}
	}
}
