package feed

import (
	"encoding/hex"
	"fmt"
	"slices"
	"sort"
	"time"

	"weedd/daemon/s3/metadata"
)

// ownLanes is how many lanes a bucket may have even when its webhook has maxLanes in all.
const ownLanes = 100

// source is one bucket's part of a schedule. A webhook serves many buckets, and none may hold up another.
type source struct {
	bucket string
	lanes  int
	failed []*lane     // by the time of the next attempt
	parked []parkedRow // that wait for a lane, in order
}

// parkedRow is a row that has no lane yet, because its bucket is crowded. It is small, since a whole backlog may be parked.
type parkedRow struct {
	key       uint64
	sequencer [16]byte
}

func (s *schedule) sourceOf(bucket string) *source {
	if s.sources[bucket] == nil {
		s.sources[bucket] = &source{bucket: bucket}
	}
	return s.sources[bucket]
}

// isCrowded reports whether a bucket of a webhook may get no further lane.
func (s *schedule) isCrowded(b *source) bool {
	return s.kind.IsChosenByRules() && len(s.lanes) >= maxLanes && b.lanes >= ownLanes
}

func (b *source) park(key uint64, row metadata.Sequencer) {
	p := parkedRow{key: key}
	_, _ = hex.Decode(p.sequencer[:], []byte(row)) // it has 32 digits
	b.parked = append(b.parked, p)
}

// unpark gives lanes to the parked rows of a bucket, as far as there is room.
func (s *schedule) unpark(b *source) {
	for len(b.parked) > 0 && !s.isCrowded(b) {
		p := shift(&b.parked)
		l := s.laneOf(b, p.key, nil, false)
		l.rows = append(l.rows, metadata.Sequencer(fmt.Sprintf("%X", p.sequencer)))
	}
}

// retryLater queues a lane that has failed.
func (s *schedule) retryLater(l *lane) {
	b := l.source
	if len(b.failed) == 0 {
		s.troubled = append(s.troubled, b)
	}
	place := sort.Search(len(b.failed), func(i int) bool { return b.failed[i].backoff.RetryAt().After(l.backoff.RetryAt()) })
	b.failed = slices.Insert(b.failed, place, l)
}

// takeRetry returns a failed lane that is due, or nil. The buckets take turns.
func (s *schedule) takeRetry(now time.Time) *lane {
	i := slices.IndexFunc(s.troubled, func(b *source) bool { return b.failed[0].backoff.IsDue(now) })
	if i < 0 {
		return nil
	}
	b := s.troubled[i]
	s.troubled = slices.Delete(s.troubled, i, i+1)
	if len(b.failed) > 1 {
		s.troubled = append(s.troubled, b)
	}
	return shift(&b.failed)
}

// nextRetry returns when the first failed lane is due. There must be one.
func (s *schedule) nextRetry() time.Time {
	due := func(b *source) time.Time { return b.failed[0].backoff.RetryAt() }
	return due(slices.MinFunc(s.troubled, func(a, b *source) int { return due(a).Compare(due(b)) }))
}
