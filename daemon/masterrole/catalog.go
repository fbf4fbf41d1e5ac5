package masterrole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
	"weedd/cluster/events"
)

// catalogMachine is the catalog, replicated by raft: a pointer to an immutable value that
// each command replaces. Safe for concurrent use.
type catalogMachine struct {
	fatal  func(error) // called for a command that this build does not know: ignoring it would make the masters diverge
	events *events.Log // nil: decisions are not logged

	mu      sync.Mutex
	current *catalog.Catalog
	changed cluster.Signal
	stopped error // the reason; from then on nothing is applied or saved
}

func newCatalogMachine(fatal func(error), events *events.Log) *catalogMachine {
	return &catalogMachine{fatal: fatal, events: events, current: catalog.New()}
}

// Catalog returns the newest catalog, and a channel that is closed when there is a
// newer one.
func (r *catalogMachine) Catalog() (*catalog.Catalog, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current, r.changed.Wait()
}

func (r *catalogMachine) set(c *catalog.Catalog) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c == r.current {
		return
	}
	r.current = c
	r.changed.Raise()
}

// Apply implements consensus.Machine.
func (r *catalogMachine) Apply(index uint64, at time.Time, command []byte) any {
	if err := r.whyStopped(); err != nil {
		return catalog.Result{Err: err}
	}
	cmd, err := catalog.Decode(command)
	if err != nil {
		return catalog.Result{Err: r.stop(err)}
	}
	now, _ := r.Catalog()
	next, res := now.Apply(cmd)
	r.set(next)
	if r.events != nil && next != now {
		r.events.Decided(index, at, now, next, command, cmd)
	}
	return res
}

// whyStopped returns the reason that was given to stop, or nil while the machine runs.
func (r *catalogMachine) whyStopped() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

// stop ends the applying of commands for good. Only the first call reports its reason as fatal, and
// every call returns that first reason.
func (r *catalogMachine) stop(why error) error {
	r.mu.Lock()
	first := r.stopped == nil
	if first {
		r.stopped = why
	}
	firstReason := r.stopped
	r.mu.Unlock()
	if first {
		r.fatal(why)
	}
	return firstReason
}

// Snapshot implements consensus.Machine.
func (r *catalogMachine) Snapshot() func(io.Writer) error {
	if err := r.whyStopped(); err != nil {
		return func(io.Writer) error { return err }
	}
	now, _ := r.Catalog()
	return now.Write
}

// Restore implements consensus.Machine.
func (r *catalogMachine) Restore(from io.Reader) error {
	if err := r.whyStopped(); err != nil {
		return err // raft falls back to older snapshots when the newest cannot be read
	}
	c, err := catalog.Read(from)
	switch {
	case errors.Is(err, catalog.ErrNewer):
		return r.stop(err)
	case err == nil:
		r.set(c)
	}
	return err
}

// Version implements consensus.Machine.
func (r *catalogMachine) Version() uint8 {
	now, _ := r.Catalog()
	return now.Version()
}

// catalogLog proposes commands to the group and returns their results.
type catalogLog struct {
	*catalogMachine
	group    *consensus.Group
	isClosed *atomic.Bool // see Role.StopDeciding
}

// StopDeciding makes this master refuse all further changes of the catalog, as if it did not lead.
func (m *Role) StopDeciding() { m.log.isClosed.Store(true) }

// Applied implements leader.Log.
func (l catalogLog) Applied() uint64 { return l.group.Applied() }

// Propose returns once cmd is applied here.
func (l catalogLog) Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	if l.isClosed.Load() {
		return catalog.Result{}, &cluster.NotLeaderError{}
	}
	if err := cluster.CheckWayBack(ctx, l.Version(), cmd.Version()); err != nil {
		return catalog.Result{}, cmp.Or(l.Allows(cmd.Version()), err) // an older master makes a warning needless
	}
	command := cmd.Encode()
	defer l.events.Expect(command, cluster.CausesFrom(ctx))()
	out, err := l.group.Propose(ctx, cmd.Version(), command)
	if err != nil {
		return catalog.Result{}, err
	}
	res, ok := out.(catalog.Result)
	if !ok {
		return catalog.Result{}, fmt.Errorf("propose: unexpected result %T", out)
	}
	return res, nil
}

// Allows implements leader.Log.
func (l catalogLog) Allows(version uint8) error { return l.group.Allows(version) }
