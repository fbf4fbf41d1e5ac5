package metadb

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/daemon/s3/metadata"
)

func getObject(n int) metadata.Query {
	return metadata.Query{Caller: admin, Bucket: bucket, GetObject: &metadata.GetObject{Key: objectKey(n), Blobs: true}}
}

func deleteObject(n int) metadata.Command {
	return metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: objectKey(n)}}}}
}

func openWithBucket(t *testing.T) *DB {
	db, err := open(vfs.NewMem(), "/metadata", UsualCaches, quiet)
	must(t, err)
	t.Cleanup(func() { must(t, db.close()) })
	must(t, applyUpTo(db, 1))
	return db
}

func mustApply(t *testing.T, db *DB, commands ...metadata.Command) {
	t.Helper()
	_, err := db.apply(db.Index()+1, entry(db.Index(), commands...))
	must(t, err)
}

// The snapshots outlive entries, so they read rows that are out of date.
func TestTheCacheAnswersAsPebbleDoes(t *testing.T) {
	t.Parallel()
	const keys = 5
	db, random := openWithBucket(t), rand.New(rand.NewPCG(1, 2))
	hits := 0
	for i := range 300 {
		before, err := db.Snapshot()
		must(t, err)
		put := putObject(i)
		put.PutObject.Key = objectKey(random.IntN(keys))
		mustApply(t, db, deleteObject(random.IntN(keys)), put, deleteObject(random.IntN(keys)))
		after, err := db.Snapshot()
		must(t, err)
		q := getObject(random.IntN(keys))
		expect := func(what string, through metadata.Reader, s *Snapshot) bool {
			got, gotErr := metadata.Ask(through, q)
			want, wantErr := metadata.Ask(s.reader, q)
			missed := errors.Is(gotErr, errNotCached)
			if !missed && (!reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr)) {
				t.Fatalf("step %d, %s: %+v, %v; Pebble has %+v, %v", i, what, got.Object, gotErr, want.Object, wantErr)
			}
			return !missed
		}
		expect("an old snapshot", before, before)
		if expect("the cache", db.Cached(), after) {
			hits++
		}
		expect("a new snapshot", after, after)
		must(t, errors.Join(before.Close(), after.Close()))
	}
	if hits != 300-keys {
		t.Errorf("the cache has answered %d of 300 queries for %d keys", hits, keys)
	}
}

func TestDuringACommitTheCacheHasOnlyRowsThatStay(t *testing.T) {
	t.Parallel()
	e := openWithBucket(t).engine.Load()
	c, changed, stays := &e.cache, []byte("changed"), []byte("stays")
	c.add(c.currentGeneration(), changed, cachedRow{})
	c.add(c.currentGeneration(), stays, cachedRow{})
	b := e.db.NewBatch()
	defer b.Close()
	must(t, b.Set(changed, nil, nil))
	_, err := c.beginCommit(b)
	must(t, err)
	c.add(c.currentGeneration(), changed, cachedRow{})
	_, hasChanged := c.get(c.currentGeneration(), changed)
	if _, hasOther := c.get(c.currentGeneration(), stays); hasChanged || !hasOther {
		t.Errorf("the changed row is cached: %v; the other one: %v", hasChanged, hasOther)
	}
}

func TestAStoppedDBAnswersNothingFromItsCache(t *testing.T) {
	t.Parallel()
	db := openWithBucket(t)
	mustApply(t, db, putObject(1))
	_, err := ask(db, getObject(1))
	must(t, err)
	_, err = metadata.Ask(db.Cached(), getObject(1))
	must(t, err)
	db.failure.stop(errors.New("broken"))
	if _, err := metadata.Ask(db.Cached(), getObject(1)); !errors.Is(err, errNotCached) {
		t.Errorf("got %v", err)
	}
}

func TestTheCacheIsBounded(t *testing.T) {
	t.Parallel()
	const rowCacheSize = 4 << 20
	c := rowCache{limit: rowCacheSize}
	value, size := make([]byte, maxCachedRow), 0
	for i := range 1000 {
		c.add(0, fmt.Append(nil, i%700), cachedRow{value[i:], true})
	}
	for key, row := range c.rows {
		size += row.size(key)
	}
	if size != c.size || size > rowCacheSize || size < rowCacheSize-maxCachedRow {
		t.Errorf("it has %d bytes, and counts %d", size, c.size)
	}
}
