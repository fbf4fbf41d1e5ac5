//go:build e2e

package drill

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"weedd/cluster"
)

// This file follows the advice for a master of an earlier cluster.

// returnToSurvivor follows "A master has survived" of EMERGENCIES.md. The status then advises weedd recover.
func (a advice) returnToSurvivor() bool {
	survivor, _ := a.subject()
	isMember := func(h *host) bool { return h.dataFile("cluster-id") == a.view.ClusterID }
	if survivor == nil || !slices.ContainsFunc(a.present(), isMember) { // the advice for another survivor came first
		return false
	}
	a.journal.note("give up the new cluster to follow: %s", describe(a.ViewProblem))
	a.blame(stopped | stateLost)
	members := slices.DeleteFunc(a.present(), func(h *host) bool { return !isMember(h) })
	for _, h := range members {
		h.stop()
	}
	for _, h := range members {
		h.leaveCluster()
		a.must(os.RemoveAll(h.metadataDir()))
		h.start()
	}
	a.sleep(noticeTime)
	own, _ := a.operator.statusAt([]string{survivor.masterAddr()})
	if slices.ContainsFunc(own.Problems, func(p cluster.ViewProblem) bool { return p.Command == "weedd takeover" }) {
		a.restartWith(survivor, (*host).leaveCluster)
	}
	return true
}

// emptyMasters gives up masters that were restored from before a takeover. The status then advises another one.
func (a advice) emptyMasters() bool {
	a.journal.note("empty the masters' data directories to follow: %s", describe(a.ViewProblem))
	a.blame(stopped | stateLost)
	for _, h := range a.masters() {
		h.stop()
	}
	for _, h := range a.masters() {
		h.emptyDataDir()
		h.noteMetadataLost()
		h.start()
	}
	a.files.assess()
	return true
}

// leaveCluster removes from a stopped host what makes it a member.
func (h *host) leaveCluster() {
	h.reap()
	h.w.must(errors.Join(os.RemoveAll(h.raftDir()), h.root.Remove(filepath.Join(h.dataDir(), "cluster-id")), h.root.SyncDir(h.dataDir())))
}
