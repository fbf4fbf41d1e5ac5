package leader_test

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/volume"
)

// metrics returns what the leader exports, by name and label values.
func (l *lab) metrics() map[string]float64 {
	l.t.Helper()
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(l.current().Collectors()...)
	families, err := reg.Gather()
	if err != nil {
		l.t.Fatal(err)
	}
	all := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, label := range m.GetLabel() {
				name += " " + label.GetValue()
			}
			all[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return all
}

// What the leader counts is what weedd status shows.
func TestMetricsAreTheViewInNumbers(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c", "d")
		l.repairSoon()
		had := len(l.on("c"))
		check := func(when string, missing, repaired int) {
			t.Helper()
			time.Sleep(5 * time.Second) // the leader counts only at intervals
			v := l.view()
			want := map[string]float64{
				"weedd_master_copies_missing": float64(missing), "weedd_master_volumes_degraded": float64(missing),
				"weedd_master_repairs_total done": float64(repaired), "weedd_master_repairs_total failed": 0,
				"weedd_master_volumes": float64(len(v.Volumes)), "weedd_master_volumes_writable": 0, "weedd_master_volumes_unavailable": 0,
				"weedd_master_problems error": 0, "weedd_master_problems warn": 0, "weedd_master_problems info": 0,
				"weedd_master_nodes ready": 0, "weedd_master_nodes away": 0,
			}
			for _, p := range v.Problems {
				want["weedd_master_problems "+p.Severity]++
			}
			for _, n := range v.Nodes {
				want["weedd_master_nodes "+n.State()]++
			}
			for _, vol := range v.Volumes {
				if vol.Entry.State == volume.StateOpen {
					want["weedd_master_volumes_writable"]++
				}
				if n, _ := vol.Available(); n == 0 {
					want["weedd_master_volumes_unavailable"]++
				}
			}
			got := l.metrics()
			for name, n := range want {
				if value, ok := got[name]; !ok || value != n {
					t.Errorf("%s: %s is %v, want %v", when, name, value, n)
				}
			}
		}
		check("all is well", 0, 0)
		l.kill("c")
		check("a node is away", had, 0)
		if l.metrics()["weedd_master_problems "+cluster.SeverityError] == 0 {
			t.Error("it is no problem")
		}
		l.within(3*time.Minute, "every volume is whole elsewhere", func() bool { return l.whole("c") })
		check("its copies were made anew", 0, had)
		l.server("a").mu.Lock()
		l.server("a").broken = true
		l.server("a").mu.Unlock()
		l.kill("b")
		time.Sleep(2 * shortWait)
		if l.metrics()["weedd_master_repairs_total failed"] == 0 {
			t.Error("no copy has failed on a node that can make none")
		}
		l.kill("a")
		l.kill("d")
		time.Sleep(5 * time.Second)
		if got := l.metrics()["weedd_master_volumes_unavailable"]; got != float64(len(l.cat().Volumes())) {
			t.Errorf("all nodes are away, and %v volumes unavailable", got)
		}
	})
}
