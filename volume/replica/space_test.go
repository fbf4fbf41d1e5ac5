package replica_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
)

// fill leaves a disk no room for epochs: writes to the files that keep them
// fail.
func fill(fs *faultfs.FS) {
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.Write && strings.Contains(op.Path, ".wcopy") {
			return syscall.ENOSPC
		}
		return nil
	})
}

func TestACopyWithoutRoomForItsEpochLeadsWhenThereIsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, volume.Spec{}, "a")
		c.at("a").mustWrite(t, 1, "one")
		c.stop("a")
		n := c.nodes["a"]
		fill(n.fs)
		c.restart("a")
		if err := c.at("a").write(2, "refused"); !errors.Is(err, volume.ErrUnavailable) { // it asks for a new epoch (rule R10)
			t.Errorf("write in an epoch that is not durable: %v", err)
		}
		c.await("the epoch has begun", func(e volume.Entry) bool { return e.Epoch >= 2 })
		n.fs.SetFault(nil)
		awaitLead(t, c.at("a").Replica)
		c.at("a").mustWrite(t, 3, "three")
		c.at("a").mustRead(t, 1, "one")
		if rep := c.at("a").Report(); rep.State != volume.CopyHealthy {
			t.Errorf("state %s: %s", rep.State, rep.Reason)
		}
	})
}

func TestAPrimaryWithoutRoomForItsEpochMakesWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, volume.Spec{}, "a", "b")
		c.at("a").mustWrite(t, 1, "one")
		fill(c.nodes["b"].fs)
		c.promote("b")
		c.await("a leads again", func(e volume.Entry) bool { return e.Primary == "a" && e.Epoch >= 3 })
		c.nodes["b"].fs.SetFault(nil)
		awaitLead(t, c.at("a").Replica)
		c.at("a").mustWrite(t, 2, "two")
		c.await("both are in sync", inSync(2))
		c.identical("a", "b")
		if rep := c.at("b").Report(); rep.State != volume.CopyHealthy {
			t.Errorf("state %s: %s", rep.State, rep.Reason)
		}
	})
}

func TestAFollowerWithoutRoomAttachesWhenThereIsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, volume.Spec{}, "a", "b")
		c.at("a").mustWrite(t, 1, "one")
		c.identical("a", "b")
		c.stop("b")
		c.at("a").mustWrite(t, 2, "two")
		c.await("b is dropped", inSync(1))
		tried := make(chan struct{}, 1)
		c.nodes["b"].fs.SetFault(func(op faultfs.Op) error {
			if op.Kind != faultfs.Write || !strings.Contains(op.Path, ".wcopy") {
				return nil
			}
			select {
			case tried <- struct{}{}:
			default:
			}
			return syscall.ENOSPC
		})
		c.restart("b")
		<-tried
		c.at("a").mustWrite(t, 3, "three")
		if e := c.now(); len(e.InSync) != 1 {
			t.Errorf("in sync without having attached: %+v", e)
		}
		c.nodes["b"].fs.SetFault(nil)
		c.await("b is back", inSync(2))
		c.identical("a", "b")
		if rep := c.at("b").Report(); rep.State != volume.CopyHealthy {
			t.Errorf("state %s: %s", rep.State, rep.Reason)
		}
	})
}

// The leader closes volumes below their limit too, when the disks are nearly full.
func TestLateBlobsFillAClosedVolumeOnlyToItsLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit, blob = 4000, 1000
		c := start(t, volume.Spec{Collection: "weedd-s3-0123456789abcdef"}, "a")
		c.at("a").log.limit.Store(limit)
		e := c.now()
		e.State = volume.StateFull
		if _, err := c.decide(e); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for key := range volume.Key(limit/blob + 2) {
			var want error
			if key >= limit/blob {
				want = volume.ErrStale
			}
			if _, err := c.at("a").Put(t.Context(), &needle.Needle{Key: key + 1, Cookie: 7, Data: make([]byte, blob)}, true, 0); !errors.Is(err, want) {
				t.Errorf("blob %d: %v, want %v", key+1, err, want)
			}
		}
	})
}

// A disk without room for all tombstones of a batch has room for some. What they free may
// be the only thing that helps it.
func TestDeletionsAreMadeAsFarAsThereIsRoom(t *testing.T) {
	t.Parallel()
	c := start(t, volume.Spec{}, "a")
	d := volume.Deletions{Rule: volume.DeleteAny}
	for k := range volume.Key(1000) {
		d.Files = append(d.Files, volume.Deletion{Key: k + 1})
	}
	var work sync.WaitGroup
	for part := range slices.Chunk(d.Files, 100) {
		work.Go(func() {
			for _, f := range part {
				c.at("a").mustWrite(t, f.Key, "x")
			}
		})
	}
	work.Wait()
	tries := 0
	c.nodes["a"].fs.SetFault(func(op faultfs.Op) error {
		if op.Kind != faultfs.Write || !strings.HasSuffix(op.Path, ".dat") {
			return nil
		}
		tries++
		if tries == 5 { // batches of 1000 and of 500 were tried twice each
			return nil
		}
		return syscall.ENOSPC
	})
	res, err := c.at("a").Delete(t.Context(), d)
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range res {
		if want := i >= 250; errors.Is(f.Err, volume.ErrNoSpace) != want || !want && f.Err != nil {
			t.Fatalf("file %d: %v", i, f.Err)
		}
	}
}
