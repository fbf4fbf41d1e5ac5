package metadb

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/daemon/s3/metadata"
)

func TestDeletedRowsGiveTheirRoomBackWithoutFurtherWrites(t *testing.T) {
	if testing.Short() {
		t.Skip("it writes and compacts megabytes")
	}
	const rows = 8000
	key := func(i int) []byte { return fmt.Appendf(nil, "w%0100d", i) }
	for name, remove := range map[string]func(metadata.Batch){
		"range": func(b metadata.Batch) { b.DeleteRange(key(0), key(rows*3/4)) },
		"rows": func(b metadata.Batch) {
			for i := range rows {
				if i%4 != 0 {
					b.Delete(key(i))
				}
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := openDB(t, vfs.NewMem(), "/metadata")
			e := db.engine.Load()
			must(t, e.write(func(b metadata.Batch) error {
				for i := range rows {
					value := make([]byte, 1000)
					rand.Read(value)
					b.Set(key(i), value)
				}
				return nil
			}))
			must(t, errors.Join(applyUpTo(db, 1), save(db)))
			time.Sleep(1000 * time.Hour) // the looks have grown rare
			before, wasStale := db.Size(), db.IsCheckpointStale()
			must(t, e.write(func(b metadata.Batch) error { remove(b); return nil }))
			time.Sleep(time.Minute)
			if after := e.db.Metrics().Total().TablesSize; after > before/3 || wasStale || !db.IsCheckpointStale() {
				t.Errorf("%s: %d of %d bytes are left; the checkpoint is stale: %v", name, after, before, db.IsCheckpointStale())
			}
			must(t, errors.Join(applyUpTo(db, 2), save(db)))
			if db.IsCheckpointStale() {
				t.Errorf("%s: a new checkpoint is stale", name)
			}
		})
	}
}

func TestCompactionsRestOnlyOnATightDisk(t *testing.T) {
	for free, isTight := range map[uint64]bool{200 << 20: true, 300 << 20: false} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: free})
			db := openDB(t, disk, "/metadata")
			rows := db.engine.Load().db
			for i := range uint64(12) {
				must(t, errors.Join(applyUpTo(db, i+1), rows.Flush()))
				synctest.Wait()
			}
			atOnce := rows.Metrics().Compact.Count
			time.Sleep(2 * tightRest)
			if later := rows.Metrics().Compact.Count; (atOnce == 1) != isTight || later < 2 {
				t.Errorf("with %d bytes free, %d compactions run at once, and %d in the end", free, atOnce, later)
			}
		})
	}
}

func TestSeveralFlushesShareACompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flushes = 12
		db := openDB(t, vfs.NewMem(), "/metadata")
		rows := db.engine.Load().db
		for i := range uint64(flushes) {
			must(t, errors.Join(applyUpTo(db, i+1), rows.Flush()))
			synctest.Wait()
		}
		if got := rows.Metrics().Compact.Count; got != flushes/flushesPerCompaction {
			t.Errorf("%d flushes have caused %d compactions", flushes, got)
		}
	})
}
