package metadata_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// statement allows or denies a principal an action on a resource, which follows the bucket's name.
func statement(effect, principal, act, resource string, condition ...string) string {
	return fmt.Sprintf(`{"Effect": %q, "Principal": {"AWS": %q}, "Action": "s3:%s", "Resource": "arn:aws:s3:::photos%s", "Condition": {%s}}`,
		effect, principal, act, resource, strings.Join(condition, ","))
}

func policyOf(statements ...string) *string {
	if len(statements) == 0 {
		return nil
	}
	return new(`{"Statement": [` + strings.Join(statements, ",") + `]}`)
}

func (l *lab) putPolicy(statements ...string) metadata.Command {
	return l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: policyOf(statements...)}})
}

func (l *lab) policyText() string {
	return l.ask(metadata.Query{GetBucket: new(policy.GetBucketPolicy)}).Bucket.Policy
}

// operationFor returns a real command or query that needs an action, on the object "k".
func operationFor(act policy.Action, cannedACL string) any {
	switch act {
	case policy.GetObject, policy.GetObjectTagging:
		return metadata.Query{GetObject: &metadata.GetObject{Key: "k", Action: act}}
	case policy.ListBucket:
		return metadata.Query{ListObjects: &metadata.Page{Prefix: "k"}}
	case policy.PutObject:
		return metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: metadata.Meta{ACL: rights.ACL(cannedACL)}}}
	case policy.PutBucketPolicy:
		return metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: policyOf(statement("Deny", "*", "*", "*"))}}
	case policy.DeleteBucketPolicy:
		return metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: new("")}}
	case policy.DeleteBucket:
		return metadata.Command{DeleteBucket: none}
	}
	return metadata.Query{GetBucket: &act}
}

// Rule N14. Each row is checked twice: by the real operation, and by its explanation.
func TestOneFunctionDecidesWhoMayDoWhat(t *testing.T) {
	type block = rights.PublicAccessBlock
	allowAll, denyAll := statement("Allow", "*", "*", "*"), statement("Deny", "*", "*", "*")
	allowStranger := statement("Allow", "stranger", "GetObject", "/k")
	for _, c := range []struct {
		who       string // "" is anonymous
		action    policy.Action
		cannedACL string
		policy    []string
		acl       rights.ACL // of the bucket and the object
		block     block
		ownership rights.Ownership
		allowed   bool
		reason    string
	}{
		{who: "reader", action: policy.GetObject, allowed: true, reason: "has the right read"},
		{who: "reader", action: policy.PutObject, reason: "the action needs write; no ACL allows it, and the bucket has no policy"},
		{who: "reader", action: policy.PutObject, policy: []string{statement("Allow", "reader", "PutObject", "/*")}, allowed: true, reason: "statement 1 of"},
		{who: "stranger", action: policy.GetObject, policy: []string{allowStranger}, allowed: true, reason: "statement 1 of"},
		{who: "stranger", action: policy.GetObjectTagging, policy: []string{allowStranger}, reason: "neither an ACL nor a statement"},
		{action: policy.GetObject, policy: []string{allowStranger}, reason: "needs a key with the right read"},
		{action: policy.GetObject, acl: rights.PublicRead, allowed: true, reason: "the object's ACL public-read allows"},

		// A denial beats an allowance, an ACL, a right and ownership.
		{who: "stranger", action: policy.GetObject, policy: []string{allowAll, denyAll, allowStranger}, reason: "statement 2 of the bucket's policy denies"},
		{action: policy.ListBucket, policy: []string{denyAll}, acl: rights.PublicRead, reason: "denies"},
		{who: "reader", action: policy.GetObject, policy: []string{denyAll}, reason: "denies"},
		{who: "owner", action: policy.DeleteBucket, policy: []string{denyAll}, reason: "denies"},
		{who: "owner", action: policy.GetObject, policy: []string{statement("Deny", "*", "*", "/other")}, allowed: true, reason: "has the right own"},

		// The policy itself.
		{who: "owner", action: policy.GetBucketPolicy, policy: []string{denyAll}, allowed: true, reason: "owns the bucket"},
		{who: "owner", action: policy.PutBucketPolicy, policy: []string{denyAll}, allowed: true, reason: "owns the bucket"},
		{who: "owner", action: policy.DeleteBucketPolicy, policy: []string{denyAll}, allowed: true, reason: "owns the bucket"},
		{who: "stranger", action: policy.PutBucketPolicy, policy: []string{allowAll}, allowed: true, reason: "allows"},
		{action: policy.PutBucketPolicy, policy: []string{allowAll}, reason: "must be signed"},

		// Conditions see the request and the object.
		{action: policy.GetObject, policy: []string{statement("Allow", "*", "*", "*", `"IpAddress": {"aws:SourceIp": "192.0.2.7"}`, `"Bool": {"aws:SecureTransport": true}`)}, allowed: true},
		{action: policy.GetObject, policy: []string{statement("Allow", "*", "*", "*", `"NotIpAddress": {"aws:SourceIp": "192.0.2.7"}`)}},
		{action: policy.GetObject, policy: []string{statement("Allow", "*", "*", "*", `"StringEquals": {"s3:ExistingObjectTag/kind": "cat"}`)}, allowed: true},
		{action: policy.ListBucket, policy: []string{statement("Allow", "*", "*", "", `"StringEquals": {"s3:prefix": "k"}`)}, allowed: true},
		{who: "owner", action: policy.PutObject, cannedACL: "public-read", policy: []string{statement("Deny", "*", "*", "*", `"StringLike": {"s3:x-amz-acl": "public*"}`)}},

		// Blocks.
		{who: "owner", action: policy.PutObject, cannedACL: "public-read", block: block{BlockPublicACLs: true}, reason: "BlockPublicAcls"},
		{action: policy.GetObject, acl: rights.PublicRead, block: block{BlockPublicACLs: true, RestrictPublicBuckets: true}, allowed: true},
		{action: policy.GetObject, acl: rights.PublicRead, block: block{IgnorePublicACLs: true}, reason: "IgnorePublicAcls"},
		{action: policy.PutObject, acl: rights.PublicReadWrite, block: block{IgnorePublicACLs: true}, reason: "the bucket's ACL public-read-write would"},
		{action: policy.GetObject, acl: rights.PublicRead, ownership: rights.BucketOwnerEnforced, reason: "BucketOwnerEnforced"},
		{action: policy.GetObject, policy: []string{allowAll}, block: block{IgnorePublicACLs: true, BlockPublicPolicy: true}, allowed: true},
		{who: "stranger", action: policy.GetObject, policy: []string{allowStranger, allowAll}, block: block{RestrictPublicBuckets: true}, reason: "RestrictPublicBuckets"},
		{who: "stranger", action: policy.GetObject, policy: []string{allowStranger}, block: block{RestrictPublicBuckets: true}, allowed: true},
		{who: "reader", action: policy.GetObject, policy: []string{allowAll}, block: block{RestrictPublicBuckets: true}, allowed: true, reason: "has the right read"},
	} {
		l := newLab(t)
		callers := map[string]metadata.Caller{"owner": l.owner, "reader": l.addKey("reader"), "stranger": l.addKey("stranger")}
		l.must(grant("reader", rights.Read))
		l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: metadata.Meta{ACL: c.acl, Tags: []metadata.Pair{{Name: "kind", Value: "cat"}}}}}))
		update := metadata.UpdateBucket{Policy: policyOf(c.policy...), PublicAccess: &metadata.PublicAccessChange{Block: &c.block}, Ownership: &c.ownership}
		if c.ownership == "" {
			update.ACL = &c.acl
		}
		l.must(metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &update})

		who, operation := callers[c.who], operationFor(c.action, c.cannedACL)
		who.Address, who.TLS = "192.0.2.7", true
		question := metadata.Explain{KeyName: c.who, Action: c.action, Address: who.Address, TLS: true, CannedACL: c.cannedACL, Page: metadata.Page{Prefix: "k"}}
		if c.action.OnObject() {
			question.Key = "k"
		}
		err, e := attempt(*l, who, operation), l.ask(metadata.Query{Explain: &question}).Explanation
		if c.allowed && err != nil || !c.allowed && s3error.CodeOf(err) != s3error.AccessDenied || e.Allowed != c.allowed || !strings.Contains(e.Reason, c.reason) {
			t.Errorf("%+v\ngot %v, explained as %+v", c, err, e)
		}
		if err := attempt(*l, admin, operation); s3error.CodeOf(err) == s3error.AccessDenied {
			t.Errorf("%+v\nbinds an admin: %v", c, err)
		}
		wantCode(t, attempt(*l, l.owner, metadata.Query{Explain: &question}), s3error.AccessDenied)
	}
}

func TestAPolicyDecidesEachKeyOfADeletion(t *testing.T) {
	l := newLab(t)
	for _, key := range []string{"kept/a", "b"} {
		l.must(l.put(key, l.content(1)))
	}
	l.must(l.putPolicy(statement("Deny", "*", "DeleteObject", "/kept/*")))
	c := l.delete("kept/a", "b", "kept/missing")
	c.DeleteObjects.Objects = append(c.DeleteObjects.Objects, metadata.Deletion{Key: "kept/a", Version: metadata.NullVersion})
	var refused []string
	for _, key := range l.must(c).Refused {
		refused = append(refused, fmt.Sprint(key.Index, key.Code))
	}
	equal(t, refused, []string{"0AccessDenied", "2AccessDenied", "3AccessDenied"})
	equal(t, l.summary().Usage.Objects, 1)
}

func TestVersionsAndLocksHaveActionsOfTheirOwn(t *testing.T) {
	l := newLab(t)
	app := l.addKey("app")
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{Mode: metadata.Governance, Days: 1}}}))
	version := l.must(l.put("k", l.content(1))).Object.Version
	l.must(l.putPolicy(statement("Allow", "app", "GetObject", "/*"), statement("Allow", "app", "DeleteObjectVersion", "/*")))

	wantCode(t, attempt(*l, app, metadata.Query{GetObject: &metadata.GetObject{Key: "k", Version: version}}), s3error.AccessDenied)
	answer, err := metadata.Ask(l.table, metadata.Query{Caller: app, Bucket: photos, GetObject: &metadata.GetObject{Key: "k"}})
	wantCode(t, err, "")
	equal(t, answer.Object.Meta.Lock, metadata.Lock{})

	remove := metadata.Command{Caller: app, Bucket: photos, DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "k", Version: version}}, BypassGovernance: true}}
	equal(t, len(l.must(remove).Refused), 1)
	l.must(l.putPolicy(statement("Allow", "app", "Bypass*", "/k"), statement("Allow", "app", "DeleteObjectVersion", "/*")))
	equal(t, len(l.must(remove).Refused), 0)
}

func TestALaterKeyOfTheSameNameInheritsNothingFromAPolicy(t *testing.T) {
	l := newLab(t)
	list := metadata.Query{ListObjects: &metadata.Page{}}
	app, other := l.addKey("app"), l.addKey("other")
	named := []string{statement("Allow", "arn:aws:iam:::user/app", "*", ""), statement("Allow", "other", "*", "")}
	deleted := *policyOf(statement("Allow", "deleted:app", "*", ""), named[1])
	l.must(l.putPolicy(named...))
	wantCode(t, attempt(*l, app, list), "")

	l.must(metadata.Command{Caller: admin, DeleteKey: new("app")})
	equal(t, l.policyText(), deleted)
	l.verify()
	l.expect(s3error.MalformedPolicy, l.putPolicy(named...))
	l.must(metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: policyOf(named...)}}) // as a restore does
	equal(t, l.policyText(), deleted)

	wantCode(t, attempt(*l, l.addKey("app"), list), s3error.AccessDenied)
	wantCode(t, attempt(*l, other, list), "")
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: &deleted}}))
	l.must(l.inPhotos(metadata.Command{DeleteBucket: none})) // Verify would find rows that stay
}

func TestARefusedPolicyChangesNothing(t *testing.T) {
	l := newLab(t)
	private := statement("Allow", "owner", "*", "")
	l.must(l.putPolicy(private))
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{BlockPublicPolicy: true}}}}))
	l.expect(s3error.AccessDenied, l.putPolicy(statement("Allow", "*", "GetObject", "/*")))
	l.expect(s3error.MalformedPolicy, l.putPolicy(private+strings.Repeat(" ", 20<<10)))
	l.expect(s3error.MalformedPolicy, l.putPolicy("{}"))
	equal(t, l.policyText(), *policyOf(private))
}

func TestARefusalTellsAStrangerNothingOfAnObject(t *testing.T) {
	l := newLab(t)
	stranger := l.addKey("stranger")
	l.must(l.put("stored", l.content(1)))
	for _, policy := range []*string{new(""), policyOf(statement("Deny", "*", "*", "/*"))} {
		l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Policy: policy}}))
		for _, operation := range []func(key string) any{
			func(key string) any { return metadata.Query{GetObject: &metadata.GetObject{Key: key}} },
			func(key string) any {
				return metadata.Command{UpdateObject: &metadata.UpdateObject{Key: key, ACL: new(rights.PublicRead)}}
			},
			func(key string) any {
				return metadata.Command{UpdateObject: &metadata.UpdateObject{Key: key, Meta: &metadata.Meta{}}}
			},
		} {
			for _, who := range []metadata.Caller{stranger, {}} {
				stored, missing := attempt(*l, who, operation("stored")), attempt(*l, who, operation("missing"))
				wantCode(t, stored, s3error.AccessDenied)
				equal(t, stored, missing)
			}
		}
	}
}

func TestTheBytesAndTheTagsOfAnObjectNeedAnActionEach(t *testing.T) {
	l := newLab(t)
	tags := []metadata.Pair{{Name: "kind", Value: "cat"}}
	l.must(l.put("plain", l.content(1)))
	l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "tagged", Meta: metadata.Meta{Tags: tags}}}))
	copyOf := func(key string) error {
		return attempt(*l, metadata.Caller{}, metadata.Query{GetObject: &metadata.GetObject{Key: key, Blobs: true, Action: policy.GetObjectTagging}})
	}
	shownTags := func() []metadata.Pair {
		answer, err := metadata.Ask(l.table, metadata.Query{Bucket: photos, GetObject: &metadata.GetObject{Key: "tagged"}})
		wantCode(t, err, "")
		return answer.Object.Meta.Tags
	}
	l.must(l.putPolicy(statement("Allow", "*", "GetObjectTagging", "/*")))
	wantCode(t, copyOf("plain"), s3error.AccessDenied)
	wantCode(t, copyOf("tagged"), s3error.AccessDenied)

	l.must(l.putPolicy(statement("Allow", "*", "GetObject", "/*")))
	wantCode(t, copyOf("plain"), "")
	wantCode(t, copyOf("tagged"), s3error.AccessDenied)
	equal(t, shownTags(), nil)

	l.must(l.putPolicy(statement("Allow", "*", "GetObject*", "/*")))
	wantCode(t, copyOf("tagged"), "")
	equal(t, shownTags(), tags)
}

func TestABlockOrADenialStopsAnUploadThatHasBegun(t *testing.T) {
	for _, change := range []metadata.UpdateBucket{
		{PublicAccess: &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{BlockPublicACLs: true}}},
		{Policy: policyOf(statement("Deny", "*", "PutObject", "/*", `"StringEquals": {"s3:RequestObjectTag/kind": "cat"}`))},
	} {
		l := newLab(t)
		meta := metadata.Meta{ACL: rights.PublicRead, Tags: []metadata.Pair{{Name: "kind", Value: "cat"}}}
		upload := metadata.UploadRef{Key: "k", ID: l.must(l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k", Meta: meta}})).UploadID}
		part := l.content(1)
		l.must(l.putPart(upload, 1, part))
		complete := metadata.Command{CompleteUpload: &metadata.CompleteUpload{Upload: upload, Parts: []metadata.ChosenPart{{Number: 1, ETag: fmt.Sprintf("%x", part.MD5)}}}}
		wantCode(t, attempt(*l, l.owner, complete), "")
		l.must(l.inPhotos(metadata.Command{UpdateBucket: &change}))
		wantCode(t, attempt(*l, l.owner, complete), s3error.AccessDenied)
	}
}

func TestOnlyAReaderMayGuessAnETag(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content(1)))
	guess := metadata.Condition{IfMatch: "guess"}
	for reads, want := range map[string]s3error.Code{"/other": s3error.AccessDenied, "/k": s3error.PreconditionFailed} {
		l.must(l.putPolicy(statement("Allow", "*", "PutObject", "/*"), statement("Allow", "*", "DeleteObject", "/*"), statement("Allow", "*", "GetObject", reads)))
		wantCode(t, attempt(*l, metadata.Caller{}, l.putIf("k", metadata.Content{}, guess)), want)
		wantCode(t, attempt(*l, metadata.Caller{}, l.putIf("new", metadata.Content{}, metadata.Condition{IfNoneMatch: "*"})), "")
		result := l.must(metadata.Command{Bucket: photos, DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "k", Condition: guess}}}})
		equal(t, result.Refused[0].Code, string(want))

		complete := l.upload("k", metadata.Checksum{}, l.content(1))
		complete.Condition = guess
		wantCode(t, attempt(*l, metadata.Caller{}, metadata.Command{CompleteUpload: complete}), want)
	}
}

func TestABucketSaysWhatMakesItPublic(t *testing.T) {
	l := newLab(t)
	block := func(b rights.PublicAccessBlock) *metadata.PublicAccessChange {
		return &metadata.PublicAccessChange{Block: &b}
	}
	for _, step := range []struct {
		change metadata.UpdateBucket
		want   string
	}{
		{metadata.UpdateBucket{Policy: policyOf(statement("Allow", "owner", "GetObject", "/*"))}, ""},
		{metadata.UpdateBucket{ACL: new(rights.PublicRead)}, "acl"},
		{metadata.UpdateBucket{Policy: policyOf(statement("Allow", "*", "GetObject", "/*"))}, "policy"},
		{metadata.UpdateBucket{PublicAccess: block(rights.PublicAccessBlock{RestrictPublicBuckets: true})}, "acl"},
		{metadata.UpdateBucket{PublicAccess: block(rights.PublicAccessBlock{RestrictPublicBuckets: true, IgnorePublicACLs: true})}, ""},
	} {
		l.must(l.inPhotos(metadata.Command{UpdateBucket: &step.change}))
		equal(t, l.ask(metadata.Query{ListBuckets: &metadata.Page{Limit: 1}}).Buckets[0].PublicBy(), step.want)
	}
}
