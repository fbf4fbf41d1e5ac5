package server_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// The new log of each volume that SeaweedFS wrote has its files as they are served, and they expire
// at the same time.
func TestGoldenVolumesBecomeLogsWithTheSameFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"v1-basic", "v2-basic", "v3-basic", "v3-ttl"} {
		n := openGolden(t, name)
		for _, v := range n.store.ForeignVolumes() {
			var log bytes.Buffer
			if missing, err := n.server.Logs().ReadFiles(t.Context(), v.ID(), &log); err != nil || missing.Any() {
				t.Fatalf("%s: volume %d: %+v, %v", name, v.ID(), missing, err)
			}
			if super, err := format.DecodeSuperBlock(log.Bytes()); err != nil || super.Version != 3 || super.TTL != v.Spec().TTL || super.Revision != 0 {
				t.Errorf("%s: volume %d: %+v, %v", name, v.ID(), super, err)
			}
			records, stats := recordsOf(t, log.Bytes()), v.Stats()
			if uint64(len(records)) != stats.Files-stats.Deleted {
				t.Errorf("%s: volume %d: %d records for %+v", name, v.ID(), len(records), stats)
			}
			for _, got := range records {
				want, err := v.Get(got.Key, got.Cookie, time.Unix(1, 0), false)
				if err != nil {
					t.Fatalf("%s: key %x: %v", name, got.Key, err)
				}
				if want.Long == nil && !bytes.Equal(got.Data, want.Data) || fmt.Sprint(got.Name, got.Mime, got.Pairs, got.Modified) != fmt.Sprint(want.Name, want.Mime, want.Pairs, want.Modified) ||
					want.AppendedAt != 0 && want.AppendedAt != got.AppendedAt || !want.TTL.IsZero() && want.TTL != got.TTL {
					t.Errorf("%s: %+v, want %+v", name, got, want)
				}
				want.Release()
			}
		}
		n.close()
	}
}

// wantBackedUp checks that a backup of a state has exactly the files that are served.
func (s goldenState) wantBackedUp(t *testing.T, n *goldenNode) {
	if v, err := n.store.Foreign(s.Volume); err != nil || v.IsErasureCoded() { // shards take long, and have their own test
		return
	}
	var log bytes.Buffer
	if _, err := n.server.Logs().ReadFiles(t.Context(), s.Volume, &log); err != nil {
		t.Fatalf("%s: back up: %v", s.What, err)
	}
	records := recordsOf(t, log.Bytes())
	for fid := range s.Gets {
		id, _ := volume.ParseFileID(fid) // it was parsed before
		saved := slices.ContainsFunc(records, func(r *needle.Needle) bool { return r.Key == id.Key && r.Cookie == id.Cookie })
		if saved != (s.want(id) == http.StatusOK) {
			t.Errorf("%s: file %s has the status %d, and is in the backup: %v", s.What, fid, s.want(id), saved)
		}
	}
}
