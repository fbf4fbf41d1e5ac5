// Package events keeps a log for operators: what the cluster did, and why.
//
// Each master has such a log, in files of limited size. Each master notes decisions when its
// catalog applies them. An observation is noted by the master that made it, and the others fetch
// that note. So all masters eventually have the same notes, with the same ids. Nothing depends
// on the log: if the disk is full or hangs, notes may be lost, but nothing is delayed.
package events

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Options configure a Log.
type Options struct {
	FS       vfs.FS
	Path     string // of the file; the previous file has the same name with ".old"
	MaxBytes int64  // maximum bytes of each of the two; 0 is 2 MiB
	Log      *slog.Logger
}

// holdBackFor is how long a decision proposed by another master is held back, because the reason comes
// from there.
const holdBackFor = 4 * time.Second

// note is a line of the file. It does not change after it was added to a Log.
type note struct {
	cluster.Note
	Index      uint64    `json:"index,omitempty"` // of the command behind it, if that was applied here
	heldUntil  time.Time // it is not shown before then, see holdBackFor
	similarity uint64    // see similarityHash
}

func (n *note) hasCause() bool { return n.Why != "" || n.By != "" }

// topic is the last noted state of something.
type topic struct {
	ID    string `json:"id"` // of that note
	State string `json:"state"`
}

// Log is safe for concurrent use.
type Log struct {
	opt  Options
	run  uint64
	file *file

	mu     sync.Mutex
	notes  []*note        // in order of arrival; nil where a later one replaced it
	first  uint64         // the number of notes[0]
	at     map[string]int // position of an id in notes, plus first
	older  int            // how many of notes are in the previous file
	upTo   uint64         // all commands up to this index have been noted
	topics map[string]topic
	nodes  map[volume.NodeID]string
	names  cluster.Names
	texts  *strings.Replacer
	causes map[string]cluster.Causes // of commands that are being proposed here
}

// Open reads the existing files. It never fails: if there is no file, notes are kept only in
// memory.
func Open(opt Options) *Log {
	opt.MaxBytes = cmp.Or(opt.MaxBytes, 2<<20)
	l := &Log{opt: opt, run: rand.Uint64(), at: map[string]int{}, topics: map[string]topic{}, nodes: map[volume.NodeID]string{}, causes: map[string]cluster.Causes{}}
	_, oldErr := load(opt.FS, opt.Path+oldSuffix, l.loadLine)
	l.older = len(l.notes)
	end, newErr := load(opt.FS, opt.Path, l.loadLine)
	if err := errors.Join(oldErr, newErr); err != nil {
		opt.Log.Warn("cannot read the event log; earlier events are missing", "err", err)
	}
	l.updateMetadataLocked()
	l.file = newFile(opt, end, l.onRotate)
	return l
}

// Close writes the remaining notes, unless the disk hangs.
func (l *Log) Close() error { return l.file.close() }

// idOf makes an id. Later events have higher ids; index and n tell events of the same moment
// apart.
func idOf(at time.Time, index uint64, n int) string {
	return fmt.Sprintf("%011x-%010x-%02x", max(at.UnixMilli(), 0), index, n)
}

// firstObservedIndex is the lowest index in the id of a note that does not come from a command.
const firstObservedIndex = 1 << 39

// Expect provides the reasons for a command that is about to be proposed. They are added to its
// notes if it is applied before done is called.
func (l *Log) Expect(command []byte, causes cluster.Causes) (done func()) {
	if len(causes) == 0 {
		causes = cluster.Causes{} // even without a reason, an entry says that no other master will send one
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.causes[string(command)] = causes
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.causes, string(command))
	}
}

// Decided notes what a command has changed. After a restart raft replays its log; commands that
// were noted before are skipped.
func (l *Log) Decided(index uint64, at time.Time, before, after *catalog.Catalog, command []byte, cmd catalog.Command) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index <= l.upTo {
		return
	}
	l.upTo = index
	causes, ours := l.causes[string(command)]
	for i, n := range describeCommand(before, after, cmd) {
		n.ID, n.Time = idOf(at, index, i), at.UTC().Truncate(time.Millisecond)
		first := cluster.AnyVolume
		if len(n.Volumes) > 0 {
			first = n.Volumes[0]
		}
		cause := causes.Of(first)
		n.Why, n.By = firstReason(cause.Why), cause.By
		entry := note{Note: n, Index: index}
		if !ours {
			entry.heldUntil = time.Now().Add(holdBackFor)
		}
		l.addLocked(entry)
	}
}

// Note notes something that only this master knows.
func (l *Log) Note(n cluster.Note) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteLocked(n)
}

// noteLocked adds a note that comes from no command. It gets the present time, and a random id that no
// command's note can have.
func (l *Log) noteLocked(n cluster.Note) {
	now := time.Now()
	n.ID, n.Time = idOf(now, firstObservedIndex|rand.Uint64N(firstObservedIndex), 0), now.UTC().Truncate(time.Millisecond)
	l.addLocked(note{Note: n})
}

// Observe notes that the topic about is now in this state, unless that is the state which any master has last
// noted for it. describe makes the note from that last state, which is "" if there is none. If the note has no
// text, only the state is stored.
func (l *Log) Observe(about, state string, describe func(was string) cluster.Note) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.topics[about].State
	if was == state {
		return
	}
	n := describe(was)
	n.Topic, n.State = about, state
	if n.What == "" {
		l.topics[about] = topic{idOf(time.Now(), 0, 0), state}
		l.file.write(line{Topics: map[string]topic{about: l.topics[about]}})
		return
	}
	l.noteLocked(n)
}

// State returns the state that any master has last noted for a topic; "" if there is none.
func (l *Log) State(about string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topics[about].State
}

// Learn adds the notes of another master.
func (l *Log) Learn(from cluster.Notes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range from.Notes {
		if n.ID != "" {
			l.addLocked(note{Note: n})
		}
	}
	l.recordAddressesLocked(from.Names, false)
}

// RecordAddresses records the addresses of volume servers.
func (l *Log) RecordAddresses(addresses map[volume.NodeID]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordAddressesLocked(addresses, true)
}

// recordAddressesLocked stores the addresses of volume servers, and writes them to the file if any is new.
// Without overwrite it only fills in those that are not known.
func (l *Log) recordAddressesLocked(addresses map[volume.NodeID]string, overwrite bool) {
	news := false
	for id, addr := range addresses {
		if known := l.nodes[id]; addr != "" && addr != known && (overwrite || known == "") {
			l.nodes[id] = addr
			news = true
		}
	}
	if news {
		if overwrite {
			l.renameFormerDisksLocked(addresses)
		}
		l.updateMetadataLocked()
		l.file.write(line{Nodes: l.nodes})
	}
}

// renameFormerDisksLocked takes a mount point from the node that had it before one of these.
func (l *Log) renameFormerDisksLocked(present map[volume.NodeID]string) {
	for id, name := range l.nodes {
		if present[id] == "" && strings.HasPrefix(name, "/") && slices.Contains(slices.Collect(maps.Values(present)), name) {
			l.nodes[id] = "the former " + name
		}
	}
}

func (l *Log) updateMetadataLocked() {
	var v cluster.View
	for id, addr := range l.nodes {
		v.Nodes = append(v.Nodes, cluster.ViewNode{ID: id, URL: addr})
	}
	l.names = v.Names()
	l.texts = l.names.Replacer()
}

// addLocked adds a note, unless it is known. A note with a reason comes from the master that
// proposed the command, and replaces a known one without.
func (l *Log) addLocked(n note) {
	if i, known := l.at[n.ID]; known {
		old := l.notes[i-int(l.first)]
		if old.hasCause() || !n.hasCause() {
			return
		}
		n.Index = max(n.Index, old.Index)
		l.notes[i-int(l.first)] = nil // the new one is appended, so that other masters get it
	}
	l.appendLocked(n)
	l.file.write(line{Note: &n})
}

// appendLocked puts a note at the end of the list in memory, and updates the state of its topic if the note is
// the newest about that.
func (l *Log) appendLocked(n note) {
	l.at[n.ID] = int(l.first) + len(l.notes)
	n.similarity = similarityHash(n.Note)
	l.notes = append(l.notes, &n)
	l.upTo = max(l.upTo, n.Index)
	if n.Topic != "" && l.topics[n.Topic].ID < n.ID {
		l.topics[n.Topic] = topic{n.ID, n.State}
	}
}

func (l *Log) loadLine(ln line) {
	if n := ln.Note; n != nil && n.ID != "" {
		if i, known := l.at[n.ID]; known {
			l.notes[i-int(l.first)] = nil
		}
		l.appendLocked(*n)
	}
	maps.Copy(l.nodes, ln.Nodes)
	for about, t := range ln.Topics {
		if l.topics[about].ID < t.ID {
			l.topics[about] = t
		}
	}
}

// onRotate is called when a new file begins. It drops the notes of the oldest file, which is gone,
// and returns the first line of the new one.
func (l *Log) onRotate() line {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.notes[:l.older] {
		if n != nil {
			delete(l.at, n.ID)
		}
	}
	l.notes = slices.Clone(l.notes[l.older:])
	l.first += uint64(l.older)
	l.older = len(l.notes)
	maps.DeleteFunc(l.topics, func(_ string, t topic) bool { return t.State == "" })
	return line{Nodes: maps.Clone(l.nodes), Topics: maps.Clone(l.topics)}
}

// maxResponseBytes is the approximate size limit of one response to another master, in bytes.
const maxResponseBytes = 256 << 10

// NotesSince returns the notes that another master has not fetched yet, up to maxResponseBytes.
func (l *Log) NotesSince(req cluster.NotesRequest) cluster.Notes {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := cluster.Notes{Run: l.run, Next: max(req.Next, l.first)}
	since := time.Time{}
	if req.Run != l.run { // the caller's position is of another process, or it has none
		out.Next, since = l.first, req.Since
		out.Names = maps.Clone(l.nodes)
	}
	for size := 0; int(out.Next-l.first) < len(l.notes) && size < maxResponseBytes; out.Next++ {
		n := l.notes[out.Next-l.first]
		if n == nil || n.Time.Before(since) {
			continue
		}
		size += 300 + len(n.What) + len(n.Why) + 8*len(n.Volumes)
		out.Notes = append(out.Notes, n.Note)
	}
	return out
}

// Newest returns the time of the newest note; zero if there are none.
func (l *Log) Newest() (at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.notes {
		if n != nil && n.Time.After(at) {
			at = n.Time
		}
	}
	return at
}

// Events returns the events that q selects, the newest last.
func (l *Log) Events(q cluster.EventQuery) []cluster.Event {
	now := time.Now()
	l.mu.Lock()
	names, texts := l.names, l.texts
	notes := make([]*note, 0, len(l.notes))
	for _, n := range l.notes {
		if n == nil || now.Before(n.heldUntil) {
			continue
		}
		if q.Volume != 0 {
			if _, about := slices.BinarySearch(n.Volumes, q.Volume); !about {
				continue
			}
			alone := *n
			alone.Volumes, alone.More = []volume.ID{q.Volume}, 0
			n = &alone
		}
		notes = append(notes, n)
	}
	l.mu.Unlock()
	byID := func(a, b *note) int { return cmp.Compare(a.ID, b.ID) }
	slices.SortFunc(notes, byID)
	if q.Volume == 0 {
		notes = mergeSimilar(notes, now)
		slices.SortFunc(notes, byID)
	}
	notes = slices.DeleteFunc(notes, func(n *note) bool { return n.ID <= q.After || n.Time.Before(q.Since) })
	if q.Limit > 0 && len(notes) > q.Limit {
		notes = notes[len(notes)-q.Limit:]
	}
	out := make([]cluster.Event, 0, len(notes))
	for _, n := range notes {
		out = append(out, formatEvent(n.Note, names, texts))
	}
	return out
}
