package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// A server may bring copies whose volumes were already adopted, or deleted again. They go
// to aside/, because a SeaweedFS that gets the directories back would take them for
// replicas. Files that only they have are listed, but not served.
func TestFilesThatComeLateGoAside(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		dirs := []string{daemontest.TempDir(t), daemontest.TempDir(t), daemontest.TempDir(t)}
		one, two := seaweedFile{key: 1, at: 10, data: "one"}, seaweedFile{key: 2, at: 20, data: "two"}
		three := seaweedFile{key: 3, at: 30, data: "three"}
		seaweedVolume(t, dirs[0], 61, 0, one, two, three)
		seaweedVolume(t, dirs[0], 63, 0, one)
		inCollection(t, dirs[0], "63")
		c := daemontest.Start(t, 3, func(i int, cfg *config.Config) { cfg.Volume.Disks = []config.Disk{{Path: dirs[i], Max: 60}} })
		c.Await("volumes 61 and 63 are adopted", func() error {
			v, err := c.View()
			for _, id := range []volume.ID{61, 63} {
				if err == nil {
					err = adoptedWhole(v, id)
				}
			}
			return err
		})
		do := func(n *daemontest.Node, method, fid string, body []byte, want int) {
			t.Helper()
			if status, answer, err := n.Do(method, "/"+fid, body); err != nil || status != want {
				t.Fatalf("%s /%s: %d %s %v", method, fid, status, answer, err)
			}
		}
		do(c.Nodes[0], http.MethodPut, fidOf(61, 1), []byte("another"), http.StatusCreated)
		do(c.Nodes[0], http.MethodDelete, fidOf(61, 2), nil, http.StatusAccepted)
		if status, body, err := c.Nodes[0].Master(http.MethodGet, "/col/delete?collection=pics"); err != nil || status >= 300 {
			t.Fatalf("%d %s %v", status, body, err)
		}

		c.Expect(warnings.ForeignSurplus...)
		c.Nodes[1].Kill()
		for _, id := range []volume.ID{61, 63} {
			seaweedVolume(t, dirs[1], id, 0, one, two, three, seaweedFile{key: 4, at: 40, data: "only here"})
		}
		inCollection(t, dirs[1], "63")
		c.Nodes[1].Start()
		c.AwaitView("nothing is left over", func(v cluster.View) error {
			if left, _ := filepath.Glob(filepath.Join(dirs[1], "*6[13].dat")); len(left) > 0 || len(v.LeftOvers) > 0 {
				return fmt.Errorf("%v %+v", left, v.LeftOvers)
			}
			if !slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return strings.Contains(p.What, "files that exist nowhere else") }) {
				return fmt.Errorf("nothing is said of them: %+v", v.Problems)
			}
			return nil
		})
		lists, _ := filepath.Glob(filepath.Join(dirs[1], "aside", "*", "only-here.txt"))
		if len(lists) != 1 {
			t.Fatal(lists)
		}
		if b, err := os.ReadFile(lists[0]); err != nil || !strings.HasPrefix(string(b), fidOf(61, 4)+"\t9\t") || strings.Count(string(b), "\n") != 1 {
			t.Errorf("%s %v", b, err)
		}
		for _, n := range c.Nodes {
			wantRead(t, n, fidOf(61, 1), "another")
			wantRead(t, n, fidOf(61, 2), "")
			wantRead(t, n, fidOf(61, 3), "three")
			wantRead(t, n, fidOf(63, 1), "")
		}
	})
}

// inCollection moves the files of a volume from seaweedVolume to collection pics.
func inCollection(t *testing.T, dir, id string) {
	t.Helper()
	for _, ext := range []string{".dat", ".idx"} {
		if err := os.Rename(filepath.Join(dir, id+ext), filepath.Join(dir, "pics_"+id+ext)); err != nil {
			t.Fatal(err)
		}
	}
}
