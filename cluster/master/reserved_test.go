package master_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/master"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/needle"
)

var reserved = master.Request{Spec: volume.Spec{Collection: volume.ReservedCollection("0123456789abcdef")}}

func TestClientsGetNothingInAReservedCollection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := three()
		m := open(t, c, time.Second)
		var errs [4]error
		_, errs[0] = m.Assign(t.Context(), reserved)
		_, errs[1] = m.AssignAt(t.Context(), reserved, false)
		_, _, errs[2] = m.Submit(t.Context(), reserved, &needle.Needle{Data: []byte("x")})
		_, errs[3] = m.Grow(t.Context(), placement.GrowRequest{Spec: reserved.Spec, Count: 1})
		for i, err := range errs {
			if !errors.Is(err, volume.ErrReserved) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		synctest.Wait()
		if cat, _ := c.Catalog(); len(cat.Volumes()) != 0 {
			t.Errorf("%d volumes were created", len(cat.Volumes()))
		}
	})
}

// The floor of the metadata may rise to any ceiling that is more than an hour old.
func TestKeysOfBlobsAreAboveTheCeilingOfAnHourAgo(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"idle", "busy", "the masters' time jumps"} {
		synctest.Test(t, func(t *testing.T) {
			c := three()
			var ahead time.Duration
			m := master.New(master.Options{Log: c, Gossip: c, Leader: c, Volumes: c, Logger: slog.New(slog.DiscardHandler),
				Now: func() time.Time { return time.Now().Add(ahead) }})
			defer m.Close()
			blobKey := func() volume.Key {
				a, err := m.Assign(volume.WithReservedAccess(t.Context()), reserved)
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				return a.ID.Key
			}
			file := assign(t, m, master.Request{}).ID.Key
			blobKey()
			cat, _ := c.Catalog()
			for range 61 {
				switch how {
				case "busy":
					blobKey()
					fallthrough
				case "idle":
					time.Sleep(time.Minute)
				default:
					ahead += time.Minute
				}
			}
			if key := blobKey(); key < cat.Ceiling() {
				t.Errorf("%s: key %d is below the old ceiling %d", how, key, cat.Ceiling())
			}
			if next := assign(t, m, master.Request{}).ID.Key; next != file+1 {
				t.Errorf("%s: ordinary keys went from %d to %d", how, file, next)
			}
		})
	}
}

// A primary learns that its followers have room again only by refusing an upload.
func TestAFullStoreTakesATinyBlobAlthoughEveryPrimaryRefusesOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := three()
		c.OnGrow = func(context.Context, placement.GrowRequest) error { return volume.ErrNoSpace }
		for range 20 {
			c.Change(c.Make(reserved.Spec, "a"), func(e *volume.Entry) { e.State = volume.StateFull })
		}
		hasRefused := map[volume.ID]bool{}
		c.OnPut = func(_ context.Context, _ volume.Node, id volume.FileID) error {
			if hasRefused[id.Volume] {
				return nil
			}
			hasRefused[id.Volume] = true
			return volume.ErrNoSpace
		}
		m := open(t, c, time.Second)
		if _, _, err := m.Submit(volume.WithReservedAccess(t.Context()), reserved, &needle.Needle{Data: []byte("lock")}); err != nil {
			t.Error(err)
		}
	})
}
