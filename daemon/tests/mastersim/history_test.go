package mastersim

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// history records everything that happens, and judges it. A command counts as committed
// once some master has applied it.
type history struct {
	began time.Time

	mu       sync.Mutex
	broken   error
	stopped  chan struct{} // closed when broken
	story    []string
	entries  map[[2]uint64]string        // of all logs, by index and term
	terms    map[string]string           // leader by term
	commands [][]byte                    // committed, in order
	cats     []*catalog.Catalog          // after each number of commands
	last     map[volume.ID]*volume.Entry // the newest entry of every volume ever made
	blocks   map[volume.Key]volume.Key   // assigned blocks of keys, from and to
	ids      map[volume.FileID]struct{}  // assigned file ids, without cookies
	promised map[volume.ID]bool          // volumes that a client was told of
	ended    map[volume.ID]ending        // volumes that a client was told are deleted
	acks     map[string]int              // counts of successes, for the log
}

func newHistory() *history {
	return &history{
		began: time.Now(), stopped: make(chan struct{}), entries: map[[2]uint64]string{}, terms: map[string]string{},
		cats: []*catalog.Catalog{catalog.New()}, last: map[volume.ID]*volume.Entry{}, blocks: map[volume.Key]volume.Key{},
		ids: map[volume.FileID]struct{}{}, ended: map[volume.ID]ending{}, promised: map[volume.ID]bool{}, acks: map[string]int{},
	}
}

func (h *history) tellLocked(format string, args ...any) {
	h.story = append(h.story, fmt.Sprintf("%9.3fs ", time.Since(h.began).Seconds())+fmt.Sprintf(format, args...))
}

func (h *history) tell(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tellLocked(format, args...)
}

func (h *history) failLocked(format string, args ...any) {
	if h.broken == nil {
		h.broken = fmt.Errorf(format, args...)
		h.tellLocked("BROKEN: %v", h.broken)
		close(h.stopped)
	}
}

func (h *history) fail(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failLocked(format, args...)
}

// Write receives the log of the masters.
func (h *history) Write(b []byte) (int, error) {
	h.tell("%s", strings.TrimSpace(string(b)))
	return len(b), nil
}

// wrote checks every entry written to any log. A term has one leader, so entries with the
// same index and term must be equal.
func (h *history) wrote(l *raft.Log) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key, is := [2]uint64{l.Index, l.Term}, fmt.Sprintf("%v %s %v", l.Type, l.Data, l.AppendedAt.UnixNano())
	if was, ok := h.entries[key]; ok && was != is {
		h.failLocked("entry %d of term %d is %.100q in one log and %.100q in another", l.Index, l.Term, was, is)
	}
	h.entries[key] = is
}

// leads records a leader in a term of raft.
func (h *history) leads(term, who string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if was := h.terms[term]; was != "" && was != who {
		h.failLocked("term %s is led by %s and by %s", term, was, who)
	}
	h.terms[term] = who
	h.tellLocked("%s leads term %s", who, term)
}

// applied records that a master applied command number seq, counted from 1.
func (h *history) applied(who string, seq int, command []byte, next *catalog.Catalog, res catalog.Result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case seq <= len(h.commands):
		if was := h.commands[seq-1]; !bytes.Equal(was, command) {
			h.failLocked("%s has %.200s as command %d, where another has %.200s", who, command, seq, was)
		}
		return
	case seq > len(h.commands)+1:
		h.failLocked("%s has applied command %d before anybody had command %d", who, seq, len(h.commands)+1)
		return
	}
	h.commands = append(h.commands, command)
	h.judgeLocked(h.cats[len(h.cats)-1], next, res)
	h.cats = append(h.cats, next)
}

// judgeLocked checks whether a step of the catalog keeps the rules.
func (h *history) judgeLocked(old, next *catalog.Catalog, res catalog.Result) {
	if next.Ceiling() < old.Ceiling() || next.MaxVolume() < old.MaxVolume() {
		h.failLocked("R1: the ceiling of keys went from %d to %d, the highest volume from %d to %d", old.Ceiling(), next.Ceiling(), old.MaxVolume(), next.MaxVolume())
	}
	for _, e := range next.Volumes() {
		was, ok := old.Volume(e.Volume)
		switch {
		case old.RestoredAt(e.Volume) != next.RestoredAt(e.Volume):
			h.judgeLifeLocked(old, e)
		case ok && !reflect.DeepEqual(was, e):
			h.judgeEntryLocked(was, e)
		case !ok && h.last[e.Volume] != nil:
			h.failLocked("R1: volume %d is made a second time", e.Volume)
		}
		h.last[e.Volume] = e
	}
}

func (h *history) judgeEntryLocked(was, e *volume.Entry) {
	fail := func(rule string) { h.failLocked("%s: volume %d went from %+v to %+v", rule, e.Volume, *was, *e) }
	sets := was.Primary != e.Primary || was.Generation != e.Generation || !slices.Equal(was.InSync, e.InSync)
	switch {
	case e.Version <= was.Version || e.Epoch < was.Epoch:
		fail("versions and epochs only rise")
	case sets && e.Epoch != was.Epoch+1:
		fail("other sets are another epoch")
	case !slices.ContainsFunc(was.InSync, func(o volume.Holder) bool { return o.Node == e.Primary && slices.Contains(e.InSync, o) }):
		fail("R7, R8: the primary was in sync before, and is")
	}
	for _, o := range e.InSync {
		if !slices.Contains(was.InSync, o) && (!slices.Contains(was.Joining, o) || was.Primary != e.Primary) {
			fail("R9: a copy that is new in sync was joining, and the primary added it")
		}
	}
}

// granted records that a caller got a block of keys.
func (h *history) granted(who string, b catalog.Block) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for from, to := range h.blocks {
		if b.From < to && from < b.To {
			h.failLocked("R1: %s was given keys %d to %d, and %d to %d were given out before", who, b.From, b.To, from, to)
		}
	}
	h.blocks[b.From] = b.To
	h.acks["blocks"]++
}

// assigned records that a client got a file id.
func (h *history) assigned(who string, id volume.FileID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id.Cookie = 0
	if _, twice := h.ids[id]; twice {
		h.failLocked("R1: %s gave out %d,%x a second time", who, id.Volume, id.Key)
	}
	h.ids[id] = struct{}{}
	h.acks["ids"]++
}

// ending is when a client was told that a volume is deleted, and which nodes were away
// then.
type ending struct {
	asked time.Time
	at    time.Time
	away  []string
}

// of returns the volumes of a collection.
func (h *history) of(collection string) (ids []volume.ID) {
	now, _ := h.newest()
	for _, e := range now.Volumes() {
		if e.Spec.Collection == collection {
			ids = append(ids, e.Volume)
		}
	}
	return ids
}

// end records that a client was told that volumes are deleted.
func (h *history) end(ids []volume.ID, asked time.Time, away []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range ids {
		if _, again := h.ended[id]; !again {
			h.ended[id] = ending{asked, time.Now(), away}
		}
	}
	h.acks["ends"]++
}

// uses records that a node uses a volume for a request. since is when the node was
// started, came when the request arrived. A restart may forget a deletion that the node has confirmed (limit 20).
func (h *history) uses(node string, since, came time.Time, id volume.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e, ok := h.ended[id]; ok && came.After(e.at) && !since.After(e.asked) && !slices.Contains(e.away, node) && !h.wasRestoredLocked(id) {
		h.failLocked("%s goes by volume %d, whose end was answered %v ago with %v away", node, id, came.Sub(e.at), e.away)
	}
}

// promise records that a client was told of a volume.
func (h *history) promise(id volume.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.cats[len(h.cats)-1]
	if _, ok := now.Volume(id); !ok && !now.Deleted(id) {
		h.failLocked("volume %d was promised, and never was decided", id)
	}
	h.promised[id] = true
	h.acks["volumes"]++
}

// known returns a random volume that a client was told of, 0 if there is none.
func (h *history) known(pick func(int) int) volume.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	var ids []volume.ID
	for id := range h.promised {
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return 0
	}
	slices.Sort(ids)
	return ids[pick(len(ids))]
}

// denied records that a leader says that a volume does not exist, although a client was
// told of it before the question.
func (h *history) denied(who string, id volume.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.cats[len(h.cats)-1].Deleted(id) && !h.wasRestoredLocked(id) {
		h.failLocked("%s leads and says that there is no volume %d, of which somebody knows", who, id)
	}
}

// newest returns the catalog after all committed commands.
func (h *history) newest() (*catalog.Catalog, int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cats[len(h.cats)-1], len(h.commands)
}

func (h *history) at(seq int) *catalog.Catalog {
	h.mu.Lock()
	defer h.mu.Unlock()
	if seq >= len(h.cats) {
		h.failLocked("a snapshot has %d commands, where %d are committed", seq, len(h.commands))
		return h.cats[len(h.cats)-1]
	}
	return h.cats[seq]
}

func (h *history) verdict() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.broken
}

func (h *history) count(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acks[what]++
}
