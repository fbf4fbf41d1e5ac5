package metagroup

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

var keys = [...]string{"a", "b"}

// etags is the state of the model, and the result of a listing. "" is a missing object.
type etags [len(keys)]string

type operation struct {
	kind  string
	key   int
	value int
	match string // of a swap; "" if the object must be missing
}

type outcome struct {
	unknown, refused bool
	seen             etags
}

func step(state etags, op operation, out outcome) (bool, etags) {
	switch op.kind {
	case "get":
		return out.seen[op.key] == state[op.key], state
	case "list":
		return out.seen == state, state
	case "swap":
		if state[op.key] != op.match {
			return out.refused || out.unknown, state
		}
	}
	state[op.key] = etagOf(op.value)
	return !out.refused, state
}

func perform(ctx context.Context, s metadata.Store, op operation) (out outcome, err error) {
	var a metadata.Answer
	switch key := keys[op.key]; {
	case op.kind == "get":
		a, err = s.Ask(ctx, get(key))
		if err == nil {
			a.Objects = []metadata.Object{*a.Object}
		}
	case op.kind == "list":
		a, err = s.Ask(ctx, metadata.Query{Caller: admin, Bucket: bucket, ListObjects: &metadata.Page{Limit: 10}})
	case op.kind == "delete":
		_, err = s.Do(ctx, remove(key))
	case op.kind == "put":
		_, err = s.Do(ctx, put(key, op.value, metadata.Condition{}))
	case op.match == "":
		_, err = s.Do(ctx, put(key, op.value, metadata.Condition{IfNoneMatch: "*"}))
	default:
		_, err = s.Do(ctx, put(key, op.value, metadata.Condition{IfMatch: op.match}))
	}
	for _, o := range a.Objects {
		out.seen[slices.Index(keys[:], o.Key)] = o.ETag
	}
	code := s3error.CodeOf(err)
	out.refused, out.unknown = code == s3error.NoSuchKey || code == s3error.PreconditionFailed, errors.Is(err, volume.ErrOutcomeUnknown)
	if out.refused || out.unknown {
		err = nil
	}
	return out, err
}

// history orders calls and returns by a counter, since fake time gives many of them one instant.
type history struct {
	ticks, values atomic.Int64

	mu  sync.Mutex
	ops []porcupine.Operation
}

// work sends random operations through one master until stop is closed.
func (h *history) work(t *testing.T, m *master, random *rand.Rand, stop <-chan struct{}) {
	var seen etags
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Duration(random.IntN(600)) * time.Millisecond):
		}
		p := m.process.Load()
		if p == nil {
			continue
		}
		op := operation{kind: []string{"get", "get", "list", "put", "swap", "swap", "delete"}[random.IntN(7)], key: random.IntN(len(keys))}
		if op.kind == "put" || op.kind == "swap" {
			op.value, op.match = int(h.values.Add(1)), seen[op.key]
		}
		call := h.ticks.Add(1)
		out, err := perform(t.Context(), p.client, op)
		end := h.ticks.Add(1)
		switch {
		case errors.Is(err, volume.ErrUnavailable): // it has changed nothing, and later reads check that
			continue
		case err != nil:
			t.Errorf("%+v: %v", op, err)
		case out.unknown:
			end = math.MaxInt64
		case op.kind == "get" || op.kind == "list":
			seen[op.key] = out.seen[op.key]
		}
		h.mu.Lock()
		h.ops = append(h.ops, porcupine.Operation{Input: op, Output: out, Call: call, Return: end})
		h.mu.Unlock()
	}
}

// faults each begin with the leader, and return their end.
var faults = []struct {
	name  string
	begin func(leader *master) (end func())
}{
	{"killed", func(l *master) func() { l.kill(); return l.start }},
	{"frozen", func(l *master) func() { l.freeze(true); return func() { l.freeze(false) } }},
	{"cut off", func(l *master) func() { l.isolate(); return l.heal }},
	{"unheard", func(l *master) func() { l.cut(l.others()...); return l.heal }},
	{"deaf", func(l *master) func() {
		for _, o := range l.others() {
			o.cut(l)
		}
		return l.heal
	}},
	{"cut off from one follower", func(l *master) func() {
		l.cut(l.others()[0])
		l.others()[0].cut(l)
		return l.heal
	}},
	{"handing over", func(l *master) func() {
		_ = l.member().HandOver(l.t.Context()) // it may fail while a member catches up
		return func() {}
	}},
}

func TestOperationsThroughAllMastersAreLinearizableUnderFaults(t *testing.T) {
	t.Parallel()
	const seed = 1 // of operations and faults; raft's timers are random anyway
	var h history
	synctest.Test(t, func(t *testing.T) {
		ms := newMasters(t)
		stop := make(chan struct{})
		var workers sync.WaitGroup
		for i := range uint64(6) {
			workers.Go(func() { h.work(t, ms.all[i%3], rand.New(rand.NewPCG(seed, i)), stop) })
		}
		random := rand.New(rand.NewPCG(seed, 99))
		order := random.Perm(len(faults))
		if testing.Short() {
			order = order[:3]
		}
		for _, i := range order {
			time.Sleep(2 * time.Second)
			end := faults[i].begin(ms.leader())
			time.Sleep(time.Duration(500+random.IntN(4000)) * time.Millisecond)
			end()
		}
		time.Sleep(3 * time.Second)
		close(stop)
		workers.Wait()
	})
	if len(h.ops) < 100 {
		t.Errorf("only %d operations were answered", len(h.ops))
	}
	if !porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return etags{} },
		Step: func(state, op, out any) (bool, any) { return step(state.(etags), op.(operation), out.(outcome)) },
	}, h.ops) {
		t.Errorf("not linearizable: %+v", h.ops)
	}
}
