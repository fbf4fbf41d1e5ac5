package daemontest_test

import (
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// addServer starts a volume server with a disk of that size.
func (a *application) addServer(size int64) {
	a.c.DiskSize = size
	a.c.Add(a.nodes, func(_ int, cfg *config.Config) { cfg.Roles, cfg.Volume.Disks[0].Max = cluster.RoleVolume, 0 })
}

// fillDisks stores objects until they are refused. By then each disk must have less than four volumes beside its
// minimum: the room for a compaction, and what is too little for a move.
func (a *application) fillDisks() {
	a.t.Helper()
	a.fill()
	a.awaitProblem("uploads-refused", "")
	for _, n := range a.c.Running() {
		space, _ := n.Disk.Space("/")
		if space.Free > a.c.MinFree*9/8+4*scaledDisk/16 {
			a.t.Errorf("uploads are refused, and %s has %s free", n.Config.Address, cluster.Bytes(space.Free))
		}
	}
}

func TestUploadsGoOnWhenAFullStoreGetsAnotherDisk(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		a := smallDisks{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byS3, writers: 2}.start(t)
		a.fillDisks()
		a.addServer(scaledDisk)
		a.awaitUpload()
		a.fillDisks()
		a.checkObjects()
	})
}

// All that the old disk had is rebuilt on the new one, and the other two are still full.
func TestUploadsGoOnWhenAFullDiskIsReplacedByALargerOne(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := smallDisks{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byNewID, writers: 1}
		a := d.start(t, func(_ int, cfg *config.Config) { cfg.Master.Balance = config.Hours{Off: true} })
		a.fillDisks()
		a.c.Expect(warnings.Died...)
		old := a.c.Nodes[2]
		old.Kill()
		a.addServer(3 * scaledDisk / 2)
		a.c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: string(old.Self.ID)}})
		a.nodes = 2 // clients use the first
		a.awaitUpload()
		a.fillDisks()
		a.checkObjects()
	})
}
