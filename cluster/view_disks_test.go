package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Advice that is reworded at its source would reach a host with disks unchanged.
func TestAdviceForDisksReplacesWhatIsSaid(t *testing.T) {
	t.Parallel()
	joinOfLiterals := regexp.MustCompile(`" ?\+\s+"`)
	var sources strings.Builder
	for _, pattern := range []string{"leader/*.go", "view_s3.go", "placement/shards_waits.go", "../daemon/s3/metadata/metarole/*.go"} {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(name, "_test.go") {
				sources.Write(joinOfLiterals.ReplaceAll(text, nil))
			}
		}
	}
	for i := 0; i < len(adviceForDisks); i += 2 {
		if !strings.Contains(sources.String(), adviceForDisks[i]) {
			t.Errorf("nothing says %q any more", adviceForDisks[i])
		}
	}
}

func TestDiskWording(t *testing.T) {
	t.Parallel()
	v := View{Disks: &HostDisks{Disks: []HostDisk{{Path: "/mnt/a b", Node: "a", Name: "disk-a"}}},
		Masters: []ViewMaster{{ID: "a", Address: "[::1]:9402"}}, Nodes: []ViewNode{{}}}
	v.Nodes[0].ID, v.Nodes[0].URL = "a", "[::1]:9403"
	for text, want := range map[string]string{
		"master [::1]:9402 is behind":                          "the master on /mnt/a b is behind",
		"stop [::1]:9402, and run weedd recover --names there": "stop weedd, and run weedd recover --disk '/mnt/a b' --names there",
		"or free space, raise a disk's max, or undo a drain":   "or free space, or undo a drain",
		"free space, or add a disk or a volume server":         "free space, or add a disk with weedd disk add",
	} {
		if got := v.DiskWording().Replace(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
