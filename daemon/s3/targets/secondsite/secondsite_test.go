package secondsite_test

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/secondsite"
)

func TestVersionsArriveAsTheyAre(t *testing.T) {
	p := newPair(t, func(s site) {
		for i := range metadata.MaxFoundVersions + 1 { // the first copy needs two pages
			s.put(fmt.Sprint("null/", i), "before versioning")
		}
	})
	for _, s := range []site{p.source, p.replica} {
		s.update(metadata.UpdateBucket{Lock: &metadata.BucketLock{}})
	}
	for _, key := range []string{"null/1", "a b+c%20&d=e", "/a//../b/.", "ä\x00\n\x7f"} {
		p.source.put(key, "")
		p.source.put(key, key)
		p.source.delete(key, "")
	}
	p.source.put("large", strings.Repeat("l", 2<<20))
	p.source.putInParts("parts")
	lock := metadata.Lock{Retention: metadata.Retention{Mode: metadata.Compliance, Until: time.Now().Add(time.Hour)}, LegalHold: new(true)}
	meta := metadata.Meta{Headers: []metadata.Pair{{Name: "Content-Type", Value: "a/b"}}, User: []metadata.Pair{{Name: "u", Value: "ü"}}, Tags: []metadata.Pair{{Name: "t"}}, Lock: lock}
	p.source.do(metadata.Command{PutObject: &metadata.PutObject{Key: "meta", Meta: meta, Content: p.source.content("m")}})
	p.mustDeliver()
	equal(t, p.compare(), metadata.MaxFoundVersions+1)
	p.mustDeliver()
	equal(t, p.replica.versions(), p.source.versions())
	equal(t, p.compare(), 0)

	p.source.do(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "parts", Retention: &lock.Retention}})
	p.source.do(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "meta", Tags: &[]metadata.Pair{}}})
	equal(t, p.compare(), 2)
	p.mustDeliver()
	equal(t, p.replica.versions(), p.source.versions())

	p.source.do(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "meta", LegalHold: new(false)}})
	p.mustDeliver()
	equal(t, *p.replica.latest("meta").Meta.Lock.LegalHold, true)
	equal(t, p.compare(), 0)
}

func TestASmallVersionTakesOneRequestAndLargeBytesTravelOnce(t *testing.T) {
	p := newPair(t)
	p.source.put("small", "s")
	p.mustDeliver()
	requests, _ := p.watch(nil)
	equal(t, requests, 1)

	p.source.put("large", strings.Repeat("l", 1<<20))
	p.source.putInParts("parts")
	p.watch(func(body []byte) bool { return len(body) > 1000 || len(p.storedParts()) < 2 })
	if p.deliver() == nil {
		t.Fatal("the last step of the upload was not refused")
	}
	p.watch(nil)
	p.source.do(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "large", Tags: &[]metadata.Pair{{Name: "t"}}}})
	p.mustDeliver()
	if requests, received := p.watch(nil); received > 2000 {
		t.Errorf("the rest took %d requests with %d bytes", requests, received)
	}
	equal(t, p.replica.versions(), p.source.versions())
}

func (p *pair) storedParts() []metadata.Part {
	for _, u := range p.replica.ask(metadata.Query{ListUploads: &metadata.ListUploads{Page: metadata.Page{Limit: 1}}}).Uploads {
		return p.replica.ask(metadata.Query{ListParts: &metadata.ListParts{Upload: metadata.UploadRef{Key: u.Key, ID: u.ID}, Limit: 2}}).Parts
	}
	return nil
}

func TestRemovalsFollowOnlyForMarkersThatHideSomething(t *testing.T) {
	p := newPair(t)
	undeleted, purged := p.source.put("undeleted", "u"), p.source.put("purged", "p")
	markers := []metadata.VersionID{p.source.delete("undeleted", ""), p.source.delete("purged", "")}
	p.mustDeliver()
	p.source.delete("undeleted", markers[0])
	p.source.delete("purged", purged)
	p.source.delete("purged", markers[1])
	p.mustDeliver()
	equal(t, p.replica.latest("undeleted").Version, undeleted)
	p.source.check(p.sender.Send(t.Context(), metadata.Change{Event: metadata.Unwanted, Key: "purged", Version: markers[1]}))
	equal(t, p.replica.latest("purged").Version, markers[1])
}

// The replica has expired the marker, which had arrived first.
func TestADeletedVersionArrivesWithItsMarker(t *testing.T) {
	p := newPair(t)
	id := p.source.put("a", "a")
	marker := p.source.delete("a", "")
	p.source.check(p.sender.Send(t.Context(), metadata.Change{Key: "a", Version: id}))
	equal(t, p.replica.latest("a").Version, marker)
}

// The next leader delivers the removal while a request of the deposed one is on its way.
func TestALateMarkerHidesNothing(t *testing.T) {
	for late := range 2 { // the offer, then the addition
		p := newPair(t)
		id := p.source.put("a", "a")
		marker := p.source.delete("a", "")
		p.watch(func([]byte) bool {
			late--
			if late < 0 {
				p.watch(nil)
				p.source.delete("a", marker)
				p.mustDeliver()
			}
			return true
		})
		_ = p.sender.Send(t.Context(), metadata.Change{Key: "a", Version: marker})
		equal(t, p.replica.latest("a").Version, id)
		equal(t, p.replica.ask(metadata.Query{Precheck: &metadata.Precheck{}}).Bucket.Usage.Uploads, 0)
	}
}

func TestAnotherNullVersionIsRefusedAndReported(t *testing.T) {
	p := newPair(t, func(s site) { s.put("a", "ours") })
	theirs := metadata.Object{Key: "a", Version: metadata.NullVersion, Size: 6}
	p.replica.do(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: theirs, Content: p.replica.content("theirs")}})
	equal(t, p.compare(), 1)
	if err := p.deliver(); !feed.IsRejection(err) || !strings.Contains(err.Error(), "never replaces") {
		t.Errorf("got %v", err)
	}
	equal(t, p.replica.latest("a").Size, 6)
}

func TestTheSourceLearnsWhyItIsRefused(t *testing.T) {
	for want, change := range map[string]func(*pair){
		"replica accept photos --key source": func(p *pair) { p.replica.update(metadata.UpdateBucket{Replica: &metadata.ReplicaRole{}}) },
		"is the replica of store": func(p *pair) {
			p.replica.update(metadata.UpdateBucket{Replica: &metadata.ReplicaRole{Key: "source", Source: "other"}})
		},
		feed.ErrPromoted.Error(): (*pair).promote,
		"no weedd": func(p *pair) {
			server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			t.Cleanup(server.Close)
			p.target.URL = server.URL
			p.sender = p.connect(p.target)
		},
	} {
		p := newPair(t)
		p.source.check(p.sender.Test(t.Context()))
		change(p)
		p.source.put("a", "a")
		for _, err := range []error{p.sender.Test(t.Context()), p.deliver()} {
			if err == nil || feed.IsRejection(err) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		equal(t, len(p.replica.blobs.List()), 0)
	}
}

func TestTheAdviceOfAPromotedOlderReplicaIsNotPassedOn(t *testing.T) {
	p, role := newPair(t), metadata.ReplicaRole{Key: "source", Source: "the lost store", Promoted: time.Now()}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refusal := role.CheckSource("photos", "the restored store")
		if r.URL.Query().Has(secondsite.KeyParameter) {
			refusal = role.CheckWrite("photos", "the restored store")
		}
		w.WriteHeader(s3error.CodeOf(refusal).Status())
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%v</Message></Error>", s3error.CodeOf(refusal), refusal)
	}))
	defer server.Close()
	p.target.URL = server.URL
	if _, err := p.connect(p.target).Conflicts(t.Context(), ""); !errors.Is(err, feed.ErrPromoted) || strings.Contains(err.Error(), "accept") {
		t.Errorf("got %v", err)
	}
}

func TestWhatIsChangedOnTheWayIsRefused(t *testing.T) {
	for _, text := range []string{"the metadata", "the bytes"} {
		p := newPair(t)
		meta := metadata.Meta{User: []metadata.Pair{{Name: "u", Value: "the metadata"}}}
		p.source.do(metadata.Command{PutObject: &metadata.PutObject{Key: "a", Meta: meta, Content: p.source.content("the bytes")}})
		p.watch(func(body []byte) bool { body[bytes.Index(body, []byte(text))]++; return true })
		if p.deliver() == nil {
			t.Errorf("%s were taken", text)
		}
		equal(t, len(p.replica.blobs.List()), 0)
	}
}

func TestASourceNamesNeitherBlobsNorForeignHeaders(t *testing.T) {
	p := newPair(t)
	id := p.source.put("a", "")
	headers := []metadata.Pair{{Name: "Set-Cookie", Value: "a=b"}, {Name: "Content-Type", Value: "a/b"}}
	c := &metadata.Replicate{Step: metadata.AddVersion, Object: metadata.Object{Key: "a", Version: id, Size: 3}, Content: p.replica.content("own")}
	if err := secondsite.SendChange(p.sender, t.Context(), c); !feed.IsRejection(err) {
		t.Errorf("a version with blobs of the replica: %v", err)
	}
	c.Object.Size, c.Object.Meta.Headers, c.Content = 0, headers, metadata.Content{MD5: md5.Sum(nil)}
	p.source.check(secondsite.SendChange(p.sender, t.Context(), c))
	equal(t, p.replica.latest("a").Meta.Headers, headers[1:])
}

func TestAPausedTargetGetsNothing(t *testing.T) {
	p := newPair(t)
	id := p.source.put("a", "a")
	p.source.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: p.target.Ref(), Pause: true}})
	if p.sender.Send(t.Context(), metadata.Change{Key: "a", Version: id}) == nil {
		t.Error("the version was sent")
	}
}

func TestConflictsNameTheVersionThatBecomesCurrent(t *testing.T) {
	p := newPair(t)
	here, there := p.source, p.replica
	start, seconds := time.Now().Add(time.Minute), 0
	tick := func() {
		seconds++
		here.metadata.SetTime(start.Add(time.Duration(seconds) * time.Second))
		there.metadata.SetTime(start.Add(time.Duration(seconds) * time.Second))
	}
	for i := range metadata.MaxFoundVersions { // the conflicts are on the second page
		here.put(fmt.Sprint(i), "")
	}
	sent := map[string]metadata.VersionID{}
	for _, key := range strings.Fields("both both-later deleted expired only-there removed tagged undeleted undeleted-there") {
		sent[key] = here.put(key, "sent")
	}
	markers := map[string]metadata.VersionID{}
	for _, key := range strings.Fields("expired undeleted undeleted-there") {
		markers[key] = here.delete(key, "")
	}
	p.mustDeliver()
	if _, err := p.sender.Conflicts(t.Context(), ""); err == nil || errors.Is(err, feed.ErrPromoted) {
		t.Errorf("before the promotion: %v", err)
	}

	here.put("both", "unsent")
	here.put("only-here", "unsent")
	deleted := here.delete("deleted", "")
	here.delete("expired", sent["expired"])
	here.delete("expired", markers["expired"])
	here.delete("removed", sent["removed"])
	here.do(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "tagged", Tags: &[]metadata.Pair{{Name: "t"}}}})
	here.delete("undeleted", markers["undeleted"])
	tick()
	p.promote()
	both := there.put("both", "promoted")
	there.put("both-later", "promoted")
	there.put("only-there", "promoted")
	there.put("new-there", "promoted")
	there.delete("undeleted-there", markers["undeleted-there"])
	tick()
	later := here.put("both-later", "by a client that was left behind")

	var found []secondsite.Conflict
	for page := (secondsite.ConflictPage{}); ; {
		var err error
		page, err = p.sender.Conflicts(t.Context(), page.Next)
		here.check(err)
		found = append(found, page.Conflicts...)
		if page.Next == "" {
			break
		}
	}
	equal(t, found, []secondsite.Conflict{
		{Key: "both", Both: true, Current: both},
		{Key: "both-later", Both: true, Current: later, IsFromHere: true},
		{Key: "deleted", Current: deleted, DeleteMarker: true, IsFromHere: true},
		{Key: "removed", Current: sent["removed"]},
		{Key: "tagged", OtherTags: true, Current: sent["tagged"]},
		{Key: "undeleted", Current: markers["undeleted"], DeleteMarker: true},
		{Key: "undeleted-there", Current: markers["undeleted-there"], DeleteMarker: true, IsFromHere: true},
	})
}
