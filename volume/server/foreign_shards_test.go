package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store"
	"weedd/volume/volumetest"
)

// spread starts nodes with the shards of volume 30, as SeaweedFS leaves it: shard i is on
// node of[i], and each node has the index. It returns the content of all files.
func spread(t *testing.T, nodes int, of [14]int) (*cluster, map[volume.FileID]string) {
	t.Helper()
	var states struct {
		Content map[string]map[string]string
	}
	b, err := os.ReadFile(filepath.Join(goldenPath, "states.json"))
	if err == nil {
		err = json.Unmarshal(b, &states)
	}
	if err != nil {
		t.Fatal(err)
	}
	var ids []volume.NodeID
	for i := range nodes {
		ids = append(ids, volume.NodeID(fmt.Sprint("n", i)))
	}
	c := startLarge(t, ids...)
	from := ecSmall(t, "encoded/")
	for i, id := range ids {
		own := maps.Clone(from)
		maps.DeleteFunc(own, func(name, _ string) bool {
			shard := 0
			n, _ := fmt.Sscanf(filepath.Ext(name), ".ec%02d", &shard)
			return n == 1 && of[shard] != i
		})
		c.lay(id, own)
	}
	fs := faultfs.New(1)
	if err := fs.Mkdir("/data"); err != nil {
		t.Fatal(err)
	}
	writeFiles(t, fs, from)
	whole, err := store.Open(store.Options{FS: fs, Dirs: []store.Dir{{Path: "/data", Init: true}}, Log: testLog(t), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer whole.Close()
	v, err := whole.Foreign(30)
	if err != nil {
		t.Fatal(err)
	}
	files := map[volume.FileID]string{}
	for text := range states.Content["ec-small"] {
		id, err := volume.ParseFileID(text)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := v.Get(id.Key, id.Cookie, time.Now(), false); err == nil { // some were deleted before
			files[id] = string(n.Data)
			n.Release()
		}
	}
	for _, id := range ids {
		c.eventually("all nodes are known to have shards", func() bool { return c.master.report(id, 30).Shards.Here != 0 })
	}
	return c, files
}

// unpacked keeps SeaweedFS's archive of volume 30, which takes long to unpack.
var unpacked struct {
	once  sync.Once
	files map[string]volumetest.DirFile
}

// ecSmall returns the content of the files in one folder of that archive, by name.
func ecSmall(t *testing.T, folder string) map[string]string {
	t.Helper()
	unpacked.once.Do(func() {
		dir := t.TempDir()
		volumetest.Unpack(t, filepath.Join(goldenPath, "ec-small", "files.tar.gz"), dir)
		unpacked.files = volumetest.Files(t, dir)
	})
	files := map[string]string{}
	for path, f := range unpacked.files {
		if name, ok := strings.CutPrefix(path, folder); ok {
			files[name] = f.Data
		}
	}
	return files
}

// writeFiles durably puts files into /data.
func writeFiles(t *testing.T, fs *faultfs.FS, files map[string]string) {
	t.Helper()
	for name, data := range files {
		if err := vfs.Write(fs, filepath.Join("/data", name), []byte(data)); err != nil {
			t.Fatal(err)
		}
	}
	if err := fs.SyncDir("/data"); err != nil {
		t.Fatal(err)
	}
}

// lay starts a node anew over these files.
func (c *cluster) lay(id volume.NodeID, files map[string]string) {
	c.t.Helper()
	c.halt(id)
	writeFiles(c.t, c.node(id).fs, files)
	c.boot(id, c.node(id).fs)
}

// fate is what is known of a file.
type fate int

const (
	there fate = iota
	unsure
	gone
)

// Files of a volume in shards are read and deleted at any node, while nodes are killed,
// started and frozen. What is read is right. A file that was deleted, or once not found,
// is not there at any node any more. Every question is answered that ten shards can
// answer. The same holds while the volume becomes the cluster's own, on any of the nodes,
// except that requests may then have to wait until all nodes are there.
func TestShardsOverManyNodes(t *testing.T) {
	t.Parallel()
	for _, seed := range shortOr([]uint64{2}, []uint64{0, 1, 2}) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 1))
				nodes := 3 + r.IntN(3)
				var of [14]int
				for i := range of {
					of[i] = r.IntN(nodes)
				}
				copy(of[:], r.Perm(nodes)) // each has some
				c, files := spread(t, nodes, of)
				ids := slices.SortedFunc(maps.Keys(files), func(a, b volume.FileID) int { return int(a.Key) - int(b.Key) })
				w := &codedWorld{c: c, of: of, files: files, fates: map[volume.FileID]fate{}}
				for i := range 60 {
					if seed == 2 && i == 15 {
						w.adopt(volume.NodeID(fmt.Sprint("n", r.IntN(nodes))))
					}
					id, n := ids[r.IntN(len(ids))], c.node(volume.NodeID(fmt.Sprint("n", r.IntN(nodes))))
					switch k := r.IntN(20); {
					case k == 0 && !n.down:
						c.halt(n.id)
					case k <= 2 && n.down:
						c.boot(n.id, n.fs.Crash(seed))
					case k == 3:
						c.frozen.Store(n.id)
					case k <= 5:
						c.frozen.Store(volume.NodeID(""))
					case k <= 7 && !n.down:
						w.can(n)
						_, err := n.Delete(t.Context(), id, 0)
						w.deleted(t, n, id, err, false)
					case k == 8 && !n.down:
						w.can(n)
						both := []volume.FileID{id, ids[r.IntN(len(ids))]}
						for i, d := range n.DeleteMany(t.Context(), both, volume.DeleteAny) {
							w.deleted(t, n, both[i], d.Err, true)
						}
					case !n.down:
						w.read(t, n, id)
					}
				}
				w.settle(t)
				if w.reads < 10 {
					t.Errorf("%d reads succeeded", w.reads)
				}
			})
		})
	}
}

// adopt has node make an ordinary volume from the shards.
func (w *codedWorld) adopt(node volume.NodeID) {
	w.adopting = true
	w.c.master.change(30, func(e *volume.Entry) {
		*e = volume.Entry{Volume: 30, State: volume.StateNew, Epoch: 1, Primary: node, InSync: []volume.Holder{{Node: node, Copy: volume.NewCopyID()}}}
		for _, n := range w.c.master.nodes {
			e.Sources = append(e.Sources, volume.Source{Node: n, Print: w.c.master.reports[n][30].Print()})
		}
	})
}

// adopted waits until that is done. If it fails, it is ordered again with another copy id.
func (w *codedWorld) adopted() {
	w.c.eventually("the volume is the cluster's own", func() bool {
		e := w.c.master.entry(30)
		if r := w.c.master.report(e.Primary, 30); e.State == volume.StateNew && r.Copy == e.InSync[0].Copy && r.State != volume.CopyHealthy {
			w.c.master.change(30, func(e *volume.Entry) { e.InSync[0].Copy = volume.NewCopyID() })
		}
		return e.State == volume.StateFull
	})
}

type codedWorld struct {
	c     *cluster
	of    [14]int
	files map[volume.FileID]string
	fates map[volume.FileID]fate
	reads int

	adopting bool // or it is done
}

// can reports whether n reaches ten shards, and gives it as long as that deserves.
func (w *codedWorld) can(n *node) bool {
	here := 0
	for _, i := range w.of {
		at := w.c.node(volume.NodeID(fmt.Sprint("n", i)))
		if at == n || !at.down && w.c.frozen.Load() != at.id {
			here++
		}
	}
	n.SetHold(30 * time.Millisecond)
	if here >= 10 {
		n.SetHold(10 * time.Second)
	}
	return here >= 10 && !w.adopting
}

func (w *codedWorld) read(t *testing.T, n *node, id volume.FileID) {
	t.Helper()
	can := w.can(n)
	got, err := n.Get(context.Background(), id, false)
	if there := (*volume.ElsewhereError)(nil); errors.As(err, &there) {
		err = volume.ErrUnavailable
		if !w.c.node(there.Nodes[0].ID).down {
			got, err = w.c.node(there.Nodes[0].ID).Get(context.Background(), id, false)
		}
	}
	switch {
	case err == nil:
		defer got.Release()
		w.reads++
		if data := volumetest.Data(got); w.fates[id] == gone || string(data) != w.files[id] {
			t.Errorf("%s at %s: %d bytes; its fate is %d", id, n.id, len(data), w.fates[id])
		}
	case errors.Is(err, volume.ErrNotFound):
		if w.fates[id] == there {
			t.Errorf("%s is not found at %s", id, n.id)
		}
		w.fates[id] = gone
	case can || !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, volume.ErrOutcomeUnknown):
		t.Errorf("%s at %s: %v", id, n.id, err)
	}
}

// deleted judges the outcome of a deletion. One by the index of n alone may find what other
// nodes know to be gone.
func (w *codedWorld) deleted(t *testing.T, n *node, id volume.FileID, err error, byIndex bool) {
	t.Helper()
	can := w.can(n)
	switch {
	case err == nil:
		if w.fates[id] == gone && !byIndex {
			t.Errorf("%s is deleted at %s once more", id, n.id)
		}
		w.fates[id] = gone
	case errors.Is(err, volume.ErrNotFound):
		if w.fates[id] == there {
			t.Errorf("%s is not found at %s", id, n.id)
		}
		w.fates[id] = gone
	case can || !errors.Is(err, volume.ErrUnavailable) && !errors.Is(err, volume.ErrOutcomeUnknown):
		t.Errorf("delete %s at %s: %v", id, n.id, err)
	case errors.Is(err, volume.ErrOutcomeUnknown):
		w.fates[id] = max(w.fates[id], unsure)
	}
}

// settle starts all nodes and waits until each journal has all deletions, as the disks may
// go back to SeaweedFS.
func (w *codedWorld) settle(t *testing.T) {
	t.Helper()
	w.c.frozen.Store(volume.NodeID(""))
	var nodes []*node
	for i := range len(w.c.master.nodes) {
		id := volume.NodeID(fmt.Sprint("n", i))
		w.c.halt(id)
		nodes = append(nodes, w.c.boot(id, w.c.node(id).fs))
	}
	if w.adopting {
		w.adopted()
		for id := range w.files {
			for _, n := range nodes {
				w.read(t, n, id)
			}
		}
		return
	}
	for id := range w.files {
		w.read(t, nodes[int(id.Key)%len(nodes)], id)
	}
	for id, f := range w.fates {
		for _, n := range nodes {
			if f == gone {
				key := id.Key
				w.c.eventually(fmt.Sprintf("%s has journalled %s", n.id, id), func() bool {
					b, _ := vfs.ReadFile(n.fs, "/data/30.ecj")
					for ; len(b) >= 8; b = b[8:] {
						if strings.HasSuffix(string(b[:8]), string([]byte{byte(key >> 8), byte(key)})) {
							return true
						}
					}
					return false
				})
			}
			w.read(t, n, id)
		}
	}
	for _, n := range nodes {
		if s := w.c.master.report(n.id, 30).Shards; bits.OnesCount32(s.Here) == 0 || s.Data != 10 || s.Parity != 4 {
			t.Errorf("%s reports %+v", n.id, s)
		}
	}
}
