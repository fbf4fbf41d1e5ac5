package metagroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/access/lastuse"
	"weedd/daemon/s3/access/requestlimit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume"
	"weedd/volume/base/progress"
)

// maxTimeLag is how far the store's time may be behind for a query by age.
const maxTimeLag = time.Second

// term is the work of the leader in one term. It implements metadata.Store without retries.
type term struct {
	ctx      context.Context // ends with the term
	founding Founding
	lead     *consensus.Leadership
	log      *consensus.Group
	db       *metadb.DB
	clock    *clock.Clock
	metrics  *Metrics
	hosts    *hosts
	queue    queue
	limiter  *requestlimit.Limiter
	uses     *lastuse.Recorder
	wait     progress.SharedTimer
	bell     *metadata.Bell
}

// run commits commands and watches the voters' hosts until the term ends.
//
// It has two writers. Raft writes an entry to the leader's disk before it sends it, so a second entry
// under way keeps all disks busy. But each entry costs every member its syncs, and delays the commands
// behind it. So the second writer makes only large entries.
func (t *term) run() {
	var all sync.WaitGroup
	all.Go(func() { t.hosts.run(t.ctx) })
	all.Go(func() { t.hosts.leaveFullDisk(t.ctx, t.log.TransferLeadershipTo) })
	all.Go(func() { t.uses.Run(t.ctx) })
	all.Go(func() { t.writeEntries(t.queue.next) })
	all.Go(func() { t.writeEntries(t.queue.nextLarge) })
	all.Wait()
	t.queue.close()
}

// Do implements metadata.Store.
func (t *term) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	stamp(&c, t.founding, t.db.Index())
	resp, err := t.serve(ctx, Request{Command: &c})
	if err != nil {
		return metadata.Result{}, storeError(err)
	}
	return resp.Outcome.Result, resp.Outcome.Err()
}

// Ask implements metadata.Store.
func (t *term) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	resp, err := t.serve(ctx, Request{Query: &q})
	if err != nil {
		return metadata.Answer{}, storeError(err)
	}
	return resp.Answer, resp.Outcome.Err()
}

// storeError turns the error of an only attempt into one that metadata.Store may return.
func storeError(err error) error {
	if final := finalError(err, false); final != nil {
		return final
	}
	if volume.IsAny(err, volume.ErrOutcomeUnknown, volume.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: S3's metadata: %w", volume.ErrUnavailable, err)
}

// serve carries out a command or answers a query, if its key is within its request limit. A refusal is
// part of the response; an error means that there is no outcome.
func (t *term) serve(ctx context.Context, req Request) (resp Response, err error) {
	err = t.admit(ctx, req)
	switch {
	case err != nil:
		resp.Index = t.db.Index()
	case req.Command != nil:
		resp, err = t.write(ctx, req.Command, req.Repeated)
	default:
		resp, err = t.read(ctx, req.Query)
	}
	err = noteRefusal(&resp, err)
	if errors.Is(err, volume.ErrNotLeader) {
		err = errNotLeader
	}
	return resp, err
}

// noteRefusal puts a refusal into resp, and returns any other error.
func noteRefusal(resp *Response, err error) error {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		resp.Outcome.Refusal = refusal
		return nil
	}
	return err
}

// admit notes the use of a request's access key. It refuses a request whose key is over its limit, before it costs a
// log entry or a confirmation. A repeated command passes, since it may have taken effect.
func (t *term) admit(ctx context.Context, req Request) error {
	var caller metadata.Caller
	if req.Query != nil {
		caller = req.Query.Caller
	} else if req.Command != nil {
		caller = req.Command.Caller
	}
	t.uses.Note(ctx, caller)
	if req.Command != nil && req.Repeated {
		return nil
	}
	return t.limiter.Admit(ctx, caller)
}

// newRecorder returns the recorder of t. isInUse says whether the cluster uses a protocol version.
func (t *term) newRecorder(isInUse func(version uint8) bool) *lastuse.Recorder {
	uses := lastuse.New(lastuse.Options{
		Now:      t.clock.Now,
		MayStore: func() bool { return isInUse != nil && isInUse(metadata.LastUseVersion) },
		Store: func(ctx context.Context, note *metadata.NoteUses) error {
			_, err := t.Do(ctx, metadata.Command{Caller: metadata.Caller{Admin: true}, NoteUses: note})
			return err
		},
	})
	if rows, err := t.db.Snapshot(); err == nil {
		defer rows.Close()
		if hasBegun, _ := metadata.StoresUses(rows); hasBegun {
			uses.Allow()
		}
	}
	return uses
}

// write queues a command for the next log entry, and waits until that is committed and applied. If ctx ends first,
// the outcome is unknown. The command gets the time on which the masters' clocks agree, or is marked TimeInDoubt. A
// command that adds data is refused while the masters' disks are full, unless it is repeated: an earlier attempt may
// have taken effect, and only applying the command can tell.
func (t *term) write(ctx context.Context, c *metadata.Command, repeated bool) (Response, error) {
	t.hosts.refresh() // asks for a new poll of the masters' disks and clocks, and does not wait for it
	if addsData(c) && !repeated {
		if err := t.hosts.spaceError(); err != nil {
			return Response{}, err
		}
	}
	proposed := *c
	now, certain := t.now(ctx)
	proposed.TimeInDoubt = !certain
	p, err := newProposal(ctx, proposed)
	if err != nil {
		return Response{}, err
	}
	p.time = now
	if err := t.queue.add(p); err != nil {
		return Response{}, err
	}
	// The wait has two stages only to save work: ctx.Done() sets up a timer for this request. So the first stage uses
	// t.wait, a short timer that all requests share, and most commands are done before it expires.
	select {
	case <-p.done:
		return p.resp, p.err
	case <-t.wait.Expired():
	}
	select {
	case <-p.done:
		return p.resp, p.err
	case <-ctx.Done():
		return Response{}, fmt.Errorf("%w: the disks of a majority of masters have not stored it in time", volume.ErrOutcomeUnknown)
	}
}

// writeEntries commits one entry after another with the commands that next returns, and gives each
// command its outcome, until the term ends. An entry gets the latest time of its commands. It does not
// read the clock again, because that reading could be in doubt although theirs were not.
func (t *term) writeEntries(next func(context.Context) []*proposal) {
	for batch := next(t.ctx); batch != nil; batch = next(t.ctx) {
		commands := make([][]byte, len(batch))
		var now time.Time
		for i, p := range batch {
			commands[i] = p.command
			if p.time.After(now) {
				now = p.time
			}
		}
		outcomes, err := t.commit(t.ctx, now, commands)
		index := t.db.Index()
		for i, p := range batch {
			if p.changedKey != "" { // the key's request limit must be read anew
				t.limiter.Forget(p.changedKey)
			}
			if p.allowsUses && err == nil {
				t.uses.Allow()
			}
			if err != nil {
				p.finish(Response{}, err)
			} else {
				p.finish(Response{Index: index, Outcome: outcomes[i]}, nil)
			}
		}
	}
}

// commit proposes encoded commands as one entry, waits until that is applied, and returns one outcome for each.
func (t *term) commit(ctx context.Context, now time.Time, commands [][]byte) ([]metadata.Outcome, error) {
	entry := metadata.EncodeEntry(t.founding.Store, now, commands)
	began := time.Now()
	result, err := t.log.Propose(ctx, metadata.FirstVersion, entry) // whether all masters know these commands is checked with the catalog before
	if err != nil {
		return nil, err
	}
	outcomes, ok := result.([]metadata.Outcome)
	if !ok || len(outcomes) != len(commands) {
		return nil, fmt.Errorf("%w: the leader could not apply it: %v", volume.ErrOutcomeUnknown, result)
	}
	t.bell.Ring(outcomes)
	t.metrics.commit.Observe(time.Since(began).Seconds())
	t.metrics.entrySize.Observe(float64(len(commands)))
	return outcomes, nil
}

// now returns the time for an entry. The store's time does not go back, so no single host may set
// it (rule N12). A time that is not certain may be too early, but not too late. The zero time leaves
// the store's as it is.
func (t *term) now(ctx context.Context) (_ time.Time, certain bool) {
	if now, ok := t.clock.Confirmed(); ok {
		return now, true
	}
	return t.hosts.now(ctx)
}

// read answers a query from rows that have all changes which were acknowledged before the call (rule
// N8). For a nil query it returns only the log index. Before a query for garbage, whose age counts, it
// brings the store's time up to date.
func (t *term) read(ctx context.Context, q *metadata.Query) (resp Response, err error) {
	if q != nil && q.Garbage != nil {
		if err := t.advanceTime(ctx); err != nil {
			return resp, err
		}
	}
	err = t.whileConfirmed(ctx, consensus.Witness{}, func() (err error) {
		resp.Index = t.db.Index()
		if q != nil {
			resp.Answer, err = t.ask(ctx, *q)
		}
		return err
	})
	if err != nil {
		resp.Answer = metadata.Answer{} // a deposed leader may have read one
	}
	return resp, err
}

// serveBatch answers several queries after one confirmation of the leader. A refusal goes into the
// response of its query, and any other error fails the whole batch.
func (t *term) serveBatch(ctx context.Context, queries []metadata.Query, w consensus.Witness) ([]Response, error) {
	responses := make([]Response, len(queries))
	callers := make([]metadata.Caller, len(queries))
	for i := range queries {
		callers[i] = queries[i].Caller
	}
	t.uses.Note(ctx, callers...)
	admitted := make([]int, 0, len(queries))
	for i := range queries {
		responses[i].Index = t.db.Index()
		if err := t.limiter.Admit(ctx, queries[i].Caller); err == nil {
			admitted = append(admitted, i)
		} else if err := noteRefusal(&responses[i], err); err != nil {
			return nil, err
		}
	}
	if len(admitted) == 0 {
		return responses, nil
	}
	return responses, t.whileConfirmed(ctx, w, func() (err error) {
		for _, i := range admitted {
			resp := &responses[i]
			resp.Index = t.db.Index()
			resp.Answer, err = t.ask(ctx, queries[i])
			if err := noteRefusal(resp, err); err != nil {
				return err
			}
		}
		return nil
	})
}

// whileConfirmed calls read when the rows have all that was acknowledged before (rule N8).
func (t *term) whileConfirmed(ctx context.Context, w consensus.Witness, read func() error) error {
	began := time.Now()
	if err := t.lead.ConfirmWith(ctx, w); err != nil {
		return err
	}
	t.metrics.confirmation.Observe(time.Since(began).Seconds())
	err := read()
	// A later leader may commit an entry, and this member may apply it before that leader has. No
	// answer may show it, because the next read could miss it.
	if deposed := t.lead.Check(); deposed != nil {
		return deposed
	}
	return err
}

// ask answers a query from this member's rows, without confirming that it still leads. A brief query
// is first tried on the cache of rows, which needs neither a snapshot nor a goroutine.
func (t *term) ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if isBrief(&q) {
		if answer, err := metadata.Ask(t.db.Cached(), q); err == nil || s3error.CodeOf(err) != "" {
			return answer, err
		}
	}
	answer, err := t.askSnapshot(ctx, q)
	if answer.LastUses != nil {
		t.uses.Complete(answer.LastUses)
	}
	return answer, err
}

// askSnapshot answers a query from a snapshot of the rows. That may read the disk, so it gives up when ctx ends.
func (t *term) askSnapshot(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	answer, err := interruptible(ctx, func() (metadata.Answer, error) {
		s, err := t.db.Snapshot()
		if err != nil {
			return metadata.Answer{}, err
		}
		defer s.Close()
		return metadata.Ask(s, q)
	})
	if err != nil && s3error.CodeOf(err) == "" && ctx.Err() == nil { // neither a refusal nor a timeout
		err = fmt.Errorf("%w: the leader cannot read them: %v", volume.ErrUnavailable, err)
	}
	return answer, err
}

// advanceTime commits an empty entry if the store's time is behind, so that garbage ages and holds
// lapse while nothing is written. A store without garbage and holds needs no such entry.
func (t *term) advanceTime(ctx context.Context) error {
	a, err := t.ask(ctx, metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: &struct{}{}})
	if err != nil || a.Summary.Garbage == 0 && a.Summary.Holds == 0 {
		return err
	}
	t.hosts.refresh()
	now, _ := t.now(ctx)
	if now.Sub(a.Summary.Now) < maxTimeLag {
		return nil
	}
	if _, err := t.commit(ctx, now, nil); err != nil {
		return fmt.Errorf("%w: advance the store's time: %v", volume.ErrUnavailable, err)
	}
	return nil
}
