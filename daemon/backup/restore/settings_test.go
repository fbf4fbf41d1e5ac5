package restore

import (
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/rights"
	"weedd/cluster/names/s3rules"
	"weedd/cluster/names/seal"
	"weedd/cluster/s3/keyring"
	"weedd/cluster/s3/s3backup"
	"weedd/daemon/backup"
)

// everySetting gives the bucket photos each setting that there is.
func everySetting() *names.UpdateBucket {
	return &names.UpdateBucket{
		ACL:           new(rights.PublicRead),
		CORS:          &[]s3rules.CORSRule{{Origins: []string{"*"}, Methods: []string{"GET"}}},
		Tags:          &[]names.Pair{{Name: "team", Value: "a"}},
		Owner:         new("ann"),
		Versioning:    new(names.VersioningEnabled),
		Lock:          &names.BucketLock{Mode: names.Governance, Days: 1},
		Quota:         &names.Quota{Bytes: 1 << 30},
		PublicAccess:  &names.PublicAccessChange{Block: &rights.PublicAccessBlock{IgnorePublicACLs: true}},
		Policy:        new(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`),
		Lifecycle:     &[]s3rules.LifecycleRule{{ID: "old", ExpireDays: 30}},
		Ownership:     new(rights.BucketOwnerPreferred),
		Website:       &names.Website{Index: "index.html"},
		Encryption:    &names.BucketEncryption{Algorithm: names.AES256},
		Notifications: &[]names.NotificationRule{{ID: "new", Target: "hook", Events: []string{"s3:ObjectCreated:*"}}},
		Replica:       &names.ReplicaRole{Key: "bob"},
	}
}

// madeAnew are the fields of a bucket that each store has its own values for.
var madeAnew = []string{"ID", "Usage", "ActiveKey", "Folders", "Import"} // the mark of an import returns changed, and has tests of its own

func TestEverySettingOfABucketIsBackedUpAndRestored(t *testing.T) {
	a, ctx, photos := newArchive(t), t.Context(), names.BucketRef{Name: "photos"}
	keys, _ := seal.ParseKeys([]byte(strings.Repeat("ab", 32)))
	encrypt := names.Command{UseKey: &names.UseKey{ID: keys.IDs()[0]}}
	newStore := func(rows *namestest.Store, commands ...names.Command) emptyStore {
		store := emptyStore{metadata: keyring.SealSecrets(rows, func() *seal.Keys { return keys })}
		for _, c := range commands {
			_, err := store.Do(ctx, c)
			a.must(err)
		}
		return store
	}
	photosIn := func(store emptyStore) reflect.Value {
		answer, err := store.Ask(ctx, names.Query{Bucket: photos, GetBucket: new(policy.GetBucketACL)})
		a.must(err)
		return reflect.ValueOf(*answer.Bucket)
	}

	rows := namestest.New()
	saved := photosIn(newStore(rows, encrypt,
		names.Command{PutKey: &names.PutKey{Key: names.Key{Name: "ann", AccessKey: "AKann", Secret: "secret-of-ann"}}},
		names.Command{PutKey: &names.PutKey{Key: names.Key{Name: "bob", AccessKey: "AKbob", Secret: "secret-of-bob"}}},
		names.Command{PutTarget: &names.PutTarget{Target: names.Target{Name: "hook", Kind: names.Webhook, URL: "https://example.org", Secret: "hush"}}},
		names.Command{Bucket: photos, CreateBucket: &names.CreateBucket{Region: "eu", Created: time.Unix(1, 0)}},
		names.Command{Bucket: photos, Grant: &names.Grant{Key: "bob", Right: rights.Read}},
		names.Command{Bucket: photos, UpdateBucket: everySetting()},
	))
	sum, err := a.session.AddMetadata(ctx, func(w io.Writer) error { return names.Export(rows.Snapshot(), s3backup.NewMetadataEncoder(w).Encode) })
	a.must(err)

	for _, opt := range []ObjectOptions{{}, {Overwrite: true}} { // the first adds what a bucket lacks, and the second replaces all
		store := newStore(namestest.New(), encrypt)
		selection := &ObjectSelection{Keys: keys, dir: a.session.Dir, run: backup.Run{Metadata: &backup.Metadata{Store: "another", Sum: sum}}}
		r := &objectRestore{store: patientStore{store}, selection: selection, opt: opt}
		a.must(r.restoreAll(ctx, &names.Summary{Store: namestest.StoreID}, newObjectWriter(r.store, selection, opt, time.Time{})))
		if !r.report.IsComplete() || r.report.OtherSettings != nil {
			t.Errorf("the report is %+v", r.report)
		}
		restored := photosIn(store)
		for i, field := range reflect.VisibleFields(saved.Type()) {
			switch want, got := saved.Field(i), restored.Field(i); {
			case slices.Contains(madeAnew, field.Name):
			case want.IsZero():
				t.Errorf("the saved bucket lacks %s: everySetting must set it, and the names must store and load it", field.Name)
			case !reflect.DeepEqual(got.Interface(), want.Interface()):
				t.Errorf("with Overwrite %t, %s came back as %+v, and not as %+v", opt.Overwrite, field.Name, got, want)
			}
		}
	}
}
