package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

const oldStore = "https://minio.test:9000"

var (
	lastYear = epoch.AddDate(-1, 0, 0)
	retained = metadata.Lock{Retention: metadata.Retention{Mode: metadata.Compliance, Until: epoch.AddDate(7, 0, 0)}}
)

// importLab is a lab whose bucket is being imported.
type importLab struct {
	*lab
	ref metadata.BucketRef
}

func newImportLab(t *testing.T, lock bool) importLab { return beginImport(newLab(t), lock) }

// beginImport replaces the lab's bucket, which must be empty.
func beginImport(l *lab, lock bool) importLab {
	l.must(asAdmin(metadata.Command{DeleteBucket: none}))
	id := l.must(asAdmin(metadata.Command{CreateBucket: &metadata.CreateBucket{Owner: "owner", Lock: lock, Import: metadata.ImportMark{Source: oldStore}}})).Bucket
	return importLab{l, metadata.BucketRef{Name: photos.Name, ID: id}}
}

func (l importLab) send(c metadata.Import) metadata.Command {
	c.Source = oldStore
	return metadata.Command{Caller: admin, Revised: true, Bucket: l.ref, Import: &c}
}

// confirmed returns a step that all masters have confirmed.
func (l importLab) confirmed(step metadata.ImportStep, o metadata.Object) metadata.Command {
	return l.send(metadata.Import{Step: step, Object: o, Unanimous: true})
}

func (l importLab) finish() metadata.Command {
	return l.send(metadata.Import{Step: metadata.FinishImport})
}

func (l importLab) configure(settings metadata.UpdateBucket) metadata.Command {
	return l.send(metadata.Import{Step: metadata.ImportSettings, Settings: settings})
}

// version returns the step for a version of 5 bytes, which was written some hours after lastYear.
func (l importLab) version(key string, hours int, lock metadata.Lock) metadata.Import {
	at := lastYear.Add(time.Duration(hours) * time.Hour)
	return metadata.Import{Step: metadata.ImportVersion, Content: l.content(5), Object: metadata.Object{
		Key: key, Version: metadata.VersionIDAt(at, 7), Modified: at, Size: 5, ETag: fmt.Sprint("etag", hours), Meta: metadata.Meta{Lock: lock}, SourceID: fmt.Sprint("id", hours),
	}}
}

func asNull(c metadata.Import) metadata.Import {
	c.Object.Version, c.Object.Place = metadata.NullVersion, c.Object.Version
	return c
}

// add imports a version.
func (l importLab) add(key string, hours int, lock metadata.Lock) metadata.Object {
	l.t.Helper()
	c := l.version(key, hours, lock)
	l.must(l.send(c))
	return c.Object
}

func (l importLab) bucket() *metadata.Bucket {
	return l.ask(metadata.Query{GetBucket: new(policy.GetBucketACL)}).Bucket
}

func (l importLab) listed() []metadata.Object {
	return l.ask(metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Limit: metadata.MaxPage}}}).Objects
}

// everyStep returns each step but the finish, about the locked version o.
func (l importLab) everyStep(o metadata.Object) []metadata.Command {
	unlocked := o
	unlocked.Meta.Lock = metadata.Lock{}
	return []metadata.Command{
		l.configure(metadata.UpdateBucket{Tags: &[]metadata.Pair{{Name: "a"}}}), l.send(l.version("new", 1, metadata.Lock{})),
		l.confirmed(metadata.ImportUpload, o), l.confirmed(metadata.ImportPart, o), l.confirmed(metadata.DropImportUpload, o),
		l.confirmed(metadata.ImportTagsAndLock, unlocked), l.confirmed(metadata.RemoveImported, o), l.confirmed(metadata.AbortImport, o),
	}
}

func TestOnlyAnAdminBeginsAnImportAndNoMarkHasACredential(t *testing.T) {
	l := newLab(t)
	create := func(who metadata.Caller, mark metadata.ImportMark) metadata.Command {
		return metadata.Command{Caller: who, Bucket: metadata.BucketRef{Name: "moved"}, CreateBucket: &metadata.CreateBucket{Import: mark}}
	}
	l.expect(s3error.AccessDenied, create(l.owner, metadata.ImportMark{Source: oldStore}))
	for _, mark := range []metadata.ImportMark{
		{Source: "https://root:hush@minio.test"}, {Source: oldStore + "?secret=hush"}, {Source: "minio.test"}, {Source: oldStore + "/" + strings.Repeat("a", 300)},
		{AddsOnly: true}, {Source: oldStore, Aborting: true}, {Source: oldStore, Finished: epoch},
	} {
		c := create(admin, mark)
		_, err := l.do(c)
		wantCode(t, err, s3error.InvalidArgument)
		if report, _ := c.Report(); strings.Contains(err.Error()+report.Event, "hush") {
			t.Errorf("the secret is told: %v; %s", err, report.Event)
		}
	}
	l.expect(s3error.BucketAlreadyExists, asAdmin(metadata.Command{CreateBucket: &metadata.CreateBucket{Import: metadata.ImportMark{Source: oldStore}}}))
}

func TestClientsOnlyReadAnImportingBucket(t *testing.T) {
	l := newImportLab(t, true)
	l.add("cat", 1, metadata.Lock{})
	upload := metadata.UploadRef{Key: "cat", ID: l.must(l.confirmed(metadata.ImportUpload, l.version("cat", 2, metadata.Lock{}).Object)).UploadID}
	tag := l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "cat", Tags: &[]metadata.Pair{{Name: "a"}}}})
	writes := []metadata.Command{l.put("dog", l.content(3)), l.delete("cat"), tag, l.complete(&metadata.CompleteUpload{Upload: upload})}
	refused := slices.Concat(writes, []metadata.Command{
		l.putPart(upload, 1, l.content(3)), l.inPhotos(metadata.Command{AbortUpload: &upload}), l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "a"}}),
		l.inPhotos(metadata.Command{DeleteBucket: none}), l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: new("")}}),
	})
	for _, c := range writes { // as a rewind would
		refused = append(refused, asAdmin(c))
	}
	for _, c := range refused {
		if _, err := l.do(c); s3error.CodeOf(err) != s3error.AccessDenied || !strings.Contains(err.Error(), "is being imported") {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if _, err := l.do(asAdmin(metadata.Command{DeleteBucket: none})); s3error.CodeOf(err) != s3error.BucketNotEmpty || !strings.Contains(err.Error(), oldStore+" photos --abort") {
		t.Errorf("an admin removes the bucket: %v", err)
	}
	finish := l.finish()
	finish.Caller = l.owner
	l.expect(s3error.AccessDenied, finish)
	for _, q := range []metadata.Query{{GetObject: &metadata.GetObject{Key: "cat"}}, {ListObjects: &metadata.Page{}}, {GetBucket: new(policy.GetBucketPolicy)}} {
		q.Caller, q.Bucket = l.owner, photos
		_, err := metadata.Ask(l.table, q)
		wantCode(t, err, "")
	}
	l.must(l.finish())
	equal(t, l.bucket().Usage, metadata.Usage{Objects: 1, Bytes: 5}) // without the upload
	l.must(l.put("dog", l.content(3)))
	l.must(tag)
}

func TestAnImportChangesOnlyTheBucketThatItHasMadeAndNotFinished(t *testing.T) {
	for name, end := range map[string]func(importLab, metadata.Object){
		"finished": func(l importLab, _ metadata.Object) { l.must(l.finish()); l.must(l.finish()) },
		"made again": func(l importLab, o metadata.Object) {
			l.must(l.confirmed(metadata.RemoveImported, o))
			beginImport(l.lab, true).add(o.Key, 1, retained)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newImportLab(t, true)
			o := l.add("cat", 1, retained)
			end(l, o)
			bucket, versions := l.bucket(), l.listed()
			for _, c := range l.everyStep(o) {
				if _, err := l.do(c); s3error.CodeOf(err) != s3error.NoSuchImport && s3error.CodeOf(err) != s3error.NoSuchBucket {
					t.Errorf("step %d: %v", c.Import.Step, err)
				}
			}
			l.ref.ID = 0
			l.expect(s3error.NoSuchImport, l.confirmed(metadata.AbortImport, o))
			equal(t, l.bucket(), bucket)
			equal(t, l.listed(), versions)
			equal(t, l.object("cat").Meta.Lock, retained)
		})
	}
	l := importLab{lab: newLab(t)}
	l.ref = metadata.BucketRef{Name: photos.Name, ID: l.bucket().ID}
	l.expect(s3error.NoSuchImport, l.confirmed(metadata.AbortImport, metadata.Object{}))
	l = beginImport(l.lab, false)
	other := l.finish()
	other.Import.Source = "https://other.test"
	l.expect(s3error.NoSuchImport, other)
}

// Rule N12.
func TestAMarkThatMayHaveComeBackPermitsNoDeletion(t *testing.T) {
	for name, doubt := range map[string]metadata.Command{
		"a recovery":             {Recovered: &metadata.Recovered{Ceiling: 1}},
		"lost entries":           {NoteLoss: &metadata.NoteLoss{Ceiling: 1}},
		"a restore or a salvage": {RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "of a client"}}},
		"restored tags":          {Via: metadata.ViaRestore, UpdateObject: &metadata.UpdateObject{Key: "cat", Tags: &[]metadata.Pair{{Name: "a"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newImportLab(t, true)
			locked, plain := l.add("cat", 1, retained), l.add("dog", 1, metadata.Lock{})
			l.must(l.send(asNull(l.version("null", 1, metadata.Lock{}))))
			l.must(asAdmin(doubt))
			l.must(metadata.Command{Caller: admin, ResumeSweep: none}) // the operator's consent gives nothing back
			before := l.listed()
			shorter, longer := locked, locked
			shorter.Meta.Lock.Retention.Until, longer.Meta.Lock.LegalHold = epoch.Add(time.Hour), new(true)
			replacement := asNull(l.version("null", 2, metadata.Lock{}))
			for _, c := range []metadata.Command{
				l.confirmed(metadata.RemoveImported, locked), l.confirmed(metadata.RemoveImported, plain), l.confirmed(metadata.ImportTagsAndLock, shorter),
				l.confirmed(metadata.AbortImport, metadata.Object{}), l.send(replacement), l.confirmed(metadata.ImportUpload, replacement.Object),
			} {
				l.expect(s3error.ImportAddsOnly, c)
			}
			equal(t, l.listed(), before)

			l.must(l.confirmed(metadata.ImportTagsAndLock, longer))
			l.add("cat", 2, retained)
			l.must(l.finish())
			l.must(l.put("cat", l.content(3)))
		})
	}
}

// Rule N12.
func TestAnImportEndsALockOnlyIfAllMastersConfirm(t *testing.T) {
	for _, lock := range []metadata.Lock{retained, {LegalHold: new(true)}} {
		l := newImportLab(t, true)
		plain, o := l.add("cat", 1, metadata.Lock{}), l.add("cat", 2, lock)
		unlocked := o
		unlocked.Meta.Lock = metadata.Lock{}
		for _, c := range []metadata.Import{{Step: metadata.RemoveImported, Object: o}, {Step: metadata.ImportTagsAndLock, Object: unlocked}, {Step: metadata.AbortImport}} {
			l.expect(s3error.ImportNeedsAllMasters, l.send(c))
		}
		other := l.version("cat", 2, lock)
		other.Object.ETag = "other"
		l.expect(s3error.AccessDenied, l.send(other))
		l.must(l.send(metadata.Import{Step: metadata.RemoveImported, Object: plain}))
		equal(t, l.object("cat").Meta.Lock, lock)

		l.must(l.confirmed(metadata.ImportTagsAndLock, unlocked))
		equal(t, l.object("cat").Meta.Lock, metadata.Lock{})
		l.must(l.send(metadata.Import{Step: metadata.ImportTagsAndLock, Object: o}))
		l.must(l.confirmed(metadata.RemoveImported, o))
		equal(t, l.bucket().Usage, metadata.Usage{})
		equal(t, len(l.garbage()), 3)
	}
}

func TestAnAbortTakesBoundedStepsAndCannotBeFinishedHalfway(t *testing.T) {
	for _, recovers := range []bool{false, true} {
		l := newImportLab(t, true)
		const count = metadata.MaxPage + 10
		for i := range count {
			l.add(fmt.Sprint("key", i%7), i, retained)
		}
		l.must(l.confirmed(metadata.ImportUpload, l.version("large", 1, retained).Object))
		abort := l.confirmed(metadata.AbortImport, metadata.Object{})
		first := l.must(abort)
		equal(t, len(l.listed()), 10)
		l.expect(s3error.NoSuchImport, l.finish())
		l.expect(s3error.NoSuchImport, l.send(l.version("late", 1, retained)))
		l.verify()
		if recovers {
			l.must(metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: 1}})
			l.expect(s3error.ImportAddsOnly, abort)
			l.add("late", 1, retained)
			l.must(l.finish())
			continue
		}
		abort.Import.FromKey = first.NextKey
		equal(t, []bool{first.More, l.must(abort).More}, []bool{true, false})
		l.expect(s3error.NoSuchBucket, abort)
		summary := l.ask(metadata.Query{Summary: none}).Summary
		equal(t, []int64{summary.Buckets, summary.Garbage}, []int64{0, count + 1})
	}
}

func TestAHistoryIsTheSameInAnyOrderOfWritesAndRepetitions(t *testing.T) {
	for seed := range uint64(40) {
		l, r := newImportLab(t, false), rand.New(rand.NewPCG(seed, 0))
		l.must(l.configure(metadata.UpdateBucket{Versioning: new([]metadata.Versioning{metadata.VersioningEnabled, metadata.VersioningSuspended}[seed%2])}))
		var history []metadata.Import // the newest first
		null := r.IntN(8)
		for hour := 6; hour > 0; hour-- {
			c := l.version("cat", hour, metadata.Lock{})
			if hour == null {
				c = asNull(c)
			}
			if r.IntN(3) == 0 {
				c.Object.DeleteMarker, c.Object.Size, c.Object.ETag, c.Content = true, 0, "", metadata.Content{}
			}
			if len(history) > 0 {
				c.Object.Replaced = history[len(history)-1].Object.Modified
			}
			history = append(history, c)
		}
		for _, i := range slices.Concat(r.Perm(len(history)), r.Perm(len(history))) {
			c := history[i]
			if !c.Object.DeleteMarker {
				c.Content = l.content(5)
			}
			l.must(l.send(c))
		}
		listed := l.listed()
		equal(t, len(listed), len(history))
		for i, got := range listed {
			want := history[i].Object
			if got.Replaced.After(want.Replaced) && !got.Replaced.After(history[0].Object.Modified) { // a later successor has come first
				want.Replaced = got.Replaced
			}
			equal(t, got, want)
		}
	}
}

func TestAnImportFollowsABucketWithoutVersioning(t *testing.T) {
	l := newImportLab(t, false)
	l.expect(s3error.InvalidBucketState, l.send(l.version("cat", 1, metadata.Lock{})))
	first, second := asNull(l.version("cat", 1, metadata.Lock{})), asNull(l.version("cat", 2, metadata.Lock{}))
	first.Condition.IfNoneMatch = "*"
	l.must(l.send(first))
	seen := l.listed()[0]
	l.must(l.send(second))
	first.Content = l.content(5)
	l.expect(s3error.PreconditionFailed, l.send(first))
	l.must(l.confirmed(metadata.RemoveImported, seen))
	l.expect(s3error.NoSuchVersion, l.confirmed(metadata.ImportTagsAndLock, seen))
	equal(t, l.object("cat").ETag, "etag2")

	seen = l.listed()[0]
	l.must(l.configure(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}))
	l.add("cat", 3, metadata.Lock{})
	equal(t, l.listed()[1].Replaced, lastYear.Add(3*time.Hour))
	l.must(l.send(asNull(l.version("cat", 4, metadata.Lock{})))) // the null version moves
	equal(t, []string{l.listed()[0].ETag, l.listed()[1].ETag}, []string{"etag4", "etag3"})
	l.must(l.confirmed(metadata.RemoveImported, seen))
	equal(t, l.bucket().Usage, metadata.Usage{Objects: 1, OldVersions: 1, Bytes: 10})
	l.must(l.finish())
	equal(t, l.listed()[0].SourceID, "")
}

func TestAQuotaBindsAnImport(t *testing.T) {
	l := newImportLab(t, false)
	l.must(asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 9}}}))
	l.must(l.send(asNull(l.version("cat", 1, metadata.Lock{}))))
	l.must(l.send(asNull(l.version("cat", 2, metadata.Lock{})))) // it takes the room of the first
	dog := asNull(l.version("dog", 1, metadata.Lock{}))
	l.expect(s3error.QuotaExceeded, l.send(dog))
	l.expect(s3error.QuotaExceeded, l.confirmed(metadata.ImportUpload, dog.Object))
	dog.Object.Size = 4
	id := l.must(l.confirmed(metadata.ImportUpload, dog.Object)).UploadID
	l.expect(s3error.QuotaExceeded, l.send(metadata.Import{Step: metadata.ImportPart, Object: dog.Object, Upload: id, Part: 1, Content: l.content(5)}))
	l.must(l.send(metadata.Import{Step: metadata.ImportPart, Object: dog.Object, Upload: id, Part: 1, Content: l.content(4)}))
	l.must(l.send(metadata.Import{Step: metadata.ImportVersion, Object: dog.Object, Upload: id}))
}

func TestLifecycleRulesRestUntilAnImportIsFinished(t *testing.T) {
	l := newImportLab(t, true)
	l.must(l.configure(metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "old", ExpireDays: 1}}}))
	l.add("cat", 1, metadata.Lock{})
	expire := asAdmin(metadata.Command{Expire: &metadata.Expire{Items: []metadata.Expiry{l.ask(metadata.Query{Scan: &metadata.Scan{At: epoch}}).Scanned.Due[0].Expiry}}})
	l.expect(s3error.AccessDenied, expire)
	scanned := func() int { return len(l.ask(metadata.Query{Lifecycles: &metadata.Page{}}).Lifecycles) }
	equal(t, scanned(), 0)
	l.must(l.finish())
	equal(t, l.summary().LifecycleChanged, l.index)
	equal(t, scanned(), 1)
	equal(t, len(l.must(expire).Expired), 1)
}

func TestAnImportAnnouncesNothingSoItsBucketHasNoCopies(t *testing.T) {
	l := newImportLab(t, true)
	watch := metadata.Target{Name: "watch", Kind: metadata.Watch, Bucket: photos}
	l.must(metadata.Command{Caller: admin, PutTarget: &metadata.PutTarget{Target: watch}})
	o := l.add("cat", 1, retained)
	l.must(l.confirmed(metadata.ImportTagsAndLock, o))
	l.must(l.confirmed(metadata.RemoveImported, o))
	equal(t, len(l.ask(metadata.Query{Changes: &metadata.ChangePage{Target: watch.Ref()}}).Changes), 0)

	refused := []metadata.Command{asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Replica: &metadata.ReplicaRole{Key: "owner"}}})}
	for _, kind := range []metadata.TargetKind{metadata.Mirror, metadata.Replica} {
		far := metadata.Target{Name: string(kind), Kind: kind, Bucket: photos, URL: "http://far.test", RemoteBucket: "photos", AccessKey: "AKfar", Secret: "secret"}
		refused = append(refused, metadata.Command{Caller: admin, PutTarget: &metadata.PutTarget{Target: far}})
	}
	for _, c := range refused {
		l.expect(s3error.InvalidBucketState, c)
	}
	l.must(l.finish())
	for _, c := range refused {
		l.must(c)
	}
}
