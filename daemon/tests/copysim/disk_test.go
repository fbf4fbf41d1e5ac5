package copysim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/store"
)

const (
	put byte = 1 + iota
	del
)

// record is the content of a volume's record. The bytes of a file begin with the
// operation that wrote it; a deletion has it in place of a checksum.
type record struct {
	key  volume.Key
	op   uint32
	kind byte
}

// encode returns the record as stored, with more extra bytes.
func (r record) encode(more int, appended uint64) []byte {
	n := needle.Needle{Key: r.key, Cookie: cookie(r.key), AppendedAt: appended}
	n.Tombstone = r.kind == del
	if n.Tombstone {
		n.Checksum = r.op
	} else {
		n.Data = binary.BigEndian.AppendUint32(nil, r.op)
		n.Data = append(n.Data, bytes.Repeat(n.Data[3:], more)...)
	}
	b, err := needle.Append(nil, &n)
	if err != nil {
		panic(err)
	}
	return b
}

func cookie(key volume.Key) volume.Cookie { return volume.Cookie(key ^ 0xc00c1e) }

// parse parses the first record in b.
func parse(b []byte) (r record, length int64) {
	h := needle.ParseHeader(b)
	r = record{h.Key, binary.BigEndian.Uint32(b[needle.HeaderSize:]), del}
	if h.Size > 0 {
		r.kind, r.op = put, binary.BigEndian.Uint32(b[needle.HeaderSize+4:])
	}
	return r, needle.Length(h.Size, needle.V3)
}

// records calls do for every record of a log from an offset on, with the record's start
// and end.
func records(log []byte, from int64, do func(r record, at, end int64)) {
	for at := from; at < int64(len(log)); {
		r, length := parse(log[at:])
		do(r, at, at+length)
		at += length
	}
}

// compacted returns a log after compaction: what was live at offset at, then everything
// after at.
func compacted(log []byte, at int64) []byte {
	newest := map[volume.Key]int64{}
	records(log[:at], replica.FirstRecordOffset, func(r record, at, _ int64) { newest[r.key] = at })
	out := bytes.Clone(log[:replica.FirstRecordOffset])
	records(log[:at], replica.FirstRecordOffset, func(r record, at, end int64) {
		if newest[r.key] == at && r.kind == put {
			out = append(out, log[at:end]...)
		}
	})
	return append(out, log[at:]...)
}

// sameRecords compares two logs, or their beginnings, without the super blocks, which
// differ between generations.
func sameRecords(a, b []byte) bool {
	return bytes.Equal(a[replica.FirstRecordOffset:], b[replica.FirstRecordOffset:])
}

// disk is where a node keeps one volume: a store of its own in its own file system.
// Successive runs of the process use it.
type disk struct {
	node  *node
	id    volume.ID
	fs    *faultfs.FS
	store *store.Store
	dat   string // path of .dat, which every check needs

	// How much of .dat was compared with the truth and found equal: as visible now, and as
	// after any crash.
	agreed, kept int64

	spoiled bool // a test has removed something
	humble  bool // an fsync failed in recovery: the copy claims only what is certain, and can never lead

	restored  bool // from a snapshot: it may lack what was acknowledged, until it has caught up
	overruled bool // it has committed records that a test has taken out of the truth
}

const dataDir = "/volumes"

func (n *node) newDisk(id volume.ID) *disk {
	d := &disk{node: n, id: id, fs: faultfs.New(n.w.rng.Uint64())}
	d.fs.SetNow(n.now)
	d.open()
	return d
}

// open opens the store as a starting process does. It fails only if the process dies or
// an fsync fails meanwhile.
func (d *disk) open() {
	d.dat, d.agreed, d.kept = d.path(".dat"), 0, 0
	d.fs.SetFault(d.node.fault)
	failures := d.node.failures
	s, err := store.Open(store.Options{
		FS: d.fs, Dirs: []store.Dir{{Path: dataDir, Init: true}}, Ledger: d.node.ledger, Log: slog.New(slog.DiscardHandler), Now: d.node.now,
	})
	d.store = s
	d.humble = d.humble || d.node.failures > failures
	switch {
	case d.node.dying || d.node.failures > failures:
	case err != nil:
		d.node.w.fail("node %s cannot open the store of volume %d: %v", d.node.id, d.id, err)
	default:
		d.trusted()
	}
}

// trusted checks that the store never takes the effects of a crash for damage.
func (d *disk) trusted() {
	for _, a := range d.store.Aside() {
		if !a.Moved && !d.spoiled {
			d.node.w.fail("R4: node %s sets %s aside after a crash: %s", d.node.id, a.Path, a.Reason)
		}
	}
}

// disk returns the disk on which a copy should be, nil if its node has none for the volume.
func (w *world) disk(id volume.ID, h volume.Holder) *disk { return w.node(h.Node).disks[id] }

// volume returns the copy on the disk, nil if there is none.
func (d *disk) volume() *store.Volume {
	if d == nil || d.store == nil {
		return nil
	}
	v, err := d.store.Volume(d.id)
	if err != nil {
		return nil
	}
	return v
}

// holds reports whether the copy is on the disk.
func (d *disk) holds(id volume.CopyID) bool {
	v := d.volume()
	return v != nil && v.CopyID() == id
}

func (d *disk) path(ext string) string { return fmt.Sprintf("%s/%d%s", dataDir, d.id, ext) }

// data returns .dat as it is visible, and the part that exists after any crash.
func (d *disk) data() (seen, durable []byte) { return d.fs.Peek(d.dat) }

// shortened must be called when .dat was truncated.
func (d *disk) shortened(end int64) { d.agreed, d.kept = min(d.agreed, end), min(d.kept, end) }

// generation returns the generation of the copy.
func (d *disk) generation() uint32 {
	seen, _ := d.data()
	return generation(seen)
}

// generation returns the generation in the super block of dat.
func generation(dat []byte) uint32 {
	if len(dat) < replica.FirstRecordOffset {
		return 0
	}
	return uint32(binary.BigEndian.Uint16(dat[4:]))
}

// prepared returns the new files that are ready.
func (d *disk) prepared() (c volume.Compaction, dat []byte, ok bool) {
	v := d.volume()
	if v == nil {
		return c, nil, false
	}
	c, length, _, ok := v.Compactor().Prepared()
	_, dat = d.fs.Peek(d.path(".cpd"))
	if _, mark := d.fs.Peek(d.path(".wcpr")); mark == nil || int64(len(dat)) != length {
		return c, dat, false
	}
	return c, dat, ok
}

// tidy reports whether no files of a compaction are left over.
func (d *disk) tidy() bool {
	for _, ext := range []string{".cpd", ".cpx", ".wcpr", ".cpc"} {
		if seen, _ := d.fs.Peek(d.path(ext)); seen != nil {
			return false
		}
	}
	return true
}

// change lets a test modify the disk, like a fault, while the process is down. Then the
// copy is opened again.
func (d *disk) change(do func(fs *faultfs.FS) error) {
	d.fs = d.fs.Kill()
	d.fs.SetFault(nil)
	if err := do(d.fs); err != nil {
		d.node.w.fail("%v", err)
	}
	d.open()
}

// forget removes all records of how much is committed.
func (d *disk) forget(fs *faultfs.FS) error {
	return errors.Join(fs.Remove(d.path(".wckpt")), vfs.Replace(fs, d.path(".idx"), nil))
}

// faults of the file systems.

var errFsync = errors.New("input/output error")

// fault decides whether an operation on a node's disks fails.
func (n *node) fault(op faultfs.Op) error {
	if n.dieIn > 0 && !n.dying && op.Kind != faultfs.Read { // reads change nothing, and several may run at once
		n.dieIn--
		if n.dieIn == 0 {
			n.dying = true
			n.w.trace("%s dies in %s %s", n.id, op.Kind, op.Path)
		}
	}
	switch {
	case n.dying:
		return faultfs.ErrCrashed
	case op.Kind == faultfs.Sync && n.w.client.failNext[n.id] && strings.HasSuffix(op.Path, n.failOnly):
		delete(n.w.client.failNext, n.id)
		n.failures++
		n.dieIn = 0 // a process that dies before it has recorded the failure is beyond help
		n.w.trace("%s: fsync FAILS of %s", n.id, op.Path)
		return errFsync
	}
	return nil
}

// now is the clock of a node.
func (n *node) now() time.Time { return time.Unix(1_700_000_000, 0).Add(n.w.now) }
