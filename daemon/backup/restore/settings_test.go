package restore

import (
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// everySetting gives the bucket photos each setting that there is.
func everySetting() *metadata.UpdateBucket {
	return &metadata.UpdateBucket{
		ACL:           new(rights.PublicRead),
		CORS:          &[]s3rules.CORSRule{{Origins: []string{"*"}, Methods: []string{"GET"}}},
		Tags:          &[]metadata.Pair{{Name: "team", Value: "a"}},
		Owner:         new("ann"),
		Versioning:    new(metadata.VersioningEnabled),
		Lock:          &metadata.BucketLock{Mode: metadata.Governance, Days: 1},
		Quota:         &metadata.Quota{Bytes: 1 << 30},
		PublicAccess:  &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{IgnorePublicACLs: true}},
		Policy:        new(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`),
		Lifecycle:     &[]s3rules.LifecycleRule{{ID: "old", ExpireDays: 30}},
		Ownership:     new(rights.BucketOwnerPreferred),
		Website:       &metadata.Website{Index: "index.html"},
		Encryption:    &metadata.BucketEncryption{Algorithm: metadata.AES256},
		Notifications: &[]metadata.NotificationRule{{ID: "new", Target: "hook", Events: []string{"s3:ObjectCreated:*"}}},
		Replica:       &metadata.ReplicaRole{Key: "bob"},

		LikeMinIO: new(true), NamedOriginsOnly: new(true),

		Expect: &metadata.Expectation{Every: 24 * time.Hour, Prefix: "snapshots/"},

		NoTrash: new(true),
	}
}

// madeAnew are the fields of a bucket that each store has its own values for.
var madeAnew = []string{"ID", "Usage", "Wait", "ActiveKey", "Folders", "Import"} // the mark of an import returns changed, and has tests of its own

func TestEverySettingOfABucketIsBackedUpAndRestored(t *testing.T) {
	a, ctx, photos := newArchive(t), t.Context(), metadata.BucketRef{Name: "photos"}
	keys, _ := seal.ParseKeys([]byte(strings.Repeat("ab", 32)))
	encrypt := metadata.Command{UseKey: &metadata.UseKey{ID: keys.IDs()[0]}}
	newStore := func(rows *metatest.Store, commands ...metadata.Command) emptyStore {
		store := emptyStore{metadata: keyring.SealSecrets(rows, func() *seal.Keys { return keys })}
		for _, c := range commands {
			_, err := store.Do(ctx, c)
			a.must(err)
		}
		return store
	}
	photosIn := func(store emptyStore) reflect.Value {
		answer, err := store.Ask(ctx, metadata.Query{Bucket: photos, GetBucket: new(policy.GetBucketACL)})
		a.must(err)
		return reflect.ValueOf(*answer.Bucket)
	}

	rows := metatest.New()
	saved := photosIn(newStore(rows, encrypt,
		metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "ann", AccessKey: "AKann", Secret: "secret-of-ann"}}},
		metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "bob", AccessKey: "AKbob", Secret: "secret-of-bob"}}},
		metadata.Command{PutTarget: &metadata.PutTarget{Target: metadata.Target{Name: "hook", Kind: metadata.Webhook, URL: "https://example.org", Secret: "hush"}}},
		metadata.Command{Bucket: photos, CreateBucket: &metadata.CreateBucket{Region: "eu", Created: time.Unix(1, 0)}},
		metadata.Command{Bucket: photos, Grant: &metadata.Grant{Key: "bob", Right: rights.Read}},
		metadata.Command{Bucket: photos, UpdateBucket: everySetting()},
	))
	sum, err := a.session.AddMetadata(ctx, func(w io.Writer) error {
		return metadata.Export(rows.Snapshot(), s3backup.NewMetadataEncoder(w).Encode)
	})
	a.must(err)

	for _, opt := range []ObjectOptions{{}, {Overwrite: true}} { // the first adds what a bucket lacks, and the second replaces all
		store := newStore(metatest.New(), encrypt)
		selection := &ObjectSelection{Keys: keys, dir: a.session.Dir, run: backup.Run{Metadata: &backup.Metadata{Store: "another", Sum: sum}}}
		r := &objectRestore{store: patientStore{store: store}, selection: selection, opt: opt}
		a.must(r.restoreAll(ctx, &metadata.Summary{Store: metatest.StoreID}, newObjectWriter(r.store, selection, opt, time.Time{})))
		if !r.report.IsComplete() || r.report.OtherSettings != nil {
			t.Errorf("the report is %+v", r.report)
		}
		restored := photosIn(store)
		for i, field := range reflect.VisibleFields(saved.Type()) {
			switch want, got := saved.Field(i), restored.Field(i); {
			case slices.Contains(madeAnew, field.Name):
			case want.IsZero():
				t.Errorf("the saved bucket lacks %s: everySetting must set it, and the metadata must store and load it", field.Name)
			case !reflect.DeepEqual(got.Interface(), want.Interface()):
				t.Errorf("with Overwrite %t, %s came back as %+v, and not as %+v", opt.Overwrite, field.Name, got, want)
			}
		}
	}
}

// restoreInto restores the settings of saved into a bucket that has those of present, and holds no object.
func restoreInto(t *testing.T, r *settingsRestore, present *metadata.UpdateBucket, saved metadata.Bucket, isAddedAnew bool) targetBucket {
	t.Helper()
	r.store, r.selection, r.report = emptyStore{metadata: metatest.New()}, &ObjectSelection{}, &ObjectReport{}
	r.sameStore = true
	r.keys, r.saved = map[string]bool{"ann": true, "new": true}, map[string]metadata.PutKey{"ann": {}}
	photos, created := metadata.BucketRef{Name: "photos"}, time.Unix(1e9, 0).UTC()
	for _, c := range []metadata.Command{
		{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "ann", AccessKey: "ann", Secret: "secret"}}},
		{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "new", AccessKey: "new", Secret: "secret"}}},
		{Bucket: photos, CreateBucket: &metadata.CreateBucket{Created: created}}, {Bucket: photos, UpdateBucket: present},
	} {
		if _, err := r.store.Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	saved.Name = photos.Name
	if !isAddedAnew {
		saved.Created = created
	}
	target, err := r.restoreBucket(t.Context(), &saved)
	if err != nil {
		t.Fatal(err)
	}
	return target
}

func TestNothingIsRestoredIntoABucketThatARollbackOrAScriptHasMadePublic(t *testing.T) {
	for _, c := range []struct {
		isRecovered, isAddedAnew, overwrite bool
		savedACL                            rights.ACL
		isSkipped                           bool
	}{
		{isRecovered: true, isSkipped: true},
		{isRecovered: true, savedACL: rights.PublicRead},
		{isRecovered: true, overwrite: true},
		{isAddedAnew: true, isSkipped: true},
		{isAddedAnew: true, savedACL: rights.PublicRead},
		{isAddedAnew: true, overwrite: true},
		{},
	} {
		r := &settingsRestore{opt: ObjectOptions{Overwrite: c.overwrite}, mayBeRolledBack: c.isRecovered}
		target := restoreInto(t, r, &metadata.UpdateBucket{ACL: new(rights.PublicRead)}, metadata.Bucket{ACL: c.savedACL}, c.isAddedAnew)
		if target.isSkipped != c.isSkipped || r.report.IsComplete() == c.isSkipped {
			t.Errorf("%+v: %+v, %+v", c, target, r.report)
		}
	}
}

func TestABucketThatWasAddedAnewIsReportedIfItMayAllowMore(t *testing.T) {
	const forAnn = `{"Statement": {"Effect": "Allow", "Principal": {"AWS": "ann"}, "Action": "s3:*", "Resource": "arn:aws:s3:::photos/*"}}`
	for _, c := range []struct {
		present metadata.UpdateBucket
		saved   metadata.Bucket
		by      string
	}{
		{metadata.UpdateBucket{Policy: new(forAnn)}, metadata.Bucket{}, "its policy"},
		{metadata.UpdateBucket{Owner: new("ann")}, metadata.Bucket{Grants: map[string]rights.Right{"ann": rights.Write}}, "the right of key ann"},
		{metadata.UpdateBucket{Ownership: new(rights.BucketOwnerPreferred)}, metadata.Bucket{Ownership: rights.BucketOwnerEnforced}, "its ownership"},
		{metadata.UpdateBucket{PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{}}},
			metadata.Bucket{PublicAccess: &rights.PublicAccessBlock{IgnorePublicACLs: true}}, "its public access block"},
		{metadata.UpdateBucket{Owner: new("new")}, metadata.Bucket{}, ""},
		{metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 1}}, metadata.Bucket{Policy: forAnn}, ""},
	} {
		for _, isAddedAnew := range []bool{false, true} {
			r := &settingsRestore{}
			restoreInto(t, r, &c.present, c.saved, isAddedAnew)
			problems := strings.Join(r.report.Problems, "\n")
			if want := isAddedAnew && c.by != ""; r.report.IsComplete() == want || want && !strings.Contains(problems, ", by "+c.by+";") {
				t.Errorf("added anew %t, want %q: %s", isAddedAnew, c.by, problems)
			}
		}
	}
}

func TestOnlyRightsMakeAnAccessKeyDiffer(t *testing.T) {
	with := func(terms metadata.Terms) metadata.Key {
		return metadata.Key{Name: "app", Further: []metadata.AccessKey{{ID: "job", Terms: terms}}}
	}
	saved := with(metadata.Terms{Policy: "read", Original: "as it was imported"})
	for terms, want := range map[metadata.Terms]int{
		{Policy: "read", Original: "as a script gave it", Title: "job"}: 0,
		{Policy: "write"}: 1,
		{Policy: "read", Expires: time.Unix(2e9, 0)}: 1,
	} {
		if ids, err := new(settingsRestore).otherAccessKeys(t.Context(), with(terms), saved); err != nil || len(ids) != want {
			t.Errorf("%+v: %v, %v", terms, ids, err)
		}
	}
}

func TestARightThatAKeyHadOnAllBucketsIsNotWider(t *testing.T) {
	r := settingsRestore{saved: map[string]metadata.PutKey{"root": {Key: metadata.Key{AllBuckets: rights.Own}}, "ann": {}}}
	present := &metadata.Bucket{Owner: "root", Grants: map[string]rights.Right{"ann": rights.Read}}
	if wider := r.widerAccess(present, &metadata.Bucket{}); !reflect.DeepEqual(wider, []string{"the right of key ann"}) {
		t.Errorf("wider by %q", wider)
	}
}
