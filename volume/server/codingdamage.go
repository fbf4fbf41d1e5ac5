package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

const (
	// codingSpoiled is the longest pause before a step is retried that damaged shards have
	// ended. The leader has the volume rewritten long before, if it can.
	codingSpoiled = time.Hour
	// lostNamed is how many lost files a report names.
	lostNamed = 50
)

// spoiled reports whether err says that too few shards could be read because some are damaged.
func spoiled(err error) bool {
	return errors.Is(err, volume.ErrUnavailable) && errors.Is(err, volume.ErrCorrupt)
}

// codingPauseAfter returns how long to wait after a step has ended with err for the nth time.
func codingPauseAfter(err error, n int) time.Duration {
	most := codingMost
	switch {
	case spoiled(err):
		most = codingSpoiled
	case waits(err):
		most = codingWaits
	}
	return min(codingFirst<<min(n, 20), most)
}

// hasBadShard reports whether a copy has a block of a shard that could not be repaired.
func (c *scrubs) hasBadShard(rep volume.CopyReport) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.bad[rep.Volume]; b.copy == rep.Copy && b.generation == rep.Generation {
		for at := range b.at {
			if slices.ContainsFunc(volume.ShardNames(rep.Shards.Here), func(i int) bool { return at.File == fmt.Sprintf(".ec%02d", i) }) {
				return true
			}
		}
	}
	return false
}

// reportLost adds to the report of a copy the files that a rewrite has lost.
func reportLost(rep volume.CopyReport, lost []volume.FileID) volume.CopyReport {
	var names []string
	for _, id := range lost[:min(len(lost), lostNamed)] {
		names = append(names, id.String())
	}
	rep.Lost, rep.LostFiles = len(lost), strings.Join(names, " ")
	return rep
}
