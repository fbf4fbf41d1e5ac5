package lastuse

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/metadata"
)

// leader is a Recorder with the commands that it has stored.
type leader struct {
	*Recorder
	fails atomic.Bool

	mu     sync.Mutex
	stored []metadata.NoteUses
}

const commitTime = 10 * time.Millisecond

func startLeader(t *testing.T, mayStore bool) *leader {
	l := new(leader)
	l.Recorder = New(Options{Now: time.Now, MayStore: func() bool { return mayStore }, Store: func(_ context.Context, note *metadata.NoteUses) error {
		if l.fails.Load() {
			return errors.New("the disks stall")
		}
		time.Sleep(commitTime)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stored = append(l.stored, *note)
		return nil
	}})
	go l.Run(t.Context())
	return l
}

func (l *leader) want(t *testing.T, commands int) []metadata.NoteUses {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.stored) != commands {
		t.Fatalf("%d commands were stored, want %d", len(l.stored), commands)
	}
	return l.stored
}

var app = metadata.Caller{AccessKey: "app", Serial: 1}

func TestTheFirstUseInAnHourIsStoredBeforeItsRequestGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t, true)
		l.Note(t.Context(), metadata.Caller{Admin: true})
		l.want(t, 0)
		for minute := range 120 {
			l.Note(t.Context(), app, app)
			l.want(t, 1+minute/60)
			time.Sleep(time.Minute)
		}
		l.Note(t.Context(), app)
		l.Note(t.Context(), metadata.Caller{AccessKey: "app", Serial: 2})
		l.want(t, 4)
	})
}

func TestARequestGoesOnWhileItsUseCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := startLeader(t, true), time.Now()
		l.fails.Store(true)
		l.Note(t.Context(), app, metadata.Caller{AccessKey: "other"})
		l.Note(t.Context(), app)
		if waited := time.Since(began); waited != maxWait {
			t.Errorf("the requests have waited for %v", waited)
		}
		l.fails.Store(false)
		time.Sleep(2 * retryPause)
		l.want(t, 1)
	})
}

func TestUsesStayInMemoryUntilTheyMayBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := startLeader(t, false), time.Now()
		for i := range maxBatch {
			l.Note(t.Context(), metadata.Caller{AccessKey: fmt.Sprint(i)})
		}
		time.Sleep(90 * time.Minute)
		l.Note(t.Context(), app)
		time.Sleep(time.Second)
		l.want(t, 0)

		lost := metadata.LastUse{At: began.Add(-2 * time.Hour), Since: began}
		got := map[string]metadata.LastUse{"app": {}, "unused": {}, "before a loss": lost}
		l.Complete(got)
		want := map[string]metadata.LastUse{"app": {At: began.Add(time.Hour), Since: began}, "unused": {Since: began}, "before a loss": {Since: began}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}

		l.Allow()
		time.Sleep(time.Second)
		if stored := l.want(t, 2); !stored[0].Since.IsZero() || !stored[1].Since.Equal(began) || len(stored[1].Uses) != 1 {
			t.Errorf("the commands claim all uses since %v and %v", stored[0].Since, stored[1].Since)
		}
	})
}
