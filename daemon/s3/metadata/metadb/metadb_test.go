package metadb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testStore = "0123456789abcdef"

var (
	quiet  = slog.New(slog.DiscardHandler)
	admin  = metadata.Caller{Admin: true}
	bucket = metadata.BucketRef{Name: "photos"}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func objectKey(n int) string { return fmt.Sprintf("object-%09d", n) }

// entry packs commands into an entry that follows the log index after.
func entry(after uint64, commands ...metadata.Command) []byte {
	for i := range commands {
		c := &commands[i]
		binary.BigEndian.PutUint64(c.Request[:], after+1)
		binary.BigEndian.PutUint64(c.Request[8:], uint64(i))
		c.Store, c.After, c.Caller, c.Bucket = testStore, after, admin, bucket
	}
	now := time.Unix(1e9, 0).Add(time.Duration(after) * 20 * time.Millisecond)
	return metadata.Encode(metadata.Entry{Store: testStore, Now: now, Commands: commands})
}

func createBucket() metadata.Command { return metadata.Command{CreateBucket: &metadata.CreateBucket{}} }

func putObject(n int) metadata.Command {
	blob := metadata.Blob{ID: volume.FileID{Volume: volume.ID(1 + n%7), Key: volume.Key(n + 1)}, Size: 1000}
	return metadata.Command{PutObject: &metadata.PutObject{Key: objectKey(n), Content: metadata.Content{Blobs: []metadata.Blob{blob}}}}
}

// numberedEntry is the entry at an index of a log that makes a bucket, and then an object each time.
func numberedEntry(index uint64) []byte {
	if index == 1 {
		return entry(0, createBucket())
	}
	return entry(index-1, putObject(int(index)))
}

// applyUpTo applies numbered entries.
func applyUpTo(db *DB, last uint64) error {
	for i := db.Index() + 1; i <= last; i++ {
		if _, err := db.apply(i, numberedEntry(i)); err != nil {
			return err
		}
	}
	return nil
}

func ask(db *DB, q metadata.Query) (metadata.Answer, error) {
	s, err := db.Snapshot()
	if err != nil {
		return metadata.Answer{}, err
	}
	defer s.Close()
	q.Caller, q.Bucket = admin, bucket
	return metadata.Ask(s, q)
}

// countObjects verifies all rows, and counts the objects.
func countObjects(t testing.TB, db *DB) int {
	t.Helper()
	s, err := db.Snapshot()
	must(t, err)
	defer s.Close()
	must(t, metadata.Verify(s))
	if db.Index() == 0 {
		return 0
	}
	answer, err := ask(db, metadata.Query{GetBucket: new(policy.ListBucket)})
	must(t, err)
	return int(answer.Bucket.Usage.Objects)
}

// expectNumbered checks that the rows are those of the numbered entries up to their index.
func expectNumbered(t testing.TB, db *DB) {
	t.Helper()
	if got, want := countObjects(t, db), int(max(db.Index(), 1)-1); got != want {
		t.Fatalf("%d objects at index %d", got, db.Index())
	}
}

func openDB(t testing.TB, disk vfs.FS, dir string) *DB {
	t.Helper()
	db, err := open(disk, dir, UsualCaches, quiet)
	must(t, err)
	t.Cleanup(func() { db.close() })
	return db
}

func save(db *DB) error {
	return machine{db}.Save(consensus.Checkpoint{Index: db.Index(), Meta: []byte("{}")})
}

// streamOf returns the checkpoint of a member that has applied the numbered entries up to last.
func streamOf(t testing.TB, last uint64) (consensus.Checkpoint, []byte) {
	t.Helper()
	db := openDB(t, vfs.NewMem(), "/leader")
	must(t, errors.Join(applyUpTo(db, last/2), save(db), applyUpTo(db, last), save(db)))
	c, r, err := machine{db}.Send()
	must(t, err)
	stream, err := io.ReadAll(r)
	must(t, errors.Join(err, r.Close(), db.close()))
	if int64(len(stream)) != c.Size {
		t.Fatalf("the stream has %d bytes, and was announced with %d", len(stream), c.Size)
	}
	return c, stream
}

// Whole daemons run in bubbles, many in one process. A channel or a WaitGroup that Pebble took from
// one bubble to another would end that process.
func TestPebbleWorksInManyBubbles(t *testing.T) {
	for i := range 3 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			for range 2 {
				synctest.Test(t, func(t *testing.T) {
					db := openDB(t, vfs.NewMem(), "/metadata")
					for range 8 {
						must(t, errors.Join(applyUpTo(db, db.Index()+5), save(db)))
						time.Sleep(1000 * time.Hour) // a ticker would take minutes
					}
					if m := db.engine.Load().db.Metrics(); m.Compact.Count == 0 || m.Levels[0].Sublevels > 4 {
						t.Errorf("compactions have not kept up:\n%v", m)
					}
					expectNumbered(t, db)
				})
			}
		})
	}
}

func TestEntriesInTheRowsAreSkipped(t *testing.T) {
	disk := vfs.NewMem()
	db := openDB(t, disk, "/metadata")
	must(t, errors.Join(applyUpTo(db, 5), save(db), applyUpTo(db, 7), db.close()))
	db = openDB(t, disk, "/metadata")
	if db.Index() != 5 {
		t.Fatalf("index %d after a restart, want that of the flush", db.Index())
	}
	for i := uint64(1); i <= 7; i++ {
		outcomes, err := db.apply(i, numberedEntry(i))
		must(t, err)
		if (len(outcomes) == 1) != (i > 5) {
			t.Errorf("entry %d: %v", i, outcomes)
		}
	}
	expectNumbered(t, db)
}

func TestEntryThatCannotBeAppliedStopsTheDB(t *testing.T) {
	disk := vfs.NewMem()
	db := openDB(t, disk, "/metadata")
	must(t, errors.Join(applyUpTo(db, 3), save(db)))
	for i, e := range [][]byte{[]byte("\xffof a later build"), numberedEntry(5)} {
		if err, _ := (machine{db}).Apply(uint64(4+i), time.Time{}, e).(error); !errors.Is(err, volume.ErrOutcomeUnknown) {
			t.Fatalf("entry %d: %v", 4+i, err)
		}
	}
	<-db.Failed()
	if _, err := db.Snapshot(); !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("reading: %v", err)
	}
	if err := (machine{db}).Save(consensus.Checkpoint{Index: 5}); err == nil {
		t.Error("a checkpoint has skipped the entry")
	}
	must(t, db.close())
	db = openDB(t, disk, "/metadata")
	if db.Index() != 3 {
		t.Errorf("index %d", db.Index())
	}
}

func TestPanicAndFatalErrorStopOnlyTheDB(t *testing.T) {
	for name, cause := range map[string]func(db *DB){
		"panic": func(db *DB) { _ = db.engine.Load().write(func(metadata.Batch) error { panic("cause") }) },
		"fatal": func(db *DB) { engineOptions(db.fs, UsualCaches, quiet).Logger.Fatalf("cause") },
	} {
		db := openDB(t, vfs.NewMem(), "/metadata")
		cause(db)
		if db.Err() == nil || !strings.Contains(db.Err().Error(), "cause") || applyUpTo(db, 1) == nil {
			t.Errorf("%s: %v", name, db.Err())
		}
		must(t, db.close())
	}
}

func TestInstallEndsOpenReaders(t *testing.T) {
	c, stream := streamOf(t, 20)
	db := openDB(t, vfs.NewMem(), "/metadata")
	must(t, applyUpTo(db, 3))
	s, err := db.Snapshot()
	must(t, err)
	cursor, err := s.Scan(nil, nil)
	must(t, err)
	if !cursor.Seek(nil) {
		t.Fatal("no rows")
	}
	key := bytes.Clone(cursor.Key())
	must(t, errors.Join(machine{db}.Receive(c, bytes.NewReader(stream)), machine{db}.Install()))
	if !bytes.Equal(cursor.Key(), key) || cursor.Next() || !errors.Is(cursor.Close(), volume.ErrUnavailable) {
		t.Error("a cursor has not reported its end")
	}
	if _, _, err := s.Get(key); !errors.Is(err, volume.ErrUnavailable) {
		t.Errorf("a failed read looks like a missing row: %v", err)
	}
	must(t, errors.Join(s.Close(), db.Err()))
	if db.Index() != 20 {
		t.Errorf("index %d", db.Index())
	}
	expectNumbered(t, db)
}

func TestCheckpointStaysWhileItIsSent(t *testing.T) {
	db := openDB(t, vfs.NewMem(), "/metadata")
	must(t, errors.Join(applyUpTo(db, 3), save(db)))
	c, stream, err := machine{db}.Send()
	must(t, errors.Join(err, applyUpTo(db, 6), save(db)))
	other := openDB(t, vfs.NewMem(), "/metadata")
	must(t, errors.Join(machine{other}.Receive(c, stream), stream.Close(), machine{other}.Install()))
	if list, _ := db.fs.List(db.path(checkpointsDir)); other.Index() != 3 || fmt.Sprint(list) != "[6]" {
		t.Errorf("index %d was received; the sender has kept %v", other.Index(), list)
	}
	if err := (machine{db}).Save(c); err == nil {
		t.Error("an older checkpoint was accepted")
	}
}

func TestBadStreamIsRefused(t *testing.T) {
	c, stream := streamOf(t, 6)
	db := openDB(t, vfs.NewMem(), "/metadata")
	for at := 0; at < len(stream); at += 97 {
		flipped := bytes.Clone(stream)
		flipped[at] ^= 0x10
		for _, bad := range [][]byte{flipped, stream[:at]} {
			if err := (machine{db}).Receive(c, bytes.NewReader(bad)); err == nil {
				t.Fatalf("a stream with a fault at byte %d was accepted", at)
			}
		}
	}
	if list, _ := db.fs.List(db.path(checkpointsDir)); len(list) > 0 {
		t.Errorf("%v is left", list)
	}
	must(t, machine{db}.Receive(c, bytes.NewReader(stream)))
}

func FuzzHeader(f *testing.F) {
	f.Add([]byte(`{"index":7,"rows":6,"files":[{"name":"000004.sst","size":9}]}`))
	f.Add([]byte(`{"files":[{"name":"../raft.db"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = readHeader(bytes.NewReader(text))
		c, err := readHeader(bytes.NewReader(frame(text)))
		if err != nil {
			return
		}
		for _, file := range c.Files {
			if filepath.Dir(filepath.Join("/metadata/7", file.Name)) != "/metadata/7" {
				t.Errorf("%q is outside the checkpoint", file.Name)
			}
		}
	})
}

func TestOnlyTheOwnerMayReadTheFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "metadata")
	db := openDB(t, vfs.Default, dir)
	must(t, errors.Join(applyUpTo(db, 3), save(db)))
	if _, err := open(vfs.Default, dir, UsualCaches, quiet); err == nil || errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("opening twice: %v", err)
	}
	must(t, db.close())
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Size() > 0 && info.Mode()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	}))
}

// flipTables damages a byte of each table in dir.
func flipTables(t *testing.T, dir string) {
	t.Helper()
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	for _, path := range tables {
		b, err := os.ReadFile(path)
		must(t, err)
		b[20] ^= 1
		must(t, errors.Join(os.Remove(path), os.WriteFile(path, b, 0o600))) // other links stay intact
	}
	if len(tables) == 0 {
		t.Fatalf("%s has no tables", dir)
	}
}

func TestDamagedCheckpointIsNotSent(t *testing.T) {
	dir := t.TempDir()
	db := openDB(t, vfs.Default, dir)
	must(t, errors.Join(applyUpTo(db, 3), save(db)))
	flipTables(t, db.checkpoints.path(3))
	_, stream, err := machine{db}.Send()
	must(t, err)
	if _, err := io.ReadAll(stream); !errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("sending: %v", err)
	}
	must(t, errors.Join(stream.Close(), db.close()))
	if _, err := open(vfs.Default, dir, UsualCaches, quiet); !errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("the next start: %v", err)
	}
}

func TestWalkOverDeletedRowsIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openDB(t, vfs.NewMem(), "/metadata")
		e := db.engine.Load()
		must(t, e.write(func(b metadata.Batch) error {
			for i := range tombstoneLimit + 100 {
				b.Delete([]byte(objectKey(i)))
			}
			b.Set([]byte("object-last"), nil)
			return nil
		}))
		steps := func() int {
			s, err := db.Snapshot()
			must(t, err)
			defer s.Close()
			c, err := s.Scan([]byte("o"), []byte("p"))
			must(t, err)
			if !c.Seek([]byte("o")) || string(c.Key()) != "object-last" {
				t.Fatalf("the first row is %q", c.Key())
			}
			defer c.Close()
			return c.(*cursor).iter.Stats().ForwardStepCount[pebble.InternalIterCall]
		}
		before := steps()
		time.Sleep(time.Minute)
		if after := steps(); before < tombstoneLimit || after > 10 {
			t.Errorf("%d steps at first, and %d later", before, after)
		}
	})
}

func TestNearlyFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		db := openDB(t, disk, "/metadata")
		must(t, errors.Join(applyUpTo(db, 3), save(db)))
		for free, want := range map[uint64]bool{200 << 20: true, 300 << 20: false} {
			disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: free})
			time.Sleep(time.Second)
			if db.NearlyFull() != want || db.Size() == 0 {
				t.Errorf("with %d bytes free: nearly full %v, size %d", free, db.NearlyFull(), db.Size())
			}
		}
	})
}
