package minioiam

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	namespolicy "weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/minio/miniopolicy"
)

// lab is a store with the buckets photos and web-logs.
type lab struct {
	*testing.T
	*metatest.Store
	commands int // that may still pass; negative for all
}

var errInterrupted = errors.New("interrupted")

func newLab(t *testing.T) *lab {
	l := &lab{t, metatest.New(), -1}
	for _, name := range []string{"photos", "web-logs"} {
		l.do(metadata.Command{Bucket: metadata.BucketRef{Name: name}, CreateBucket: &metadata.CreateBucket{}})
	}
	return l
}

// Do loses the answer to the last command that may pass.
func (l *lab) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if l.commands == 0 {
		l.Fatalf("a command was sent: %+v", c)
	}
	result, err := l.Store.Do(ctx, c)
	l.commands--
	if l.commands == 0 {
		return result, errInterrupted
	}
	return result, err
}

func (l *lab) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) do(c metadata.Command) {
	l.Helper()
	c.Caller = admin
	_, err := l.Store.Do(l.Context(), c)
	l.check(err)
}

func (l *lab) ask(q metadata.Query) metadata.Answer {
	l.Helper()
	q.Caller = admin
	answer, err := l.Ask(l.Context(), q)
	l.check(err)
	return answer
}

func (l *lab) apply(path string, dryRun bool) Result {
	l.Helper()
	e, err := Read(path)
	l.check(err)
	result, err := e.Apply(l.Context(), l, Options{Source: source, DryRun: dryRun})
	l.check(err)
	return result
}

func (l *lab) enable(name string) {
	key := *l.ask(metadata.Query{GetKey: &name}).Key
	key.Disabled = false
	l.do(metadata.Command{PutKey: &metadata.PutKey{Key: key, Replace: true}})
}

// expect checks requests such as "GetObject photos/a". One that begins with ! must be refused. A listing's prefix follows a ?.
// An access key may follow the key's name.
func (l *lab) expect(signer, requests string) {
	l.Helper()
	keyName, accessKey, _ := strings.Cut(signer, " ")
	for request := range strings.SplitSeq(requests, ", ") {
		text, refused := strings.CutPrefix(request, "!")
		action, path, _ := strings.Cut(text, " ")
		path, prefix, _ := strings.Cut(path, "?")
		bucket, key, _ := strings.Cut(path, "/")
		q := metadata.Explain{KeyName: keyName, AccessKey: accessKey, Action: namespolicy.Action("s3:" + action), Key: key, Address: "127.0.0.1", Page: metadata.Page{Prefix: prefix}}
		if e := l.ask(metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, Explain: &q}).Explanation; e.Allowed == refused {
			l.Errorf("%s: %s: %s", keyName, request, e.Reason)
		}
	}
}

const (
	realExport = "testdata/iam.zip"
	source     = "http://minio:9000"
	arn        = "arn:aws:s3:::"
)

func (r Result) key(name string) Key {
	if i := slices.IndexFunc(r.Keys, func(k Key) bool { return k.Name == name }); i >= 0 {
		return r.Keys[i]
	}
	return Key{}
}

// importedUsers in daemon/tests/e2e compares such requests with a real MinIO.
func TestKeysMayDoWhatTheirUsersMight(t *testing.T) {
	l := newLab(t)
	result := l.apply(realExport, false)
	for _, c := range []struct{ key, outcome, requests string }{
		{"writer", Added, "PutObject photos/a, CreateBucket new, DeleteBucket photos, GetObjectAcl photos/a, !PutObjectAcl photos/a, !PutBucketAcl photos, !PutBucketWebsite photos"},
		{"boss", Added, "PutBucketPolicy photos"},
		{"reader", Added, "GetObject photos/a, GetObjectVersion photos/a, !ListBucket photos, !PutObject photos/a, !CreateBucket new"},
		{miniopolicy.NameFor("reader 2"), Disabled, "GetObject photos/a, !PutObject photos/a"},
		{miniopolicy.NameFor(`corp\ann`), Added, "GetObject photos/a"},
		{"doctor", Added, "!GetObject photos/a"},
		{"nobody", Added, "!GetObject photos/a, !CreateBucket new"},
		{"former", Added, "!GetObject photos/a"},
		{"ann", Added, "PutObject photos/ann/a, ListBucket photos?ann/x, !ListBucket photos, !GetObject photos/anna, !PutObjectAcl photos/ann/a"},
		{"slash", Added, "ListBucket photos, ListBucketVersions photos, !ListBucket web-logs"},
		{"member", Added, "ListBucket photos, PutObject web-logs/a, !GetObject web-logs/a"},
		{"creator", Added, "CreateBucket new-1, !CreateBucket other"},
		{"suffix", Added, "!ListBucket web-logs"},
		{"suffixes", Added, "ListBucket web-logs, GetObject web-logs/a, !ListBucket photos"},
		{"versions", Added, "GetObject photos/a, !DeleteObjectVersion photos/a, !PutObjectVersionTagging photos/a"},
		{"near", Added, "GetObject photos/a, !PutObject photos/a"},
		{"keeper", Added, "GetObject photos/a, !GetObjectVersion photos/secret/a, !DeleteObjectVersion photos/a, !PutObjectVersionTagging photos/a, !PutBucketPolicy photos"},
		{"blind", Added, "ListBucket web-logs, !ListBucket photos, !DeleteBucket photos"},
		{"historian", Added, "DeleteObject photos/a, !DeleteObjectVersion photos/a"},
		{"agent", Disabled, "PutObject web-logs/a, !PutObject photos/a"},
		{"lapsed", Disabled, "GetObject photos/a, !PutObject photos/a"},
		{"root-narrow", Disabled, "DeleteObject photos/a, !PutObject photos/a"},
		{"root-app", Disabled, "DeleteBucket photos"},
	} {
		key := l.ask(metadata.Query{GetKey: &c.key}).Key
		if got := result.key(c.key); got.Outcome != c.outcome || key.Disabled != (c.outcome == Disabled || c.key == "former") || key.Admin {
			t.Errorf("%s: %+v; disabled: %v", c.key, got, key.Disabled)
		}
		if c.outcome == Disabled {
			l.enable(c.key)
		}
		l.expect(c.key, c.requests)
	}
	l.expect("ann ann-narrow", "GetObject photos/ann/a, ListBucket photos?ann/, !PutObject photos/ann/a, !GetObject photos/a, !ListBucket photos")
	l.expect("keeper keeper-narrow", "GetObject photos/a, !GetObject photos/secret/a, !DeleteObject photos/a, !GetObject web-logs/a")
	l.expect("keeper keeper-expiring", "PutObject photos/a, !DeleteObject photos/a")
	member, expiring := l.ask(metadata.Query{GetKey: new("member")}).Key, l.ask(metadata.Query{Secret: new("keeper-expiring")}).Key
	if got := fmt.Sprint(member.Attached, member.Groups, member.Policies.Names, expiring.Terms.Expires.Year()); got != "[writeonly] [staff] [] 2027" {
		t.Error(got)
	}
}

func TestWhatTheImportDidNotCreateIsNeitherReplacedNorJoined(t *testing.T) {
	l := newLab(t)
	everything := `{"Statement": ` + strings.ReplaceAll(allowAll, "@", arn) + `}`
	l.do(metadata.Command{ChangePolicy: &metadata.ChangePolicy{Policy: metadata.NamedPolicy{Name: "p", Text: everything}}})
	l.do(metadata.Command{ChangeGroup: &metadata.ChangeGroup{Group: metadata.Group{Name: "g", Attached: []string{"p"}}}})
	reading := func(bucket string) string {
		return `{"Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["@` + bucket + `/*"]}]}`
	}
	export := exportWith(t, files{
		"policies": `{"p": ` + reading("photos") + `, "p-minio": ` + reading("other") + `, "readwrite": ` + reading("web-logs") + `}`,
		"groups":   `{"g": {"status": "enabled", "members": ["u"]}}`,
	})
	for _, outcome := range []string{Added, Unchanged} {
		result := l.apply(export, false)
		var got []string
		for kind, report := range result.Shared {
			got = append(got, fmt.Sprintf("%s %s %s %d", kind, report.Name, report.Outcome, len(report.Notes)))
		}
		if want := fmt.Sprintf("policy p-minio-2 %s 1, policy p-minio %[1]s 0, policy readwrite-minio %[1]s 1, group g-minio %[1]s 1", outcome); strings.Join(got, ", ") != want || result.Problems() > 0 {
			t.Errorf("%q, %v", got, result)
		}
		l.expect("u", "GetObject photos/a, GetObject web-logs/a, !PutObject photos/a")
	}
}

func TestALongNameThatIsTakenGetsOneThatFits(t *testing.T) {
	long := strings.Repeat("g", 64)
	n := names{taken: map[string]bool{long: true, "short": true}}
	isReserved := func(string) bool { return false }
	if got := n.choose(long, isReserved); got == long || len(got) > len(long) {
		t.Errorf("a long name became %q", got)
	}
	if got := n.choose("short", isReserved); got != "short-minio" {
		t.Errorf("a short name became %q", got)
	}
}

func TestARenamedUserKeepsItsFolder(t *testing.T) {
	l := newLab(t)
	l.apply(exportWith(t, files{
		"users": `{"a=b": {"secretKey": "made-up-u", "status": "enabled"}}`, "user_mappings": `{"a=b": {"policy": "p"}}`,
		"policies": `{"p": {"Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["@photos/${aws:username}/*"]}]}}`,
	}), false)
	name := miniopolicy.NameFor("a=b")
	l.expect(name, "GetObject photos/a=b/k, !GetObject photos/"+name+"/k")
}

func TestOnlyAStatementThatIsNotInForceIsSaidToBeLeftOut(t *testing.T) {
	for user, isLeftOut := range map[string]bool{"ann": false, "a=b": true} {
		result := newLab(t).apply(exportWith(t, files{
			"users":         `{"` + user + `": {"secretKey": "made-up-u", "status": "enabled"}}`,
			"user_mappings": `{"` + user + `": {"policy": "p"}}`,
			"policies": `{"p": {"Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["@photos/*"],
				"Condition": {"StringLike": {"aws:username": ["*"]}}}]}}`,
		}), false)
		if notes := strings.Join(result.Notes, "\n"); strings.Contains(notes, "is left out") != isLeftOut {
			t.Errorf("%s: %s", user, notes)
		}
	}
}

func TestApplicationsKeepTheirSecretsAndTheReportHasNone(t *testing.T) {
	l := newLab(t)
	result := l.apply(realExport, false)
	for accessKey, name := range map[string]string{
		"ann": "ann", "ann-app": "ann", "ann-off": "ann", "former-app": "former", "reader-19": "reader", "reader-21": miniopolicy.NameFor("reader 2"),
		`corp\ann`: miniopolicy.NameFor(`corp\ann`), "juergen-app": miniopolicy.NameFor("jürgen"),
	} {
		key := l.ask(metadata.Query{Secret: &accessKey}).Key
		if key.Name != name || key.Secret != "made-up-"+accessKey || key.Inactive != (accessKey == "ann-off") {
			t.Errorf("%s belongs to %+v", accessKey, key)
		}
	}
	report := fmt.Sprint(result)
	for _, want := range []string{
		"umlaut refused", "A secret must have", "An access key must have", "root user", "admin:*", "s3:ListenBucketNotification",
		"aws:UserAgent", "weedd s3 key enable agent", `not follow changes of "reader"`, `disabled group "closed"`, "matches the bucket itself", `not imported, such as "photos"`,
	} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if strings.Contains(report, "made-up") || result.Problems() != 7 || t.Failed() {
		t.Errorf("%d problems: %s", result.Problems(), report)
	}
}

func TestAKeyDoesNotOwnTheBucketsThatItCreates(t *testing.T) {
	l := newLab(t)
	l.apply(realExport, false)
	create := func(name, bucket string) {
		key := l.ask(metadata.Query{Secret: &name}).Key
		caller := metadata.Caller{AccessKey: key.AccessKey, Serial: key.Serial}
		_, err := l.Do(t.Context(), metadata.Command{Caller: caller, Bucket: metadata.BucketRef{Name: bucket}, CreateBucket: &metadata.CreateBucket{}})
		l.check(err)
	}
	create("creator", "new-1")
	l.expect("creator", "PutObject new-1/a, !GetObject new-1/a, !PutBucketPolicy new-1")

	l.edit("nobody", func(k *metadata.Key) { k.Attached = []string{"readwrite"} })
	create("nobody", "later")
	l.edit("nobody", func(k *metadata.Key) { k.Attached = nil })
	l.expect("nobody", "!GetObject later/a, !PutBucketPolicy later")
}

func TestTheAdviceToRemoveAKeyNamesTheDenialsThatWouldEnd(t *testing.T) {
	l := newLab(t)
	e := l.export(files{})
	l.follow(e, "u added")
	l.edit("u", func(k *metadata.Key) { k.RequestLimit = 50 })
	for bucket, effect := range map[string]string{"photos": "Deny", "web-logs": "Allow"} {
		document := `{"Statement": {"Effect": "` + effect + `", "Principal": {"AWS": "u"}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::` + bucket + `/*"}}`
		l.do(metadata.Command{Bucket: metadata.BucketRef{Name: bucket}, UpdateBucket: &metadata.UpdateBucket{Policy: &document}})
	}
	result, err := e.Apply(t.Context(), l, Options{Source: source})
	l.check(err)
	if advice := strings.Join(result.Unmatched(), ""); !strings.Contains(advice, "ends its denials in the policies of these buckets: photos.") {
		t.Error(advice)
	}
}

func TestDryInterruptedAndRepeatedRunsAgree(t *testing.T) {
	l := newLab(t)
	l.commands = 0
	dry := l.apply(realExport, true)
	whole := newLab(t).apply(realExport, false)
	if !reflect.DeepEqual(dry, whole) {
		t.Errorf("dry: %v\nreal: %v", dry, whole)
	}
	e, err := Read(realExport)
	l.check(err)
	for range len(e.keys) + len(dry.Policies) + len(dry.Groups) {
		l.commands = 1
		if _, err := e.Apply(t.Context(), l, Options{Source: source}); !errors.Is(err, errInterrupted) {
			t.Fatal(err)
		}
	}
	for i, key := range l.apply(realExport, false).Keys {
		if want := dry.Keys[i]; key.Outcome != strings.Replace(want.Outcome, Added, Unchanged, 1) || !slices.Equal(key.Notes, want.Notes) {
			t.Errorf("got %v, after %v", key, want)
		}
	}
	l.enable("agent")
	if key := l.apply(realExport, false).key("agent"); key.Outcome != Unchanged {
		t.Errorf("after its review: %v", key)
	}
}

func TestExistingKeysStayAsTheyAre(t *testing.T) {
	l := newLab(t)
	existing := map[string]metadata.Key{
		"doctor":  {Name: "doctor", AccessKey: "doctor", Secret: "another"},
		"writer":  {Name: "writer", AccessKey: "writer", Secret: "made-up-writer"},
		"nobody":  {Name: "nobody", AccessKey: "nobody", Secret: "made-up-nobody", MayCreate: true},
		"dropbox": {Name: "dropbox", AccessKey: "other", Secret: "made-up-dropbox"},
		"ann":     {Name: "mine", AccessKey: "ann-app", Secret: "another"},
	}
	before := map[string]metadata.Answer{}
	for name, key := range existing {
		l.do(metadata.Command{PutKey: &metadata.PutKey{Key: key}})
		before[name] = l.ask(metadata.Query{Secret: &key.AccessKey})
	}
	dry, result := l.apply(realExport, true), l.apply(realExport, false)
	for name, key := range existing {
		if got := result.key(name); got.Outcome != Exists || !reflect.DeepEqual(got, dry.key(name)) {
			t.Errorf("%v; in the dry run %v", got, dry.key(name))
		}
		if after := l.ask(metadata.Query{Secret: &key.AccessKey}); !reflect.DeepEqual(after.Key, before[name].Key) {
			t.Errorf("%s has changed to %+v", name, after.Key)
		}
	}
}

// exportWith writes an export with the user u, who has the policies p and readwrite. files replace its own; "" leaves one out.
func exportWith(t *testing.T, files map[string]string) string {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for name, text := range map[string]string{
		"users": `{"u": {"secretKey": "made-up-u", "status": "enabled"}}`, "user_mappings": `{"u": {"policy": "p,readwrite"}}`,
		"policies": "{}", "groups": "{}", "svcaccts": "{}", "group_mappings": "{}", "stsuser_mappings": "{}",
	} {
		if given, replaces := files[name]; replaces {
			text = given
		}
		if text != "" {
			w, _ := archive.Create("iam-assets/" + name + ".json")
			w.Write([]byte(strings.ReplaceAll(text, "@", arn)))
		}
	}
	archive.Close()
	return fileWith(t, b.Bytes())
}

func fileWith(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "iam.zip")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const allowAll = `{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["@*"]}`

func TestWhatHasNoTranslationAllowsLess(t *testing.T) {
	const denyPuts, allowGets = allowAll + `, {"Effect": "Deny", "Action": ["s3:PutObject"], `, `{"Effect": "Allow", "Action": ["s3:GetObject"], `
	for _, c := range []struct{ statements, outcome, report, requests string }{
		{`{"Effect": "Allow", "NotAction": ["s3:GetObject"], "Resource": ["@*"]}`, Added, "does not exist", "PutObject photos/a, !GetObjectVersion photos/a, !PutObjectAcl photos/a"},
		{`{"Effect": "Allow", "Action": ["s3:*"], "NotResource": ["@photos/*"]}`, Added, "", "ListBucket web-logs, !ListBucket photos"},
		{`{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["@*-logs/*"]}`, Added, "may not", "GetObject web-logs/a, !GetObject photos/my-logs"},
		{`{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["@web*/*"]}`, Added, "", "ListBucket web-logs"},
		{allowGets + `"Resource": ["@photos/${jwt:sub}/*"]}`, Added, "left out", "!GetObject photos/u/a"},
		{allowGets + `"Resource": ["@*"], "Condition": {"StringNotEquals": {"s3:ExistingObjectTag/a": ["b"]}}}`, Added, "left out", "!GetObject photos/a"},
		{allowAll + `, {"Effect": "Deny", "Action": ["s3:*"], "NotResource": ["@photos/*"]}`, Added, "", "ListBucket photos, !ListBucket web-logs"},
		{allowAll + `, {"Effect": "Deny", "Action": ["s3:*"], "Resource": ["@*-logs/*"]}`, Added, "", "ListBucket photos, !ListBucket web-logs"},
		{allowAll + `, {"Effect": "Deny", "Action": ["s3:*"], "Resource": ["@photos?"]}`, Added, "", "!ListBucket photos"},
		{denyPuts + `"Resource": ["@photos/bob", "@photos/*.key"]}`, Added, "", "!PutObject photos/bob, !PutObject photos/bob/, PutObject photos/bob/a, PutObject photos/a.key/"},
		{allowGets + `"NotResource": ["@photos/bob"]}`, Added, "", "GetObject photos/a, !GetObject photos/bob/"},
		{allowGets + `"Resource": ["@*"], "Condition": {"IpAddress": {"aws:SourceIp": ["127.0.0.0/8"]}}}`, Added, "access.proxies", "GetObject photos/a"},
		{allowAll + `, {"Effect": "Deny", "Action": ["sts:AssumeRole"]}`, Disabled, "sessions", "PutObject photos/a"},
		{denyPuts + `"Resource": ["@photos/${ldap:user}/*"]}`, Disabled, "variable", "GetObject photos/a, !PutObject web-logs/a"},
		{denyPuts + `"Resource": ["@*a?b*"]}`, Disabled, "between two *", "!PutObject photos/a"},
		{denyPuts + `"Resource": ["@*"], "Unless": 1}`, Disabled, "form", "!GetObject photos/a"},
		{strings.Repeat(allowAll+",", 200) + allowAll, Disabled, "do not fit", "!GetObject photos/a"},
	} {
		l := newLab(t)
		result := l.apply(exportWith(t, map[string]string{"policies": `{"p": {"Statement": [` + c.statements + `]}}`}), false)
		if result.key("u").Outcome != c.outcome || !strings.Contains(fmt.Sprint(result), c.report) {
			t.Errorf("%.200s: %v", c.statements, result)
		}
		isLoss := c.report == "left out" || c.report == "may not" || c.outcome == Disabled && c.report != "sessions"
		if strings.Contains(fmt.Sprint(result.Losses), "key u loses a right") != isLoss {
			t.Errorf("%.200s: the losses are %q", c.statements, result.Losses)
		}
		l.enable("u")
		l.expect("u", c.requests)
	}
}

func TestIdentitiesOfOtherProvidersAreReported(t *testing.T) {
	l := newLab(t)
	result := l.apply(exportWith(t, map[string]string{
		"stsuser_mappings": `{"uid=ann": {"policy": "readwrite"}}`, "group_mappings": `{"cn=staff": {"policy": "readwrite"}}`,
		"svcaccts": `{"ldap": {"parent": "uid=ann", "secretKey": "made-up", "status": "on", "claims": {"ldapUser": "uid=ann"}},
			"oidc": {"parent": "Xy", "secretKey": "made-up", "status": "on", "claims": {"sub": "ann"}},
			"left": {"parent": "u", "secretKey": "made-up", "status": "on", "groups": ["former"]}}`,
	}), false)
	notes := strings.Join(result.Notes, "\n")
	if result.Problems() != 3 || len(l.ask(metadata.Query{ListKeys: &struct{}{}}).Keys) != 1 || !strings.Contains(notes, "uid=ann") || !strings.Contains(notes, "cn=staff") {
		t.Error(result)
	}
}

func TestAnotherExportOfTheSameUsersGivesTheSamePolicies(t *testing.T) {
	text := func(a, b string) string {
		const form = `{"Effect": "Allow", "Action": ["s3:%sObject", "s3:%sObject"], "Resource": ["%[3]s%[1]s/*", "%[3]s%[2]s/*"], "Condition": {"StringLike": {"s3:prefix": [%[1]q, %[2]q]}}}`
		d := miniopolicy.Document{Statement: []json.RawMessage{fmt.Appendf(nil, form, a, b, arn)}}
		return miniopolicy.Translate("p", d).Text() + d.String()
	}
	if one, other := text("Get", "Put"), text("Put", "Get"); one != other || !strings.Contains(one, "prefix") {
		t.Errorf("%s\n%s", one, other)
	}
}

func TestWhatIsNoExportIsRefused(t *testing.T) {
	good, _ := os.ReadFile(realExport)
	flipped := bytes.Clone(good)
	flipped[100] ^= 1
	var bomb bytes.Buffer
	archive := zip.NewWriter(&bomb)
	archive.CreateRaw(&zip.FileHeader{Name: "iam-assets/users.json", Method: zip.Deflate, UncompressedSize64: 1 << 40})
	archive.Close()
	huge := fileWith(t, nil)
	if err := os.Truncate(huge, maxSize+1); err != nil {
		t.Fatal(err)
	}
	var crowd strings.Builder
	for i := range metadata.MaxKeys {
		fmt.Fprintf(&crowd, `"u%d": {}, `, i)
	}
	for path, want := range map[string]string{
		exportWith(t, map[string]string{"users": "{" + crowd.String() + `"u": {}}`}): "more users",

		t.TempDir():                     "no regular file",
		huge:                            "more than 64 MiB",
		fileWith(t, bomb.Bytes()):       "more than 64 MiB",
		fileWith(t, []byte("made-up")):  "not a valid zip",
		fileWith(t, good[:len(good)/2]): "not a valid zip",
		fileWith(t, flipped):            "policies.json",
		exportWith(t, map[string]string{"groups": ""}):                                   "lacks iam-assets/groups.json",
		exportWith(t, map[string]string{"svcaccts": `{"a": {"expiration": "made-up"}}`}): "not the JSON",
	} {
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "made-up") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAUserWhomALaterExportLacksIsReported(t *testing.T) {
	l := newLab(t)
	l.apply(realExport, false)
	l.commands = 2 // only u may be added
	key := l.apply(exportWith(t, nil), false).key("writer")
	if key.Outcome != Exists || !strings.Contains(fmt.Sprint(key.Notes), "weedd s3 key disable writer") {
		t.Error(key)
	}
}

func TestADenialThatNoRequestCanMeetIsImportedWithAWarning(t *testing.T) {
	const policies = `{"p": {"Statement": [{"Effect": "Deny", "Action": ["s3:DeleteObject"], "Resource": ["@photos"]}]}}`
	key := newLab(t).apply(exportWith(t, map[string]string{"policies": policies}), false).key("u")
	if key.Outcome != Added || !strings.Contains(fmt.Sprint(key.Notes), `Policy "p": Statement 1 has a denial that no request can meet`) {
		t.Errorf("%+v", key)
	}
}

func TestNotesThatOpenAccessAreWarnings(t *testing.T) {
	const allowGets = `{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["@photos/*"]`
	for more, want := range map[string]string{
		`}`: "",
		`, "Condition": {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8"]}}}`:            "may admit everybody",
		`}, {"Effect": "Deny", "Action": ["s3:GetObject"], "Resource": ["@photos"]}`: "no request can meet",
	} {
		result := newLab(t).apply(exportWith(t, map[string]string{"policies": `{"p": {"Statement": [` + allowGets + more + `]}}`}), false)
		warnings := slices.DeleteFunc(result.Warnings, func(w string) bool { return strings.HasPrefix(w, "This store has") })
		if got := strings.Join(warnings, " "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: the warnings are %q", more, got)
		}
	}
}

func TestAUserThatGetsCopiesOfItsPoliciesIsAWarning(t *testing.T) {
	for _, count := range []int{metadata.MaxGroupsOfKey, metadata.MaxGroupsOfKey + 1} {
		var groups []string
		for i := range count {
			groups = append(groups, fmt.Sprintf(`"g%d": {"status": "enabled", "members": ["u"]}`, i))
		}
		result := newLab(t).apply(exportWith(t, files{
			"groups": "{" + strings.Join(groups, ",") + "}", "policies": `{"p": {"Statement": [` + allowAll + `]}}`,
		}), false)
		isWarned := slices.Contains(result.Warnings, fmt.Sprintf(warningOfCopies, "u"))
		if isWarned != (count > metadata.MaxGroupsOfKey) {
			t.Errorf("in %d groups: %q", count, result.Warnings)
		}
	}
}
