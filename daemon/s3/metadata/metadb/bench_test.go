package metadb

import (
	"errors"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/daemon/s3/metadata"
)

var benchKeys = flag.Int("keys", 20_000, "objects in the bucket of BenchmarkRows")

// fill puts objects in a scattered order, a hundred in each entry, and saves a checkpoint.
func fill(b *testing.B, db *DB, keys int) {
	must(b, applyUpTo(db, 1))
	for done := 0; done < keys; {
		var commands []metadata.Command
		for ; len(commands) < 100 && done < keys; done++ {
			c := putObject(done)
			c.PutObject.Key = objectKey(int(int64(done) * 2654435761 % int64(keys))) // a prime, so each key comes once
			commands = append(commands, c)
		}
		outcomes, err := db.apply(db.Index()+1, entry(db.Index(), commands...))
		must(b, err)
		must(b, outcomes[0].Err())
	}
	must(b, save(db))
}

// BenchmarkRows measures a bucket of -keys objects:
//
//	go test ./daemon/s3/metadata/metadb -run '^$' -bench Rows -keys 10000000 -timeout 1h
func BenchmarkRows(b *testing.B) {
	dir, keys := b.TempDir(), *benchKeys
	db := openDB(b, vfs.Default, dir)
	began := time.Now()
	fill(b, db, keys)
	filled, size := time.Since(began), db.Size()
	began = time.Now()
	must(b, errors.Join(db.close(), db.Err()))
	db = openDB(b, vfs.Default, dir)
	restarted := time.Since(began)
	b.Run("get", func(b *testing.B) {
		for b.Loop() {
			_, err := ask(db, metadata.Query{GetObject: &metadata.GetObject{Key: objectKey(rand.IntN(keys)), Blobs: true}})
			must(b, err)
		}
		b.ReportMetric(float64(keys)/filled.Seconds(), "puts/s")
		b.ReportMetric(float64(size)/float64(keys), "disk-B/key")
		b.ReportMetric(restarted.Seconds()*1000, "ms/restart")
	})
	b.Run("page", func(b *testing.B) {
		for b.Loop() {
			page := metadata.Page{After: objectKey(rand.IntN(max(keys-metadata.MaxPage, 1))), Limit: metadata.MaxPage}
			answer, err := ask(db, metadata.Query{ListObjects: &page})
			must(b, err)
			if len(answer.Objects) != min(metadata.MaxPage, keys-1) {
				b.Fatalf("%d objects", len(answer.Objects))
			}
		}
	})
}
