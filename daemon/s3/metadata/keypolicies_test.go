package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// keyPolicy returns a policy of a key. Each statement is an effect, an action, a resource, and perhaps a pattern
// for the prefix of a listing.
func keyPolicy(name string, statements ...string) metadata.KeyPolicy {
	var written []string
	for _, s := range statements {
		words, condition := strings.Fields(s), ""
		if len(words) > 3 {
			condition = fmt.Sprintf(`"StringLike": {"s3:prefix": %q}`, words[3])
		}
		written = append(written, fmt.Sprintf(`{"Effect": %q, "Action": "s3:%s", "Resource": "arn:aws:s3:::%s", "Condition": {%s}}`, words[0], words[1], words[2], condition))
	}
	return metadata.KeyPolicy{Name: name, Text: *policyOf(written...)}
}

func putKeyPolicy(key string, p metadata.KeyPolicy) metadata.Command {
	return metadata.Command{Caller: admin, PutKeyPolicy: &metadata.PutKeyPolicy{Key: key, Policy: p}}
}

// addKeyWith adds a key that has nothing but one policy.
func (l *lab) addKeyWith(name string, statements ...string) metadata.Caller {
	l.t.Helper()
	key := metadata.Key{Name: name, AccessKey: "AK" + name, Secret: "secret"}
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key, Policies: []metadata.KeyPolicy{keyPolicy("p", statements...)}}})
	return metadata.Caller{AccessKey: key.AccessKey, Serial: l.ask(metadata.Query{Secret: &key.AccessKey}).Key.Serial}
}

// signedIn returns a session of a key for a token with this subject.
func (l *lab) signedIn(c metadata.Caller, subject string) metadata.Caller {
	key := l.ask(metadata.Query{Secret: &c.AccessKey}).Key
	c.Session = &metadata.Session{Claims: key.SessionClaims(func(string) string { return subject })}
	return c
}

func folderOf(variable string) []string {
	return []string{"Allow * photos/" + variable + "/*", "Allow ListBucket* photos " + variable + "/*"}
}

func TestAKeyKeepsItsPoliciesUntilItIsRemoved(t *testing.T) {
	l := newLab(t)
	stored := func() []metadata.KeyPolicy { return l.ask(metadata.Query{GetKey: new("owner")}).Policies }
	remove := func(key, name string) metadata.Command {
		return metadata.Command{Caller: admin, DeleteKeyPolicy: &metadata.DeleteKeyPolicy{Key: key, Policy: name}}
	}
	a, b := keyPolicy("a", "Allow * *"), keyPolicy("b", "Deny PutObject photos/${jwt:sub}")
	for _, p := range []metadata.KeyPolicy{b, keyPolicy("a", "Deny * *"), a} {
		l.must(putKeyPolicy("owner", p))
	}
	key := l.changeOwner(func(k *metadata.Key) { k.Secret, k.Policies = "other", metadata.PolicyBrief{} })
	equal(t, key.Policies, metadata.PolicyBrief{Names: []string{"a", "b"}, Claims: []string{"sub"}})

	large := metadata.KeyPolicy{Name: "c", Text: a.Text + strings.Repeat(" ", policy.MaxSize-2*len(a.Text)-len(b.Text))}
	l.must(putKeyPolicy("owner", large))
	l.must(remove("owner", "c"))
	large.Text += " "
	l.expect(s3error.InvalidRequest, putKeyPolicy("owner", large))
	l.expect(s3error.MalformedPolicy, putKeyPolicy("owner", metadata.KeyPolicy{Name: "a"}))
	l.expect(s3error.InvalidArgument, putKeyPolicy("owner", keyPolicy("a/b", "Allow * *")))
	l.expect(s3error.NoSuchEntity, putKeyPolicy("nobody", a))
	l.expect(s3error.NoSuchEntity, remove("owner", "c"))
	equal(t, stored(), []metadata.KeyPolicy{a, b})
	l.verify()

	l.must(remove("owner", "a"))
	l.must(remove("owner", "b"))
	equal(t, stored(), nil)
	l.verify()
	l.must(putKeyPolicy("owner", a))
	l.must(metadata.Command{Caller: admin, DeleteKey: new("owner")})
	wantCode(t, attempt(*l, l.addKey("owner"), operationFor(policy.ListBucket, "")), s3error.AccessDenied)
}

func TestNoPolicyMakesAnAdmin(t *testing.T) {
	l := newLab(t)
	l.must(putKeyPolicy("owner", metadata.KeyPolicy{Name: "all", Text: `{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}`}))
	for _, operation := range []any{
		putKeyPolicy("owner", keyPolicy("more", "Allow * *")), grant("owner", rights.Own), metadata.Query{ListKeys: none},
		metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{}}}, metadata.Command{RestoreObject: &metadata.RestoreObject{}},
	} {
		wantCode(t, attempt(*l, l.owner, operation), s3error.AccessDenied)
	}
}

// Rules N14 and N18, against a model of the order in which they decide.
func TestTheDenialOfAKeyAlwaysWinsAndExplainAgrees(t *testing.T) {
	actions := []policy.Action{policy.GetObject, policy.GetObjectTagging, policy.PutObject, policy.ListBucket, policy.GetBucketPolicy, policy.PutBucketPolicy, policy.DeleteBucket}
	needs := []rights.Right{rights.Read, rights.Read, rights.Write, rights.Read, rights.Own, rights.Own, rights.Own}
	reasons := map[string]bool{}
	for seed := range seeds(200, 50) {
		random := rand.New(rand.NewPCG(seed, 14))
		draw := func() (statements []string) { // each an effect and the beginning of some actions
			for range random.IntN(3) {
				statements = append(statements, []string{"Allow ", "Deny "}[random.IntN(2)]+[]string{"", "Get", "Put", "List", "Delete"}[random.IntN(5)])
			}
			return statements
		}
		l, right, ofKey, ofBucket, ofSession := newLab(t), rights.Right(seed%4), draw(), draw(), append(draw(), "Allow Get")
		ann := l.addKey("ann")
		l.must(l.put("k", l.content(1)))
		l.must(grant("ann", right))
		for i, s := range ofKey {
			l.must(putKeyPolicy("ann", keyPolicy(fmt.Sprint("p", i), "Allow * elsewhere", s+"* photos*")))
		}
		var written, narrowing []string
		for _, s := range ofBucket {
			effect, action, _ := strings.Cut(s, " ")
			written = append(written, statement(effect, "ann", action+"*", "*"))
		}
		if written != nil {
			l.must(l.putPolicy(written...))
		}
		for _, s := range ofSession {
			narrowing = append(narrowing, s+"* *")
		}
		session := ann
		session.Session = l.narrowed(narrowing...).Session

		for i, act := range actions {
			first := func(statements []string, effect string) int {
				return slices.IndexFunc(statements, func(s string) bool { return strings.HasPrefix(effect+" "+string(act[3:]), s) })
			}
			has := func(statements []string, effect string) bool { return first(statements, effect) >= 0 }
			want, reason := false, "no ACL"
			switch {
			case has(ofKey, "Deny"):
				reason = fmt.Sprintf("statement 2 of the policy p%d of key ann denies", first(ofKey, "Deny"))
			case right == rights.Own && strings.HasSuffix(string(act), "Policy"):
				want, reason = true, "owns the bucket"
			case has(ofBucket, "Deny"):
				reason = "the bucket's policy denies"
			case right >= needs[i]:
				want, reason = true, "has the right"
			case has(ofKey, "Allow"):
				want, reason = true, fmt.Sprintf("statement 2 of the policy p%d of key ann allows", first(ofKey, "Allow"))
			case has(ofBucket, "Allow"):
				want, reason = true, "the bucket's policy allows"
			case len(ofBucket) > 0:
				reason = "neither an ACL"
			}
			reasons[reason] = true
			question := metadata.Explain{KeyName: "ann", Action: act}
			if act.OnObject() {
				question.Key = "k"
			}
			allows := func(c metadata.Caller) bool {
				return s3error.CodeOf(attempt(*l, c, operationFor(act, ""))) != s3error.AccessDenied
			}
			e := l.ask(metadata.Query{Explain: &question}).Explanation
			wantOfSession := want && has(ofSession, "Allow") && !has(ofSession, "Deny")
			if allows(ann) != want || allows(session) != wantOfSession || !allows(admin) || e.Allowed != want || !strings.Contains(e.Reason, reason) {
				t.Fatalf("seed %d: %s with %s, key %q, bucket %q, session %q: the key gets %v and the session %v; explained as %+v; want %q",
					seed, act, right, ofKey, ofBucket, ofSession, allows(ann), allows(session), e, reason)
			}
		}
	}
	equal(t, len(reasons), 10)
}

// These are the decisions that a single action on a single resource does not show.
func TestThePolicyOfAKeyCountsInEveryCheck(t *testing.T) {
	deletion := func(all ...metadata.Deletion) metadata.Command {
		return metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: all}}
	}
	for name, c := range map[string]struct {
		command         metadata.Command
		refused, passes []string
	}{
		"a guess at ETags": {metadata.Command{PutObject: &metadata.PutObject{Key: "k", Condition: metadata.Condition{IfMatch: "0123"}}},
			[]string{"Allow PutObject *"}, []string{"Allow PutObject *", "Allow GetObject *"}},
		"the null version": {deletion(metadata.Deletion{Key: "k", Version: metadata.NullVersion}),
			[]string{"Allow * *", "Deny DeleteObjectVersion *"}, []string{"Allow DeleteObject *"}},
		"the second key": {deletion(metadata.Deletion{Key: "ann/a"}, metadata.Deletion{Key: "k"}),
			folderOf("${aws:username}"), []string{"Allow DeleteObject photos/*"}},
		"no tags": {metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", Tags: &[]metadata.Pair{}, PutsNoTags: true}},
			[]string{"Allow * *", "Deny DeleteObjectTagging *"}, []string{"Allow PutObjectTagging *"}},
		"a new bucket":    {metadata.Command{CreateBucket: &metadata.CreateBucket{}}, []string{"Allow * photos"}, []string{"Allow CreateBucket new"}},
		"a public bucket": {metadata.Command{CreateBucket: &metadata.CreateBucket{ACL: rights.PublicRead}}, []string{"Allow * *", "Deny PutBucketAcl *"}, []string{"Allow CreateBucket *"}},
	} {
		t.Run(name, func(t *testing.T) {
			isRefused := func(statements []string) bool {
				l, command := newLab(t), c.command
				l.must(l.put("k", l.content(1)))
				command.Caller, command.Bucket = l.addKeyWith("ann", statements...), photos
				if command.CreateBucket != nil {
					command.Bucket.Name = "new"
				}
				result, err := l.do(command)
				return s3error.CodeOf(err) == s3error.AccessDenied || len(result.Refused) > 0
			}
			equal(t, []bool{isRefused(c.refused), isRefused(c.passes)}, []bool{true, false})
		})
	}
}

func TestNoNameOrClaimReachesTheFolderOfAnother(t *testing.T) {
	pieces := []string{"a", "A", "é", "*", "?", "/", ".", "\\", "\xff", "\xfe", "\ufffd", "\x00", " ", "${jwt:sub}", "${*}", "staff"}
	l, reached := newLab(t), 0
	staff := l.addKeyWith("staff", folderOf("people/${jwt:sub}")...)
	namesake := l.addKeyWith("a", folderOf("people/${jwt:sub}")...)
	reaches := func(c metadata.Caller, folder string) (ways int) {
		key := "people/" + folder + "/k"
		for _, operation := range []any{
			metadata.Query{Precheck: &metadata.Precheck{Action: policy.PutObject, Key: key}}, metadata.Query{GetObject: &metadata.GetObject{Key: key}},
			metadata.Query{ListObjects: &metadata.Page{Prefix: key}}, metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Prefix: key}}},
		} {
			if s3error.CodeOf(attempt(*l, c, operation)) != s3error.AccessDenied {
				ways++
			}
		}
		return ways
	}
	count := seeds(3000, 300)
	for seed := range count {
		random := rand.New(rand.NewPCG(seed, 18))
		draw := func() (text string) {
			for range random.IntN(3) {
				text += pieces[random.IntN(len(pieces))]
			}
			return text
		}
		mine, other := draw(), draw()
		session := l.signedIn(staff, mine)
		isBelowMine := strings.HasPrefix(other+"/", mine+"/")
		if metadata.CheckKey(other+"/") == nil && (!isBelowMine || !policy.IsValue(mine)) && reaches(session, other) > 0 {
			t.Fatalf("seed %d: %q reaches the folder %q", seed, mine, other)
		}
		for _, above := range []string{"", "people/", "people/" + mine} {
			wantCode(t, attempt(*l, session, metadata.Query{ListObjects: &metadata.Page{Prefix: above}}), s3error.AccessDenied)
		}
		if ways := reaches(session, mine); ways == 4 && !strings.Contains(mine, "/") && strings.Trim(mine, ".") != "" {
			reached++
		} else if ways > 0 {
			t.Fatalf("seed %d: %q reaches its own folder in %d ways", seed, mine, ways)
		}
	}
	equal(t, reached > int(count/3), true)
	equal(t, reaches(namesake, "a")+reaches(l.signedIn(namesake, "b"), "a"), 0)
	l.expect(s3error.MalformedPolicy, putKeyPolicy("staff", keyPolicy("keys", folderOf("people/${aws:username}")...)))
}

func TestAKeyThatTellsPeopleApartTrustsOneIssuer(t *testing.T) {
	l := newLab(t)
	two := []metadata.TrustRule{trustIn("ann"), {Issuer: "https://other.example.org", Audience: "weedd"}}
	folders := keyPolicy("home", folderOf("${jwt:sub}")...)
	l.changeOwner(func(k *metadata.Key) { k.Trust = two })
	l.expect(s3error.InvalidRequest, putKeyPolicy("owner", folders))
	l.changeOwner(func(k *metadata.Key) { k.Trust = []metadata.TrustRule{trustIn("ann"), trustIn("bob")} })
	l.must(putKeyPolicy("owner", folders))
	l.expect(s3error.InvalidRequest, metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "owner", Trust: two}, Replace: true}})
}

func TestAKeyWithOwnerlessBucketsGainsNoRightByCreatingOne(t *testing.T) {
	l := newLab(t)
	app := l.addKeyWith("app", "Allow CreateBucket *")
	create := func(name string, acl rights.ACL) metadata.Command {
		return metadata.Command{Caller: app, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{ACL: acl}}
	}
	set := func(key metadata.Key) metadata.Command {
		key.Name, key.OwnerlessBuckets = "app", true
		return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key, Replace: true}}
	}
	l.must(set(metadata.Key{}))
	l.expect(s3error.AccessDenied, create("by-policy", rights.PublicRead))
	l.must(create("by-policy", ""))
	l.must(set(metadata.Key{MayCreate: true}))
	l.must(create("by-setting", ""))
	equal(t, len(l.ask(metadata.Query{GetKey: new("app")}).Rights), 0)
	l.expect(s3error.InvalidArgument, set(metadata.Key{BucketLimit: 5}))
}

func TestABucketThatAClaimAllowsIsNotSharedWithOtherHolders(t *testing.T) {
	l := newLab(t)
	create := func(c metadata.Caller, name string, acl rights.ACL) metadata.Command {
		return metadata.Command{Caller: c, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{ACL: acl}}
	}
	staff := l.addKeyWith("staff", "Allow CreateBucket ${jwt:sub}", "Allow ListBucket ${jwt:sub}")
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "staff", MayCreate: true}, Replace: true}})
	ann := l.signedIn(staff, "ann")
	l.expect(s3error.AccessDenied, create(ann, "bob", ""))
	l.expect(s3error.AccessDenied, create(ann, "ann", rights.PublicRead))
	l.must(create(ann, "ann", ""))
	l.must(create(ann, "ann", "")) // as clients do before each upload
	for subject, want := range map[string]s3error.Code{"ann": "", "bob": s3error.AccessDenied} {
		_, err := metadata.Ask(l.table, metadata.Query{Caller: l.signedIn(staff, subject), Bucket: metadata.BucketRef{Name: "ann"}, ListObjects: &metadata.Page{}})
		wantCode(t, err, want)
		question := metadata.Explain{KeyName: "staff", Action: policy.CreateBucket, Claims: []metadata.Pair{{Name: "sub", Value: subject}}}
		answer, _ := metadata.Ask(l.table, metadata.Query{Caller: admin, Bucket: metadata.BucketRef{Name: "ann"}, Explain: &question})
		equal(t, answer.Explanation.Allowed, want == "")
	}
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "staff", BucketLimit: 5}, Replace: true}})
	l.expect(s3error.AccessDenied, create(l.signedIn(staff, "bob"), "bob", ""))

	l.must(create(l.addKeyWith("app", "Allow CreateBucket *"), "logs", ""))
	equal(t, l.ask(metadata.Query{GetKey: new("app")}).Rights, map[string]rights.Right{"logs": rights.Own})
	l.must(putKeyPolicy("owner", keyPolicy("p", "Deny CreateBucket *")))
	l.expect(s3error.AccessDenied, create(l.owner, "more", ""))
}

func TestAKeySeesTheBucketsAndFoldersThatItMayUse(t *testing.T) {
	for want, statements := range map[string][]string{
		"logs[] mail[] photos[] ":          {"Allow ListAllMyBuckets *"},
		"logs[] mail[] ":                   {"Allow GetBucketLocation l*", "Allow PutObject *", "Deny * photos"},
		"mail[] photos[ann/] ":             folderOf("${aws:username}"),
		"mail[] photos[] ":                 append(folderOf("${aws:username}"), "Allow ListBucket photos"),
		"mail[] photos[a*/ shared/] ":      {"Allow ListBucket photos shared/*", "Allow ListBucket photos a${*}/*", "Allow ListBucket photos no/*", "Deny ListBucket photos no/"},
		"mail[] ":                          {"Allow * ${jwt:sub}/*"},
		string(s3error.AccessDenied) + " ": {"Deny ListAllMyBuckets *"},
	} {
		l := newLab(t)
		ann := l.addKeyWith("ann", statements...)
		for name, owner := range map[string]string{"logs": "", "mail": "ann"} {
			l.must(metadata.Command{Caller: admin, Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{Owner: owner}})
		}
		got := ""
		for page, more := (metadata.Page{Limit: 1}), true; more; {
			answer, err := metadata.Ask(l.table, metadata.Query{Caller: ann, ListBuckets: &page, WithFolders: true})
			if err != nil {
				got = string(s3error.CodeOf(err)) + " "
				break
			}
			b := answer.Buckets[0]
			got += fmt.Sprintf("%s%s ", b.Name, b.Folders)
			page.After, more = b.Name, answer.More
		}
		equal(t, got, want)
		equal(t, l.ask(metadata.Query{Explain: &metadata.Explain{KeyName: "ann", Action: policy.ListAllMyBuckets}}).Explanation.Allowed, strings.Contains(want, "["))
	}
}

func BenchmarkGetObjectWithPoliciesOfAKey(b *testing.B) {
	for name, statements := range map[string][]string{
		"none": nil, "a folder": folderOf("${aws:username}"), "20 KiB": slices.Repeat(folderOf("${aws:username}"), 75),
	} {
		b.Run(name, func(b *testing.B) {
			l := newLab(b)
			l.must(l.put("owner/k", l.content(1)))
			if statements != nil {
				l.must(putKeyPolicy("owner", keyPolicy("p", statements...)))
			}
			for b.Loop() {
				if _, err := metadata.Ask(l.table, metadata.Query{Caller: l.owner, Bucket: photos, GetObject: &metadata.GetObject{Key: "owner/k"}}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
