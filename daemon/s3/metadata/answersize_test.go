package metadata_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// maxMessage is metagroup's limit of a message between masters.
const maxMessage = 15 << 20

// follower asks a lab as a master that does not lead.
type follower struct {
	metadata.Store
	lab      *lab
	isOldFor func(metadata.Query) bool // may be nil
}

func (f follower) Ask(_ context.Context, q metadata.Query) (metadata.Answer, error) {
	if f.isOldFor != nil && f.isOldFor(q) {
		return metadata.Answer{}, volume.ErrBadRequest
	}
	return f.lab.askFitting(q), nil
}

func (l *lab) askFitting(q metadata.Query) metadata.Answer {
	l.t.Helper()
	a := l.ask(q)
	if size := len(metadata.Encode(a)); size > maxMessage {
		l.t.Fatalf("an answer has %d bytes", size)
	}
	return a
}

// longestTags have characters of four bytes.
func longestTags(count int) (tags []metadata.Pair) {
	for i := range count {
		tags = append(tags, metadata.Pair{Name: strings.Repeat(string(rune(0x1f600+i)), 128), Value: strings.Repeat("\U0001f600", 256)})
	}
	return tags
}

func largestMeta() metadata.Meta {
	filled := func(name string, size int) []metadata.Pair {
		return []metadata.Pair{{Name: name, Value: strings.Repeat("v", size-len(name))}}
	}
	return metadata.Meta{Tags: longestTags(10), Headers: filled("Content-Type", metadata.MaxHeadersSize), User: filled("user", metadata.MaxUserMetadataSize)}
}

func TestAllKeysAreListedInAnswersThatFit(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores more than the largest message holds")
	}
	t.Parallel()
	const count = 210 // of the largest keys, which are more than a message
	l, tags := newLab(t), longestTags(50)
	for i := range count {
		key := metadata.Key{Name: fmt.Sprintf("%064d", i), AccessKey: fmt.Sprintf("%0128d", i), Secret: "s", Path: strings.Repeat("/", 512), Tags: tags,
			Trust: []metadata.TrustRule{{Issuer: strings.Repeat("i", 4<<10)}}}
		l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key}})
	}
	for _, page := range []metadata.KeyPage{{WithUses: true}, {WithoutTags: true}} {
		all, err := metadata.ListKeys(t.Context(), follower{lab: l}, admin, page)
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
	for i := range metadata.MaxPage {
		l.addKey(fmt.Sprint("key", i))
	}
	for name, isOldFor := range map[string]func(metadata.Query) bool{
		"a new leader":                       nil,
		"an older leader":                    func(q metadata.Query) bool { return q.KeyPage != metadata.KeyPage{} },
		"an older leader after a first page": func(q metadata.Query) bool { return q.KeyPage.After != "" },
	} {
		if all, err := metadata.ListKeys(t.Context(), follower{lab: l, isOldFor: isOldFor}, admin, metadata.KeyPage{}); err != nil || len(all.Keys) != metadata.MaxPage+1 {
			t.Errorf("%s: %d keys, %v", name, len(all.Keys), err)
		}
	}
	equal(t, len(l.ask(metadata.Query{ListKeys: none}).Keys), metadata.MaxPage+1) // an older master knows no pages
}

func TestAllBucketsAreListedInAnswersThatFit(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores more than the largest message holds")
	}
	t.Parallel()
	const count = 210
	l, tags := newLab(t), longestTags(50)
	for i := range count {
		l.must(metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: fmt.Sprintf("%063d", i)}, CreateBucket: &metadata.CreateBucket{Tags: tags}})
	}
	listed := 0
	for page, more := (metadata.Page{}), true; more; {
		a := l.askFitting(metadata.Query{ListBuckets: &page})
		listed += len(a.Buckets)
		page.After, more = a.Buckets[len(a.Buckets)-1].Name, a.More
	}
	equal(t, listed, count+1)
}

func TestTheLargestObjectsAndTheirEventsComeInAnswersThatFit(t *testing.T) {
	if testing.Short() {
		t.Skip("it stores more than the largest message holds")
	}
	t.Parallel()
	l, hook := newLab(t), target("hook", metadata.Webhook)
	hook.Form, hook.Exact = metadata.MinIOForm, true
	l.must(addTarget(hook))
	l.must(l.notify(metadata.NotificationRule{Target: "hook", Events: allEvents}))
	l.must(l.setVersioning(metadata.VersioningEnabled))
	var refs []metadata.VersionRef
	for i := range metadata.MaxPage {
		put := l.put(fmt.Sprintf("%01024d", i), l.content())
		put.PutObject.Meta = largestMeta()
		l.must(put)
		refs = append(refs, metadata.VersionRef{Key: put.PutObject.Key})
	}
	page := metadata.Page{Limit: metadata.MaxPage}
	for _, withMetadata := range []bool{false, true} {
		l.askFitting(metadata.Query{ListObjects: &page, WithMetadata: withMetadata})
		l.askFitting(metadata.Query{ListVersions: &metadata.ListVersions{Page: page}, WithMetadata: withMetadata})
	}
	l.askFitting(metadata.Query{FindVersions: new(refs[:metadata.MaxFoundVersions])})

	listed := 0
	for page, more := (metadata.ChangePage{Target: named("hook")}), true; more; {
		a := l.askFitting(metadata.Query{Changes: &page})
		listed += len(a.Changes)
		page.After, more = a.Changes[len(a.Changes)-1].Sequencer, a.More
	}
	equal(t, listed, metadata.MaxPage)
}

// The answers that have no pages are small enough by the limits alone. One item at its limits shows that.
func TestAnswersWithoutPagesFit(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	wantRoom := func(what string, count int, one metadata.Answer) {
		t.Helper()
		if size := count * len(metadata.Encode(one)); size > maxMessage {
			t.Errorf("%d %s have %d bytes", count, what, size)
		}
	}
	for _, kind := range []metadata.TargetKind{metadata.Webhook, metadata.Mirror} {
		large := target(fmt.Sprintf("%s%050d", kind, 0), kind)
		large.URL += "/" + strings.Repeat("u", 2<<10-len(large.URL)-1)
		large.CA = strings.Repeat("c", metadata.MaxCASize)
		if kind == metadata.Webhook {
			for i := range 100 {
				large.Buckets = append(large.Buckets, fmt.Sprintf("%063d", i))
			}
		}
		l.must(addTarget(large))
		if kind == metadata.Mirror {
			walk := &metadata.Comparison{Round: 1, Position: strings.Repeat("p", 4<<10)}
			l.must(requeue(large.Name, metadata.Requeue{Progress: walk, Ends: true}))
			l.must(requeue(large.Name, metadata.Requeue{Progress: walk}))
		}
		wantRoom("targets", metadata.MaxTargets, metadata.Answer{Target: l.target(large.Name)})
	}

	l.must(l.complete(l.largeUpload("parts", 100)))
	wantRoom("hundreds of parts", metadata.MaxParts/100, l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "parts", Blobs: true}}))

	bucket := metadata.BucketRef{Name: strings.Repeat("b", 63)}
	l.must(metadata.Command{Caller: admin, Bucket: bucket, CreateBucket: &metadata.CreateBucket{}})
	l.must(metadata.Command{Caller: admin, Bucket: bucket, Grant: &metadata.Grant{Key: "owner", Right: rights.Read}})
	wantRoom("rights of a key", metadata.MaxBuckets, l.ask(metadata.Query{GetKey: new("owner")}))
}
