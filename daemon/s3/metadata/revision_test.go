package metadata_test

import (
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// codeOf returns the refusal of a command, or of its first deletion. It changes a copy of the rows.
func (l lab) codeOf(c metadata.Command) s3error.Code {
	l.table = l.table.Clone()
	result, err := l.do(c)
	if len(result.Refused) > 0 {
		return s3error.Code(result.Refused[0].Code)
	}
	return s3error.CodeOf(err)
}

func (l *lab) deleteIf(d metadata.Deletion) metadata.Command {
	return l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{d}}})
}

// The object "k" has the tag secret=yes. Each command must also say that it depends on the revision, or
// the gate would not ask for it.
func TestOnlyARevisedCommandGetsTheCorrectedDecisions(t *testing.T) {
	const denied = s3error.AccessDenied
	secret, guess := []metadata.Pair{{Name: "secret", Value: "yes"}}, metadata.Condition{IfMatch: "guess"}
	deny := func(act string, condition ...string) string { return statement("Deny", "*", act, "/*", condition...) }
	isSecret, setsSecret := `"StringEquals": {"s3:ExistingObjectTag/Secret": "yes"}`, `"StringEquals": {"s3:RequestObjectTag/Secret": "yes"}`
	setsNone := `"Null": {"s3:RequestObjectTag/secret": true}`
	linked := deny("PutObject", `"StringLike": {"aws:Referer": "https://other.example/*"}`)
	putNoTags := func(l *lab) metadata.Command {
		return l.update(metadata.UpdateObject{Key: "k", Tags: new([]metadata.Pair), PutsNoTags: true})
	}
	for name, c := range map[string]struct {
		denial      string
		command     func(l *lab) metadata.Command
		before, now s3error.Code
	}{
		"a new tag in another case": {deny("PutObject", setsSecret), func(l *lab) metadata.Command {
			return l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "new", Meta: metadata.Meta{Tags: secret}}})
		}, "", denied},
		"the same in an upload": {deny("PutObject", setsSecret), func(l *lab) metadata.Command {
			return l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "new", Meta: metadata.Meta{Tags: secret}}})
		}, "", denied},
		"a stored tag in another case": {deny("PutObjectAcl", isSecret), func(l *lab) metadata.Command {
			return l.update(metadata.UpdateObject{Key: "k", ACL: new(rights.PublicRead)})
		}, "", denied},
		"an empty set of tags is put":   {deny("PutObjectTagging", setsNone), putNoTags, "", denied},
		"an empty set deletes the tags": {deny("DeleteObjectTagging"), putNoTags, denied, denied},
		"an upload without tags is completed": {deny("PutObject", setsNone), func(l *lab) metadata.Command {
			return l.complete(l.upload("new", metadata.Checksum{}, l.content(1)))
		}, "", denied},
		"a write guesses the ETag of a secret": {deny("GetObject", isSecret), func(l *lab) metadata.Command {
			return l.putIf("k", metadata.Content{}, guess)
		}, s3error.PreconditionFailed, denied},
		"a completion guesses it": {deny("GetObject", isSecret), func(l *lab) metadata.Command {
			complete := l.upload("k", metadata.Checksum{}, l.content(1))
			complete.Condition = guess
			return l.complete(complete)
		}, s3error.PreconditionFailed, denied},
		"a deletion guesses it": {deny("GetObject", isSecret), func(l *lab) metadata.Command {
			return l.deleteIf(metadata.Deletion{Key: "k", Condition: guess})
		}, s3error.PreconditionFailed, denied},
		"the null version, whose action is denied": {deny("DeleteObjectVersion"), func(l *lab) metadata.Command {
			return l.deleteVersion("k", metadata.NullVersion)
		}, "", denied},
		"the null version, with the plain action denied": {deny("DeleteObject"), func(l *lab) metadata.Command {
			return l.deleteVersion("k", metadata.NullVersion)
		}, denied, denied},
		"a missing object is deleted if it matches": {"", func(l *lab) metadata.Command {
			return l.deleteIf(metadata.Deletion{Key: "gone", Condition: metadata.Condition{IfMatch: "*"}})
		}, "", s3error.NoSuchKey},
		"an access key with a colon": {"", func(*lab) metadata.Command {
			return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "app", AccessKey: "team:app", Secret: "secret"}}}
		}, s3error.InvalidArgument, ""},
		"a change of a key that is gone": {"", func(*lab) metadata.Command {
			return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: "app", AccessKey: "team:app", Secret: "secret"}, Was: new(metadata.Key)}}
		}, s3error.InvalidArgument, s3error.PreconditionFailed},
		"a policy with a referer": {"", func(l *lab) metadata.Command { return l.putPolicy(linked) }, s3error.MalformedPolicy, ""},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: metadata.Meta{Tags: secret}}}))
			command, least := c.command(l), metadata.Differs
			if c.denial != "" {
				l.must(l.putPolicy(c.denial))
				least = metadata.DiffersWithPolicy
			}
			before := command.Unrevised()
			command.Revised = true
			equal(t, before.Version(), metadata.FirstVersion)
			equal(t, []s3error.Code{l.codeOf(before), l.codeOf(command)}, []s3error.Code{c.before, c.now})
			equal(t, command.Dependence() >= least, true)
		})
	}
}

func TestWithoutVersioningADenialOfEitherActionRefusesAReadOfTheNullVersion(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content(1)))
	for _, act := range []string{"GetObject", "GetObjectVersion"} {
		l.must(l.putPolicy(statement("Deny", "*", act, "/*")))
		wantCode(t, attempt(*l, l.owner, metadata.Query{GetObject: &metadata.GetObject{Key: "k", Version: metadata.NullVersion}}), s3error.AccessDenied)
	}
	wantCode(t, attempt(*l, l.owner, metadata.Query{GetObject: &metadata.GetObject{Key: "k"}}), "")
}

func TestEachDeletionIsDecidedByTheTagsOfItsOwnObject(t *testing.T) {
	l := newLab(t)
	c := l.delete("plain", "secret")
	c.Revised = true
	for i, d := range c.DeleteObjects.Objects {
		stored := l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: d.Key, Meta: metadata.Meta{Tags: []metadata.Pair{{Name: d.Key}}}}}))
		c.DeleteObjects.Objects[i].Condition.IfMatch = stored.Object.ETag
	}
	l.must(l.putPolicy(statement("Deny", "*", "GetObject", "/*", `"Null": {"s3:ExistingObjectTag/secret": false}`)))
	refused := l.must(c).Refused
	if len(refused) != 1 || refused[0].Index != 1 {
		t.Errorf("refused: %v", refused)
	}
}
