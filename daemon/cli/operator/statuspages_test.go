package operator

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

// serveView starts a master with the view v, and counts the volumes that it sends. An old master
// ignores the parameters.
func serveView(t *testing.T, v cluster.View, old bool) (address string, sent *atomic.Int64) {
	sent = new(atomic.Int64)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = map[string]bool{"IsLeader": true}
		if r.URL.Path == "/cluster/view" {
			page := v
			if q, paged, _ := summary.ParseParams(r.URL.Query(), func(s string) bool { return s == "true" }); paged && !old {
				page = summary.Of(v, q)
			}
			answer = page
			sent.Add(int64(len(page.Volumes)))
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(srv.Close)
	return strings.TrimPrefix(srv.URL, "http://"), sent
}

// viewOfVolumes has n volumes. The last one lacks its copy.
func viewOfVolumes(n int) cluster.View {
	v := clitest.SampleView("m:1")
	v.Volumes, v.Problems = nil, nil
	for id := volume.ID(1); int(id) <= n; id++ {
		h := volume.Holder{Node: "n1", Copy: 1}
		if int(id) == n {
			h.Node = "n2"
		}
		v.Volumes = append(v.Volumes, cluster.ViewVolume{Entry: volume.Entry{Volume: id, Epoch: 1, State: volume.StateFull, InSync: []volume.Holder{h}},
			Copies: []cluster.ViewCopy{{Node: h.Node, InSync: true, Report: &volume.CopyReport{Copy: 1, Files: 2}}}})
	}
	v.Judge()
	return v
}

func TestStatusFetchesOnlyTheVolumesThatItShows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args, says string
		volumes    int64
		exit       int
	}{
		{"", "20, 19 of 20 copies available", 0, 0},
		{"--whole", "not whole: volume 20 has 0 of 1 copy available", 1, command.ExitProblems},
		{"--whole --limit 2", "not whole: 1 volume not listed here lacks", 2, command.ExitProblems},
		{"--limit 3 --after 5", "3 of 20 volumes; for the next ones, repeat this with --after 8", 3, 0},
		{"--with-problems", "\n20  ", 1, 0},
		{"--volume 4,7 --collection=", "\n7  ", 2, 0},
		{"--json --limit 0", `"matches": 20`, 0, 0},
		{"--volumes", "\n19  ", 20, 0},
		{"--limit -1", "", 0, command.ExitUsage},
		{"--volume x", "", 0, command.ExitUsage},
	} {
		var outputs []string
		for _, old := range []bool{false, true} {
			address, sent := serveView(t, viewOfVolumes(20), old)
			out, _, err := clitest.RunCommand(t, newStatusCommand(), append(strings.Fields(c.args), "-m", address)...)
			if command.ExitCode(err) != c.exit || !strings.Contains(out, c.says) || !old && sent.Load() != c.volumes {
				t.Errorf("%q: %d volumes were sent; %v\n%s", c.args, sent.Load(), err, out)
			}
			outputs = append(outputs, out)
		}
		if c.exit != command.ExitUsage && outputs[0] != outputs[1] {
			t.Errorf("%q prints\n%s\nbut with an older master\n%s", c.args, outputs[0], outputs[1])
		}
	}
}

func TestTheJSONOfStatusIsCompleteBeyondTheFirstPage(t *testing.T) {
	t.Parallel()
	v := viewOfVolumes(firstPage + 1)
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityError, What: "a node is down"}}
	address, _ := serveView(t, v, false)
	out, _, err := clitest.RunCommand(t, newStatusCommand(), "--json", "-m", address)
	if n := strings.Count(out, `"entry"`); n != firstPage+1 || strings.Contains(out, `"summary"`) || command.ExitCode(err) != command.ExitProblems {
		t.Errorf("%d volumes; %v", n, err)
	}
}
