package requestlimit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// oneKey is the rows of a store with the key "app".
type oneKey struct {
	limit, reads int
	afterRead    func()
}

func (k *oneKey) ask(_ context.Context, q metadata.Query) (metadata.Answer, error) {
	if *q.Secret != "AK" {
		return metadata.Answer{}, s3error.New(s3error.InvalidAccessKeyID, "no such key")
	}
	k.reads++
	answer := metadata.Answer{Key: &metadata.Key{Name: "app", AccessKey: "AK", Serial: 7, RequestLimit: k.limit}}
	if after := k.afterRead; after != nil {
		k.afterRead = nil
		after()
	}
	return answer, nil
}

var app = metadata.Caller{AccessKey: "AK", Serial: 7, CountsForLimit: true}

func wantAdmitted(t *testing.T, l *Limiter, c metadata.Caller, want int) {
	t.Helper()
	admitted := 0
	for range 100 {
		if err := l.Admit(t.Context(), c); err == nil {
			admitted++
		} else if !IsRefusal(err) || s3error.CodeOf(err) != s3error.SlowDown {
			t.Fatal(err)
		}
	}
	if admitted != want {
		t.Errorf("%d of 100 calls were admitted, want %d", admitted, want)
	}
}

func TestAKeySavesUpOneSecondOfItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := &oneKey{limit: 30}
		l := New(key.ask)
		wantAdmitted(t, l, metadata.Caller{AccessKey: "AK", Serial: 7}, 100)                       // later calls of a request
		wantAdmitted(t, l, metadata.Caller{AccessKey: "AK", Serial: 6, CountsForLimit: true}, 100) // an old secret
		wantAdmitted(t, l, metadata.Caller{AccessKey: "gone", CountsForLimit: true}, 100)
		wantAdmitted(t, l, app, 30)
		time.Sleep(100 * time.Millisecond)
		l.Forget("another")
		wantAdmitted(t, l, app, 3)
		time.Sleep(time.Hour)
		wantAdmitted(t, l, app, 30)
		key.limit = 0
		l.Forget("app")
		wantAdmitted(t, l, app, 100)
		if key.reads != 2 {
			t.Errorf("the key was read %d times, want once for each change", key.reads)
		}
	})
}

func TestAChangeDuringTheReadOfAKeyIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := &oneKey{}
		l := New(key.ask)
		key.afterRead = func() {
			key.limit = 1
			l.Forget("app")
		}
		wantAdmitted(t, l, app, 2) // the first was before the change
	})
}

func TestTheAccessKeysOfAKeyShareItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(func(context.Context, metadata.Query) (metadata.Answer, error) {
			return metadata.Answer{Key: &metadata.Key{Name: "app", Serial: 7, RequestLimit: 30}}, nil
		})
		wantAdmitted(t, l, app, 30)
		wantAdmitted(t, l, metadata.Caller{AccessKey: "second", Serial: 7, CountsForLimit: true}, 0)
	})
}
