package restore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
	"weedd/volume/needle"
)

const (
	origin    = "the first cluster"
	roundTrip = 10 * time.Millisecond
)

var superBlock = []byte{3, 0, 0, 0, 0, 0, 0, 0}

func prefixOf(log []byte) volume.LogPrefix {
	return volume.LogPrefix{End: int64(len(log)), Sum: needle.Checksum(log)}
}

func idOfKey(id volume.ID, key volume.Key) volume.FileID {
	return volume.FileID{Volume: id, Key: key, Cookie: 7}
}

// archive writes a backup directory.
type archive struct {
	t       *testing.T
	fs      vfs.FS
	session *backup.Session
	volumes map[volume.ID]*backup.Volume
	logs    map[volume.ID][]byte
	records int

	replications []cluster.CollectionReplication
}

func newArchive(t *testing.T) *archive {
	a := &archive{t: t, fs: faultfs.New(1), volumes: map[volume.ID]*backup.Volume{}, logs: map[volume.ID][]byte{}}
	var err error
	a.session, err = backup.Create(a.fs, "/backup")
	a.must(err)
	t.Cleanup(func() { a.session.Close() })
	return a
}

func (a *archive) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *archive) volume(id volume.ID) *backup.Volume {
	if a.volumes[id] == nil {
		a.volumes[id], a.logs[id] = &backup.Volume{ID: id, Origin: origin, Epoch: 1, Files: 1}, slices.Clone(superBlock)
	}
	return a.volumes[id]
}

// put appends a file, or for "" its deletion.
func (a *archive) put(id volume.ID, key volume.Key, data string, flags needle.Flags) volume.FileID {
	a.volume(id)
	a.records++
	n := needle.Needle{Key: key, Cookie: 7, Data: []byte(data), Flags: flags, Tombstone: data == "", AppendedAt: uint64(time.Now().UnixNano() + int64(a.records))}
	var err error
	a.logs[id], err = needle.Append(a.logs[id], &n)
	a.must(err)
	return idOfKey(id, key)
}

// commit writes a run, with a segment for each volume that has grown, and lets an hour pass.
func (a *archive) commit() {
	run, err := a.session.BeginRun(nil)
	a.must(err)
	for id, v := range a.volumes {
		w, err := a.session.NewWriter(id, v.Log)
		a.must(err)
		_, err = w.Write(a.logs[id][v.Log.End:])
		a.must(err)
		v.Log, err = w.Close()
		a.must(err)
		a.must(run.Add(*v))
	}
	_, err = run.Commit(backup.Run{Cluster: origin, Began: time.Now(), Ceiling: 1000, Replications: a.replications})
	a.must(err)
	time.Sleep(time.Hour)
}

func (a *archive) source(at At) *Source {
	a.t.Helper()
	s, err := NewSource(a.session.Dir, at)
	a.must(err)
	return s
}

// file returns the path of the i-th file of a folder.
func (a *archive) file(folder string, i int) string {
	names, err := a.fs.ReadDir(filepath.Join("/backup", folder))
	a.must(err)
	return filepath.Join("/backup", folder, names[i])
}

// damage changes the first byte of the last occurrence of text in a file.
func (a *archive) damage(path, text string) {
	b, err := vfs.ReadFile(a.fs, path)
	a.must(err)
	f, err := a.fs.OpenFile(path, os.O_RDWR)
	a.must(err)
	defer f.Close()
	_, err = f.WriteAt([]byte{text[0] ^ 1}, int64(bytes.LastIndex(b, []byte(text))))
	a.must(err)
}

// fakeCluster keeps volumes in memory, by the contract of the operations and of bulk.Logs.
type fakeCluster struct {
	bulk.Logs
	// fault, if set, may fail a call: "create", "describe", "append" after each record, or "put".
	fault func(call string, id volume.ID) error

	// withhold, if set, may answer for a volume in place of an entry.
	withhold func(volume.ID) cluster.RestoreState

	view  cluster.View
	usual volume.Placement

	mu       sync.Mutex
	volumes  map[volume.ID]*fakeVolume
	prepared []cluster.PrepareRestore
	received int64           // bytes of logs
	puts     []volume.FileID // that have changed something
}

type fakeVolume struct {
	entry volume.Entry
	log   []byte
}

func newFakeCluster() *fakeCluster { return &fakeCluster{volumes: map[volume.ID]*fakeVolume{}} }

// fakeClient is the Cluster of a fakeCluster.
type fakeClient struct{ *fakeCluster }

func (c fakeClient) Logs(volume.NodeID) bulk.Logs { return c.fakeCluster }

func (c *fakeCluster) Summary(context.Context, cluster.ViewQuery) (cluster.View, error) {
	return c.view, nil
}

func (c *fakeCluster) injected(call string, id volume.ID) error {
	if c.fault == nil {
		return nil
	}
	return c.fault(call, id)
}

func (c *fakeCluster) Operate(ctx context.Context, op cluster.Operation) (out cluster.Outcome, err error) {
	time.Sleep(roundTrip)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return out, ctx.Err()
	case op.PrepareRestore != nil:
		c.prepared = append(c.prepared, *op.PrepareRestore)
	case op.Replication != nil:
		out.Replication = &cluster.Replicated{Default: &c.usual}
	case op.Inventory != nil:
		out.Inventory = c.inventory(*op.Inventory)
	case len(op.Restore.Volumes) > cluster.RestorePage, !op.Restore.DryRun && c.prepared == nil:
		return out, volume.ErrBadRequest
	default:
		for _, v := range op.Restore.Volumes {
			v.Spec.Placement = *cmp.Or(op.Restore.Replication, &v.Spec.Placement)
			out.Restore = append(out.Restore, c.restore(v, op.Restore.DryRun))
		}
	}
	return out, nil
}

func (c *fakeCluster) inventory(q cluster.InventoryQuery) *cluster.Inventory {
	inv, ids := &cluster.Inventory{Now: time.Now()}, q.Volumes
	for _, p := range c.prepared {
		inv.Replications = append(inv.Replications, p.Replications...)
	}
	if ids == nil {
		ids = slices.Sorted(maps.Keys(c.volumes))
	}
	for _, id := range ids {
		v := c.volumes[id]
		if v == nil || id <= q.After {
			continue
		}
		inv.More = len(inv.Volumes) == cluster.InventoryPage
		if inv.More {
			break
		}
		inv.Volumes = append(inv.Volumes, cluster.InventoryVolume{Entry: v.entry, Readers: []volume.NodeID{"n"}})
		switch e := &v.entry; { // what the leader does next
		case e.State == volume.StateNew && c.injected("create", id) != nil:
			delete(c.volumes, id)
		case e.State == volume.StateNew:
			e.State = volume.StateReadOnly
		case e.Restoring != nil && e.Restoring.Log == prefixOf(v.log):
			e.State, e.Restoring = volume.StateOpen, nil
		}
	}
	return inv
}

func (c *fakeCluster) restore(asked cluster.RestoreVolume, dryRun bool) cluster.RestoreOutcome {
	o := cluster.RestoreOutcome{Volume: asked.Volume, State: cluster.RestoreFilling, Spec: asked.Spec}
	switch v := c.volumes[asked.Volume]; {
	case c.withhold != nil && c.withhold(asked.Volume) != "":
		o.State = c.withhold(asked.Volume)
	case v != nil && v.entry.Origin != asked.Origin:
		o.State = cluster.RestoreRefused
	case v != nil && v.entry.Restoring == nil:
		o.State = cluster.RestoreInUse
	case v == nil || v.entry.Restoring.Log != asked.Restoring.Log:
		o.Nodes = []cluster.NodeID{"n"}
	}
	if o.Nodes != nil && !dryRun {
		c.volumes[asked.Volume] = &fakeVolume{volume.Entry{Volume: asked.Volume, State: volume.StateNew, Origin: asked.Origin, Restoring: &asked.Restoring}, slices.Clone(superBlock)}
	}
	return o
}

func (c *fakeCluster) Describe(_ context.Context, id volume.ID, _ []volume.LogPrefix) (bulk.Description, error) {
	time.Sleep(roundTrip)
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.volumes[id]
	return bulk.Description{Log: prefixOf(v.log), Restoring: v.entry.Restoring != nil}, c.injected("describe", id)
}

func (c *fakeCluster) AppendLog(_ context.Context, id volume.ID, from volume.LogPrefix, r io.Reader) error {
	time.Sleep(roundTrip)
	rest, broken := io.ReadAll(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.volumes[id]
	if prefixOf(v.log) != from {
		return volume.ErrStale
	}
	for n := recordLength(rest); n <= len(rest); n = recordLength(rest) {
		v.log, rest, c.received = append(v.log, rest[:n]...), rest[n:], c.received+int64(n)
		if err := c.injected("append", id); err != nil {
			return err
		}
	}
	return broken
}

func recordLength(b []byte) int {
	if len(b) < needle.HeaderSize {
		return needle.HeaderSize
	}
	return int(needle.Length(needle.ParseHeader(b).Size, needle.V3))
}

func (c *fakeCluster) PutRecord(_ context.Context, id volume.ID, r io.Reader, length int64, o bulk.PutOptions) (result volume.PutResult, err error) {
	time.Sleep(roundTrip)
	record, err := io.ReadAll(r)
	var n needle.Needle
	if err != nil || int64(len(record)) != length || n.DecodeStrict(record) != nil {
		return result, fmt.Errorf("%w: %d of %d bytes, %v", volume.ErrBadRequest, len(record), length, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.injected("put", id); err != nil {
		return result, err
	}
	switch now, exists := c.files(id)[n.Key]; {
	case now == string(n.Data):
		result.Unchanged = true
	case exists && !o.Overwrite:
		return result, volume.ErrExists
	case !o.DryRun:
		c.volumes[id].log, c.puts = append(c.volumes[id].log, record...), append(c.puts, idOfKey(id, n.Key))
	}
	return result, nil
}

// files returns the data of the files of a volume that are not deleted.
func (c *fakeCluster) files(id volume.ID) map[volume.Key]string {
	files := map[volume.Key]string{}
	for rest := c.volumes[id].log[len(superBlock):]; len(rest) > 0; rest = rest[recordLength(rest):] {
		var n needle.Needle
		if err := n.Decode(rest, needle.V3); err != nil {
			panic(err)
		}
		files[n.Key] = string(n.Data)
		if n.Tombstone {
			delete(files, n.Key)
		}
	}
	return files
}

// mirror returns a cluster that has the volumes of a as they are now.
func (a *archive) mirror() *fakeCluster {
	c := newFakeCluster()
	for id := range a.volumes {
		c.volumes[id] = &fakeVolume{volume.Entry{Volume: id, State: volume.StateOpen, Origin: origin}, slices.Clone(a.logs[id])}
	}
	return c
}

// tally is a Progress.
type tally struct{ total, done, notices atomic.Int64 }

func (p *tally) Start(total int64) { p.total.Store(total); p.done.Store(0) }
func (p *tally) Add(n int64)       { p.done.Add(n) }
func (p *tally) Notice(string)     { p.notices.Add(1) }
