package leader_test

import (
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestNoCopyIsCalledUnneededWhileItsVolumeLacksOneInSync(t *testing.T) {
	in(t, func(t *testing.T) {
		l, lost := withLostVolume(t)
		spec := l.entryOf(lost.Volume).Spec
		l.server(l.view().Disks.Members()[0].Node).set(volume.CopyReport{Volume: lost.Volume, Spec: spec, Copy: 77, State: volume.CopyHealthy, Epoch: 1, Files: 1, Size: 500})
		l.sees("the copy is to be promoted, and kept", func(all []cluster.ViewProblem) bool {
			i := slices.IndexFunc(all, func(p cluster.ViewProblem) bool { return p.Type == "copy-left-over" })
			return advises("weedd promote")(all) && i >= 0 && strings.Contains(all[i].What, "keep it") && !strings.Contains(all[i].What, "no longer needs")
		})
	})
}

// A restart would begin the copy's wait anew.
func TestAFailedCopyWithADamagedRecordIsFirstToBeWaitedFor(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.reportsCopies("a", func(c *volume.CopyReport) { c.State = volume.CopyFailed })
		l.sees("waiting comes first, and no command gives the volume up", func(all []cluster.ViewProblem) bool {
			return slices.ContainsFunc(all, func(p cluster.ViewProblem) bool {
				return p.Type == "volume-unreadable" && p.Command == "" && strings.HasPrefix(p.First, "if a damaged record is the cause, wait without a restart")
			})
		})
	})
}
