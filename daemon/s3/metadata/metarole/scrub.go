package metarole

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume/base/pace"
)

const (
	// firstScrub is how long after its opening a member is scrubbed. Nothing on disk says when that was
	// last done, or what was found.
	firstScrub = time.Minute
	// scrubRetry is how soon a scrub is repeated that has failed, or has found damage. A compaction or
	// a new checkpoint may have dropped the damaged table by then.
	scrubRetry = time.Hour
	// discardPause lets the other members learn of damage here, so that two do not stop at once.
	discardPause = 3 * wholeInterval
)

// scrubber verifies the tables of this master's member. It stops a damaged member, which then gets the
// metadata anew. It waits with that until the others can do without this member, because most of its rows are intact.
type scrubber struct {
	self   cluster.NodeID
	period time.Duration // volume.scrub
	view   func() *cluster.ViewS3
	log    *slog.Logger

	requested cluster.Signal
	damage    atomic.Pointer[string] // of the rows; nil for none
}

// run verifies db soon after its opening, then once in each period and whenever that is requested,
// until ctx ends. If it finds damage, it stops db as soon as the other members can do without it.
func (s *scrubber) run(ctx context.Context, db *metadb.DB) {
	defer s.damage.Store(nil)
	requested := s.requested.Wait()
	for pause := min(firstScrub, s.period); ; {
		await(ctx, pause, requested, nil)
		requested = s.requested.Wait()
		err := s.scrub(ctx, db)
		if ctx.Err() != nil {
			return
		}
		switch {
		case err == nil:
			pause = s.period
		case errors.Is(err, consensus.ErrDamaged):
			s.log.Error("the scrub has found damage in this master's metadata of S3", "err", err)
			if s.awaitOthers(ctx) {
				db.Discard(err)
				return
			}
			pause = time.Second // awaitOthers has waited for scrubRetry already
		default:
			s.log.Debug("the metadata could not be scrubbed", "err", err)
			pause = scrubRetry
		}
	}
}

func (s *scrubber) scrub(ctx context.Context, db *metadb.DB) error {
	err := db.ScrubRows(ctx)
	if errors.Is(err, consensus.ErrDamaged) {
		s.damage.Store(new(err.Error()))
	}
	if err != nil {
		return err
	}
	s.damage.Store(nil)
	return db.ScrubCheckpoint(ctx)
}

// awaitOthers waits until the other members can do without this one. It reports false if that does not
// happen within scrubRetry.
func (s *scrubber) awaitOthers(ctx context.Context) bool {
	for began := time.Now(); time.Since(began) < scrubRetry; {
		await(ctx, discardPause+pace.UntilTick(wholeInterval), nil, nil)
		if ctx.Err() != nil {
			return false
		}
		if v := s.view(); v != nil && v.CanDoWithout(s.self) {
			return true
		}
	}
	return false
}

// found returns the damage of the rows; "" for none.
func (s *scrubber) found() string {
	if damage := s.damage.Load(); damage != nil {
		return *damage
	}
	return ""
}

// Scrub has the tables of this master's metadata verified now, in the background.
func (r *Role) Scrub() { r.scrubber.requested.Raise() }
