//go:build e2e

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// bulkLoad adds the objects with numbers from first up to end to the rows in dir. metadata.Apply makes
// their rows, and Pebble ingests them as one level. That needs 420 bytes of memory for each object,
// and a fraction of the time that the log would take.
func bulkLoad(b *testing.B, dir, store string, first, end int) {
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	opts := &pebble.Options{DisableWAL: true, DisableAutomaticCompactions: true, ErrorIfNotExists: true}
	opts.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // as in package metadb
	opts.EnsureDefaults()
	db, err := pebble.Open(dir, opts)
	must(b, err)
	defer func() { must(b, db.Close()) }()
	rows := &bulkRows{Table: new(metatest.Table), groups: map[string]*[]byte{}}
	state, err := db.NewIter(&pebble.IterOptions{UpperBound: []byte("c")}) // the state, the keys and the buckets
	must(b, err)
	for state.First(); state.Valid(); state.Next() {
		rows.Table.Set(bytes.Clone(state.Key()), bytes.Clone(state.Value()))
	}
	must(b, state.Close())
	index, err := metadata.Applied(rows)
	must(b, err)
	for i := first; i < end; i, index = i+objectsPerEntry, index+1 {
		outcomes, err := metadata.Apply(rows, index+1, putEntry(store, index, i, end))
		must(b, err)
		mustSucceed(b, outcomes)
		if (i-first)%1_000_000 == 0 {
			fmt.Printf("%s: making the rows of object %d\n", time.Now().Format(time.TimeOnly), i)
		}
	}
	changed, err := rows.Scan(nil, []byte("c"))
	must(b, err)
	for ok := changed.Seek(nil); ok; ok = changed.Next() {
		must(b, db.Set(changed.Key(), changed.Value(), pebble.NoSync))
	}
	must(b, changed.Close())
	must(b, db.Ingest(b.Context(), rows.writeTables(b, filepath.Dir(dir), opts.MakeWriterOptions(6, db.TableFormat()))))
	must(b, db.Flush())
}

// bulkRows is a metadata.Batch that collects the rows of new objects, and cannot read them back.
type bulkRows struct {
	*metatest.Table                    // the other rows
	groups          map[string]*[]byte // by a prefix of their keys; each row is two lengths, key and value
}

func (r *bulkRows) Set(key, value []byte) {
	switch key[0] {
	case 'q': // outcomes are forgotten within minutes
	case 'c', 'f':
		r.collect(key[:7], key, value)
	case 'o':
		r.collect(key[:9+len("photos/123")], key, value)
	default:
		r.Table.Set(key, value)
	}
}

func (r *bulkRows) collect(prefix, key, value []byte) {
	group := r.groups[string(prefix)]
	if group == nil {
		group = new([]byte)
		r.groups[string(prefix)] = group
	}
	*group = binary.BigEndian.AppendUint16(*group, uint16(len(key)))
	*group = binary.BigEndian.AppendUint16(*group, uint16(len(value)))
	*group = append(append(*group, key...), value...)
}

// writeTables writes the collected rows in order, and returns the paths of the tables.
func (r *bulkRows) writeTables(b *testing.B, dir string, opts sstable.WriterOptions) (paths []string) {
	const tableSize = 16 << 20 // about that of Pebble's lowest level
	var w *sstable.Writer
	var table byte
	for _, prefix := range slices.Sorted(maps.Keys(r.groups)) {
		if w == nil || prefix[0] != table || w.Raw().EstimatedSize() > tableSize {
			if w != nil {
				must(b, w.Close())
			}
			paths = append(paths, filepath.Join(dir, fmt.Sprintf("bulk-%d.sst", len(paths))))
			file, err := vfs.Default.Create(paths[len(paths)-1], vfs.WriteCategoryUnspecified)
			must(b, err)
			w, table = sstable.NewWriter(objstorageprovider.NewFileWritable(file), opts), prefix[0]
		}
		for _, row := range sortedRows(*r.groups[prefix]) {
			if err := w.Set(row[0], row[1]); err != nil {
				b.Fatal(err)
			}
		}
	}
	must(b, w.Close())
	return paths
}

// sortedRows returns the keys and values of a group.
func sortedRows(group []byte) (rows [][2][]byte) {
	for len(group) > 0 {
		value := 4 + int(binary.BigEndian.Uint16(group))
		end := value + int(binary.BigEndian.Uint16(group[2:]))
		rows, group = append(rows, [2][]byte{group[4:value], group[value:end]}), group[end:]
	}
	slices.SortFunc(rows, func(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) })
	return rows
}
