package declaration

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

func TestTheSettingLikeMinIOConcernsOnlyNewBuckets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own                        *bool
		exists, isMarked, isWarned bool
	}{
		"new":               {nil, false, true, false},
		"new, and declines": {new(false), false, false, false},
		"old":               {nil, true, false, false},
		"old, and asks":     {new(true), true, false, true},
	} {
		store := metatest.New()
		start := func(d Declaration) string {
			var log strings.Builder
			a := NewApplier(Options{
				Declaration: d, Metadata: store, IsOnlyHost: func() bool { return true },
				Note: func(context.Context, metadata.Report) {}, Log: slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err := a.apply(t.Context()); err != nil {
				t.Fatal(err)
			}
			a.reportDifferences(t.Context())
			return log.String()
		}
		if c.exists {
			start(Declaration{Buckets: []Bucket{{Name: "photos", Anonymous: "none"}}})
		}
		log := start(Declaration{LikeMinIO: true, Buckets: []Bucket{{Name: "photos", Anonymous: "none", LikeMinIO: c.own}}})
		answer, err := store.Ask(t.Context(), metadata.Query{Caller: admin, Bucket: metadata.BucketRef{Name: "photos"}, GetBucket: new(policy.GetBucketPolicy)})
		if err != nil || answer.Bucket.LikeMinIO != c.isMarked {
			t.Errorf("%s: %+v, %v", name, answer.Bucket, err)
		}
		if strings.Contains(log, "WARN") != c.isWarned || strings.Contains(log, "weedd s3 bucket set photos --like-minio") != c.isWarned {
			t.Errorf("%s: the log has %s", name, log)
		}
	}
}

func TestADeclaredExpectationIsSetOnANewBucketAndAdvisedForAnOldOne(t *testing.T) {
	t.Parallel()
	declared := Bucket{Name: "db1", Anonymous: "none", Every: 7 * 24 * time.Hour, ExpectPrefix: "it's $new/"}
	for _, exists := range []bool{false, true} {
		store, ref := metatest.New(), metadata.BucketRef{Name: declared.Name}
		if exists {
			create := metadata.Command{Caller: admin, Bucket: ref, CreateBucket: &metadata.CreateBucket{}}
			if _, err := store.Do(t.Context(), create); err != nil {
				t.Fatal(err)
			}
		}
		var log strings.Builder
		NewApplier(Options{
			Buckets: []Bucket{declared}, Metadata: store,
			Note: func(context.Context, metadata.Report) {}, Log: slog.New(slog.NewTextHandler(&log, nil)),
		}).Run(t.Context())
		get := metadata.Query{Caller: admin, Bucket: ref, GetBucket: new(policy.GetBucketPolicy)}
		answer, err := store.Ask(t.Context(), get)
		if err != nil || (answer.Bucket.Expect == declared.expectation()) == exists {
			t.Errorf("exists %t: %+v, %v", exists, answer.Bucket, err)
		}
		const advice = `weedd s3 bucket set db1 --expect-every 7d --expect-prefix 'it'\\''s $new/'`
		if strings.Contains(log.String(), advice) != exists {
			t.Errorf("exists %t: the log has %s", exists, &log)
		}
	}
}

func TestAStartSaysHowToTurnOnADeclaredKey(t *testing.T) {
	t.Parallel()
	for advice, turnOff := range map[string]metadata.Command{
		"weedd s3 key enable declared":               {PutKey: &metadata.PutKey{Key: metadata.Key{Name: KeyName, Disabled: true}, Replace: true}},
		"weedd s3 key access activate declared root": {SetAccessKey: &metadata.SetAccessKey{Key: KeyName, ID: "root", Inactive: true}},
	} {
		store := metatest.New()
		start := func() string {
			var log strings.Builder
			key, _ := NewKey("root", "secret")
			NewApplier(Options{
				Key: key, Metadata: store, IsOnlyHost: func() bool { return true },
				Note: func(context.Context, metadata.Report) {}, Log: slog.New(slog.NewTextHandler(&log, nil)),
			}).Run(t.Context())
			return log.String()
		}
		before := start()
		turnOff.Caller = admin
		if _, err := store.Do(t.Context(), turnOff); err != nil {
			t.Fatal(err)
		}
		if after := start(); before != "" || !strings.Contains(after, advice) {
			t.Errorf("want %s; the first start logs %q, the second %q", advice, before, after)
		}
	}
}
