package consensus

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"weedd/volume/base/vfs/faultfs"
)

// simDisk is the disk of a simHost. Single writes stall or fail.
type simDisk struct {
	*raft.InmemStore
	host      *simHost
	off       atomic.Bool    // the process has crashed, so its writes fail
	snapshots []*simSnapshot // the newest first; the world's lock guards them
}

// await waits until a write takes effect, or fails.
func (d *simDisk) await(what string) error {
	w := d.host.w
	if w.happens(w.rates.stall) {
		stall := min(w.faultTime(), 3*time.Second)
		w.note("%s: the write of %s stalls for %v", d.host.name, what, stall.Round(time.Millisecond))
		time.Sleep(stall)
	}
	if d.off.Load() || w.happens(w.rates.fail) {
		w.note("%s: the write of %s fails", d.host.name, what)
		return syscall.ENOSPC
	}
	return nil
}

func (d *simDisk) Get(key []byte) ([]byte, error) {
	value, err := d.InmemStore.Get(key)
	if err != nil {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return value, nil
}

func (d *simDisk) Set(key, value []byte) error {
	if err := d.await(string(key)); err != nil {
		return err
	}
	return d.InmemStore.Set(key, value)
}

func (d *simDisk) SetUint64(key []byte, value uint64) error {
	if err := d.await(string(key)); err != nil {
		return err
	}
	return d.InmemStore.SetUint64(key, value)
}

func (d *simDisk) StoreLogs(logs []*raft.Log) error {
	if err := d.await("entries"); err != nil {
		return err
	}
	return d.InmemStore.StoreLogs(logs)
}

func (d *simDisk) DeleteRange(from, to uint64) error {
	if err := d.await("a deletion"); err != nil {
		return err
	}
	d.host.w.note("%s deletes the entries %d to %d", d.host.name, from, to)
	return d.InmemStore.DeleteRange(max(from, 1), to) // from 0 its last index would wrap around
}

// openLog returns the log for a new process. With a DiskMachine, that has a small journal before the disk.
func (h *simHost) openLog() (raft.LogStore, error) {
	w := h.w
	if !w.onDisk {
		return h.disk, nil
	}
	h.files.SetDelay(func(faultfs.Op) time.Duration {
		if w.happens(w.rates.stall) {
			return min(w.faultTime(), 3*time.Second)
		}
		return w.upTo(5 * time.Millisecond)
	})
	h.files.SetFault(func(op faultfs.Op) error {
		if (op.Kind == faultfs.Write || op.Kind == faultfs.Sync) && w.happens(w.rates.fail/2) {
			w.note("%s: a %s of the journal fails", h.name, op.Kind)
			return syscall.ENOSPC
		}
		return nil
	})
	return openJournal(h.disk, h.disk, journalOn(h.files, "/", 16*journalPage, func() bool { return w.happens(0.2) }))
}

// crashFiles cuts the process off from the journal, in half of the cases by a power cut.
func (h *simHost) crashFiles() {
	w := h.w
	if !w.onDisk || !w.happens(0.5) {
		h.files = h.files.Kill()
		return
	}
	w.mu.Lock()
	w.noteLocked("%s has lost its power", h.name)
	w.powerCuts++
	seed := w.rng.Uint64N(4)
	w.mu.Unlock()
	h.files = h.files.Crash(seed)
}

// checkedLog shows the world each entry that raft stores.
type checkedLog struct {
	raft.LogStore
	host *simHost
}

func (l checkedLog) StoreLogs(logs []*raft.Log) error {
	l.host.w.checkStored(l.host, logs)
	return l.LogStore.StoreLogs(logs)
}

// simSnapshots keeps snapshots as raft's files do: each counts once it is closed.
type simSnapshots struct{ disk *simDisk }

type simSnapshot struct {
	bytes.Buffer
	disk   *simDisk
	meta   raft.SnapshotMeta
	closed bool
}

func (s simSnapshots) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{Version: version, ID: randomID(), Index: index, Term: term, Configuration: conf, ConfigurationIndex: confIndex}
	return &simSnapshot{disk: s.disk, meta: meta}, nil
}

func (s simSnapshots) List() (list []*raft.SnapshotMeta, _ error) {
	s.disk.host.w.mu.Lock()
	defer s.disk.host.w.mu.Unlock()
	for _, snapshot := range s.disk.snapshots {
		list = append(list, &snapshot.meta)
	}
	return list, nil
}

func (s simSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.disk.host.w.mu.Lock()
	defer s.disk.host.w.mu.Unlock()
	for _, snapshot := range s.disk.snapshots {
		if snapshot.meta.ID == id {
			return &snapshot.meta, io.NopCloser(bytes.NewReader(snapshot.Bytes())), nil
		}
	}
	return nil, nil, os.ErrNotExist
}

func (s *simSnapshot) ID() string    { return s.meta.ID }
func (s *simSnapshot) Cancel() error { return nil }

func (s *simSnapshot) Close() error {
	if s.closed {
		return nil
	}
	s.closed, s.meta.Size = true, int64(s.Len())
	d := s.disk
	if err := d.await("a snapshot"); err != nil {
		return err
	}
	d.host.w.mu.Lock()
	defer d.host.w.mu.Unlock()
	d.snapshots = slices.Insert(d.snapshots, 0, s)
	slices.SortStableFunc(d.snapshots, func(a, b *simSnapshot) int {
		return cmp.Or(cmp.Compare(b.meta.Term, a.meta.Term), cmp.Compare(b.meta.Index, a.meta.Index))
	})
	d.snapshots = d.snapshots[:min(2, len(d.snapshots))]
	return nil
}

// simValue is the beginning of the world's history.
type simValue struct {
	Count int    // of commands
	Index uint64 // of the last one
}

func (v simValue) bytes() []byte {
	return binary.BigEndian.AppendUint64(uint64Bytes(uint64(v.Count)), v.Index)
}

func readSimValue(r io.Reader) (simValue, error) {
	var numbers [2]uint64
	err := binary.Read(r, binary.BigEndian, &numbers)
	return simValue{int(numbers[0]), numbers[1]}, err
}

// simMachine is both a Machine and a DiskMachine. It checks each command against the world's history.
type simMachine struct{ *simHost }

func (m simMachine) Apply(index uint64, _ time.Time, command []byte) any {
	w := m.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.onDisk && index <= m.value.Index {
		return nil
	}
	if m.value.Count == len(w.history) {
		w.history = append(w.history, string(command))
	}
	if first := w.history[m.value.Count]; first != string(command) {
		w.failLocked("%s applies %s at index %d, where another has applied %s", m.name, command, index, first)
	}
	m.value = simValue{m.value.Count + 1, index}
	return m.value.Count
}

func (m simMachine) current() simValue {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.value
}

func (m simMachine) Version() uint8 { return 1 }
func (m simMachine) Index() uint64  { return m.current().Index }
func (m simMachine) Close() error   { return nil }

func (m simMachine) Stop(cause error) {
	if errors.Is(cause, syscall.ENOSPC) {
		m.onStuck(cause)
		return
	}
	m.w.fail("the machine of %s is stopped: %v", m.name, cause)
}

func (m simMachine) Snapshot() func(io.Writer) error {
	value := m.current()
	return func(w io.Writer) error { _, err := w.Write(value.bytes()); return err }
}

func (m simMachine) Restore(r io.Reader) error {
	value, err := readSimValue(r)
	if err != nil {
		return err
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if value.Count < m.value.Count {
		m.w.failLocked("%s goes back from index %d to a snapshot at %d", m.name, m.value.Index, value.Index)
	}
	m.restoreLocked(value)
	return nil
}

func (m simMachine) restoreLocked(value simValue) {
	m.w.noteLocked("%s restores a snapshot at index %d", m.name, value.Index)
	m.w.restores++
	m.value = value
}

func (m simMachine) Newest() Checkpoint {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.checkpoint
}

func (m simMachine) Save(c Checkpoint) error { return m.keep(c, m.current()) }

func (m simMachine) Receive(c Checkpoint, r io.Reader) error {
	value, err := readSimValue(r)
	if err != nil {
		return err
	}
	return m.keep(c, value)
}

func (m simMachine) keep(c Checkpoint, value simValue) error {
	if err := m.disk.await("a checkpoint"); err != nil {
		return err
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if c.Index < m.checkpoint.Index {
		return errors.New("there is a newer checkpoint")
	}
	c.Size = int64(len(value.bytes()))
	m.checkpoint, m.saved = c, value
	return nil
}

func (m simMachine) Send() (Checkpoint, io.ReadCloser, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.checkpoint, io.NopCloser(bytes.NewReader(m.saved.bytes())), nil
}

func (m simMachine) Install() error {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if m.value.Index < m.saved.Index {
		m.restoreLocked(m.saved)
	}
	return nil
}
