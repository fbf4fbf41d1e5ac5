package leader

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

func TestWhatIsWrongWithShards(t *testing.T) {
	t.Parallel()
	on := func(node volume.NodeID, s volume.Shards) placement.Stray {
		s.Data, s.Parity = 10, 4
		return placement.Stray{Node: node, Report: &volume.CopyReport{Volume: 41, Shards: s}}
	}
	for name, c := range map[string]struct {
		strays   []placement.Stray
		severity string
		says     string
	}{
		"all are there":       {[]placement.Stray{on("a", volume.Shards{Here: 0x00ff}), on("b", volume.Shards{Here: 0x3f00})}, "", ""},
		"some are missing":    {[]placement.Stray{on("a", volume.Shards{Here: 0x00ff}), on("b", volume.Shards{Here: 0x0f00})}, cluster.SeverityWarn, "2 of its 14 shards are missing ([12 13]): its files are read from the other shards, and it can survive the loss of 2 more"},
		"too many":            {[]placement.Stray{on("a", volume.Shards{Here: 0x00ff})}, cluster.SeverityError, "cannot be read until 10"},
		"with a node away":    {[]placement.Stray{on("a", volume.Shards{Here: 0x00ff}), on("away", volume.Shards{Here: 0x3f00})}, cluster.SeverityError, "cannot be read until 10"},
		"two encodings":       {[]placement.Stray{on("a", volume.Shards{Here: 0x3fff, Run: 1}), on("b", volume.Shards{Here: 1, Run: 2})}, cluster.SeverityError, "a different encoding"},
		"not all deletions":   {[]placement.Stray{on("a", volume.Shards{Here: 0x00ff, Deleted: 5}), on("b", volume.Shards{Here: 0x3f00})}, cluster.SeverityWarn, "do not give their disks back"},
		"another foreign one": {[]placement.Stray{{Node: "a", Report: &volume.CopyReport{Volume: 41}}}, "", ""},
	} {
		got := foreignShardProblems(c.strays, map[volume.NodeID]bool{"a": true, "b": true}, placement.Settings{})
		switch {
		case c.says == "" && len(got) > 0:
			t.Errorf("%s: %v", name, got)
		case c.says != "" && (len(got) != 1 || got[0].Severity != c.severity || !strings.Contains(got[0].What, c.says)):
			t.Errorf("%s: %v", name, got)
		}
	}
}
