// Package requestlimit holds each key to its limit of requests in a second, with all its access keys together.
package requestlimit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// requestBurst is how much of its allowance a key may save up.
const requestBurst = time.Second

// limitDetail is the element of a refusal that has the limit. It tells that refusal from other SlowDowns.
const limitDetail = "RequestLimit"

// Limiter counts at the leader of the metadata, which every request passes: for all gateways together, during
// one term. It is safe for concurrent use.
type Limiter struct {
	ask func(context.Context, metadata.Query) (metadata.Answer, error)

	mu      sync.RWMutex
	keys    map[string]*allowance // by access key; only keys that exist get into it
	buckets map[string]*tokens    // by the name of their key
	changes uint64                // calls of Forget
}

// New returns a Limiter that reads keys with ask.
func New(ask func(context.Context, metadata.Query) (metadata.Answer, error)) *Limiter {
	return &Limiter{ask: ask, keys: map[string]*allowance{}, buckets: map[string]*tokens{}}
}

// Admit counts a call if it is the first of its request, and refuses it if its key is over the
// limit. It passes a caller whose key it cannot confirm, since package metadata refuses that one.
func (l *Limiter) Admit(ctx context.Context, c metadata.Caller) error {
	if !c.CountsForLimit {
		return nil
	}
	a := l.allowanceOf(ctx, c.AccessKey)
	if a == nil || a.limit == 0 || a.serial != c.Serial {
		return nil
	}
	if a.tokens.spend(time.Now(), a.limit) {
		return nil
	}
	refusal := s3error.New(s3error.SlowDown, "Please reduce your request rate: key %q is limited to %d requests a second.", a.name, a.limit)
	return refusal.With(limitDetail, strconv.Itoa(a.limit))
}

// IsRefusal reports whether err is a refusal of Admit.
func IsRefusal(err error) bool {
	if err == nil {
		return false
	}
	e, ok := errors.AsType[*s3error.Error](err)
	return ok && slices.ContainsFunc(e.Details, func(d s3error.Detail) bool { return d.Name == limitDetail })
}

// Forget drops what is known of the key with this name. Call it after each change of a key, and
// before that change is acknowledged.
func (l *Limiter) Forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.changes++
	delete(l.buckets, name)
	maps.DeleteFunc(l.keys, func(_ string, a *allowance) bool { return a.name == name })
}

// allowanceOf returns the allowance of an access key, and reads the key's limit on first use. It
// returns nil if the key cannot be read.
func (l *Limiter) allowanceOf(ctx context.Context, accessKey string) *allowance {
	l.mu.RLock()
	known, changes := l.keys[accessKey], l.changes
	l.mu.RUnlock()
	if known != nil {
		return known
	}
	answer, err := l.ask(ctx, metadata.Query{Secret: new(accessKey)})
	if err != nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := l.keys[accessKey]; known != nil {
		return known
	}
	a := &allowance{name: answer.Key.Name, serial: answer.Key.Serial, limit: answer.Key.RequestLimit}
	a.tokens = cmp.Or(l.buckets[a.name], new(tokens))
	if l.changes == changes { // a key that was read during a change may be stale, so it is not kept
		l.keys[accessKey], l.buckets[a.name] = a, a.tokens
	}
	return a
}

// allowance is what is known of one access key.
type allowance struct {
	name   string
	serial uint64
	limit  int
	tokens *tokens
}

// tokens is the token bucket of one key.
type tokens struct {
	mu   sync.Mutex
	full time.Time // when the bucket is full again
}

// spend takes a token for one request, and reports whether there was one. Each request moves the time
// at which the bucket is full by one share of a second. A refused request costs nothing.
func (t *tokens) spend(now time.Time, limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	owed := max(t.full.Sub(now), 0) + time.Second/time.Duration(limit)
	if owed > requestBurst {
		return false
	}
	t.full = now.Add(owed)
	return true
}
