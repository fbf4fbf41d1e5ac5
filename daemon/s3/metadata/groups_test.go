package metadata_test

import (
	"fmt"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func namedPolicy(name string, revision uint64, statements ...string) metadata.Command {
	p := metadata.NamedPolicy{Name: name, Revision: revision, Text: keyPolicy(name, statements...).Text}
	return metadata.Command{Caller: admin, ChangePolicy: &metadata.ChangePolicy{Policy: p}}
}

func putGroup(g metadata.Group) metadata.Command {
	return metadata.Command{Caller: admin, ChangeGroup: &metadata.ChangeGroup{Group: g}}
}

func share(key string, attached, groups []string) metadata.Command {
	return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: key, Attached: attached, Groups: groups}, Replace: true}}
}

// Rule N27.
func TestTheDenialOfAGroupBeatsAnOwnerAlsoWhileTheGroupIsDisabled(t *testing.T) {
	l := newLab(t)
	ann := l.addKey("ann")
	l.must(namedPolicy("keep", 0, "Allow ListBucket photos", "Deny PutObject photos/*"))
	staff := metadata.Group{Name: "staff", Attached: []string{"keep"}}
	l.must(putGroup(staff))
	l.must(share("owner", nil, []string{"staff"}))
	l.must(share("ann", nil, []string{"staff"}))
	wantCode(t, attempt(*l, ann, operationFor(policy.ListBucket, "")), "")
	l.expect(s3error.AccessDenied, l.put("k", l.content(1)))
	e := l.ask(metadata.Query{Explain: &metadata.Explain{KeyName: "owner", Action: policy.PutObject, Key: "k"}}).Explanation
	equal(t, fmt.Sprint(e.Policy, " ", e.Group, ": ", e.Reason), "keep staff: statement 2 of the policy keep, which is attached to group staff, denies it, whatever else allows it")

	staff.Revision, staff.Disabled = 1, true
	l.must(putGroup(staff))
	wantCode(t, attempt(*l, ann, operationFor(policy.ListBucket, "")), s3error.AccessDenied)
	l.expect(s3error.AccessDenied, l.put("k", l.content(1)))
	l.expect(s3error.PreconditionFailed, putGroup(staff))
}

func TestWhatIsInUseStaysAndWhatIsMissingCannotBeUsed(t *testing.T) {
	l := newLab(t)
	l.must(namedPolicy("p", 0, "Allow * *"))
	l.must(putGroup(metadata.Group{Name: "g", Attached: []string{"p", "readonly"}, Policies: []metadata.KeyPolicy{keyPolicy("own", "Allow * *")}}))
	l.must(share("owner", []string{"p"}, []string{"g"}))
	removePolicy, removeGroup := namedPolicy("p", 1, "Allow * *"), putGroup(metadata.Group{Name: "g", Revision: 1})
	removePolicy.ChangePolicy.Remove, removeGroup.ChangeGroup.Remove = true, true
	for _, c := range []metadata.Command{removePolicy, removeGroup} {
		l.expect(s3error.DeleteConflict, c)
	}
	for _, c := range []metadata.Command{share("owner", []string{"q"}, nil), share("owner", nil, []string{"h"}), putGroup(metadata.Group{Name: "h", Attached: []string{"q"}})} {
		l.expect(s3error.NoSuchEntity, c)
	}
	l.expect(s3error.InvalidRequest, share("owner", []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"}, nil))
	l.expect(s3error.InvalidArgument, namedPolicy("readonly", 0, "Allow * *"))
	l.expect(s3error.PreconditionFailed, namedPolicy("p", 0, "Allow * *"))
	l.verify()

	l.must(metadata.Command{Caller: admin, DeleteKey: new("owner")})
	l.expect(s3error.DeleteConflict, removePolicy)
	l.must(removeGroup)
	l.must(removePolicy)
}

func TestClaimsStayInAKeysOwnPolicies(t *testing.T) {
	l := newLab(t)
	folder := folderOf("${jwt:sub}")
	l.expect(s3error.MalformedPolicy, namedPolicy("p", 0, folder...))
	l.expect(s3error.MalformedPolicy, putGroup(metadata.Group{Name: "g", Policies: []metadata.KeyPolicy{keyPolicy("p", folder...)}}))
	l.addKeyWith("people", folder...)
	l.expect(s3error.InvalidArgument, share("people", []string{"readonly"}, nil))
	l.must(share("owner", []string{"readonly"}, nil))
	l.expect(s3error.InvalidArgument, putKeyPolicy("owner", keyPolicy("p", folder...)))
}

func TestADeclaredPolicyIsAddedOnceAndReplacesNone(t *testing.T) {
	l := newLab(t)
	declare := func(name string) string {
		c := namedPolicy(name, 0, "Allow * *")
		c.ChangePolicy.Declared = true
		return l.must(c).Declared
	}
	l.must(namedPolicy("own", 0, "Deny * *"))
	equal(t, declare("own")+declare("new")+declare("new"), "new")
	for _, name := range []string{"own", "new"} {
		removal := namedPolicy(name, 1, "Allow * *")
		removal.ChangePolicy.Remove = true
		l.must(removal)
		equal(t, declare(name), "")
	}
}

func TestOnlyAnAccessKeyInUseIsReportedInItsLastWeek(t *testing.T) {
	const day = 24 * time.Hour
	l := newLab(t)
	now := l.summary().Now
	for id, c := range map[string]struct{ lasts, unusedFor time.Duration }{
		"due": {6 * day, 30 * day}, "later": {8 * day, 0}, "unused": {day, 40 * day}, "ended": {-time.Hour, day},
	} {
		l.addKey(id)
		a := metadata.AccessKey{ID: id, Secret: "secret", Terms: metadata.Terms{Expires: now.Add(c.lasts)}}
		l.must(metadata.Command{Caller: admin, AddAccessKey: &metadata.AddAccessKey{Key: id, AccessKey: a}})
		l.must(metadata.Command{Caller: admin, NoteUses: &metadata.NoteUses{Uses: []metadata.Use{{AccessKey: id, At: now.Add(-c.unusedFor)}}}})
	}
	endings := func() []metadata.Ending {
		list, err := metadata.Endings(l.table, now)
		wantCode(t, err, "")
		return list
	}
	equal(t, endings(), []metadata.Ending{{Key: "due", Expires: now.Add(6 * day)}})
	l.must(metadata.Command{Caller: admin, DeleteAccessKey: &metadata.DeleteAccessKey{Key: "due", ID: "due"}})
	equal(t, endings(), nil)
}
