// Package metatest keeps a store of metadata in memory, for tests. It runs the real metadata.Apply and
// metadata.Ask, and passes everything through the real encoding.
package metatest

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// StoreID is the id of every Store.
const StoreID = "0123456789abcdef"

// Store is a metadata.Store. Its time is that of time.Now, until a test sets it. It is safe for
// concurrent use.
type Store struct {
	mu    sync.Mutex
	table Table
	index uint64
	fixed time.Time // zero while the time follows the clock
	metadata.Bell
}

// New returns an empty store.
func New() *Store {
	s := &Store{}
	s.tick(time.Time{})
	return s
}

// SetTime stops the store's time at now. The store's time never goes back.
func (s *Store) SetTime(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fixed = now
	s.tick(now)
}

// Advance moves the store's time forward by d, and stops it there.
func (s *Store) Advance(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fixed = s.now().Add(d)
	s.tick(s.fixed)
}

func (s *Store) now() time.Time {
	if s.fixed.IsZero() {
		return time.Now()
	}
	return s.fixed
}

// tick applies an entry without commands.
func (s *Store) tick(now time.Time) {
	if _, err := s.apply(now); err != nil {
		panic(err)
	}
}

func (s *Store) apply(now time.Time, commands ...[]byte) ([]metadata.Outcome, error) {
	entry, err := metadata.Decode[metadata.Entry](metadata.EncodeEntry(StoreID, now, commands))
	if err != nil {
		return nil, err
	}
	s.index++
	outcomes, err := metadata.Apply(&s.table, s.index, entry)
	s.Ring(outcomes)
	return outcomes, err
}

// Do implements metadata.Store.
func (s *Store) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if err := ctx.Err(); err != nil {
		return metadata.Result{}, fmt.Errorf("%w: %w", volume.ErrUnavailable, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rand.Read(c.Request[:])
	c.Store, c.After, c.Revised, c.PolicyVersion = StoreID, s.index, true, c.NeededPolicyVersion()
	encoded, err := metadata.EncodeCommand(c)
	if err != nil {
		return metadata.Result{}, err
	}
	outcomes, err := s.apply(s.now(), encoded)
	if err != nil {
		return metadata.Result{}, err
	}
	outcome := transmit(outcomes[0])
	return outcome.Result, outcome.Err()
}

// Ask implements metadata.Store.
func (s *Store) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if err := ctx.Err(); err != nil {
		return metadata.Answer{}, fmt.Errorf("%w: %w", volume.ErrUnavailable, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	answer, err := metadata.Ask(&s.table, transmit(q))
	return transmit(answer), err
}

// transmit returns m as another node would get it.
func transmit[M metadata.Message](m M) M {
	m, err := metadata.Decode[M](metadata.Encode(m))
	if err != nil {
		panic(err)
	}
	return m
}

// Snapshot returns a copy of the rows, for metadata.Export and metadata.Verify.
func (s *Store) Snapshot() *Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.Clone()
}

// AddKey adds a key that may create buckets. It returns the key with its secret, and the caller
// that has signed with it.
func (s *Store) AddKey(name string) (metadata.Key, metadata.Caller) {
	ctx, admin := context.Background(), metadata.Caller{Admin: true}
	key := metadata.Key{Name: name, AccessKey: "AK" + name, Secret: "secret-of-" + name, MayCreate: true}
	if _, err := s.Do(ctx, metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key}}); err != nil {
		panic(err)
	}
	answer, err := s.Ask(ctx, metadata.Query{Secret: &key.AccessKey})
	if err != nil {
		panic(err)
	}
	return *answer.Key, metadata.Caller{AccessKey: key.AccessKey, Serial: answer.Key.Serial}
}
