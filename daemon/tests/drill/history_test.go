//go:build e2e

package drill

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// This file is the model of S3's metadata. It knows objects only by their ETags.

const (
	folderKeys = 3
	// mostDoubts is the number of writes in doubt or under way at which clients leave a folder. Each
	// doubles the work of the check.
	mostDoubts = 6
	// mostSteps bounds that work. It is no time, so a busy machine comes to the same verdict.
	mostSteps = 20_000_000
)

// etags is the state of a folder: the ETag of each key, or "" for no object.
type etags [folderKeys]string

// result is what a client knows of the effect of its request.
type result int

const (
	inDoubt     result = iota // it may take effect at any time (limit 15)
	succeeded                 // it has taken effect
	condFailed                // the key has an object, for which the condition does not hold
	keyMissing                // the key has no object
	hadNoEffect               // and it says nothing about the metadata
)

// An access is a write, a read or a listing in a folder.
type access struct {
	key      int
	isWrite  bool
	isList   bool
	isFound  bool   // no client has sent this write: it is what the metadata had after it could forget
	etag     string // what is written or was read; "" for no object
	ifMatch  string
	ifAbsent bool
	listed   etags

	result       result
	began, ended time.Time
}

// apply reports whether the result is right in a state, and returns the next state.
func (a *access) apply(state etags) (right bool, next etags) {
	if a.isList {
		return a.listed == state, state
	}
	have, due := state[a.key], succeeded
	switch {
	case have == "" && a.isWrite && a.etag == "" && a.result == succeeded: // with a condition too, while a master's version is not known
	case have == "" && a.ifMatch != "":
		due = keyMissing
	case have != "" && (a.ifAbsent || a.ifMatch != "" && a.ifMatch != have):
		due = condFailed
	case a.isWrite:
		state[a.key] = a.etag
	case a.etag != have:
		return false, state
	}
	return a.result == due || a.result == inDoubt, state
}

// mayHaveWritten reports whether a is a write that was not refused.
func (a *access) mayHaveWritten() bool {
	return a.isWrite && (a.result == succeeded || a.result == inDoubt)
}

func (a *access) span() (began, ended time.Time) { return a.began, a.ended }

func (a *access) String() string {
	what := fmt.Sprintf("read %d: %.8q", a.key, a.etag)
	switch {
	case a.isList:
		what = fmt.Sprintf("list: %.8q", a.listed)
	case a.isWrite:
		what = fmt.Sprintf("write %d: %.8q", a.key, a.etag)
	}
	if a.ifAbsent {
		what += " if absent"
	}
	if a.ifMatch != "" {
		what += fmt.Sprintf(" if %.8q", a.ifMatch)
	}
	return what + ", " + []string{"in doubt", "done", "condition failed", "no such key", "no effect"}[a.result]
}

// A folder is the keys with one prefix, and their history. Safe for concurrent use.
type folder struct {
	prefix string

	mu       sync.Mutex
	accesses []*access
	lastSeen etags
	endedAt  time.Time // when a fault first allowed the metadata to forget; zero for never
}

func (f *folder) path(key int) string { return fmt.Sprint(f.prefix, key) }

// begin records an access before its request is sent.
func (f *folder) begin(a access) *access {
	f.mu.Lock()
	defer f.mu.Unlock()
	a.began, a.result = time.Now(), map[bool]result{true: inDoubt, false: hadNoEffect}[a.isWrite]
	f.accesses = append(f.accesses, &a)
	return &a
}

// end records the result of an access. seen has what a read or a listing has shown.
func (f *folder) end(a *access, r result, seen etags) {
	f.mu.Lock()
	defer f.mu.Unlock()
	a.ended, a.result = time.Now(), r
	switch {
	case r != succeeded:
	case a.isList:
		a.listed, f.lastSeen = seen, seen
	case a.isWrite:
		f.lastSeen[a.key] = a.etag
	default:
		a.etag, f.lastSeen[a.key] = seen[a.key], seen[a.key]
	}
}

// insert records an access that is over.
func (f *folder) insert(a access) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, _ := slices.BinarySearchFunc(f.accesses, a.began, func(a *access, t time.Time) int { return a.began.Compare(t) })
	f.accesses = slices.Insert(f.accesses, i, &a)
}

// guess returns what a key had when a client last heard of it.
func (f *folder) guess(key int) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastSeen[key]
}

// takesWrites reports whether the history can bear another write.
func (f *folder) takesWrites() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	doubts := 0
	for _, a := range f.accesses {
		if a.result == inDoubt {
			doubts++
		}
	}
	return doubts < mostDoubts
}

// endHistory ends the part of the history that must be linearizable.
func (f *folder) endHistory() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.endedAt.IsZero() {
		f.endedAt = time.Now()
	}
}

// firstSent returns when an ETag was first sent for a key; zero for never.
func (f *folder) firstSent(key int, etag string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range f.accesses {
		if a.mayHaveWritten() && a.key == key && a.etag == etag {
			return a.began
		}
	}
	return time.Time{}
}

// wasContested reports whether a key may have had another write after one that was sent at a time.
func (f *folder) wasContested(key int, sent time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	writes := 0
	for _, a := range f.accesses {
		if a.mayHaveWritten() && a.key == key && !a.isFound && (a.result == inDoubt || !a.ended.Before(sent)) {
			writes++
		}
	}
	return writes > 1
}

// statesBetween returns the ETags that a key may have had at some time from one to another. It
// goes by the writes alone.
func (f *folder) statesBetween(key int, from, to time.Time) (states []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var replaced time.Time // a write that ended before this was replaced before from
	for _, a := range f.accesses {
		if a.isWrite && a.key == key && a.result == succeeded && a.ended.Before(from) {
			replaced = a.began
		}
	}
	if replaced.IsZero() {
		states = append(states, "")
	}
	for _, a := range f.accesses {
		if a.mayHaveWritten() && a.key == key && !a.began.After(to) && (a.result == inDoubt || !a.ended.Before(replaced)) {
			states = append(states, a.etag)
		}
	}
	return states
}

// operations returns the history as porcupine needs it.
func (f *folder) operations() (all []porcupine.Operation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, recorded := range f.accesses {
		a := *recorded
		if !f.endedAt.IsZero() && !a.ended.Before(f.endedAt) {
			a.result = map[bool]result{true: inDoubt, false: hadNoEffect}[a.isWrite && a.began.Before(f.endedAt)]
		}
		op := porcupine.Operation{Input: &a, Call: a.began.UnixNano(), Return: a.ended.UnixNano()}
		if a.result == inDoubt {
			op.Return = math.MaxInt64
		}
		if a.result != hadNoEffect && (f.endedAt.IsZero() || a.began.Before(f.endedAt)) {
			all = append(all, op)
		}
	}
	return all
}

// checkLinearizable returns an error unless the history is that of one copy of the folder.
func (f *folder) checkLinearizable(since time.Time) error {
	err := checkOrder(porcupine.Model{
		Init: func() any { return etags{} },
		Step: func(state, input, _ any) (bool, any) { return input.(*access).apply(state.(etags)) },
	}, f.operations(), since)
	if err != nil {
		return fmt.Errorf("the history of %s: %w", f.prefix, err)
	}
	return nil
}

// checkOrder returns an error unless the operations are linearizable.
func checkOrder(model porcupine.Model, operations []porcupine.Operation, since time.Time) error {
	step, steps := model.Step, 0
	model.Step = func(state, input, output any) (bool, any) {
		right, next := step(state, input, output)
		steps++
		return right && steps < mostSteps, next
	}
	if porcupine.CheckOperations(model, operations) {
		return nil
	}
	if steps >= mostSteps {
		return fmt.Errorf("no order of its %d requests was found in %d steps", len(operations), steps)
	}
	return fmt.Errorf("it is not linearizable, and fails near the end of this:\n%s", describeFailure(model, operations, since))
}

// describeFailure prints the requests around the end of the longest order that is right.
func describeFailure(model porcupine.Model, operations []porcupine.Operation, since time.Time) string {
	_, info := porcupine.CheckOperationsVerbose(model, operations, 0)
	longest := 0
	for _, order := range info.PartialLinearizations()[0] {
		longest = max(longest, len(order))
	}
	var text strings.Builder
	for _, op := range operations[max(longest-20, 0):min(longest+4, len(operations))] {
		began, ended := op.Input.(interface{ span() (_, _ time.Time) }).span()
		fmt.Fprintf(&text, "%.3f to %.3f: %s\n", began.Sub(since).Seconds(), ended.Sub(since).Seconds(), op.Input)
	}
	return text.String()
}

func TestTheModelRefusesWhatOneCopyCannotDo(t *testing.T) {
	at := func(from, to int64, a access) *access {
		a.began, a.ended = time.Unix(from, 0), time.Unix(to, 0)
		return &a
	}
	put := func(etag string, r result) access { return access{isWrite: true, etag: etag, result: r} }
	create := func(etag string, r result) access {
		return access{isWrite: true, etag: etag, ifAbsent: true, result: r}
	}
	read := func(etag string) access { return access{etag: etag, result: succeeded} }
	list := func(e etags) access { return access{isList: true, listed: e, result: succeeded} }
	other := access{key: 1, isWrite: true, etag: "b", result: succeeded}
	for _, c := range []struct {
		name     string
		right    bool
		accesses []*access
	}{
		{"one of two racing writers wins", true, []*access{at(1, 3, create("a", condFailed)), at(1, 3, create("b", succeeded)), at(4, 5, read("b"))}},
		{"both win", false, []*access{at(1, 3, create("a", succeeded)), at(1, 3, create("b", succeeded))}},
		{"neither wins", false, []*access{at(1, 3, create("a", condFailed)), at(1, 3, create("b", condFailed))}},
		{"a read is stale", false, []*access{at(1, 2, put("a", succeeded)), at(3, 4, put("b", succeeded)), at(5, 6, read("a"))}},
		{"a write in doubt comes late", true, []*access{at(1, 2, put("a", inDoubt)), at(3, 4, put("b", succeeded)), at(5, 6, read("a"))}},
		{"it comes twice", false, []*access{at(1, 2, put("a", inDoubt)), at(3, 4, read("a")), at(5, 6, put("b", succeeded)), at(7, 8, read("a"))}},
		{"a refused write shows", false, []*access{at(1, 2, put("a", hadNoEffect)), at(3, 4, read("a"))}},
		{"a listing has the second write without the first", false, []*access{at(1, 9, list(etags{"", "b"})), at(2, 3, put("a", succeeded)), at(4, 5, other)}},
	} {
		if err := (&folder{accesses: c.accesses}).checkLinearizable(time.Unix(0, 0)); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	f := &folder{accesses: []*access{at(1, 2, put("a", succeeded)), at(3, 4, put("b", inDoubt)), at(5, 6, put("c", succeeded)), at(8, 9, put("d", succeeded)), at(11, 12, put("e", succeeded))}}
	if got := f.statesBetween(0, time.Unix(7, 0), time.Unix(10, 0)); !slices.Equal(got, []string{"b", "c", "d"}) {
		t.Errorf("from 7 to 10 the key may have had %q", got)
	}
}
