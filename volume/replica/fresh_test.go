package replica_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/replica"
)

const label = `{"Bucket":"b"}`

// putBlob stores a new file with a label, from a frame. It reuses the frame at once, as the next upload would.
func (n *node) putBlob(key volume.Key, size int) (volume.PutResult, error) {
	f := &needle.Needle{Key: key, Cookie: 7, Flags: needle.FlagPairs, Pairs: []byte(label)}
	f.Frame, _ = needle.NewFrame(int64(size))
	f.Data = append(f.Frame.Data(), bytes.Repeat([]byte{byte(key)}, size)...)
	res, err := n.Put(volume.WithReservedAccess(context.Background()), f, true, 0)
	f.Frame.Release()
	next, _ := needle.NewFrame(int64(size))
	clear(next.Data()[:size])
	next.Release()
	return res, err
}

func TestALongRecordReachesEachFollowerInOneBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, volume.Spec{}, "a", "b", "c")
		synctest.Wait()
		for i, row := range []struct {
			size           int
			longestAtLeast int64
		}{{2 << 20, 2 << 20}, {100, 100}, {replica.MaxMessageBytes, 1 << 20}} {
			c.longestBatch.Store(0)
			if _, err := c.at("a").putBlob(volume.Key(i+1), row.size); err != nil {
				t.Fatal(err)
			}
			if longest := c.longestBatch.Load(); longest < row.longestAtLeast || longest > row.longestAtLeast+100 {
				t.Errorf("a file of %d bytes came in batches of up to %d", row.size, longest)
			}
		}
		c.identical("a", "b", "c")
	})
}

func TestOnlyLongBlobsOfS3AreMadeToEndAtWholeBlocks(t *testing.T) {
	t.Parallel()
	s3 := volume.ReservedCollection("0123456789abcdef")
	for _, row := range []struct {
		collection string
		size       int
		isPadded   bool
	}{{s3, 2 << 20, true}, {s3, len(long), false}, {"photos", 2 << 20, false}} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, volume.Spec{Collection: row.collection}, "a", "b")
			a := c.at("a")
			for key := volume.Key(1); key <= 3; key++ {
				if _, err := a.putBlob(key, row.size+int(key)); err != nil {
					t.Fatal(err)
				}
				if isAligned := a.log.End()%vfs.DirectAlign == 0; isAligned != row.isPadded {
					t.Errorf("%+v: the log ends at %d", row, a.log.End())
				}
				if res, err := a.putBlob(key, row.size+int(key)); err != nil || !res.Unchanged {
					t.Errorf("%+v: the same file again: %+v, %v", row, res, err)
				}
			}
			for _, n := range []*node{a, c.at("b")} { // the first record begins after the super block
				if direct := n.log.direct.Load(); row.isPadded != (direct == 2) {
					t.Errorf("%+v: %d appends at %s were fit for direct I/O", row, direct, n.id)
				}
			}
			c.identical("a", "b")
		})
	}
}
