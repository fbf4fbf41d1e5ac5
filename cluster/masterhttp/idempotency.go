package masterhttp

import (
	"container/list"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/web/httpdigest"
)

const (
	headerIdempotencyKey = "Idempotency-Key"

	repeatWindow = 10 * time.Minute // how long a repeat gets the first response
	maxRepeats   = 10_000           // answers remembered, some 500 bytes each; the oldest are dropped first
	maxKey       = 255
	repeatWait   = 10 * time.Second // how long a repeat waits while the first upload runs
)

// ErrKeyReused means that the key was used before with another upload, errKeyRunning that the
// first upload with the key is still running.
var (
	ErrKeyReused  = errors.New("the Idempotency-Key was used for another upload")
	errKeyRunning = fmt.Errorf("%w: the first upload with this Idempotency-Key is still running", volume.ErrExists)
)

// Keys looks up an idempotency key at the master that remembers it. All masters choose the same
// one for a given key. Safe for concurrent use.
type Keys interface {
	// Claim returns the response to the first upload with the key. If this upload is the first, the
	// answer is nil, and end must be called with this upload's response, or nil if it failed. end is
	// nil if this master itself is the chosen one. print identifies the upload. Errors are
	// ErrKeyReused, volume.ErrExists while the first upload is still running, and others if the
	// chosen master does not answer.
	Claim(ctx context.Context, key, print string) (answer []byte, end func(answer []byte), err error)
}

// Claim answers other masters that call Keys.Claim, from the memory of this one.
func (a *API) Claim(ctx context.Context, key, print string) (answer []byte, end func(answer []byte), err error) {
	out, finish, err := a.repeats.begin(ctx, key, print)
	if err != nil || out != nil {
		return encodeAnswer(out), nil, err
	}
	return nil, func(answer []byte) { finish(decodeAnswer(answer)) }, nil
}

// begin checks whether an upload is a repeat, both here and at the master that all choose for its
// key, so that a repeat may go to any master. Its results are those of repeats.begin. If the
// chosen master does not answer, only this one's memory counts.
func (a *API) begin(ctx context.Context, key, print string) (answer *submitted, end func(*submitted), err error) {
	answer, here, err := a.repeats.begin(ctx, key, print)
	if err != nil || answer != nil || a.opts.Keys == nil {
		return answer, here, err
	}
	known, settle, err := a.opts.Keys.Claim(ctx, key, print)
	switch {
	case volume.IsAny(err, ErrKeyReused, volume.ErrExists):
		here(nil)
		return nil, nil, err
	case err != nil:
		a.opts.Log.Debug("could not check an idempotency key at the master that remembers it, continuing the upload", "err", err)
		return nil, here, nil
	case known != nil:
		answer = decodeAnswer(known)
		here(answer)
		return answer, nil, nil
	case settle == nil:
		return nil, here, nil
	}
	return nil, func(answer *submitted) {
		settle(encodeAnswer(answer))
		here(answer)
	}, nil
}

// gone reports whether the file in a response has been deleted.
func (a *API) gone(ctx context.Context, answer *submitted) bool {
	id, err := volume.ParseFileID(answer.FileID)
	return err == nil && a.opts.Master.Gone(ctx, id)
}

// encodeAnswer returns nil for no response.
func encodeAnswer(s *submitted) []byte {
	if s == nil {
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("encode answer: %v", err)) // cannot fail: it contains only strings and a number
	}
	return b
}

func decodeAnswer(b []byte) *submitted {
	var s submitted
	if json.Unmarshal(b, &s) != nil || s.FileID == "" {
		return nil
	}
	return &s
}

// repeats remembers the responses of uploads by their idempotency keys, in the memory of this
// master. Failures are not remembered, so a repeat tries again. Safe for concurrent use.
type repeats struct {
	now  func() time.Time
	gone func(ctx context.Context, answer *submitted) bool // whether the file has been deleted since

	mu    sync.Mutex
	byKey map[string]*repeat
	ended *list.List // of *repeat with a response, oldest first
}

type repeat struct {
	key, print string
	done       chan struct{} // closed when it has ended
	answer     *submitted    // nil for a failure; valid once done is closed
	until      time.Time
}

func newRepeats(gone func(context.Context, *submitted) bool) *repeats {
	return &repeats{now: time.Now, gone: gone, byKey: map[string]*repeat{}, ended: list.New()}
}

// begin is called with the key of an upload, and a fingerprint that identifies the upload. It
// returns the response to the first upload with that key. If this upload is the first, or the file
// of the first was deleted, the answer is nil, and end must be called with this upload's response,
// or nil if it failed.
func (s *repeats) begin(ctx context.Context, key, print string) (answer *submitted, end func(*submitted), err error) {
	ctx, cancel := context.WithTimeout(ctx, repeatWait)
	defer cancel()
	for {
		first, ours := s.enter(key, print)
		if ours {
			return nil, func(a *submitted) { s.end(first, a) }, nil
		}
		if first.print != print {
			return nil, nil, ErrKeyReused
		}
		select {
		case <-first.done:
			if first.answer == nil {
				continue
			}
			if !s.gone(ctx, first.answer) {
				return first.answer, nil, nil
			}
			s.forget(first)
		case <-ctx.Done():
			return nil, nil, errKeyRunning
		}
	}
}

// enter returns the upload with a key. If there is none, it adds one, and ours is true.
func (s *repeats) enter(key, print string) (r *repeat, ours bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.ended.Front(); e != nil && s.now().After(e.Value.(*repeat).until); e = s.ended.Front() {
		s.forgetLocked(e)
	}
	if r = s.byKey[key]; r != nil {
		return r, false
	}
	r = &repeat{key: key, print: print, done: make(chan struct{})}
	s.byKey[key] = r
	return r, true
}

func (s *repeats) end(r *repeat, answer *submitted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(r.done)
	if answer == nil {
		delete(s.byKey, r.key)
		return
	}
	r.answer, r.until = answer, s.now().Add(repeatWindow)
	s.ended.PushBack(r)
	if s.ended.Len() > maxRepeats {
		s.forgetLocked(s.ended.Front())
	}
}

func (s *repeats) forget(r *repeat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.ended.Front(); e != nil; e = e.Next() {
		if e.Value == r {
			s.forgetLocked(e)
			return
		}
	}
}

func (s *repeats) forgetLocked(e *list.Element) {
	delete(s.byKey, e.Value.(*repeat).key)
	s.ended.Remove(e)
}

// idempotencyKey returns the key of r, "" for none. It may be in quotes.
func idempotencyKey(r *http.Request) (string, error) {
	fields := r.Header[headerIdempotencyKey]
	if len(fields) == 0 {
		return "", nil
	}
	key := fields[0]
	if len(key) > 1 && key[0] == '"' && key[len(key)-1] == '"' {
		key = key[1 : len(key)-1]
	}
	bad := strings.ContainsFunc(key, func(c rune) bool { return c <= ' ' || c > '~' })
	if len(fields) > 1 || key == "" || len(key) > maxKey || bad {
		return "", fmt.Errorf("%w: Idempotency-Key must be sent once and have 1 to %d visible ASCII characters", volume.ErrBadRequest, maxKey)
	}
	return key, nil
}

// fingerprint returns what a repeat must have in common with the first upload. The boundary of a
// form may differ.
func fingerprint(r *http.Request) string {
	parts := []string{r.URL.RawQuery, fmt.Sprint(r.ContentLength)}
	for _, name := range []string{"Content-Md5", httpdigest.HeaderContent, httpdigest.HeaderRepr, "Content-Disposition", "Content-Encoding"} {
		parts = append(parts, strings.Join(r.Header[name], ","))
	}
	return strings.Join(parts, "\n")
}
