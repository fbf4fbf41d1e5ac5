package names_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"weedd/cluster/names"
	"weedd/cluster/names/rights"
	"weedd/volume"
)

// maxMessage is namegroup's limit of a message between masters.
const maxMessage = 15 << 20

// follower asks a lab as a master that does not lead.
type follower struct {
	names.Store
	lab      *lab
	isOldFor func(names.Query) bool // may be nil
}

func (f follower) Ask(_ context.Context, q names.Query) (names.Answer, error) {
	if f.isOldFor != nil && f.isOldFor(q) {
		return names.Answer{}, volume.ErrBadRequest
	}
	return f.lab.askFitting(q), nil
}

func (l *lab) askFitting(q names.Query) names.Answer {
	l.t.Helper()
	a := l.ask(q)
	if size := len(names.Encode(a)); size > maxMessage {
		l.t.Fatalf("an answer has %d bytes", size)
	}
	return a
}

// longestTags have characters of four bytes.
func longestTags(count int) (tags []names.Pair) {
	for i := range count {
		tags = append(tags, names.Pair{Name: strings.Repeat(string(rune(0x1f600+i)), 128), Value: strings.Repeat("\U0001f600", 256)})
	}
	return tags
}

func largestMeta() names.Meta {
	filled := func(name string, size int) []names.Pair {
		return []names.Pair{{Name: name, Value: strings.Repeat("v", size-len(name))}}
	}
	return names.Meta{Tags: longestTags(10), Headers: filled("Content-Type", names.MaxHeadersSize), User: filled("user", names.MaxMetadataSize)}
}

func TestAllKeysAreListedInAnswersThatFit(t *testing.T) {
	t.Parallel()
	const count = 210 // of the largest keys, which are more than a message
	l, tags := newLab(t), longestTags(50)
	for i := range count {
		key := names.Key{Name: fmt.Sprintf("%064d", i), AccessKey: fmt.Sprintf("%0128d", i), Secret: "s", Path: strings.Repeat("/", 512), Tags: tags,
			Trust: []names.TrustRule{{Issuer: strings.Repeat("i", 4<<10)}}}
		l.must(names.Command{Caller: admin, PutKey: &names.PutKey{Key: key}})
	}
	for _, page := range []names.KeyPage{{WithUses: true}, {WithoutTags: true}} {
		all, err := names.ListKeys(t.Context(), follower{lab: l}, admin, page)
		wantCode(t, err, "")
		equal(t, len(all.Keys), count+1)
		equal(t, len(all.LastUses) == count+1, page.WithUses)
		for i, key := range all.Keys[:count] {
			equal(t, key.Name, fmt.Sprintf("%064d", i))
			equal(t, key.Tags == nil, page.WithoutTags)
		}
	}
}

func TestKeysAreListedBetweenMastersOfDifferentReleases(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for i := range names.MaxPage {
		l.addKey(fmt.Sprint("key", i))
	}
	for name, isOldFor := range map[string]func(names.Query) bool{
		"a new leader":                       nil,
		"an older leader":                    func(q names.Query) bool { return q.KeyPage != names.KeyPage{} },
		"an older leader after a first page": func(q names.Query) bool { return q.KeyPage.After != "" },
	} {
		if all, err := names.ListKeys(t.Context(), follower{lab: l, isOldFor: isOldFor}, admin, names.KeyPage{}); err != nil || len(all.Keys) != names.MaxPage+1 {
			t.Errorf("%s: %d keys, %v", name, len(all.Keys), err)
		}
	}
	equal(t, len(l.ask(names.Query{ListKeys: none}).Keys), names.MaxPage+1) // an older master knows no pages
}

func TestAllBucketsAreListedInAnswersThatFit(t *testing.T) {
	t.Parallel()
	const count = 210
	l, tags := newLab(t), longestTags(50)
	for i := range count {
		l.must(names.Command{Caller: admin, Bucket: names.BucketRef{Name: fmt.Sprintf("%063d", i)}, CreateBucket: &names.CreateBucket{Tags: tags}})
	}
	listed := 0
	for page, more := (names.Page{}), true; more; {
		a := l.askFitting(names.Query{ListBuckets: &page})
		listed += len(a.Buckets)
		page.After, more = a.Buckets[len(a.Buckets)-1].Name, a.More
	}
	equal(t, listed, count+1)
}

func TestTheLargestObjectsAndTheirEventsComeInAnswersThatFit(t *testing.T) {
	t.Parallel()
	l, hook := newLab(t), target("hook", names.Webhook)
	hook.Form, hook.Exact = names.MinIOForm, true
	l.must(addTarget(hook))
	l.must(l.notify(names.NotificationRule{Target: "hook", Events: allEvents}))
	l.must(l.setVersioning(names.VersioningEnabled))
	var refs []names.VersionRef
	for i := range names.MaxPage {
		put := l.put(fmt.Sprintf("%01024d", i), l.content())
		put.PutObject.Meta = largestMeta()
		l.must(put)
		refs = append(refs, names.VersionRef{Key: put.PutObject.Key})
	}
	page := names.Page{Limit: names.MaxPage}
	for _, withMetadata := range []bool{false, true} {
		l.askFitting(names.Query{ListObjects: &page, WithMetadata: withMetadata})
		l.askFitting(names.Query{ListVersions: &names.ListVersions{Page: page}, WithMetadata: withMetadata})
	}
	l.askFitting(names.Query{FindVersions: new(refs[:names.MaxFoundVersions])})

	listed := 0
	for page, more := (names.ChangePage{Target: named("hook")}), true; more; {
		a := l.askFitting(names.Query{Changes: &page})
		listed += len(a.Changes)
		page.After, more = a.Changes[len(a.Changes)-1].Sequencer, a.More
	}
	equal(t, listed, names.MaxPage)
}

// The answers that have no pages are small enough by the limits alone. One item at its limits shows that.
func TestAnswersWithoutPagesFit(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	wantRoom := func(what string, count int, one names.Answer) {
		t.Helper()
		if size := count * len(names.Encode(one)); size > maxMessage {
			t.Errorf("%d %s have %d bytes", count, what, size)
		}
	}
	for _, kind := range []names.TargetKind{names.Webhook, names.Mirror} {
		large := target(fmt.Sprintf("%s%050d", kind, 0), kind)
		large.URL += "/" + strings.Repeat("u", 2<<10-len(large.URL)-1)
		large.CA = strings.Repeat("c", names.MaxCASize)
		if kind == names.Webhook {
			for i := range 100 {
				large.Buckets = append(large.Buckets, fmt.Sprintf("%063d", i))
			}
		}
		l.must(addTarget(large))
		if kind == names.Mirror {
			walk := &names.Comparison{Round: 1, Position: strings.Repeat("p", 4<<10)}
			l.must(requeue(large.Name, names.Requeue{Progress: walk, Ends: true}))
			l.must(requeue(large.Name, names.Requeue{Progress: walk}))
		}
		wantRoom("targets", names.MaxTargets, names.Answer{Target: l.target(large.Name)})
	}

	l.must(l.complete(l.largeUpload("parts", 100)))
	wantRoom("hundreds of parts", names.MaxParts/100, l.ask(names.Query{GetObject: &names.GetObject{Key: "parts", Blobs: true}}))

	bucket := names.BucketRef{Name: strings.Repeat("b", 63)}
	l.must(names.Command{Caller: admin, Bucket: bucket, CreateBucket: &names.CreateBucket{}})
	l.must(names.Command{Caller: admin, Bucket: bucket, Grant: &names.Grant{Key: "owner", Right: rights.Read}})
	wantRoom("rights of a key", names.MaxBuckets, l.ask(names.Query{GetKey: new("owner")}))
}
