package restore

import (
	"context"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/seal"
	"weedd/cluster/s3/keyring"
	"weedd/cluster/s3/s3backup"
	"weedd/daemon/backup"
)

// emptyStore is an ObjectStore for a backup that has no objects.
type emptyStore struct {
	ObjectStore
	metadata names.Store
}

func (s emptyStore) Do(ctx context.Context, c names.Command) (names.Result, error) {
	c.Caller.Admin = true
	return s.metadata.Do(ctx, c)
}

func (s emptyStore) Ask(ctx context.Context, q names.Query) (names.Answer, error) {
	q.Caller.Admin = true
	return s.metadata.Ask(ctx, q)
}

func TestTargetsReturnPausedAndOnlyWhenWanted(t *testing.T) {
	a, ctx, photos := newArchive(t), t.Context(), names.BucketRef{Name: "photos"}
	keys, _ := seal.ParseKeys([]byte(strings.Repeat("ab", 32)))
	rules := []names.NotificationRule{{ID: "new", Target: "hook", Events: []string{"s3:ObjectCreated:*"}}}
	rows := namestest.New()
	source := emptyStore{metadata: keyring.SealSecrets(rows, func() *seal.Keys { return keys })}
	for _, c := range []names.Command{
		{UseKey: &names.UseKey{ID: keys.IDs()[0]}},
		{Bucket: photos, CreateBucket: &names.CreateBucket{Lock: true}},
		{PutTarget: &names.PutTarget{Target: names.Target{Name: "hook", Kind: names.Webhook, URL: "https://example.org", Secret: "hush"}}},
		{PutTarget: &names.PutTarget{Target: names.Target{Name: "site", Kind: names.Replica, URL: "https://example.org", Secret: "hush", AccessKey: "AK", Bucket: photos, RemoteBucket: "copy"}}},
		{PutTarget: &names.PutTarget{Target: names.Target{Name: "terminal", Kind: names.Watch, Bucket: photos}}},
		{Bucket: photos, UpdateBucket: &names.UpdateBucket{Notifications: &rules}},
	} {
		_, err := source.Do(ctx, c)
		a.must(err)
	}
	sum, err := a.session.AddMetadata(ctx, func(w io.Writer) error { return names.Export(rows.Snapshot(), s3backup.NewMetadataEncoder(w).Encode) })
	a.must(err)

	restore := func(store emptyStore, scope backup.Scope, keys *seal.Keys, opt ObjectOptions) (ObjectReport, []names.NotificationRule) {
		t.Helper()
		selection := &ObjectSelection{Scope: scope, Keys: keys, dir: a.session.Dir, run: backup.Run{Metadata: &backup.Metadata{Store: "another", Sum: sum}}}
		r := &objectRestore{store: patientStore{store}, selection: selection, opt: opt}
		a.must(r.restoreAll(ctx, &names.Summary{Store: namestest.StoreID}, newObjectWriter(r.store, selection, opt, time.Time{})))
		answer, err := store.Ask(ctx, names.Query{Bucket: photos, GetBucket: new(policy.GetBucketNotification)})
		a.must(err)
		return r.report, answer.Bucket.Notifications
	}
	both := []string{"hook", "site"}
	wantAll := func(store emptyStore, scope backup.Scope, opt ObjectOptions) {
		t.Helper()
		report, got := restore(store, scope, keys, opt)
		if !slices.Equal(report.PausedTargets, both) || !reflect.DeepEqual(got, rules) || !report.IsComplete() || report.OtherSettings != nil {
			t.Errorf("%+v, with the rules %+v", report, got)
		}
		for _, name := range both {
			answer, err := store.Ask(ctx, names.Query{TargetSecret: &names.TargetRef{Name: name}})
			a.must(err)
			if answer.Target.Secret != "hush" || answer.Target.Feed.Paused != names.PausedAfterRestore {
				t.Errorf("%s has the secret %q, and %+v", name, answer.Target.Secret, answer.Target.Feed)
			}
		}
	}

	store := emptyStore{metadata: namestest.New()}
	if report, got := restore(store, backup.Scope{}, nil, ObjectOptions{}); len(report.Problems) != 2 || got != nil {
		t.Errorf("without the key of encryption: %+v, with the rules %+v", report, got)
	}
	wantAll(store, backup.Scope{}, ObjectOptions{})
	wantAll(store, backup.Scope{}, ObjectOptions{}) // a repetition adds nothing

	store = emptyStore{metadata: namestest.New()}
	if report, got := restore(store, backup.Scope{Bucket: "photos"}, keys, ObjectOptions{}); !slices.Equal(report.TargetsLeftOut, both) || got != nil {
		t.Errorf("one bucket: %+v, with the rules %+v", report, got)
	}
	wantAll(store, backup.Scope{Bucket: "photos"}, ObjectOptions{Keys: true})
}
