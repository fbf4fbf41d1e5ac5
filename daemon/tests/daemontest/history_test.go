package daemontest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/history"
	"weedd/daemon/config/datadir"
	"weedd/daemon/tests/daemontest"
)

// savedHistory returns the points in the file of a node.
func savedHistory(t *testing.T, n *daemontest.Node) history.Points {
	t.Helper()
	text, err := datadir.Unlocked(n.Disk, n.Config.Data).Read(datadir.HistoryFile)
	if err != nil {
		t.Fatal(err)
	}
	points, _ := history.Parse(text, time.Now())
	return points
}

// growthUntil makes up a past that leads to the point last, and would fill the store in 23 more days.
func growthUntil(last history.Point) (past history.Points) {
	for hours := int64(40 * 24); hours >= 0; hours-- {
		grown := last.Usable * hours / (23 * 24)
		at := last.At.Add(-time.Duration(hours) * time.Hour)
		past = append(past, history.Point{At: at, Usable: last.Usable + grown, Bytes: max(last.Bytes-grown, 0)})
	}
	return past
}

func isFullSoon(p cluster.ViewProblem) bool { return p.Type == "full-soon" }

// Only one master has the past at first, in a file that is partly damaged.
func TestEveryMasterWarnsBeforeTheStoreIsFull(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		a := smallDisks{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byS3, writers: 1}.start(t)
		c, objects := a.c, 50
		a.add(objects)
		time.Sleep(2 * time.Minute)
		leader := c.Leader()
		knower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%3]
		saved := savedHistory(t, knower)
		if len(saved) != 1 {
			t.Fatalf("the file has %v", saved)
		}
		first := saved[0]
		if first.Objects != int64(objects) || first.Requests < first.Objects || first.Bytes < a.bytes() {
			t.Fatalf("the first point is %+v", first)
		}

		c.Expect("a part of the history is ignored")
		knower.Stop()
		text := "\x00\x00\n" + growthUntil(first).String()
		if err := datadir.Unlocked(knower.Disk, knower.Config.Data).Write(datadir.HistoryFile, text); err != nil {
			t.Fatal(err)
		}
		knower.Start()
		c.AwaitWhole()
		c.Skip(time.Hour)
		time.Sleep(2 * time.Minute)
		warning := c.AwaitProblemOfType("full-soon")
		if !strings.Contains(warning.What, "full in about 2") || !strings.Contains(warning.What, " days: ") {
			t.Errorf("the warning is %+v", warning)
		}
		c.AwaitView("the store is healthy", func(v cluster.View) error {
			if !strings.HasPrefix(v.Health(), "healthy, ") {
				return fmt.Errorf("%s: %+v", v.Health(), v.Problems)
			}
			return nil
		})
		for _, n := range c.Nodes {
			_, page, err := n.Master(http.MethodGet, "/ui/index.html")
			if err != nil || !strings.Contains(string(page), "The last 40 days") {
				t.Errorf("the page of %s lacks the history: %v", n.Config.Address, err)
			}
		}

		leader.Stop()
		if got := savedHistory(t, leader); len(got) != 40*24+2 {
			t.Errorf("the leader has saved %d points at its stop", len(got))
		}
		c.AwaitProblemOfType("node-down")
		if got := c.AwaitProblemOfType("full-soon"); got.What != warning.What {
			t.Errorf("after a failover, and without a host: %q, before: %q", got.What, warning.What)
		}
		leader.Start()
		c.AwaitWhole()

		a.addServer(4 * scaledDisk)
		c.AwaitView("more room ends the warning", func(v cluster.View) error {
			if slices.ContainsFunc(v.Problems, isFullSoon) {
				return fmt.Errorf("%+v, with %+v", v.Problems, v.Space)
			}
			return nil
		})
	})
}
