// Package scrub finds damage in the copies on a node, and repairs it with bytes from other copies.
//
// A Scrubber learns of damage in two ways: by a pass, which reads a whole volume, and from a read that
// failed. It remembers what it could not repair, retries that, and adds it to the reports for the leader.
package scrub

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/ledger"
)

// Limits of scrubbing and repair.
const (
	scrubRateMin       = 4 << 20          // bytes a second, even if fewer would do for the period
	scrubRateBusyMin   = 512 << 10        // the same while the disks are busy
	scrubRateRequested = 128 << 20        // bytes a second of a pass that somebody waits for
	scrubCheckEvery    = time.Minute      // between checks whether a volume is due
	scrubRetryAfter    = 10 * time.Minute // after a pass that failed
	repairRetryMin     = time.Second      // before a failed repair is retried; twice as long after each further failure,
	repairRetryMax     = 10 * time.Minute // up to this
	maxScrubProblems   = 100              // listed for one pass
	repairQueueLength  = 64
)

// RepairTimeout is how long a repair may make no progress.
const RepairTimeout = 30 * time.Second

// Report says how far one copy was scrubbed, and what the running or last pass has
// found.
type Report struct {
	Volume   volume.ID `json:"volume"`
	Waiting  bool      `json:"waiting,omitempty"` // it was requested
	Running  bool      `json:"running,omitempty"`
	Pos      int64     `json:"pos"` // in .dat, of the pass that runs or was interrupted
	Size     int64     `json:"size"`
	Done     time.Time `json:"done,omitzero"` // when the last whole pass ended
	Bad      int       `json:"bad"`
	Repaired int       `json:"repaired"`
	Problems []Problem `json:"problems,omitempty"`
	Err      string    `json:"error,omitempty"` // why the last pass failed
}

// Problem is damage that a pass found.
type Problem struct {
	store.Damage
	Key string `json:"key,omitempty"` // in hex
}

// Options say what a Scrubber needs of its node.
type Options struct {
	Node    volume.NodeID
	Store   Store
	Ledger  *ledger.Ledger
	Volumes Volumes
	Holders Holders
	Period  time.Duration // each volume is scrubbed once in this time; 0: only on request
	IsBusy  func() bool   // reports whether clients or rebuilds use the disks; may be nil
	Logger  *slog.Logger
	Now     func() time.Time

	Scrubbed          prometheus.Counter // bytes
	Damaged, Repaired prometheus.Counter // places
}

// Store is the part of *store.Store that this package uses.
type Store interface {
	Volume(id volume.ID) (*store.Volume, error)
	Served(id volume.ID) (store.Served, error)
	AllServed() []store.Served
	Beside() []*store.Volume
	// BadPlaces delivers the damaged blocks of shards that reads have found.
	BadPlaces() <-chan store.BadPlace
	// ScrubForeign checks every record of a foreign volume.
	ScrubForeign(ctx context.Context, v *foreign.Volume, o store.ScrubOptions) error
}

// Volumes gives access to the copies that run on this node.
type Volumes interface {
	// Copy returns the copy of a volume that is served, or nil.
	Copy(id volume.ID) *replica.Replica
	// MarkChanged has the volume reported to the leader at once, and MarkActive with the next heartbeat.
	MarkChanged(id volume.ID)
	MarkActive(id volume.ID)
}

// Holders reads good bytes from the other copies of a volume.
type Holders interface {
	FetchRecord(ctx context.Context, e volume.Entry, generation uint32, offset, length int64) ([]byte, error)
	ReadRows(ctx context.Context, e volume.Entry, p []byte, at int64) (int, error)
}

// Scrubber finds damage in the copies on this node, and repairs it. It is safe for concurrent use.
type Scrubber struct {
	opts      Options
	log       *slog.Logger
	volumes   Volumes
	holders   Holders
	startedAt time.Time

	wakeup  chan struct{}       // a pass was requested
	repairs chan store.BadPlace // the queue of repairs
	retry   chan struct{}       // failed repairs may succeed soon

	oldest atomic.Int64 // last scrub of the least recently scrubbed copy, in unix seconds; 0 for none

	repairMu iolock.Mutex // held during a repair, so that a failed one is not recorded after one that has succeeded

	mu               iolock.Mutex
	running          volume.ID
	runningRequested bool // running was requested
	requested        []volume.ID
	due              []volume.ID // by the last plan, most overdue first
	plannedAt        time.Time
	neededRate       int64 // by that plan, scrubs all volumes in the period
	lastPass         map[volume.ID]Report
	failedAt         map[volume.ID]time.Time // when the last pass failed
	bad              map[volume.ID]badPlaces
	repairing        map[store.BadPlace]bool // what is in repairs, or being repaired
}

// New returns a Scrubber. It works while RunPasses and RunRepairs run.
func New(o Options) *Scrubber {
	return &Scrubber{
		opts: o, log: o.Logger, volumes: o.Volumes, holders: o.Holders, startedAt: time.Now(),
		wakeup: make(chan struct{}, 1), retry: make(chan struct{}, 1),
		repairs: make(chan store.BadPlace, repairQueueLength), repairing: map[store.BadPlace]bool{},
		lastPass: map[volume.ID]Report{}, failedAt: map[volume.ID]time.Time{}, bad: map[volume.ID]badPlaces{},
	}
}

// WakePasses makes RunPasses look for a volume that is due. It never blocks.
func (sc *Scrubber) WakePasses() { pace.Wake(sc.wakeup) }

// WakeRepairs makes RunRepairs retry the failed repairs soon. It never blocks.
func (sc *Scrubber) WakeRepairs() { pace.Wake(sc.retry) }

// OldestPass returns when the least recently scrubbed copy was last scrubbed, in seconds since 1970.
// ok is false if no plan has found a copy to scrub.
func (sc *Scrubber) OldestPass() (seconds int64, ok bool) {
	seconds = sc.oldest.Load()
	return seconds, seconds > 0
}

// Remembered returns how many notes on volumes the Scrubber keeps. Tests find leaks with it.
func (sc *Scrubber) Remembered() int {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return len(sc.lastPass) + len(sc.failedAt) + len(sc.bad)
}

// generation returns the generation of the copy here; 0 without one.
func (sc *Scrubber) generation(id volume.ID) uint32 {
	if r := sc.volumes.Copy(id); r != nil {
		return r.Report().Generation
	}
	return 0
}

// recordDamage adds the place of d to the bad places of v, or removes it if it was repaired. The leader is told
// either way. New damage that could not be repaired is retried soon.
func (sc *Scrubber) recordDamage(v store.Served, d store.Damage) {
	generation, place := sc.generation(v.ID()), badPlaceOf(v, d)
	sc.mu.Lock()
	bad := sc.bad[v.ID()]
	if bad.at == nil || bad.copy != v.CopyID() || bad.generation != generation { // what was known is of other files
		bad = badPlaces{copy: v.CopyID(), generation: generation, at: map[store.Place]badPlace{}}
	}
	_, known := bad.at[d.Place]
	if d.Repaired {
		delete(bad.at, d.Place)
		bad.repaired++
	} else {
		bad.at[d.Place] = place
	}
	sc.bad[v.ID()] = bad
	sc.mu.Unlock()
	sc.volumes.MarkChanged(v.ID())
	if !d.Repaired && !known {
		sc.WakeRepairs()
	}
}

// isKnownBad reports whether a record is known to be bad, so that it is not reported again.
func (sc *Scrubber) isKnownBad(q store.BadPlace) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	_, bad := sc.bad[q.Volume].at[q.Place]
	return bad
}

// WithDamage adds to a report which places of the copy are bad, and how many were repaired.
func (sc *Scrubber) WithDamage(rep volume.CopyReport) volume.CopyReport {
	v, err := sc.opts.Store.Served(rep.Volume)
	if err != nil {
		return rep
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if b := sc.bad[rep.Volume]; b.copy == rep.Copy && b.generation == rep.Generation {
		return b.addTo(rep, v)
	}
	return rep
}

// HasBadShard reports whether a copy has a block of a shard that could not be repaired.
func (sc *Scrubber) HasBadShard(rep volume.CopyReport) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if b := sc.bad[rep.Volume]; b.copy == rep.Copy && b.generation == rep.Generation {
		for at := range b.at {
			if slices.ContainsFunc(volume.ShardNumbers(rep.Shards.Here), func(i int) bool { return at.File == fmt.Sprintf(".ec%02d", i) }) {
				return true
			}
		}
	}
	return false
}

// logDamage logs damage. It counts damage only once, as each pass finds again what could not be
// repaired.
func (sc *Scrubber) logDamage(id volume.ID, d store.Damage) {
	if !sc.isKnownBad(store.BadPlace{Volume: id, Place: d.Place}) {
		sc.opts.Damaged.Inc()
	}
	if d.Repaired {
		sc.opts.Repaired.Inc()
		sc.log.Warn("damage was repaired", "volume", id, "key", hexKey(d.Key), "file", cmp.Or(d.File, ".dat"), "offset", d.Offset, "what", d.What)
		return
	}
	sc.log.Error("damage could not be repaired", "volume", id, "key", hexKey(d.Key), "file", cmp.Or(d.File, ".dat"), "offset", d.Offset, "what", d.What, "err", d.Err)
}

func hexKey(k volume.Key) string {
	if k == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(k), 16)
}

// scrubOptions returns the options for scrubbing a copy here. Good bytes for a repair come
// from another holder, or from extra if that is not nil.
func (sc *Scrubber) scrubOptions(id volume.ID, extra Source, found func(store.Damage)) store.ScrubOptions {
	o := store.ScrubOptions{
		Read:  func(n int64) { sc.opts.Scrubbed.Add(float64(n)) },
		Found: found,
	}
	if r := sc.volumes.Copy(id); r != nil {
		o.Repair = func(ctx context.Context, offset, length int64) ([]byte, error) {
			if rec := sc.readBeside(id, offset, length); rec != nil {
				return rec, nil
			}
			if extra != nil {
				if rec := extra(ctx, offset, length); rec != nil {
					return rec, nil
				}
			}
			return sc.holders.FetchRecord(ctx, r.Entry(), r.Report().Generation, offset, length)
		}
		o.Rows = func(ctx context.Context, p []byte, at int64) (int, error) {
			e := r.Entry()
			if e.Coding == nil {
				return 0, fmt.Errorf("%w: volume %d is no longer in shards", volume.ErrStale, id)
			}
			e.InSync = slices.DeleteFunc(slices.Clone(e.InSync), func(h volume.Holder) bool { return h.Node == sc.opts.Node })
			return sc.holders.ReadRows(ctx, e, p, at)
		}
	}
	return o
}
