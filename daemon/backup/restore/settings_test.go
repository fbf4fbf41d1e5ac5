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
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/upkeep/s3backup"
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
	}
}

// madeAnew are the fields of a bucket that each store has its own values for.
var madeAnew = []string{"ID", "Usage", "ActiveKey", "Folders", "Import"} // the mark of an import returns changed, and has tests of its own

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
		r := &objectRestore{store: patientStore{store}, selection: selection, opt: opt}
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

func TestNothingIsRestoredIntoABucketThatARollbackHasMadePublic(t *testing.T) {
	for _, c := range []struct {
		isRecovered, overwrite bool
		savedACL               rights.ACL
		isSkipped              bool
	}{
		{isRecovered: true, isSkipped: true},
		{isRecovered: true, savedACL: rights.PublicRead},
		{isRecovered: true, overwrite: true},
		{},
	} {
		store := emptyStore{metadata: metatest.New()}
		if _, err := store.Do(t.Context(), metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, CreateBucket: &metadata.CreateBucket{ACL: rights.PublicRead}}); err != nil {
			t.Fatal(err)
		}
		r := settingsRestore{store: store, selection: &ObjectSelection{}, opt: ObjectOptions{Overwrite: c.overwrite}, report: &ObjectReport{}, mayBeRolledBack: c.isRecovered}
		target, err := r.restoreBucket(t.Context(), &metadata.Bucket{Name: "photos", ACL: c.savedACL})
		if err != nil || target.isSkipped != c.isSkipped || r.report.IsComplete() == c.isSkipped {
			t.Errorf("%+v: %+v, %v, %+v", c, target, err, r.report)
		}
	}
}
