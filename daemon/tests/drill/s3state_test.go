//go:build e2e

package drill

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// This file is the model of a whole bucket, with its versions and settings.

const (
	nullID = string(metadata.NullVersion)
	// unknownID is the id of a version whose response was lost.
	unknownID = "?"
)

// A version is a version or a delete marker.
type version struct {
	key, id string
	etag    string // "" for a marker
	size    int
	lock    versionLock
}

// is reports whether v of the model is what a client has seen.
func (v version) is(seen version) bool {
	if v.id == unknownID && seen.id != nullID {
		v.id = seen.id
	}
	return v == seen
}

func (v version) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s@%s %.8s %s", v.key, v.id, cmp.Or(v.etag, "marker"), v.lock))
}

// A bucketState is never changed.
type bucketState struct {
	versioning metadata.Versioning
	policy     string
	versions   []version // by key, the newest first
	isOver     bool      // what follows does not matter
}

// is reports whether s of the model is what a client has seen.
func (s bucketState) is(seen bucketState) bool {
	return s.versioning == seen.versioning && s.policy == seen.policy && slices.EqualFunc(s.versions, seen.versions, version.is)
}

func (s bucketState) equals(other bucketState) bool {
	return s.isOver == other.isOver && s.versioning == other.versioning && s.policy == other.policy && slices.Equal(s.versions, other.versions)
}

// find returns a version, or with an empty id the newest of its key.
func (s bucketState) find(key, id string) (version, bool) {
	if i := slices.IndexFunc(s.versions, func(v version) bool { return v.key == key && (id == "" || v.id == id) }); i >= 0 {
		return s.versions[i], true
	}
	return version{}, false
}

func (s bucketState) without(key, id string) bucketState {
	s.versions = slices.DeleteFunc(slices.Clone(s.versions), func(v version) bool { return v.key == key && v.id == id })
	return s
}

// replacing returns the state in which v has the place of the version with its id.
func (s bucketState) replacing(v version) bucketState {
	s.versions = slices.Clone(s.versions)
	s.versions[slices.IndexFunc(s.versions, func(old version) bool { return old.key == v.key && old.id == v.id })] = v
	return s
}

// adding returns the state after a write of v. It reports whether the response has a fitting id.
func (s bucketState) adding(v version, o reply) (right bool, next bucketState) {
	switch isEnabled := s.versioning == metadata.VersioningEnabled; {
	case !isEnabled:
		s, v.id = s.without(v.key, nullID), nullID
		right = o.isLost || o.versionID() == nullID
	case o.isLost:
		right, v.id = true, unknownID
	default:
		v.id = o.versionID()
		_, isUsed := s.find(v.key, v.id)
		right = v.id != nullID && !isUsed
	}
	i, _ := slices.BinarySearchFunc(s.versions, v.key, func(v version, key string) int { return strings.Compare(v.key, key) })
	s.versions = slices.Insert(slices.Clone(s.versions), i, v)
	return right, s
}

// A reply is what a client knows of its request.
type reply struct {
	s3Response
	isLost bool      // the request may take effect at any time, or never
	clock  time.Time // the store's time was not later when it was known
}

// is reports whether the reply may be this refusal, or for "" a success.
func (o reply) is(code s3error.Code) bool { return o.isLost || o.code() == code }

// A rule reports whether a reply is right in a state, and returns the next state.
type rule func(bucketState, reply) (right bool, next bucketState)

// An event is a request with its reply.
type event struct {
	what         string
	rule         rule
	isWrite      bool
	result       result // inDoubt, succeeded for any known reply, or hadNoEffect
	reply        reply
	began, ended time.Time
}

// A history is the requests in a bucket, from one time at which the cluster was whole to the next.
// Safe for concurrent use.
type history struct {
	first bucketState
	began time.Time

	mu      sync.Mutex
	events  []*event
	endedAt time.Time // zero while it goes on
}

func (h *history) begin(e event) *event {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.began, e.result = time.Now(), map[bool]result{true: inDoubt, false: hadNoEffect}[e.isWrite]
	h.events = append(h.events, &e)
	return &e
}

func (h *history) finish(e *event, r result, o reply) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.ended, e.result, e.reply = time.Now(), r, o
}

// addRead records a read that has just ended.
func (h *history) addRead(what string, judge rule, began time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, &event{what: what, rule: judge, result: succeeded, began: began, ended: time.Now()})
}

// end makes all later replies count as lost.
func (h *history) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.endedAt.IsZero() {
		h.endedAt = time.Now()
	}
}

func (h *history) hasEnded() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.endedAt.IsZero()
}

// takesWrites reports whether the history can bear another write.
func (h *history) takesWrites() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	doubts := 0
	for _, e := range h.events {
		if e.result == inDoubt {
			doubts++
		}
	}
	return doubts < mostDoubts
}

// covers reports whether the history has all that has happened from one time to another.
func (h *history) covers(from, to time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.began.Before(from) && (h.endedAt.IsZero() || to.Before(h.endedAt))
}

// hasLateWrite reports whether a write may have taken effect after the end.
func (h *history) hasLateWrite() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.events, func(e *event) bool { return e.isWrite && e.result != hadNoEffect && !e.ended.Before(h.endedAt) })
}

// operations returns the history as porcupine needs it. now is the true time.
func (h *history) operations(now time.Time) (all []porcupine.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, recorded := range h.events {
		e := *recorded
		if !h.endedAt.IsZero() && !e.ended.Before(h.endedAt) {
			e.result = map[bool]result{true: inDoubt, false: hadNoEffect}[e.isWrite]
		}
		op := porcupine.Operation{Input: &e, Call: e.began.UnixNano(), Return: e.ended.UnixNano()}
		if e.result == inDoubt {
			e.reply, op.Return = reply{isLost: true, clock: now}, math.MaxInt64
		}
		if e.result != hadNoEffect {
			all = append(all, op)
		}
	}
	return all
}

func (e *event) String() string {
	if e.reply.isLost {
		return e.what + ", in doubt"
	}
	return fmt.Sprintf("%s: %d %s %s %.8s", e.what, e.reply.status, e.reply.code(), e.reply.header.Get(versionHeader), e.reply.etag())
}

func (e *event) span() (began, ended time.Time) { return e.began, e.ended }

// check returns an error unless the history is that of one copy of the bucket.
func (h *history) check(now, since time.Time, more ...porcupine.Operation) error {
	now = now.Add(storeTimeLead)
	return checkOrder(porcupine.Model{
		Init:  func() any { return h.first },
		Equal: func(a, b any) bool { return a.(bucketState).equals(b.(bucketState)) },
		Step: func(state, input, _ any) (bool, any) {
			if s, e := state.(bucketState), input.(*event); !s.isOver {
				return e.rule(s, e.reply)
			}
			return true, state
		},
	}, append(h.operations(now), more...), since)
}

// checkMoment returns an error unless the bucket may have had a state at some time from one to another.
func (h *history) checkMoment(seen bucketState, from, to, now time.Time) error {
	moment := &event{what: fmt.Sprintf("find %v", seen), began: from, ended: to, rule: func(s bucketState, _ reply) (bool, bucketState) {
		return s.is(seen), bucketState{isOver: true}
	}}
	if h.check(now, h.began, porcupine.Operation{Input: moment, Call: from.UnixNano(), Return: to.UnixNano()}) != nil {
		return fmt.Errorf("it had this at no time from %s to %s: %v", from.Format(time.TimeOnly), to.Format(time.TimeOnly), seen)
	}
	return nil
}

func TestTheModelOfABucketRefusesWhatOneCopyCannotDo(t *testing.T) {
	answer := func(code s3error.Code, id string) reply {
		o := reply{header: map[string][]string{versionHeader: {id}}, clock: time.Unix(50, 0)}
		o.refusal.Code = string(code)
		return o
	}
	done, lost := answer("", ""), reply{isLost: true}
	a, b, marker := version{key: "k", etag: "a", size: 6}, version{key: "k", etag: "b", size: 5}, version{key: "k"}
	as := func(v version, id string) version { v.id = id; return v }
	locked := func(mode metadata.LockMode, until int64) version {
		return version{key: "k", etag: "a", lock: versionLock{mode: mode, until: until}}
	}
	put, limited := func(v version) rule { return writeRule(v, metadata.Quota{}) }, func(v version) rule { return writeRule(v, metadata.Quota{Bytes: 10}) }
	type request struct {
		rule  rule
		reply reply
	}
	for _, c := range []struct {
		name     string
		right    bool
		requests []request
	}{
		{"a marker hides a version", true, []request{{put(a), answer("", "1")}, {put(marker), answer("", "2")}, {readRule("k", ""), answer(s3error.NoSuchKey, "")}}},
		{"an old version is gone", false, []request{{put(a), answer("", "1")}, {put(b), answer("", "2")}, {readRule("k", "1"), answer(s3error.NoSuchVersion, "")}}},
		{"an id is given twice", false, []request{{put(a), answer("", "1")}, {put(b), answer("", "1")}}},
		{"a write in doubt comes late", true, []request{{put(a), lost}, {put(b), answer("", "1")}, {listRule([]version{as(a, "2"), as(b, "1")}), done}}},
		{"it comes twice", false, []request{{put(a), lost}, {listRule([]version{as(a, "2"), as(a, "1")}), done}}},
		{"a null version replaces another", true, []request{{versioningRule(metadata.VersioningSuspended), done}, {put(a), done}, {put(b), done}, {listRule([]version{as(b, nullID)}), done}}},
		{"a retention has ended", true, []request{{put(locked(metadata.Compliance, 40)), answer("", "1")}, {removeRule("k", "1", false), done}}},
		{"compliance is bypassed", false, []request{{put(locked(metadata.Compliance, 60)), answer("", "1")}, {removeRule("k", "1", true), done}}},
		{"governance is bypassed", true, []request{{put(locked(metadata.Governance, 60)), answer("", "1")}, {removeRule("k", "1", true), done}}},
		{"the quota is exceeded", false, []request{{limited(a), answer("", "1")}, {limited(b), answer("", "2")}}},
		{"the quota refuses what fits", false, []request{{limited(a), answer(s3error.QuotaExceeded, "")}}},
		{"a write in doubt explains a refusal", true, []request{{limited(a), lost}, {limited(b), answer(s3error.QuotaExceeded, "")}}},
	} {
		h := &history{first: bucketState{versioning: metadata.VersioningEnabled}}
		for i, q := range c.requests {
			at, r := time.Unix(int64(i), 0), map[bool]result{true: inDoubt, false: succeeded}[q.reply.isLost]
			h.events = append(h.events, &event{rule: q.rule, reply: q.reply, result: r, began: at, ended: at})
		}
		if err := h.check(done.clock, time.Unix(0, 0)); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
