package metadb

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/consensus"
)

// slowMachine needs a time for each command.
type slowMachine struct {
	machine
	each time.Duration
}

func (m slowMachine) Apply(index uint64, at time.Time, entry []byte) any {
	time.Sleep(m.each)
	return m.machine.Apply(index, at, entry)
}

// restartSlowly starts a member again with a slowMachine. Its rows are lost, so it applies the whole log.
func (m *member) restartSlowly(each time.Duration, onStuck func(error)) {
	m.t.Helper()
	must(m.t, m.Close())
	var err error
	m.Group, err = consensus.Open(consensus.Options{
		Dir: m.dir, Advertise: m.addr, Listener: m.network.listen(m.addr), Log: quiet, OnStuck: onStuck,
		OpenMachine: func(dir string) (_ consensus.DiskMachine, err error) {
			m.db, err = open(m.disk, dir, UsualCaches, quiet)
			return slowMachine{machine{m.db}, each}, err
		},
	})
	must(m.t, err)
}

func TestALongReplayIsNoHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(network).newLeader(t)
		a.put(4)
		var stuck atomic.Bool
		a.restartSlowly(6*time.Second, func(error) { stuck.Store(true) })
		a.awaitLeading()
		a.expectObjects(4)
		if stuck.Load() {
			t.Error("the member was reported as stuck")
		}
	})
}

func TestMemberReopensAfterItsCloseHasTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(network).newLeader(t)
		a.restartSlowly(time.Minute, nil)
		time.Sleep(5 * time.Second)
		if a.Close() == nil {
			t.Fatal("Close did not have to wait")
		}
		time.Sleep(time.Minute)
		a.start()
		a.awaitLeading()
		a.put(1)
		a.expectObjects(1)
	})
}
