package daemontest_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// inEachCodingStore runs a test with empty stores, and with 85 % of the bytes that the guide promises for each.
func inEachCodingStore(t *testing.T, test func(a *application, bytes int)) {
	t.Parallel()
	stores := []codingStore{{disks: 3}, {disks: 4}, {disks: 6}, {disks: 8}}
	if testing.Short() {
		stores = stores[:1]
	}
	for _, s := range stores {
		t.Run(fmt.Sprint(s.disks, " disks"), func(t *testing.T) {
			inCodingStore(t, s, func(a *application) {
				a.settledView()
				test(a, int(s.figure()*85/100))
			})
		})
	}
}

// backUpFiles has another cluster back up files by id of at least so many bytes. It returns the operator of a, with that backup.
func (a *application) backUpFiles(bytes int) *restoreDesk {
	old := a.c.Neighbor().Start(1, restoreSettings, func(_ int, c *config.Config) { c.Volume.Disks[0].Max = 0 })
	d := &restoreDesk{Cluster: old, t: a.t, dir: filepath.Join(daemontest.TempDir(a.t), "backup"), files: map[string][]byte{}}
	const volumeSize = codingDisk/16 - 1<<10
	for i := 0; i*volumeSize < bytes; i++ {
		d.put(fmt.Sprint("collection=c", i), volumeSize)
	}
	d.run(0, "backup DIR")
	d.up().Kill()
	d.Cluster = a.c
	return d
}

func (a *application) restoreLine() string {
	return "restore DIR --replication " + volume.Placement(a.copies()-1).String()
}

func TestARestoreOfFilesTakesWhatTheGuidePromises(t *testing.T) {
	inEachCodingStore(t, func(a *application, bytes int) {
		d := a.backUpFiles(bytes)
		restored := fmt.Sprint(len(d.files), " volumes")
		d.run(0, a.restoreLine()+" --dry-run", "would restore "+restored)
		d.run(0, a.restoreLine(), "restored "+restored, "must first go into shards")
		d.WantFiles(d.files)
	})
}

func TestAnInterruptedRestoreInWavesGoesOn(t *testing.T) {
	s := codingStore{disks: 4}
	inCodingStore(t, s, func(a *application) {
		d := a.backUpFiles(int(s.figure() * 85 / 100))
		d.midway = func(kill func()) { kill() }
		d.run(1, a.restoreLine(), "repeat the command")
		d.run(0, a.restoreLine())
		d.WantFiles(d.files)
	})
}

func TestFilesThatExceedTheUsableSpaceChangeNothing(t *testing.T) {
	s := codingStore{disks: 3}
	inCodingStore(t, s, func(a *application) {
		d := a.backUpFiles(int(s.figure()))
		d.run(1, a.restoreLine(), "nothing was restored", "of usable space")
		if v, err := d.View(); err != nil || len(v.Volumes) > 0 {
			a.t.Errorf("it has made %+v, %v", v.Volumes, err)
		}
	})
}

// beginMove returns a move into a, from a store whose bucket "logs" has at least so many bytes.
func (a *application) beginMove(bytes int) (m *move, objects int) {
	a.c.Expect(warnings.DiskTrouble...)
	m = newMove(a.t, &s3BackupHost{backupHost: newBackupHost(a.t, a.c), key: a.key})
	for ; objects*codingObject < bytes; objects++ {
		m.old.s3(http.MethodPut, fmt.Sprint("/logs/", objects), string(a.noise))
	}
	return m, objects
}

func TestARestoreOfObjectsTakesMoreThanWholeCopiesHold(t *testing.T) {
	inEachCodingStore(t, func(a *application, bytes int) {
		m, objects := a.beginMove(bytes)
		m.old.backUp()
		m.old.c = a.c
		if said := m.old.restore(0, "s3://logs", fmt.Sprint("restored ", objects+1, " objects")); strings.Contains(said, "usable space") {
			a.t.Errorf("it fits, but the restore says:\n%s", said)
		}
	})
}

func TestAnImportTakesMoreThanWholeCopiesHold(t *testing.T) {
	inEachCodingStore(t, func(a *application, bytes int) {
		m, objects := a.beginMove(bytes)
		m.imports(0, "logs", "That fits", fmt.Sprint("importing  ", objects+1))
	})
}
