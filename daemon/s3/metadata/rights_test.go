package metadata_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func grant(key string, right rights.Right) metadata.Command {
	return metadata.Command{Caller: admin, Bucket: photos, Grant: &metadata.Grant{Key: key, Right: right}}
}

// permitted returns the groups of operations that a caller may carry out on the object "k".
func permitted(l *lab, who metadata.Caller) string {
	upload, content := l.largeUpload("k", 1), l.object("k").Parts[0].Content
	type group struct {
		name       string
		operations []any
	}
	var allowed []string
	for _, g := range []group{
		{"get", []any{metadata.Query{GetObject: &metadata.GetObject{Key: "k"}}}},
		{"inspect", []any{metadata.Query{GetObject: &metadata.GetObject{Key: "k", Action: policy.GetObjectACL}}}},
		{"list", []any{
			metadata.Query{ListObjects: &metadata.Page{}}, metadata.Query{ListUploads: &metadata.ListUploads{}},
			metadata.Query{GetBucket: new(policy.ListBucket)}, metadata.Query{GetObject: &metadata.GetObject{Key: "missing"}}}},
		{"write", []any{
			l.put("k", l.content(1)), l.delete("k"), l.putPart(upload.Upload, 1, l.content(1)), l.complete(upload),
			metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k"}}, metadata.Command{AbortUpload: &upload.Upload},
			metadata.Query{GetUpload: &upload.Upload}, metadata.Query{ListParts: &metadata.ListParts{Upload: upload.Upload}}, metadata.Query{Precheck: &metadata.Precheck{Action: policy.PutObject}}}},
		{"copy", []any{metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", Meta: &metadata.Meta{}, IfContent: content}}}},
		{"publish", []any{
			metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", ACL: new(rights.PublicRead)}},
			metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", Tags: new([]metadata.Pair)}}}},
		{"own", []any{metadata.Command{UpdateBucket: &metadata.UpdateBucket{ACL: new(rights.Private)}}, metadata.Command{DeleteBucket: none}, metadata.Query{GetBucket: new(policy.GetBucketACL)}}},
		{"admin", []any{
			metadata.Command{UpdateBucket: &metadata.UpdateBucket{Owner: new("")}}, metadata.Command{CreateBucket: &metadata.CreateBucket{Owner: "owner"}},
			metadata.Command{PutKey: &metadata.PutKey{}}, metadata.Command{DeleteKey: new("")}, grant("owner", rights.Own),
			metadata.Command{RestoreObject: &metadata.RestoreObject{}}, hold(metadata.Hold{}), collected(), noteCeiling(1),
			metadata.Command{Recovered: &metadata.Recovered{}}, metadata.Command{ResumeSweep: none},
			metadata.Query{ListKeys: none}, metadata.Query{Summary: none}, metadata.Query{Garbage: &metadata.GarbagePage{}},
			metadata.Query{Unreferenced: &metadata.Unreferenced{}}, metadata.Query{BlobRows: &metadata.BlobRows{}}}},
	} {
		var verdicts []bool
		for _, operation := range g.operations {
			verdicts = append(verdicts, s3error.CodeOf(attempt(*l, who, operation)) != s3error.AccessDenied)
		}
		if slices.Contains(verdicts, !verdicts[0]) {
			l.t.Fatalf("the operations of %q differ: %v", g.name, verdicts)
		}
		if verdicts[0] {
			allowed = append(allowed, g.name)
		}
	}
	return strings.Join(allowed, " ")
}

// attempt runs a command or a query on a copy of the table.
func attempt(l lab, who metadata.Caller, operation any) (err error) {
	switch o := operation.(type) {
	case metadata.Command:
		o.Caller, o.Bucket, l.table = who, photos, l.table.Clone()
		_, err = l.do(o)
	case metadata.Query:
		o.Caller, o.Bucket = who, photos
		_, err = metadata.Ask(l.table, o)
	}
	return err
}

func TestWhoMayDoWhat(t *testing.T) {
	for _, c := range []struct {
		who            string
		bucket, object rights.ACL
		want           string
	}{
		{"admin", "", "", "get inspect list write copy publish own admin"},
		{"owner", "", "", "get inspect list write copy publish own"},
		{"own", "", "", "get inspect list write copy publish own"},
		{"write", "", "", "get inspect list write copy publish"},
		{"read", "", "", "get inspect list"},
		{"read", rights.PublicReadWrite, "", "get inspect list write copy"},
		{"none", "", "", ""},
		{"none", rights.AuthenticatedRead, "", "list"},
		{"none", "", rights.AuthenticatedRead, "get"},
		{"anonymous", "", "", ""},
		{"anonymous", rights.AuthenticatedRead, rights.AuthenticatedRead, ""},
		{"anonymous", rights.PublicRead, "", "list"},
		{"anonymous", "", rights.PublicRead, "get"},
		{"anonymous", "", rights.PublicReadWrite, "get"},
		{"anonymous", rights.PublicReadWrite, "", "list write"},
		{"anonymous", rights.PublicReadWrite, rights.PublicRead, "get list write copy"},
	} {
		t.Run(fmt.Sprintf("%s,%s,%s", c.who, c.bucket, c.object), func(t *testing.T) {
			l := newLab(t)
			callers := map[string]metadata.Caller{"admin": admin, "owner": l.owner}
			for right := range rights.Own + 1 {
				callers[right.String()] = l.addKey(right.String())
				l.must(grant(right.String(), right))
			}
			l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{ACL: &c.bucket}}))
			l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: metadata.Meta{ACL: c.object}}}))
			equal(t, permitted(l, callers[c.who]), c.want)
		})
	}
}

func TestAnonymousCallersDoNotOwnABucketWithoutOwner(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content()))
	l.must(metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Owner: new("")}})
	former := l.owner
	l.owner = admin
	equal(t, permitted(l, metadata.Caller{}), "")
	equal(t, permitted(l, former), "")
}

func TestRevokingIsImmediate(t *testing.T) {
	l := newLab(t)
	replace := func(key metadata.Key) metadata.Command {
		return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key, Replace: true}}
	}
	expect := func(code s3error.Code, who metadata.Caller) {
		t.Helper()
		wantCode(t, attempt(*l, who, l.delete("k")), code)
		wantCode(t, attempt(*l, who, metadata.Query{ListObjects: &metadata.Page{}}), code)
	}
	l.must(replace(metadata.Key{Name: "owner", Secret: "secret"}))
	expect("", l.owner)
	l.expect(s3error.AccessDenied, metadata.Command{Caller: l.owner, Bucket: metadata.BucketRef{Name: "new"}, CreateBucket: &metadata.CreateBucket{}})

	l.must(replace(metadata.Key{Name: "owner", Secret: "another"}))
	expect(s3error.InvalidAccessKeyID, l.owner)
	l.must(replace(metadata.Key{Name: "owner", AccessKey: "AKnew"}))
	wantCode(t, attempt(*l, metadata.Caller{}, metadata.Query{Secret: new("AKowner")}), s3error.InvalidAccessKeyID)
	key := l.ask(metadata.Query{Secret: new("AKnew")}).Key
	equal(t, key.Secret, "another")
	rotated := metadata.Caller{AccessKey: "AKnew", Serial: key.Serial}
	expect("", rotated)

	l.must(metadata.Command{Caller: admin, DeleteKey: new("owner")})
	expect(s3error.InvalidAccessKeyID, rotated)
	expect(s3error.AccessDenied, l.addKey("owner"))
	expect(s3error.InvalidAccessKeyID, l.owner)
}

func TestKeysAreUniqueAndListedWithoutSecrets(t *testing.T) {
	l := newLab(t)
	for _, c := range []metadata.PutKey{
		{Key: metadata.Key{Name: "owner", AccessKey: "AK2", Secret: "s"}},
		{Key: metadata.Key{Name: "second", AccessKey: "AKowner", Secret: "s"}, Replace: true},
	} {
		l.expect(s3error.EntityAlreadyExists, metadata.Command{Caller: admin, PutKey: &c})
	}
	l.expect(s3error.NoSuchEntity, metadata.Command{Caller: admin, DeleteKey: new("second")})
	l.expect(s3error.NoSuchEntity, grant("second", rights.Read))
	l.expect(s3error.InvalidRequest, grant("owner", rights.Read))
	equal(t, l.ask(metadata.Query{ListKeys: none}).Keys, []metadata.Key{{Name: "owner", AccessKey: "AKowner", Serial: l.owner.Serial, MayCreate: true, Created: epoch}})
}
