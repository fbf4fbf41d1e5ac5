package copysim

import (
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// Timeouts of a copy, a fifth of the real ones.
const (
	helloAgain = 60 * ms
	suspectAt  = 150 * ms
	heartbeat  = 200 * ms // on an idle stream, to notice that it broke
	askAgain   = 100 * ms
	giveUp     = 1500 * ms // a client's deadline
)

// run is one copy while its process lives. It stands for the runtime in package replica.
type run struct {
	node *node
	id   volume.ID
	self volume.Holder
	disk *disk
	log  *store.Volume
	core *replica.Core
	over bool // another copy has replaced it

	known   volume.Holder // name under which the followed primary knows this copy: it sees only a link
	follows volume.Holder // the primary that it follows

	building  uint64        // build in progress; 0 for none
	finishing bool          // new files are about to be finished
	compacted time.Duration // since when it leads a compaction

	jobs    []job // changes to the log, one at a time
	working bool
	links   map[volume.Holder]*session
	asking  map[question]bool
	retried time.Duration
	writes  []*op // appended, waiting for the commit
	reads   []*read
}

// question identifies a request to the leader. Only one such request runs at a time.
type question struct {
	kind  volume.RequestKind
	epoch volume.Epoch
}

// job is one change to the log, in steps between which the process may die. It ends when
// a step returns false.
type job []func() bool

// session is the primary's side of a stream.
type session struct {
	stream         uint64
	attached       bool
	next           int64
	sent, acked    uint64
	told           int64
	helloed, heard time.Duration
}

func (r *run) trace(format string, args ...any) {
	r.node.w.trace("%s%d v%d "+format, append([]any{r.node.id, uint64(r.self.Copy), r.id}, args...)...)
}

func (r *run) enqueue(j job) {
	r.jobs = append(r.jobs, j)
	r.work()
}

func (r *run) work() {
	if r.working || len(r.jobs) == 0 {
		return
	}
	r.working = true
	r.node.after(r.node.w.between(0, ms), func() {
		if r.over {
			return
		}
		r.working = false
		j := r.jobs[0]
		if goOn := j[0](); goOn && len(j) > 1 {
			r.jobs[0] = j[1:]
		} else {
			r.jobs = r.jobs[1:]
		}
		r.effects()
		r.work()
	})
}

// failed reports whether err is an error. If the log accepts no more writes, it also
// tells the core.
func (r *run) failed(err error) bool {
	if err != nil && r.log.Failed() != nil {
		r.trace("FAILS: %v", err)
		r.core.Fail(err)
	}
	return err != nil
}

func (r *run) learn(e volume.Entry) {
	r.core.Learn(e)
	r.effects()
}

func (r *run) effects() {
	for _, e := range r.core.Effects() {
		switch e := e.(type) {
		case replica.EnterEpoch:
			r.enqueue(r.enter(e))
		case replica.SendRequest:
			r.ask(e.Request)
		case replica.CommitAdvanced:
			r.publish(e.Committed)
		case replica.Depose:
			r.trace("deposed with %d writes open", len(r.writes))
			r.writes, r.reads = nil, nil
		case replica.Reattach:
			delete(r.links, e.Peer)
		case replica.Unfollow, replica.SendMessages:
		case replica.BuildCompaction, replica.FinishCompaction, replica.DropCompaction, replica.SwitchGeneration, replica.PauseWrites, replica.CompactionEnded:
			r.compaction(e)
		default:
			r.node.w.fail("effect %T", e)
		}
	}
	r.wake()
	r.pump()
	for _, m := range r.core.PopResponses() {
		r.node.send(r.follows, r.id, r.known, m)
	}
}

// publish makes records visible, and sometimes writes down how far that is.
func (r *run) publish(committed int64) {
	r.log.Publish(committed)
	switch p := r.node.w.rng.IntN(20); {
	case p == 0:
		r.failed(r.log.Checkpoint())
	case p < 4:
		r.failed(r.log.Flush())
	}
}

// extend appends to the log. Sometimes a checkpoint hangs meanwhile before one of its
// file operations.
func (r *run) extend(records []byte) error {
	rng, fs := r.node.w.rng, r.disk.fs
	if rng.IntN(20) > 0 || r.failed(r.log.Flush()) { // otherwise the append might wait for the rows
		return r.log.Append(records)
	}
	there, appended, made := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	at := fs.Ops() + rng.IntN(8)
	fs.SetHang(func(op faultfs.Op) <-chan struct{} {
		if op.N != at {
			return nil
		}
		close(there)
		return appended
	})
	go func() { made <- r.log.Checkpoint() }()
	select {
	case <-there:
	case err := <-made: // it had fewer operations, or failed
		made <- err
	}
	fs.SetHang(nil)
	err := r.log.Append(records)
	close(appended)
	r.failed(<-made)
	return err
}

func (r *run) enter(e replica.EnterEpoch) job {
	return job{func() bool {
		durable, err := e.Apply(r.log)
		if r.failed(err) {
			return false
		}
		r.trace("enters epoch %d at %d", e.Epoch, e.Start)
		r.core.Synced(durable)
		r.core.Entered(e.Epoch)
		return true
	}}
}

func (r *run) ask(a volume.Request) {
	q := question{a.Kind, a.Epoch}
	if r.asking[q] {
		return
	}
	r.asking[q] = true
	r.trace("asks to %s %v at epoch %d", a.Kind, a.Copies, a.Epoch)
	w, n := r.node.w, r.node
	n.after(askAgain, func() { delete(r.asking, q) }) // the outcome stays open
	n.carry("", func() {
		w.lead.answer(a, func(e volume.Entry, granted bool) {
			w.carry("", n.id, func() {
				n.after(0, func() {
					if n.running[r.id] == r {
						r.learn(e)
						if granted && a.Kind == volume.RequestLead {
							r.core.LeadGranted()
							r.effects()
						}
					}
				})
			})
		})
	})
}

// pump sends pending data to the followers.
func (r *run) pump() {
	peers := r.core.Peers()
	for h := range r.links {
		if !slices.Contains(peers, h) {
			delete(r.links, h)
		}
	}
	for _, h := range peers {
		s := r.links[h]
		if s == nil {
			r.hello(h)
			continue
		}
		if !s.attached {
			continue
		}
		for end := r.log.End(); s.next < end; {
			seen, _ := r.disk.data()
			r.batch(h, s, front(seen[s.next:end], 6))
		}
		if r.core.BarrierSeq() > s.sent {
			r.batch(h, s, nil)
		}
		for m, ok := r.core.NextCompactionMessage(h); ok; m, ok = r.core.NextCompactionMessage(h) {
			r.node.send(h, r.id, r.self, m)
		}
	}
}

// front returns the first few records of a log.
func front(log []byte, few int) []byte {
	end := int64(0)
	for ; few > 0 && end < int64(len(log)); few-- {
		_, length := parse(log[end:])
		end += length
	}
	return log[:end]
}

func (r *run) hello(to volume.Holder) {
	w := r.node.w
	w.streams++
	m, ok := r.core.Hello(to, w.streams)
	if !ok {
		return
	}
	heard := w.now
	if old := r.links[to]; old != nil {
		heard = old.heard
	}
	r.links[to] = &session{stream: w.streams, helloed: w.now, heard: heard}
	r.node.send(to, r.id, r.self, m)
}

func (r *run) batch(to volume.Holder, s *session, b []byte) {
	s.sent, s.told = r.core.NextSeq(), r.core.Committed()
	m := replica.Message{Kind: replica.KindBatch, Stream: s.stream, Seq: s.sent, Offset: s.next, Bytes: slices.Clone(b), Committed: s.told}
	s.next += int64(len(b))
	r.node.send(to, r.id, r.self, m)
}

func (r *run) receive(from volume.Holder, m replica.Message) {
	switch m.Kind {
	case replica.KindHello:
		r.enqueue(r.adopt(from, m))
	case replica.KindBatch:
		r.enqueue(r.follow(from, m))
	case replica.KindCompact, replica.KindFinishCompaction, replica.KindAbortCompaction:
		r.core.OnCompaction(m)
		r.effects()
	default:
		r.answer(from, m)
		r.effects()
	}
}

// answer handles the messages of a follower.
func (r *run) answer(from volume.Holder, m replica.Message) {
	s := r.links[from]
	if s != nil && s.stream == m.Stream {
		s.heard = r.node.w.now
	}
	switch m.Kind {
	case replica.KindWelcome:
		sum, err := r.log.Checksum(m.End)
		if err != nil {
			r.core.Detached(from, m.Stream) // it cannot confirm anything
			return
		}
		r.core.OnWelcome(from, m, sum == m.Checksum)
		if s != nil && s.stream == m.Stream && !s.attached && sum == m.Checksum && r.core.Leading() {
			s.attached, s.next = true, m.End
		}
	case replica.KindRefusal:
		r.trace("is refused by %s%d: %s %s", from.Node, uint64(from.Copy), m.Code, m.Reason)
		r.core.OnRefusal(from, m)
		if s != nil && s.stream == m.Stream {
			s.attached, s.stream = false, 0 // it has ended; the next hello comes after a while
		}
	case replica.KindAck:
		r.core.OnAck(from, m)
		if s != nil && s.stream == m.Stream {
			s.acked = max(s.acked, m.Seq)
		}
	case replica.KindLeaving:
		r.core.OnLeaving(from, m)
	case replica.KindBuilt, replica.KindReady, replica.KindCompactionFailed:
		r.core.OnCompactionResponse(from, m)
	}
}

// adopt attaches a follower to a stream.
func (r *run) adopt(from volume.Holder, m replica.Message) job {
	var plan replica.Attach
	var sum uint32
	return job{
		func() bool {
			var refusal *replica.Message
			plan, refusal = r.core.OnHello(m)
			if refusal != nil {
				r.node.send(from, r.id, m.To, *refusal)
				return false
			}
			if plan.TruncateTo >= 0 {
				r.trace("cuts %d to %d to follow %s in epoch %d", r.log.End(), plan.TruncateTo, from.Node, m.Entry.Epoch)
			}
			return true
		},
		func() bool {
			var err error
			sum, _, err = plan.Apply(r.log)
			r.disk.shortened(r.log.End())
			return !r.failed(err)
		},
		func() bool {
			r.core.Attached(plan.Stream, r.log.End())
			r.known, r.follows = m.To, from
			r.node.send(from, r.id, m.To, replica.Message{Kind: replica.KindWelcome, Stream: plan.Stream, End: r.log.End(), Checksum: sum, Leaving: r.node.leaving})
			return true
		},
	}
}

// follow appends one batch.
func (r *run) follow(from volume.Holder, m replica.Message) job {
	return job{
		func() bool {
			if err := r.core.OnBatch(m); err != nil {
				if m.Offset > r.log.End() {
					r.core.Unfollowed(m.Stream) // an earlier batch was lost: the link is useless
				}
				return false
			}
			if len(m.Bytes) == 0 {
				return true
			}
			if err := r.extend(m.Bytes); !r.failed(err) {
				return true
			} else if r.log.Failed() == nil {
				r.node.w.fail("%s does not take a batch: %v", r, err)
			}
			return false
		},
		func() bool {
			durable, err := r.log.Sync()
			if r.failed(err) {
				return false
			}
			following, ok := r.core.Following()
			r.core.BatchesAppended(r.log.End(), durable, m.Committed)
			if ok && following == m.Stream {
				r.node.send(from, r.id, r.known, replica.Message{Kind: replica.KindAck, Stream: m.Stream, Seq: m.Seq, Durable: durable})
			}
			return true
		},
	}
}

// tick runs the runtime's timers.
func (r *run) tick() {
	w := r.node.w
	r.expire()
	r.limitCompaction()
	for _, h := range r.core.Peers() {
		s := r.links[h]
		if s == nil {
			continue
		}
		quiet := !s.attached || s.sent > s.acked
		switch {
		case quiet && w.now-max(s.heard, s.helloed) > helloAgain:
			r.core.Detached(h, s.stream)
			r.hello(h)
		case s.attached && (s.told < r.core.Committed() || w.now-s.heard > heartbeat):
			r.batch(h, s, nil)
		}
		if since, ok := r.waitsSince(); ok && quiet && w.now-max(s.heard, since) > suspectAt {
			r.core.Suspect(h)
		}
	}
	if w.now-r.retried > askAgain {
		r.retried = w.now
		r.core.RetryRequests()
	}
	r.effects()
}

func (r *run) waitsSince() (time.Duration, bool) {
	since, ok := time.Duration(0), false
	for _, o := range r.writes {
		if !ok || o.began < since {
			since, ok = o.began, true
		}
	}
	for _, q := range r.reads {
		if !ok || q.began < since {
			since, ok = q.began, true
		}
	}
	return since, ok
}

func (r *run) String() string {
	_, following := r.core.Following()
	return fmt.Sprintf("%s%d v%d end %d durable %d committed %d epochs %v leading %v following %v waits for %v entry %s",
		r.node.id, uint64(r.self.Copy), r.id, r.log.End(), r.core.Durable(), r.core.Committed(), r.core.Epochs(), r.core.Leading(), following, r.core.RequiredPeers(), show(r.core.Entry()))
}
