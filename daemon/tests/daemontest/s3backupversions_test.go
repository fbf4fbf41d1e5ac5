package daemontest_test

import (
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

func (h *s3BackupHost) update(bucket string, c metadata.UpdateBucket) {
	h.t.Helper()
	h.do(metadata.Command{Bucket: metadata.BucketRef{Name: bucket}, UpdateBucket: &c})
}

func (h *s3BackupHost) bucket(name string) *metadata.Bucket {
	return h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: name}, GetBucket: new(policy.GetBucketACL)}).Bucket
}

// putVersions writes a key several times, a second apart. "" deletes it.
func (h *s3BackupHost) putVersions(target string, bodies ...string) {
	for _, body := range bodies {
		time.Sleep(time.Second)
		if body == "" {
			h.s3("DELETE", target, "")
		} else {
			h.s3("PUT", target, body)
		}
	}
}

func (h *s3BackupHost) wantVersions(bucket, prefix string, want int) {
	h.t.Helper()
	if got := h.versions(bucket, prefix); len(got) != want {
		h.t.Errorf("%s/%s has %d versions, want %d: %+v", bucket, prefix, len(got), want, got)
	}
}

// fillVersions stores versions of every kind, and then settings that would refuse or change them.
func (h *s3BackupHost) fillVersions() {
	h.putVersions("/photos/a", "before versioning")
	h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
	h.putVersions("/photos/a", "one", "", "two")
	h.putVersions("/photos/deleted", "gone", "")
	h.putVersions("/photos/null", "below")
	for _, part := range []string{"first", "second", strings.Repeat("x", 2<<20)} {
		h.putInParts("/photos/parts", part)
	}
	h.putVersions("/photos/parts", "on top")
	h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningSuspended)})
	h.putVersions("/photos/null", "above")
	h.putVersions("/photos/null-marker", "replaced", "")

	h.s3("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	h.putVersions("/vault/a", "free")
	for _, mode := range []string{"COMPLIANCE", "GOVERNANCE"} {
		h.s3("PUT", "/vault/a", mode, "X-Amz-Object-Lock-Mode", mode, "X-Amz-Object-Lock-Retain-Until-Date", time.Now().AddDate(1, 0, 0).UTC().Format(time.RFC3339))
	}
	h.s3("PUT", "/vault/held", "held", "X-Amz-Object-Lock-Legal-Hold", "ON")
	h.s3("PUT", "/vault/public", "public", "X-Amz-Acl", "public-read")
	h.c.AddS3Key("auditor")
	h.update("vault", metadata.UpdateBucket{
		Lock: &metadata.BucketLock{Mode: metadata.Compliance, Days: 7}, Quota: &metadata.Quota{Bytes: 1, Objects: 1},
		Policy: new(`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::vault/*"},` +
			`{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam:::user/auditor"},"Action":"s3:ListBucket","Resource":"arn:aws:s3:::vault"},` +
			`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::vault/public"}]}`),
	})
	h.update("vault", metadata.UpdateBucket{Ownership: new(rights.BucketOwnerPreferred), PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{BlockPublicACLs: true, BlockPublicPolicy: true}}})
	h.update("photos", metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "markers", ExpireMarkers: true, Prefix: "deleted"}, {ID: "old", OldVersionDays: 30}}})
	h.do(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "app", MayCreate: true, RequestLimit: 10_000}, Replace: true}})
}

func TestVersionsLocksAndSettingsReturnIntoANewCluster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.fillVersions()
		want := h.state()
		h.run(0, h.backupLine(), "of S3: 6 objects and 12 old versions or delete markers")
		if out := h.run(0, "ls s3://photos --backup /b"); strings.Count(out, "\n") != 3 {
			t.Errorf("ls has printed %q", out)
		}
		for key, want := range map[string]string{"a": "two", "deleted": "gone"} {
			if got := h.run(0, "restore /b s3://photos/"+key+" -o -"); got != want {
				t.Errorf("-o has written %q, want %q", got, want)
			}
		}
		h.run(1, "restore /b s3://photos/null-marker -o -", "only delete markers")

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "--dry-run", "would restore 6 objects and 12 old versions", "lifecycle rules delete restored objects", "--no-lifecycle")
		h.wantState("")
		if exit, said := h.runUntil("restore /b --master "+h.c.MasterList(), 1<<20, func(interrupt func()) { interrupt() }); exit == 0 {
			t.Fatalf("the restore was not interrupted: %s", said)
		}
		if rules := h.bucket("photos").Lifecycle; len(rules) != 1 || !rules[0].Disabled {
			t.Errorf("during the restore the bucket has the rules %+v", rules)
		}
		h.restore(0, "")
		h.wantState(want)
		said := h.restore(0, "s3:// --overwrite", "restored 0 objects,", "already: 6 objects and 12 old versions")
		if strings.Contains(said, "--no-lifecycle") {
			t.Errorf("a restore that has changed nothing warns of lifecycle rules: %s", said)
		}
		h.wantState(want)

		// A key that is left out is missing from the policy, until it returns.
		h.do(metadata.Command{DeleteKey: new("auditor")})
		if out := h.restore(0, "s3://vault", "with their rights: auditor"); strings.Contains(out, "and stay") {
			t.Errorf("the settings differ: %s", out)
		}
		h.restore(0, "s3://vault --keys")
		h.wantState(want)

		// Rules that were deleted on purpose stay deleted.
		h.update("photos", metadata.UpdateBucket{Lifecycle: new([]s3rules.LifecycleRule)})
		h.restore(0, "s3://photos", "and stay: photos")
		h.restore(0, "s3://photos --overwrite --no-lifecycle")
		if rules := h.bucket("photos").Lifecycle; rules != nil {
			t.Errorf("the bucket has the rules %+v", rules)
		}

		// The metadata is given up, and a backup of the empty store is made.
		n := h.node()
		n.Stop()
		typeRecover(t, n, "--names --empty-names --yes", 0)
		n.Start()
		h.c.AwaitMetadata()
		h.backUp()
		h.restore(0, "", "restored 0 objects", "weedd restore /b s3:// --at 1")

		// The bytes of old versions are checked too.
		h.damage("/b/volumes/", func(b []byte) {
			if i := strings.Index(string(b), "before versioning"); i >= 0 {
				b[i] ^= 1
			}
		})
		h.run(3, "backup check /b", "s3://photos/a?versionId=null")
	})
}

func TestARestoredMarkerHidesNoObjectUnlessThatIsAskedFor(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
		h.putVersions("/photos/a", "brought back", "")
		h.putVersions("/photos/b", "old", "")
		h.backUp()
		for _, key := range []string{"a", "b"} {
			h.s3("DELETE", versionPath("photos", h.versions("photos", key)[0]), "")
		}
		h.putVersions("/photos/b", "new")
		h.restore(3, "s3://photos", "left alone: 1 object (s3://photos/a)")
		h.wantObject("/photos/a", "brought back")
		h.wantVersions("photos", "b", 3)
		h.restore(0, "s3://photos --overwrite")
		h.wantVersions("photos", "a", 2)
	})
}

func TestARestoreIntoALiveBucketOnlyAddsVersions(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.putVersions("/photos/a", "before versioning")
		h.backUp()
		h.putVersions("/photos/a", "null")
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}})
		h.putVersions("/photos/a", "one", "", "two")
		h.putVersions("/photos/b", "b")
		setLock := func(o metadata.Object, hold bool, days int) {
			until := metadata.Retention{Mode: metadata.Governance, Until: o.Modified.AddDate(0, 0, days)}
			h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, UpdateObject: &metadata.UpdateObject{Key: o.Key, Version: o.Version, LegalHold: &hold, Retention: &until, BypassGovernance: true}})
		}
		a, b := h.versions("photos", "a"), h.versions("photos", "b")[0]
		setLock(a[3], false, 1)
		setLock(b, true, 2)
		want := h.state()
		h.backUp()

		for _, o := range a[1:3] {
			h.s3("DELETE", versionPath("photos", o), "")
		}
		h.restore(0, "s3://photos/a", "restored 0 objects and 2 old versions")
		h.wantState(want)

		// A lock that was lifted returns, and one that has grown stays.
		setLock(b, false, 1)
		h.restore(0, "s3://photos/b --overwrite", "restored 1 object")
		h.wantState(want)
		setLock(a[3], true, 3)
		locked := h.state()
		h.restore(0, "s3://photos --overwrite", "restored 0 objects")
		h.wantState(locked)

		h.s3("DELETE", versionPath("photos", a[0]), "")
		h.restore(0, "s3://photos/a", "restored 1 object,")
		h.wantObject("/photos/a", "two")

		// Newer versions and markers stay, also below the copies that --overwrite adds.
		h.putVersions("/photos/a", "three")
		h.putVersions("/photos/b", "")
		h.backUp()
		h.restore(3, "s3://photos/b", "from backup 2", "left alone: 1 object (s3://photos/b)")
		h.restore(3, "s3://photos --at 2", "left alone: 2 objects")
		h.restore(0, "s3://photos --at 2 --overwrite --dry-run", "would restore 2 objects")
		h.restore(0, "s3://photos --at 2 --overwrite", "restored 2 objects")
		h.restore(0, "s3://photos --at 2 --overwrite", "restored 0 objects")
		h.wantObject("/photos/a", "two")
		h.wantObject("/photos/b", "b")
		h.wantVersions("photos", "", 9)

		// The object from before versioning does not replace the null version.
		h.restore(3, "s3://photos --at 1", "left alone: 1 object")
		h.restore(0, "s3://photos --at 1 --overwrite", "restored 1 object")
		h.restore(0, "s3://photos --at 1 --overwrite", "restored 0 objects")
		h.wantObject("/photos/a", "before versioning")
		h.wantObject("/photos/a?versionId=null", "null")
		h.wantVersions("photos", "a", 7)

		// A bucket in use gets no object lock unless that is asked for.
		h.rebuild(s3BackupSettings)
		h.key = h.c.AddS3Key("app")
		h.s3("PUT", "/photos", "")
		h.restore(0, "s3://photos --at 1")
		h.restore(3, "s3://photos --at 2", "lacks the backup's object lock")
		h.wantVersions("photos", "", 1)
		h.restore(3, "s3://photos --at 2 --overwrite", "restored 2 objects and 2 old versions", "a?versionId=null: the bucket has another null version")
	})
}
