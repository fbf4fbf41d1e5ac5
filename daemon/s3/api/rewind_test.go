package api

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// rewindLab is a lab whose bucket has versioning. It needs fake time, in which writes have equal times unless the
// test sleeps. Only the commands of a rewind take time.
type rewindLab struct {
	*lab
	delay  time.Duration // of each command of a rewind
	mu     sync.Mutex
	before func(metadata.Command) error // each command of a rewind; nil for no fault
}

type rewindMetadata struct {
	metadata.Store
	lab *rewindLab
}

func (n rewindMetadata) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if !c.UndoableTo.IsZero() {
		time.Sleep(n.lab.delay)
		if err := n.lab.fault(c); err != nil {
			return metadata.Result{}, err
		}
	}
	return n.Store.Do(ctx, c)
}

func (l *rewindLab) fault(c metadata.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.before == nil {
		return nil
	}
	return l.before(c)
}

func inRewindLab(t *testing.T, test func(*testing.T, *rewindLab), change ...func(*Options)) {
	synctest.Test(t, func(t *testing.T) {
		l := &rewindLab{delay: time.Microsecond}
		l.lab = newLab(t, append(change, func(o *Options) { o.Metadata = rewindMetadata{o.Metadata, l} })...)
		l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		time.Sleep(time.Millisecond) // a time without a fraction would cover its second
		test(t, l)
	})
}

var theBucket = metadata.BucketRef{Name: "bucket"}

func (l *rewindLab) update(change metadata.UpdateBucket) {
	l.command(metadata.Command{Bucket: theBucket, UpdateBucket: &change})
}

func (l *rewindLab) put(key, text string, headers ...string) string {
	l.t.Helper()
	return l.ann.send("PUT /bucket/"+url.PathEscape(key), text, headers...).is(200).Header().Get("X-Amz-Version-Id")
}

func (l *rewindLab) remove(key string) { l.ann.send("DELETE /bucket/"+url.PathEscape(key), "").is(204) }

// mark returns the time, and lets some pass.
func mark() string {
	defer time.Sleep(time.Millisecond)
	return time.Now().Format(time.RFC3339Nano)
}

// rewound is the sum of all steps.
type rewound struct {
	now     string            // of the first
	actions map[string]string // by key; with the error, if there is one
	steps   int
}

// rewind takes all steps. The query may have more parameters after the time.
func (c client) rewind(method, at string) rewound {
	c.lab.t.Helper()
	all := rewound{actions: map[string]string{}}
	for after := ""; after != "" || all.steps == 0; all.steps++ {
		var step struct {
			Now, Next string
			Change    []struct{ Key, Action, Error string }
		}
		c.send(method+" /bucket?weedd-rewind&at="+strings.ReplaceAll(at, "+", "%2B")+"&after="+after, "").decode(&step)
		for _, change := range step.Change {
			key, _ := url.PathUnescape(change.Key)
			all.actions[key] += strings.TrimSpace(change.Action + " " + change.Error)
		}
		if all.steps == 0 {
			all.now = step.Now
		}
		after = step.Next
	}
	return all
}

// is checks the beginning of each key's action. They are given as "KEY ACTION".
func (r rewound) is(t *testing.T, want ...string) rewound {
	t.Helper()
	for _, each := range want {
		if key, action, _ := strings.Cut(each, " "); !strings.HasPrefix(r.actions[key], action) {
			t.Errorf("%s: %q, want %q", key, r.actions[key], action)
		}
	}
	if len(r.actions) != len(want) {
		t.Errorf("the changes are %q, want %q", r.actions, want)
	}
	return r
}

// describe returns all that a client can read of a key's current version, but for its id and its time.
func (l *rewindLab) describe(key string) string {
	path := "GET /bucket/" + url.PathEscape(key)
	got := l.ann.send(path, "", "X-Amz-Checksum-Mode: ENABLED")
	if got.Code == 404 {
		return ""
	}
	for _, name := range []string{"X-Amz-Version-Id", "X-Amz-Request-Id", "Last-Modified"} {
		got.Header().Del(name)
	}
	return fmt.Sprint(md5.Sum(got.Body.Bytes()), got.Header(), l.ann.send(path+"?tagging", "").Body, l.ann.send(path+"?acl", "").Body)
}

func (l *rewindLab) versions() []metadata.Object {
	var all []metadata.Object
	err := metadata.Export(l.metadata.Snapshot(), func(item metadata.Item) error {
		if item.Object != nil {
			all = append(all, *item.Object)
		}
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return all
}

func TestARewindGivesTheFolderOfThatTimeAndIsUndone(t *testing.T) {
	for seed := range uint64(25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inRewindLab(t, func(t *testing.T, l *rewindLab) { checkRewind(t, l, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func checkRewind(t *testing.T, l *rewindLab, random *rand.Rand) {
	keys := []string{"dir/", "dir/a", "dir/a/b", "dir/ü +&%\x01", "dir/z", "dir", "other/a"}
	state := func() map[string]string { // of the keys that were ever written
		described := map[string]string{}
		for _, version := range l.versions() {
			if _, done := described[version.Key]; !done {
				described[version.Key] = l.describe(version.Key)
			}
		}
		return described
	}
	var at string
	var then map[string]string
	for chosen, round := random.IntN(5), 0; round < 6; round++ {
		for range random.IntN(6) { // all at the same time
			key, headers := keys[random.IntN(len(keys))], []string{"X-Amz-Meta-A: b", "X-Amz-Tagging: a=b", public, htmlType}
			if random.IntN(3) == 0 {
				l.remove(key)
			} else if n := random.IntN(3); n == 0 {
				l.put(key, "")
			} else {
				l.put(key, fmt.Sprint(n), headers[random.IntN(len(headers))])
			}
		}
		if now := mark(); round == chosen {
			at, then = now, state()
		}
	}
	before, oldVersions, removeNewer := state(), l.versions(), random.IntN(2) == 0
	want := maps.Clone(before)
	for key := range before {
		if _, isThatOld := then[key]; strings.HasPrefix(key, "dir/") && (isThatOld || removeNewer) {
			want[key] = then[key]
		}
	}
	query := fmt.Sprintf("%s&prefix=dir/&remove-newer=%t", at, removeNewer)
	preview := l.ann.rewind("GET", query)
	for key := range before {
		if action := preview.actions[key]; writes(action) != (want[key] != before[key]) {
			t.Errorf("the preview has %q for %q, which is to change from %s to %s", action, key, before[key], want[key])
		}
	}
	if len(l.versions()) != len(oldVersions) {
		t.Fatal("the preview has written")
	}

	query += "&unchanged-since=" + preview.now
	failing := keys[random.IntN(len(keys))]
	l.before = func(c metadata.Command) error {
		if c.PutObject != nil && c.PutObject.Key >= failing {
			return volume.ErrUnavailable
		}
		return nil
	}
	l.ann.rewind("POST", query)
	l.before = nil
	l.ann.rewind("POST", query)
	l.ann.rewind("POST", query)
	if got := state(); !maps.Equal(got, want) {
		t.Errorf("after the rewind:\n%q\nwant\n%q", got, want)
	}
	maps.DeleteFunc(preview.actions, func(_, action string) bool { return !writes(action) })
	kept := slices.DeleteFunc(l.versions(), func(o metadata.Object) bool { return o.Modified.After(parseTime(t, preview.now)) })
	if added := len(l.versions()) - len(kept); len(kept) != len(oldVersions) || added != len(preview.actions) {
		t.Errorf("%d of %d versions were kept, and %d added for %q", len(kept), len(oldVersions), added, preview.actions)
	}

	l.ann.rewind("POST", preview.now+"&prefix=dir/")
	if got := state(); !maps.Equal(got, before) {
		t.Errorf("after the undo:\n%q\nwant\n%q", got, before)
	}
}

func writes(action string) bool {
	return action != "" && action != "newer" && action != "stays-deleted"
}

func parseTime(t *testing.T, text string) time.Time {
	parsed, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func TestARewindLeavesWhatWasWrittenMeanwhile(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		for _, key := range []string{"plain", "after-preview", "replaced", "undeleted"} {
			l.put(key, "good")
		}
		at := mark()
		l.remove("undeleted")
		for _, key := range []string{"plain", "after-preview", "replaced", "removed"} {
			l.put(key, "bad")
		}
		preview := l.ann.rewind("GET", at).is(t, "plain replace", "after-preview replace", "replaced replace", "undeleted undelete", "removed newer")
		mark()
		l.put("after-preview", "mine")
		l.before = func(metadata.Command) error { // the step has listed the keys
			l.before = nil
			for _, key := range []string{"replaced", "undeleted", "removed"} {
				l.put(key, "mine")
			}
			return nil
		}
		l.ann.rewind("POST", at+"&remove-newer=true&unchanged-since="+preview.now).
			is(t, "plain replace", "after-preview changed", "replaced changed", "undeleted changed", "removed changed")
		for _, key := range []string{"after-preview", "replaced", "undeleted", "removed"} {
			l.ann.send("GET /bucket/"+key, "").is(200, "mine")
		}
	})
}

func TestAnObjectInPartsComesBackWithItsETagAndChecksum(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		var upload struct{ UploadId string }
		l.ann.send("POST /bucket/k?uploads", "", "X-Amz-Checksum-Algorithm: CRC32", "X-Amz-Tagging: a=b", "X-Amz-Meta-By: ann", htmlType).decode(&upload)
		completion := "<CompleteMultipartUpload>"
		for i, text := range []string{strings.Repeat("a", metadata.MinPartSize+1), "tail"} {
			header := l.ann.send(fmt.Sprintf("PUT /bucket/k?partNumber=%d&uploadId=%s", 3+4*i, upload.UploadId), text).is(200).Header()
			completion += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag><ChecksumCRC32>%s</ChecksumCRC32></Part>", 3+4*i, etagIn(header), header.Get("X-Amz-Checksum-Crc32"))
		}
		l.ann.send("POST /bucket/k?uploadId="+upload.UploadId, completion+"</CompleteMultipartUpload>").is(200, "-2")
		want, at := l.describe("k"), mark()
		l.put("k", "bad")

		l.blobs.FailReads(1, volume.ErrUnavailable)
		l.ann.rewind("POST", at).is(t, "k failed Please try again")
		l.ann.send("GET /bucket?uploads", "").is(200).lacks("<Upload>")
		l.blobs.FailReads(0, nil)
		l.ann.rewind("POST", at).is(t, "k replace")
		if got := l.describe("k"); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		l.ann.rewind("POST", at).is(t)
	})
}

func TestARewindTellsTheConsoleThatTheBucketIsPublic(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.update(metadata.UpdateBucket{ACL: new(rights.PublicRead)})
		var step struct{ PublicBy string }
		l.ann.send("GET /bucket?weedd-rewind&at="+url.QueryEscape(mark()), "").decode(&step)
		if step.PublicBy != "acl" {
			t.Errorf("the bucket is public by %q", step.PublicBy)
		}
	})
}

func TestARewindHasOnlyItsCallersRights(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		for _, key := range []string{"free", "unreadable", "unwritable"} {
			l.put(key, "good")
		}
		at := mark()
		for _, key := range []string{"free", "unreadable", "unwritable", "undeletable"} {
			l.put(key, "bad")
		}
		request := " /bucket?weedd-rewind&at=" + url.QueryEscape(at)
		l.bob.send("GET"+request, "").fails(s3error.AccessDenied)
		l.command(metadata.Command{Bucket: theBucket, Grant: &metadata.Grant{Key: "bob", Right: rights.Read}})
		l.bob.send("GET"+request, "").is(200)
		l.bob.send("POST"+request, "").fails(s3error.AccessDenied)

		session := l.ann.assume(sessionPolicy("Allow ListBucketVersions bucket", "Allow Get* bucket/*", "Allow PutObject bucket/other/*"))
		session.rewind("POST", at+"&prefix=free").is(t, "free failed Access denied")

		l.ann.send("PUT /bucket?policy", policyOf("Deny GetObjectVersion /unreadable", "Deny PutObject /unwritable", "Deny DeleteObject /undeletable")).is(204)
		l.ann.rewind("POST", at+"&remove-newer=true").is(t, "free replace", "unreadable failed Access denied", "unwritable failed Access denied", "undeletable failed Access denied")
		l.ann.send("GET /bucket/unreadable", "").is(200, "bad")
	})
}

func TestARewindRespectsLocksQuotasAndTheBlock(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.update(metadata.UpdateBucket{Lock: &metadata.BucketLock{}})
		lock := []string{"X-Amz-Object-Lock-Mode: COMPLIANCE", "X-Amz-Object-Lock-Retain-Until-Date: 2090-01-01T00:00:00Z"}
		l.put("locked", "good", append(lock, public)...)
		l.put("large", strings.Repeat("a", 100))
		at := mark()
		l.put("locked", "bad", lock...)
		l.put("new", "bad", lock...)
		l.remove("large")
		l.update(metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 150}, PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{BlockPublicACLs: true}}})
		l.ann.rewind("POST", at+"&remove-newer=true").is(t, "locked replace", "new remove-newer", `large failed Bucket "bucket" has a quota`)
		l.ann.send("GET /bucket/locked", "").is(200, "good").has("X-Amz-Object-Lock-Mode: ")
		l.anonymous.send("GET /bucket/locked", "").fails(s3error.AccessDenied)
		l.ann.rewind("GET", at).is(t, "large undelete", "new stays-deleted")
	})
}

func TestARewindDoesNotTakeAnOlderVersionForOneThatIsGone(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.put("k", "older")
		mark()
		gone, at := l.put("k", "good"), mark()
		l.put("k", "bad")
		l.ann.send("DELETE /bucket/k?versionId="+gone, "").is(204)
		l.ann.rewind("POST", at+"&remove-newer=true").is(t, "k failed Its version of that time was deleted")
	})
}

func TestARewindNamesADeletedKeyWhoseVersionIsGone(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		gone, at := l.put("k", "good"), mark()
		l.remove("k")
		l.ann.send("DELETE /bucket/k?versionId="+gone, "").is(204)
		l.ann.rewind("GET", at).is(t, "k stays-deleted")
		l.ann.rewind("POST", at+"&remove-newer=true").is(t, "k stays-deleted")
		if versions := l.versions(); len(versions) != 1 {
			t.Errorf("the key has the versions %v", versions)
		}
	})
}

func TestARewindThatCouldNotBeUndoneIsRefused(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.put("k", "good")
		at := mark()
		l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningSuspended)})
		l.put("k", "the only copy")
		l.ann.send("GET /bucket?weedd-rewind&at="+url.QueryEscape(at), "").fails(s3error.InvalidBucketState)

		l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		l.before = func(metadata.Command) error {
			l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningSuspended)})
			return nil
		}
		l.ann.rewind("POST", at).is(t, "k failed The versioning")
		l.before = nil

		l.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		l.metadata.SetTime(time.Now().Add(time.Hour))
		l.ann.rewind("POST", at).is(t, "k failed The store's time stands still")
		l.ann.send("GET /bucket/k", "").is(200, "the only copy")
	})
}

func TestATimeWithoutAFractionCoversItsSecond(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.put("k", "good")
		listed := time.Now().In(time.FixedZone("", 3600)).Format(time.RFC3339)
		time.Sleep(time.Second - time.Millisecond)
		l.put("k", "bad")
		l.ann.rewind("POST", listed).is(t, "k replace")
		for query, text := range map[string]string{"": "must be a time", "&at=yesterday": "must be a time", "&at=2100-01-01T00:00:00Z": "in the future"} {
			l.ann.send("POST /bucket?weedd-rewind"+query, "").fails(s3error.InvalidArgument, text)
		}
		l.ann.send("POST /bucket?weedd-rewind&at=2000-01-01T00:00:00Z&dry-run", "").fails(s3error.NotImplemented)
	})
}

func TestARewindGoesInBoundedSteps(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		write := func(key string) {
			l.command(metadata.Command{Bucket: theBucket, PutObject: &metadata.PutObject{Key: key}})
		}
		const many = metadata.MaxPage/3 + 30 // a page ends within a key
		l.put("busy", "good")
		for i := range many {
			l.put(fmt.Sprintf("many/%03d", i), "good")
		}
		at, want := mark(), []string{"busy replace"}
		for range 2*metadata.MaxPage + 1 { // more than two pages of one key
			write("busy")
		}
		for i := range many {
			want = append(want, fmt.Sprintf("many/%03d replace", i))
			for range 2 {
				write(fmt.Sprintf("many/%03d", i))
			}
		}
		preview := l.ann.rewind("GET", at).is(t, want...)
		l.delay = time.Second
		run := l.ann.rewind("POST", at).is(t, want...)
		if preview.steps < 2 || run.steps < preview.steps+5 {
			t.Errorf("the preview took %d steps, and the slow run %d", preview.steps, run.steps)
		}
		l.ann.send("GET /bucket", "").is(200, "<Key>busy<").lacks("<Size>0<")
	})
}

func TestTheAuditLogHasEachVersionOfARewind(t *testing.T) {
	fs := faultfs.New(1)
	var log *audit.Log
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		l.put("a", "good")
		at := mark()
		l.put("a", "bad")
		l.put("b", "bad")
		l.ann.rewind("POST", at+"&remove-newer=true")
		log.Close()
		versions, text := l.versions(), fs.Files()["/audit"]
		for _, want := range []string{
			fmt.Sprintf(`"operation":"Rewind","bucket":"bucket","object":"a","version":%q,"status":200`, versions[0].Version),
			fmt.Sprintf(`"operation":"Rewind","bucket":"bucket","object":"b","version":%q,"delete_marker":true`, versions[3].Version),
			`"operation":"Rewind","bucket":"bucket","status":200`,
		} {
			if bytes.Count(text, []byte(want)) != 1 {
				t.Errorf("want %s once in\n%s", want, text)
			}
		}
	}, func(o *Options) {
		log = audit.Open(audit.Options{FS: fs, Now: time.Now, Log: slog.Default()})
		log.SetPath("/audit")
		o.Audit = log
	})
}
