//go:build e2e

package main

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// The objects of a filled bucket have numbers. The first are uploaded by HTTP. The others get only
// their rows, so of those a GET can read only the empty ones.
const (
	uploadedObjects = 2000
	emptyEvery      = 8
	objectsPerEntry = 1000
)

var smallBody = make([]byte, 1024)

// objectKey returns a key of 52 bytes, in one of 4,096 directories. Its place in the bucket is random.
func objectKey(i int) string {
	sum := md5.Sum(binary.BigEndian.AppendUint64(nil, uint64(i)))
	return fmt.Sprintf("photos/%03x/%x/IMG_%08d.jpg", binary.BigEndian.Uint16(sum[:])>>4, sum[2:14], i)
}

// filledNode returns a stopped node whose bucket has that many keys. It is a copy of the one in
// -dir, which is filled first if it is missing.
func filledNode(b *testing.B, parent, host string, keys int) *benchNode {
	dir := filepath.Join(parent, fmt.Sprintf("%s-%d", host, keys))
	if _, err := os.Stat(dir); err != nil {
		must(b, os.RemoveAll(dir+".tmp"))
		n := newBenchNode(b, dir+".tmp", s3StoreAt(host), nil)
		n.createBucket()
		must(b, testkit.Stop(&n.Process))
		fillMetadata(b, n, keys)
		n.restart()
		n.send(16, uploadedObjects, n.putSmall)
		n.awaitIdle()
		must(b, testkit.Stop(&n.Process))
		must(b, os.Rename(n.Dir, dir))
	}
	clone := scratchDir(b, parent)
	must(b, cloneDir(dir, clone))
	return newBenchNode(b, clone, s3StoreAt(host), nil)
}

// scratchDir returns a new directory in parent, which is removed at the end.
func scratchDir(b *testing.B, parent string) string {
	dir, err := os.MkdirTemp(parent, "scratch-")
	must(b, err)
	b.Cleanup(func() { must(b, os.RemoveAll(dir)) })
	return dir
}

// cloneDir copies a node's directory. It links Pebble's tables, which never change.
func cloneDir(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		source, target := filepath.Join(from, name), filepath.Join(to, name)
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(target, 0o700)
		case strings.HasSuffix(name, ".sst"):
			return os.Link(source, target)
		}
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		return os.WriteFile(target, content, 0o600)
	})
}

// fillMetadata gives a stopped sole master the rows of the objects that are not uploaded. Pebble's
// levels are then as after long use: nine tenths in the lowest, most of the rest in the next, and
// the newest rows where the log has put them.
func fillMetadata(b *testing.B, n *benchNode, keys int) {
	members, _ := filepath.Glob(filepath.Join(n.DataDir(), "names", "*", "member"))
	if len(members) != 1 {
		b.Fatalf("%s has the members %q", n.Dir, members)
	}
	dir := members[0]
	store, _, _ := strings.Cut(filepath.Base(filepath.Dir(dir)), "-")
	checkpoint := func() { // the rows get the whole log, and a new log begins after them
		_, err := metadb.Recover(dir, n.Internal)
		must(b, err)
	}
	next := uploadedObjects
	if keys > fewKeys {
		checkpoint()
		for _, percent := range []int{90, 98} {
			end := keys / 100 * percent
			bulkLoad(b, filepath.Join(dir, "rows"), store, next, end)
			next = end
		}
		checkpoint()
	}
	propose(b, dir, store, next, keys)
}

// propose leads the group in dir, and adds the objects with numbers from first up to end.
func propose(b *testing.B, dir, store string, first, end int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	db, group, err := metadb.Open(consensus.Options{
		Dir: dir, Advertise: listener.Addr().String(), Listener: listener, Log: slog.New(slog.DiscardHandler),
	}, metadb.UsualCaches)
	must(b, err)
	defer func() { must(b, group.Close()) }()
	testkit.AwaitTrue(b, "the member leads", group.Leading)
	for i := first; i < end; i += objectsPerEntry {
		result, err := group.Propose(b.Context(), 1, metadata.Encode(putEntry(store, db.Index(), i, end)))
		must(b, err)
		outcomes, ok := result.([]metadata.Outcome)
		if !ok {
			b.Fatal(result)
		}
		mustSucceed(b, outcomes)
	}
	fmt.Printf("%s: %d keys take %d MiB\n", time.Now().Format(time.TimeOnly), end, db.Size()>>20)
}

func mustSucceed(b *testing.B, outcomes []metadata.Outcome) {
	for _, o := range outcomes {
		if err := o.Err(); err != nil {
			b.Fatal(err)
		}
	}
}

// putEntry returns the entry that follows a log index, and adds objects from number first on.
func putEntry(store string, after uint64, first, end int) metadata.Entry {
	e := metadata.Entry{Store: store, Now: time.Now(), Commands: make([]metadata.Command, min(objectsPerEntry, end-first))}
	for i := range e.Commands {
		e.Commands[i] = putCommand(first + i)
		e.Commands[i].Store, e.Commands[i].After = store, after
	}
	return e
}

// putCommand returns what a gateway would send for an object. Its blob is in a volume that does not exist.
func putCommand(i int) metadata.Command {
	put := &metadata.PutObject{Key: objectKey(i), Meta: metadata.Meta{Headers: []metadata.Pair{{Name: "Content-Type", Value: "image/jpeg"}}}}
	put.Content.MD5 = random16()
	sum := random16()
	put.Content.Checksum = metadata.Checksum{Algorithm: "CRC64NVME", Sum: sum[:8]}
	if i%emptyEvery != 0 {
		id := volume.FileID{Volume: volume.ID(1000 + i/1_000_000*6 + rand.IntN(6)), Key: volume.Key(i), Cookie: volume.Cookie(rand.Uint32())}
		put.Content.Blobs = []metadata.Blob{{ID: id, Size: 1 + rand.Int64N(400_000)}}
	}
	return metadata.Command{Request: random16(), Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: s3Bucket}, PutObject: put}
}

func random16() (b [16]byte) {
	binary.BigEndian.PutUint64(b[:], rand.Uint64())
	binary.BigEndian.PutUint64(b[8:], rand.Uint64())
	return b
}
