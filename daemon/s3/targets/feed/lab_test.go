package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	targetName = "far"
	hangLimit  = 15 * time.Second
)

var (
	bucket = metadata.BucketRef{Name: "photos"}
	target = metadata.TargetRef{Name: targetName}

	errAway    = errors.New("connection refused")
	errRefused = Reject(errors.New("400 Bad Request"))
)

// answer is how the target treats one attempt.
type answer func(ctx context.Context, c metadata.Change) error

func accept(context.Context, metadata.Change) error { return nil }

func fail(err error) answer { return func(context.Context, metadata.Change) error { return err } }

func hang(ctx context.Context, _ metadata.Change) error {
	pace.Sleep(ctx, hangLimit)
	return fmt.Errorf("%w: no answer", volume.ErrOutcomeUnknown)
}

func acceptAfter(d time.Duration) answer {
	return func(ctx context.Context, _ metadata.Change) error {
		pace.Sleep(ctx, d)
		return ctx.Err()
	}
}

// onlyFor treats the keys with a prefix so, and accepts the others.
func onlyFor(prefix string, a answer) answer {
	return func(ctx context.Context, c metadata.Change) error {
		if strings.HasPrefix(c.Key, prefix) {
			return a(ctx, c)
		}
		return nil
	}
}

// lab is the real metadata with one target, a Courier, and that target's receiver. It fails the test if a key gets two
// attempts at once, or a change before an earlier one.
type lab struct {
	t       *testing.T
	store   *metatest.Store
	courier *Courier
	endTerm func()

	queries, commands, attempts, comparisons atomic.Int64
	metadataDown, noKey                      atomic.Bool

	mu         sync.Mutex
	answer     answer
	compareErr error
	sight      Sight
	lookErr    error
	log        strings.Builder
	opened     []string // the URLs
	sending    map[string]bool
	seen       map[metadata.Sequencer]bool
	latest     map[string]metadata.Sequencer // by key
	written    int
}

// runLab runs a test in fake time. The first term has begun.
func runLab(t *testing.T, kind metadata.TargetKind, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, store: metatest.New(), answer: accept, sending: map[string]bool{}, seen: map[metadata.Sequencer]bool{}, latest: map[string]metadata.Sequencer{}}
		l.courier = New(Options{Open: l.open, Now: time.Now, Log: slog.New(slog.NewTextHandler(l, nil))})
		l.do(metadata.Command{Bucket: bucket, CreateBucket: &metadata.CreateBucket{}})
		l.putTarget(kind, "http://first")
		if kind == metadata.Webhook {
			rules := []metadata.NotificationRule{{Target: targetName, Events: []string{"s3:ObjectCreated:*"}}}
			l.do(metadata.Command{Bucket: bucket, UpdateBucket: &metadata.UpdateBucket{Notifications: &rules}})
		}
		l.beginTerm()
		defer func() { l.endTerm() }()
		l.pass(time.Second)
		test(l)
	})
}

func (l *lab) beginTerm() {
	ctx, cancel := context.WithCancel(l.t.Context())
	var term sync.WaitGroup
	term.Go(func() { l.courier.Run(ctx, Metadata{Store: l, Changed: l.store.Changed}) })
	l.endTerm = func() {
		cancel()
		term.Wait()
	}
}

// killLeader ends a term such that its last removal fails, and begins the next.
func (l *lab) killLeader() {
	wasDown := l.metadataDown.Swap(true)
	l.endTerm()
	l.metadataDown.Store(wasDown)
	l.beginTerm()
}

// pass lets fake time pass.
func (l *lab) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (l *lab) do(c metadata.Command) {
	l.t.Helper()
	c.Caller = admin
	if _, err := l.store.Do(l.t.Context(), c); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) putTarget(kind metadata.TargetKind, url string) {
	t := metadata.Target{Name: targetName, Kind: kind, URL: url, Secret: "secret"}
	if kind.IsCopy() {
		t.Bucket, t.RemoteBucket, t.AccessKey = bucket, "copy", "key"
	}
	l.do(metadata.Command{PutTarget: &metadata.PutTarget{Target: t, Replace: true}})
}

func (l *lab) put(keys ...string) {
	for _, key := range keys {
		l.do(metadata.Command{Bucket: bucket, PutObject: &metadata.PutObject{Key: key}})
		l.written++
	}
}

// share returns all, or under -short the smaller part.
func share[T any](all, short T) T {
	if testing.Short() {
		return short
	}
	return all
}

func numbered(prefix string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

func (l *lab) stored() metadata.Target {
	answer, err := l.store.Ask(l.t.Context(), metadata.Query{Caller: admin, TargetSecret: &target})
	if err != nil {
		l.t.Fatal(err)
	}
	return *answer.Target
}

func (l *lab) delivery() cluster.S3Delivery { return l.courier.Delivery(l.stored().ID) }

func (l *lab) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *lab) answerWith(a answer) { l.locked(func() { l.answer = a }) }

func (l *lab) received() (n int) {
	l.locked(func() { n = len(l.seen) })
	return n
}

func (l *lab) wantReceived(want int) {
	l.t.Helper()
	if got := l.received(); got != want {
		l.t.Fatalf("the target has %d changes, want %d", got, want)
	}
}

func (l *lab) wantAllDelivered() {
	l.t.Helper()
	l.wantReceived(l.written)
	if backlog, d := l.stored().Feed.Backlog, l.delivery(); backlog != 0 || d != (cluster.S3Delivery{}) {
		l.t.Fatalf("the backlog is %d, and the state %+v", backlog, d)
	}
}

func (l *lab) wantLog(warnings, recoveries int) {
	l.t.Helper()
	var log string
	l.locked(func() { log = l.log.String() })
	if strings.Count(log, "S3 fails") != warnings || strings.Count(log, "works again") != recoveries {
		l.t.Fatalf("want %d warnings and %d recoveries in the log:\n%s", warnings, recoveries, log)
	}
}

// Write takes the Courier's log.
func (l *lab) Write(line []byte) (int, error) {
	l.locked(func() { l.log.Write(line) })
	return len(line), nil
}

// The lab is the Courier's metadata.Store.

func (l *lab) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	l.commands.Add(1)
	if l.metadataDown.Load() {
		return metadata.Result{}, volume.ErrUnavailable
	}
	return l.store.Do(ctx, c)
}

func (l *lab) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	l.queries.Add(1)
	if l.metadataDown.Load() {
		return metadata.Answer{}, volume.ErrUnavailable
	}
	if q.TargetSecret != nil && l.noKey.Load() {
		return metadata.Answer{}, new(seal.MissingKeyError)
	}
	return l.store.Ask(ctx, q)
}

func (l *lab) open(t metadata.Target) (Sender, error) {
	l.locked(func() { l.opened = append(l.opened, t.URL) })
	if t.Kind.IsCopy() {
		return copier{receiver{l}}, nil
	}
	return receiver{l}, nil
}

type receiver struct{ *lab }

func (receiver) Test(context.Context) error { return nil }
func (receiver) Close()                     {}

func (r receiver) Send(ctx context.Context, c metadata.Change) error {
	r.attempts.Add(1)
	var answer answer
	r.locked(func() {
		if r.sending[c.Key] {
			r.t.Errorf("key %s has two attempts at once", c.Key)
		}
		r.sending[c.Key], answer = true, r.answer
	})
	err := answer(ctx, c)
	r.locked(func() {
		delete(r.sending, c.Key)
		if err != nil || r.seen[c.Sequencer] {
			return
		}
		if c.Sequencer < r.latest[c.Key] {
			r.t.Errorf("key %s gets change %s after %s", c.Key, c.Sequencer, r.latest[c.Key])
		}
		r.seen[c.Sequencer], r.latest[c.Key] = true, c.Sequencer
	})
	return err
}

type copier struct{ receiver }

func (c copier) Look(context.Context, metadata.Target) (sight Sight, err error) {
	c.locked(func() { sight, err = c.sight, c.lookErr })
	return sight, err
}

func (c copier) CompareStep(ctx context.Context, t metadata.Target) error { return c.Compare(ctx, t) }

func (c copier) Compare(ctx context.Context, t metadata.Target) (err error) {
	c.locked(func() { err = c.compareErr })
	if err != nil {
		return err
	}
	c.comparisons.Add(1)
	_, err = c.Do(ctx, metadata.Command{Caller: admin, Requeue: &metadata.Requeue{Target: t.Ref(), Progress: &metadata.Comparison{Round: t.Feed.Wanted}, Ends: true}})
	return err
}
