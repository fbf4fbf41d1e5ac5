package metadata_test

import (
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

func declaredKey(accessKey, secret string) metadata.Command {
	return metadata.Command{Caller: admin, DeclareKey: &metadata.Key{Name: "declared", AccessKey: accessKey, Secret: secret, AllBuckets: rights.Own}}
}

func (l *lab) secretOf(accessKey string) string {
	answer, err := metadata.Ask(l.table, metadata.Query{Secret: &accessKey})
	if err != nil {
		return ""
	}
	return answer.Key.Secret
}

func TestAKeyIsDeclaredOnceForEachSecret(t *testing.T) {
	l := newLab(t)
	equal(t, l.must(declaredKey("root", "one")).Declared, "declared")
	equal(t, l.must(declaredKey("root", "two")).Declared, "declared")
	equal(t, l.must(declaredKey("root", "one")).Declared, "") // a master with the older configuration restarts
	equal(t, l.secretOf("root"), "two")

	l.must(metadata.Command{Caller: admin, DeleteKey: new("declared")})
	l.must(declaredKey("root", "two"))
	equal(t, l.secretOf("root"), "")

	l.must(declaredKey("root", "three"))
	l.must(declaredKey("other", "three"))
	equal(t, []string{l.secretOf("root"), l.secretOf("other")}, []string{"", "three"})

	l.expect(s3error.InvalidArgument, declaredKey("other", ""))
	stranger := declaredKey("mine", "mine")
	stranger.Caller = l.owner
	l.expect(s3error.AccessDenied, stranger)
	equal(t, len(l.ask(metadata.Query{Marks: none}).Marks), 4)
}

func TestADeclarationAdoptsTheKeyThatHasItsAccessKey(t *testing.T) {
	l := newLab(t)
	equal(t, l.must(declaredKey(l.owner.AccessKey, "new")).Declared, "owner")
	equal(t, l.ask(metadata.Query{GetKey: new("owner")}).Key.AllBuckets, rights.None)

	l.must(metadata.Command{Caller: admin, DeclareBucket: &metadata.DeclareBucket{Name: "logs", AccessKey: l.owner.AccessKey}})
	equal(t, l.ask(metadata.Query{GetKey: new("owner")}).Rights["logs"], rights.Own)
}

func TestABucketIsDeclaredOnce(t *testing.T) {
	l := newLab(t)
	declare := func(name, policy string) metadata.Command {
		return metadata.Command{Caller: admin, DeclareBucket: &metadata.DeclareBucket{Name: name, Policy: policy}}
	}
	const open = `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`
	equal(t, l.must(declare("photos", open)).Declared, "")
	equal(t, l.ask(metadata.Query{GetBucket: new(policy.GetBucketPolicy)}).Bucket.Policy, "")

	l.expect(s3error.MalformedPolicy, declare("logs", "{"))
	equal(t, l.must(declare("logs", "")).Declared, "logs")
	for _, name := range []string{"logs", "photos"} {
		l.must(metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: name}, DeleteBucket: none})
		l.must(declare(name, ""))
	}
	equal(t, l.summary().Buckets, 0)
}

const keepsObjects = `{"Statement":[{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}]}`

// namedKey declares a key that may write photos, but delete nothing.
func namedKey(name, accessKey, secret string) metadata.Command {
	return metadata.Command{Caller: admin, DeclareKey: &metadata.Key{Name: name, AccessKey: accessKey, Secret: secret, Admin: true}, DeclaredAccess: metadata.DeclaredAccess{
		ByName: true, Rights: map[string]rights.Right{"photos": rights.Write, "removed": rights.Read}, Policies: []metadata.KeyPolicy{{Name: "keep", Text: keepsObjects}},
	}}
}

func TestADeclaredKeyGetsItsRightsAndPoliciesTogetherOrNotAtAll(t *testing.T) {
	l := newLab(t)
	badPolicy, badRight := namedKey("app", "APP", "one"), namedKey("app", "APP", "one")
	badPolicy.DeclaredAccess.Policies[0].Text = "{"
	badRight.DeclaredAccess.Rights["photos"] = rights.Own + 1
	l.expect(s3error.MalformedPolicy, badPolicy)
	l.expect(s3error.InvalidArgument, badRight)
	l.expect(s3error.EntityAlreadyExists, namedKey("app", l.owner.AccessKey, "one"))
	equal(t, l.secretOf("APP"), "")

	l.must(namedKey("app", "APP", "one"))
	got := l.ask(metadata.Query{GetKey: new("app")})
	equal(t, got.Key.Admin, true)
	equal(t, got.Rights, map[string]rights.Right{"photos": rights.Write})
	equal(t, got.Policies, []metadata.KeyPolicy{{Name: "keep", Text: keepsObjects}})
}

func TestAKeyThatExistsGetsOnlyTheDeclaredSecret(t *testing.T) {
	l := newLab(t)
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "app", AccessKey: "HIDDEN", Secret: "zero", Hidden: true}}})
	l.must(metadata.Command{Caller: admin, AddAccessKey: &metadata.AddAccessKey{Key: "app", AccessKey: metadata.AccessKey{ID: "SECOND", Secret: "zero"}}})
	l.must(namedKey("app", "FIRST", "one"))
	l.must(namedKey("app", "SECOND", "two"))
	equal(t, []string{l.secretOf("FIRST"), l.secretOf("SECOND")}, []string{"one", "two"})
	got := l.ask(metadata.Query{GetKey: new("app")})
	equal(t, []bool{got.Key.Admin, got.Key.Hidden}, []bool{false, false})
	equal(t, len(got.Rights)+len(got.Policies), 0)
}

func TestOnlyWhatIsNewInADeclarationNeedsVersion5(t *testing.T) {
	adminKey, plainKey := declaredKey("root", "one"), namedKey("app", "APP", "one")
	adminKey.DeclareKey.Admin, plainKey.DeclareKey.Admin = true, false
	for version, commands := range map[uint8][]metadata.Command{
		4: {declaredKey("root", "one"), {DeclareBucket: &metadata.DeclareBucket{Name: "logs", Policy: "{}", AccessKey: "root"}}},
		5: {adminKey, plainKey, {DeclareBucket: &metadata.DeclareBucket{Versioning: true}}, {DeclareBucket: &metadata.DeclareBucket{CORS: make([]s3rules.CORSRule, 1)}}},
	} {
		for _, c := range commands {
			equal(t, c.Version(), version)
		}
	}
}
