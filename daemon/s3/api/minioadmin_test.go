package api

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniobody"
)

// mc makes a call such as "GET user-info?accessKey=ann". daemon/tests/e2e has the real program.
func (c client) mc(line, body string) reply { return c.minioAdmin("MinIO madmin-go/3.0.0", line, body) }

func (c client) minioAdmin(agent, line, body string) reply {
	r, s := c.lab.anonymous.request(strings.Replace(line, " ", " /minio/admin/v3/", 1), body), c.signer
	credentials := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.Secret, SessionToken: s.Token}
	r.Header.Set("User-Agent", agent)
	if err := v4.NewSigner().SignHTTP(r.Context(), credentials, r, hexSHA256(body), "s3", "us-east-1", time.Now()); err != nil {
		c.lab.t.Fatal(err)
	}
	return c.lab.serve(r)
}

// mcSealed is mc with an encrypted body.
func (c client) mcSealed(line, body string) reply {
	sealed, err := miniobody.Seal(miniobody.PBKDF2WithAES, c.signer.Secret, []byte(body))
	if err != nil {
		c.lab.t.Fatal(err)
	}
	return c.mc(line, string(sealed))
}

func (c client) open(r reply) string {
	c.lab.t.Helper()
	plain, err := miniobody.Open(c.signer.Secret, r.is(200).Body.Bytes())
	if err != nil || !json.Valid(plain) {
		c.lab.t.Fatalf("%s: %v", plain, err)
	}
	return string(plain)
}

func TestAScriptOfMCAdminCanRunTwice(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root, app := l.adminKey(), client{l, signature.Signer{AccessKey: "app", Secret: "app-secret"}}
	const attachment = `{"policies": ["own"], "group": "apps"}`
	var session client
	for _, isRepeated := range []bool{false, true} {
		root.mcSealed("PUT add-user?accessKey=app", `{"secretKey": "app-secret", "status": "enabled"}`).is(200)
		root.mc("PUT add-canned-policy?name=own", "\ufeff"+`{"Statement": `+allow("*", "bucket/${aws:username}/*")+`}`).is(200)
		root.mc("PUT update-group-members", `{"group": "apps", "members": ["app"]}`).is(200)
		if isRepeated {
			root.mcSealed("POST idp/builtin/policy/attach", attachment).is(400, "XMinioAdminPolicyChangeAlreadyApplied")
			session.send("PUT /bucket/app/k", "").is(200)
			break
		}
		root.open(root.mcSealed("POST idp/builtin/policy/attach", attachment))
		session = app.assume(sessionPolicy("Allow * *"))
	}
	app.send("PUT /bucket/app/k", "").is(200)
	app.send("PUT /bucket/app/k?acl", "", "X-Amz-Acl: public-read").fails(s3error.AccessDenied)
	app.send("PUT /bucket/ann/k", "").fails(s3error.AccessDenied)
	root.mc("GET info-canned-policy?name=own&v=2", "").is(200, `"Action":["s3:*"]`)
	root.mc("DELETE remove-canned-policy?name=own", "").is(400, "XMinioIAMPolicyInUse")
	root.mc("PUT update-group-members", `{"group": "apps", "isRemove": true}`).is(400, "XMinioAdminGroupNotEmpty")
	root.mcSealed("POST idp/builtin/policy/detach", `{"policies": ["onw"], "group": "apps"}`).is(404, "XMinioAdminNoSuchPolicy")
	root.mc("PUT set-group-status?group=apps&status=disabled", "").is(200)
	app.send("PUT /bucket/app/k", "").fails(s3error.AccessDenied)
	root.mc("PUT set-user-or-group-policy?userOrGroup=app&isGroup=false&policyName=readonly,writeonly", "").is(200)
	root.mc("GET user-info?accessKey=app", "").is(200, `"policyName":"readonly,writeonly","memberOf":["apps"]`)
	root.mc("DELETE remove-user?accessKey=app", "").is(200)
	root.mc("GET user-info?accessKey=app", "").is(404, "XMinioAdminNoSuchUser")
	root.mc("GET group?group=apps", "").is(200, `"members":null`)
}

// s3cmd gives each copy the ACL of its source, which names the source's owner.
func TestAKeyWithReadwriteCanGiveACopyThePrivateACLOfItsSource(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	app, writer := client{l, signature.Signer{AccessKey: "app", Secret: "secret"}}, client{l, signature.Signer{AccessKey: "writer", Secret: "secret"}}
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "app", AccessKey: "app", Secret: "secret", Attached: []string{"readwrite"}}}})
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "writer", AccessKey: "writer", Secret: "secret", Attached: []string{"writeonly"}}}})
	l.ann.send("PUT /bucket/source", "").is(200)
	l.ann.send("PUT /bucket/public", "", "X-Amz-Acl: public-read").is(200)
	private := app.send("GET /bucket/source?acl", "").is(200).Body.String()
	app.send("PUT /bucket/copy", "").is(200)
	app.send("PUT /bucket/copy?acl", private).is(200)
	l.ann.send("PUT /bucket/copy?acl", private).is(200)
	app.send("GET /bucket/copy?acl", "").is(200, "<ID>app</ID>")

	writer.send("PUT /bucket/copy?acl", private).fails(s3error.AccessDenied)
	app.send("PUT /bucket/public?acl", private).fails(s3error.AccessDenied)
	app.send("PUT /bucket/copy?acl", app.send("GET /bucket/public?acl", "").is(200).Body.String()).fails(s3error.AccessDenied)
	l.anonymous.send("GET /bucket/copy", "").is(403)
	l.ann.send("PUT /bucket?policy", `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObjectAcl", "Resource": "arn:aws:s3:::bucket/*"}}`).is(204)
	app.send("PUT /bucket/copy?acl", private).fails(s3error.AccessDenied)
}

func TestMCAdminTakesNoAccessKeyAwayToAddAUser(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.adminKey().mcSealed("PUT add-user?accessKey=ann", `{"secretKey": "another-secret"}`).is(400, "another access key")
	l.ann.send("GET /", "").is(200)
}

func TestMCAdminDoesNotCallAnImportedAccountOfRootEnabled(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "ci", AccessKey: "hidden", Secret: "secret", Hidden: true, Disabled: true}}})
	id := l.withTerms("ci", metadata.Terms{ServiceAccount: true}).signer.AccessKey
	if info := root.open(root.mc("GET info-service-account?accessKey="+id, "")); !strings.Contains(info, `"accountStatus":"off"`) {
		t.Error(info)
	}
	root.mcSealed("POST update-service-account?accessKey="+id, `{"newStatus": "on"}`).is(400, "weedd s3 key enable ci")
}

func TestMCAdminRefusesAPolicyThatWouldNotMeanWhatItSays(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	id := l.withTerms("ann", metadata.Terms{ServiceAccount: true}).signer.AccessKey
	const (
		allows = `"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"`
		denies = `"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*"`
		agent  = `"Condition": {"StringLike": {"aws:UserAgent": "x"}}`
	)
	before := l.metadata.commands.Load()
	for body, reason := range map[string]string{
		`"Statement": {"Effect": "Deny", "Action": "s3:DeleteObjekt", "Resource": "*"}`:  "typing error",
		`"Statement": {"Effect": "Allow", "Action": "s3:GetObjekt", "Resource": "*"}`:    "unknown action",
		`"Statement": {"Effect": "Allow", "Action": "s3:PutObjectAcl", "Resource": "*"}`: "MinIO does not have",
		`"Statement": {"Effect": "Allow", "Action": "s3:GetBucketAcl", "Resource": "*"}`: "MinIO does not have",
		`"Statement": {` + denies + `, ` + agent + `}`:                                   "cannot be translated",
		`"Statement": {` + allows + `, ` + agent + `}`:                                   "cannot be translated",
		`"Statement": {` + denies + `, ` + allows + `}`:                                  "twice",
		`"Statement": {` + denies + `, "effect": "Allow"}`:                               "twice",
		`"Statement": {` + denies + `}, "Statement": {` + allows + `}`:                   "twice",
		`"Statement": {` + allows + `}, ` + agent:                                        "braces",
		`"Statment": {` + allows + `}`:                                                   "braces",
		`"Statement": {` + allows + `, "Principal": {"AWS": "bob"}}`:                     "Principal",
		`"Statement": {"Effect": "Deny", "Action": [], "Resource": "*"}`:                 "no action",
		`"Statement": {"Effect": "Deny", "Resource": "*"}`:                               "no action",
		`"Version": "2012-10-17", "Statement": []`:                                       "needs a Statement",
		`"Id": "x"`: "needs a Statement",
		`"Version": "2012-10-71", "Statement": {` + allows + `}`: "Version",

		`"Statement": [{"Effect": "Allow", "Action": "admin:*"}, {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::bucket"}]`: "Statement 2 of",
	} {
		policy := "{" + body + "}"
		root.mc("PUT add-canned-policy?name=p", policy).is(400, reason)
		root.mcSealed("PUT add-service-account", `{"policy": `+policy+`}`).is(400, reason)
		root.mcSealed("POST update-service-account?accessKey="+id, `{"newPolicy": `+policy+`}`).is(400, reason)
	}
	root.mc("PUT add-canned-policy?name=readonly", `{"Statement": `+allow("*", "*")+`}`).is(400, "built in")
	if l.metadata.commands.Load() != before {
		t.Error("a refused policy has caused a command")
	}
	root.mc("PUT add-canned-policy?name=p", `{"id": "x", "statement": {`+allows+`, "Principal": {"AWS": ["*"]}}}`).is(200)
}

func TestMcShowsOwnPoliciesAndDoesNotPretendToTakeThemAway(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	l.givePolicy("bob", `{"Effect": "Allow", "Action": "s3:PutObject", "Resource": "*"}`)
	const advice = "weedd s3 key policy list bob"
	root.mc("GET user-info?accessKey=bob", "").is(200, `"policyName":"own:p,weedd:rights"`)
	root.mcSealed("POST idp/builtin/policy/detach", `{"policies": ["p"], "user": "bob"}`).is(400, advice)
	root.mcSealed("POST idp/builtin/policy/detach", `{"policies": ["readwrite"], "user": "bob"}`).is(400, "already in effect")
	root.mc("PUT set-user-or-group-policy?userOrGroup=bob&policyName=readonly", "").is(400, advice)
	root.mcSealed("POST idp/builtin/policy/attach", `{"policies": ["readonly"], "user": "bob"}`).is(200)
	root.mc("GET user-info?accessKey=bob", "").is(200, `"policyName":"readonly,own:p,weedd:rights"`)
}

func TestMcShowsNoActionOnVersionsThatAllowsNothingByItself(t *testing.T) {
	t.Parallel()
	root := newLab(t).adminKey()
	const ofVersions, ofObjects = `{"Effect":"Allow","Action":"s3:DeleteObjectVersion","Resource":"*"}`, `{"Effect":"Allow","Action":"s3:DeleteObject","Resource":"*"}`
	root.mc("PUT add-canned-policy?name=p", `{"Statement":[`+ofVersions+`]}`).is(200)
	root.mc("GET info-canned-policy?name=p", "").is(200, "AllowsNothing")
	root.mc("PUT add-canned-policy?name=p", `{"Statement":[`+ofVersions+`,`+ofObjects+`]}`).is(200)
	root.mc("GET info-canned-policy?name=p", "").is(200, ofVersions)
}

func TestMcShowsThePolicyOfAnImportedAccountOfRootAndDoesNotPretendToReplaceIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	account := metadata.AccessKey{ID: "app", Secret: "secret-of-app", Terms: metadata.Terms{ServiceAccount: true}}
	key := metadata.Key{Name: "app", Further: []metadata.AccessKey{account}}.WithFirst(metadata.NewAccessKey())
	const text = `{"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::one/*"}}`
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: key, Whole: true, Policies: []metadata.KeyPolicy{{Name: "app", Text: text}}}})
	info := root.open(root.mc("GET info-service-account?accessKey=app", ""))
	if !strings.Contains(info, `"impliedPolicy":false`) || !strings.Contains(info, "one/*") {
		t.Error(info)
	}
	root.mcSealed("POST update-service-account?accessKey=app", `{"newPolicy": `+text+`}`).is(400, "weedd s3 key policy remove app app", "--user app")
	root.mcSealed("POST idp/builtin/policy/attach", `{"policies": ["readonly"], "user": "app"}`).is(200)
	root.mcSealed("POST update-service-account?accessKey=app", `{"newStatus": "off"}`).is(204)
}

func TestMcShowsTheOwnPoliciesOfAGroup(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	own := metadata.KeyPolicy{Name: "p", Text: `{"Statement": {"Effect": "Allow", "Action": "s3:PutObject", "Resource": "*"}}`}
	g := metadata.Group{Name: "apps", Attached: []string{"readonly"}, Policies: []metadata.KeyPolicy{own}}
	l.command(metadata.Command{ChangeGroup: &metadata.ChangeGroup{Group: g}})
	root.mc("GET group?group=apps", "").is(200, `"policy":"readonly,own:p"`)
	root.mcSealed("POST idp/builtin/policy/detach", `{"policies": ["p"], "group": "apps"}`).is(400, "delete-group-policy")
	root.mc("PUT set-user-or-group-policy?userOrGroup=apps&isGroup=true&policyName=readonly", "").is(400, "delete-group-policy")
	root.mcSealed("POST idp/builtin/policy/detach", `{"policies": ["readonly"], "group": "apps"}`).is(200)
}

func TestMcShowsThatAKeyHasRightsBesideItsPolicies(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	for name, key := range map[string]metadata.Key{
		"plain": {}, "granted": {}, "creator": {MayCreate: true}, "reader": {AllBuckets: rights.Read}, "boss": {Admin: true},
	} {
		key.Name, key.AccessKey, key.Secret, key.Attached = name, "AK"+name, "secret-of-"+name, []string{"readonly"}
		l.command(metadata.Command{PutKey: &metadata.PutKey{Key: key}})
	}
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, Grant: &metadata.Grant{Key: "granted", Right: rights.Write}})
	root.mc("GET user-info?accessKey=plain", "").is(200, `"policyName":"readonly"`)
	for _, name := range []string{"granted", "creator", "reader", "boss"} {
		root.mc("GET user-info?accessKey="+name, "").is(200, `"policyName":"readonly,weedd:rights"`)
	}
}

func TestARefusalOfAPolicyNamesTheWaysToAmazonsMeaning(t *testing.T) {
	t.Parallel()
	root := newLab(t).adminKey()
	const id = "weedd-evaluates-this-as-Amazon-does"
	const statement = `"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*", "Condition": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}}}`
	root.mc("PUT add-canned-policy?name=p", `{`+statement+`}`).is(400, "weedd s3 policy put", id)
	root.mc("PUT add-canned-policy?name=p", `{"Id": "`+id+`", `+statement+`}`).is(200)

	unknown := strings.Replace(statement, "s3:ExistingObjectTag/a", "jwt:groups", 1)
	root.mc("PUT add-canned-policy?name=p", `{`+unknown+`}`).is(400, "Change that statement.\"")
	const ofClaim = `"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/${jwt:preferred_username}/*"}`
	root.mc("PUT add-canned-policy?name=p", `{`+ofClaim+`}`).is(400, "Change that statement.\"")
}

func TestMCAdminShowsWhatIsInForceOfAStoredPolicy(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root, text := l.adminKey(), `{"Statement": `+allow("GetObject", "*")+`}`
	original := `{"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}, ` + text[1:]
	l.command(metadata.Command{ChangePolicy: &metadata.ChangePolicy{Policy: metadata.NamedPolicy{Name: "old", Text: text, Original: original}}})
	id := l.withTerms("ann", metadata.Terms{Policy: text, Original: original}).signer.AccessKey

	root.mc("PUT add-canned-policy?name=old", original).is(200)
	root.mcSealed("POST update-service-account?accessKey="+id, `{"newStatus": "on", "newPolicy": `+original+`}`).is(204)
	for _, call := range []string{"info-canned-policy?name=old", "info-canned-policy?name=old&v=2", "list-canned-policies"} {
		root.mc("GET "+call, "").is(200, "s3:GetObject").lacks("Deny")
	}
	if info := root.open(root.mc("GET info-service-account?accessKey="+id, "")); strings.Contains(info, "Deny") || !strings.Contains(info, "s3:GetObject") {
		t.Error(info)
	}
}

func TestMCAdminTakesAPolicyWhosePatternsMakeItsTranslationLong(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	policyOf := func(rest string) string {
		statements := []string{`{"Effect": "Deny", "Action": "s3:Put*", "Resource": "arn:aws:s3:::bucket/7/kept"}`}
		for i := range 30 {
			statements = append(statements, fmt.Sprintf(`{"Effect": "Allow", "Action": ["s3:Get*", "s3:Put*", "s3:List*"], "Resource": "arn:aws:s3:::bucket/%[1]d/*"`+rest+`}`, i))
		}
		return `{"Statement": [` + strings.Join(statements, ",") + `]}`
	}
	root.mc("PUT add-canned-policy?name=p", policyOf("")).is(200)
	root.mc("PUT set-user-or-group-policy?userOrGroup=bob&policyName=p", "").is(200)
	root.mcSealed("PUT add-service-account", `{"targetUser": "ann", "accessKey": "job", "secretKey": "job-secret", "policy": `+policyOf("")+`}`).is(200)
	for _, c := range []client{l.bob, {l, signature.Signer{AccessKey: "job", Secret: "job-secret"}}} {
		for key, status := range map[string]int{"0/k": 200, "29/k": 200, "30/k": 403, "7/kept": 403} {
			c.send("PUT /bucket/"+key, "").is(status)
		}
	}
	root.mc("PUT add-canned-policy?name=p", policyOf(`, "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.%[1]d"}}`)).is(400, "The translation")
}

func TestOnlyABlankPolicyInheritsAndItWidensNoServiceAccount(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root, reads := l.adminKey(), `{"Statement": `+allow("ListBucket", "bucket")+`}`
	for i, blank := range []string{`null`, `{}`, `{"Version": "", "Statement": null}`} {
		id := fmt.Sprint("job", i)
		job, update := client{l, signature.Signer{AccessKey: id, Secret: "job-secret"}}, "POST update-service-account?accessKey="+id
		root.mcSealed("PUT add-service-account", `{"targetUser": "ann", "accessKey": "`+id+`", "secretKey": "job-secret", "policy": `+blank+`}`).is(200)
		root.mcSealed(update, `{"newStatus": "on", "newPolicy": `+blank+`}`).is(204)
		job.send("PUT /bucket/k", "").is(200)

		root.mcSealed(update, `{"newPolicy": `+reads+`}`).is(204)
		root.mcSealed(update, `{"newPolicy": `+blank+`}`).is(400, "all rights of its user")
		root.mcSealed(update, `{"newStatus": "on", "newPolicy": null}`).is(204)
		job.send("PUT /bucket/k", "").fails(s3error.AccessDenied)
		job.send("GET /bucket", "").is(200)

		root.mcSealed(update, `{"newStatus": "off", "newPolicy": {"Statement": `+allow("GetObject", "bucket/*")+`}}`).is(204)
		job.send("GET /bucket/k", "").fails(s3error.InvalidAccessKeyID)
		root.mcSealed(update, `{"newStatus": "on"}`).is(204)
		job.send("GET /bucket/k", "").is(200)
		job.send("GET /bucket", "").fails(s3error.AccessDenied)
	}
}

func TestAnEmptyListOfStatementsInheritsNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root, job := l.adminKey(), client{l, signature.Signer{AccessKey: "job", Secret: "job-secret"}}
	const account = `{"targetUser": "ann", "accessKey": "job", "secretKey": "job-secret", "policy": `
	const update, empty = "POST update-service-account?accessKey=job", `{"Statement": []}`
	root.mcSealed("PUT add-service-account", account+empty+`}`).is(400, "To allow nothing")
	job.send("GET /bucket", "").fails(s3error.InvalidAccessKeyID)

	root.mcSealed("PUT add-service-account", account+`null}`).is(200)
	root.mcSealed(update, `{"newPolicy": `+empty+`}`).is(400, "To allow nothing")
	root.mcSealed(update, `{"newPolicy": {"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}}}`).is(204)
	job.send("GET /bucket", "").fails(s3error.AccessDenied)
}

func TestMCAdminGetsNoTextThatSteersATerminal(t *testing.T) {
	t.Parallel()
	root := newLab(t).adminKey()
	const given, spelled = `"ä\"\u001b[2J` + "\u009b\u202e" + `"`, `ä"\u001b[2J\u009b\u202e`
	policy := `{"Statement": {"Sid": ` + given + `, "Effect": "Allow", "Action": "s3:*", "Resource": "*"}}`
	root.mc("PUT add-canned-policy?name=p", policy).is(200)
	root.mcSealed("PUT add-service-account", `{"accessKey": "job", "name": `+given+`, "description": `+given+`, "policy": `+policy+`}`).is(200)
	root.mcSealed("POST update-service-account?accessKey=job", `{"newDescription": `+given+`}`).is(204)

	var account struct{ Name, Description, Policy string }
	var ofAccount, named struct{ Statement struct{ Sid string } }
	decode := func(text string, into any) {
		if err := json.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(text, err)
		}
	}
	decode(root.open(root.mc("GET info-service-account?accessKey=job", "")), &account)
	decode(account.Policy, &ofAccount)
	decode(root.mc("GET info-canned-policy?name=p", "").Body.String(), &named)
	for _, got := range []string{account.Name, account.Description, ofAccount.Statement.Sid, named.Statement.Sid} {
		if got != spelled {
			t.Errorf("mc would print %q", got)
		}
	}
}

// shownByMC returns the policy of a service account, or of a name, as mc gets it.
func (c client) shownByMC(name string, isAccount bool) string {
	if !isAccount {
		return c.mc("GET info-canned-policy?name="+name, "").is(200).Body.String()
	}
	var account struct{ Policy string }
	if err := json.Unmarshal([]byte(c.open(c.mc("GET info-service-account?accessKey="+name, ""))), &account); err != nil {
		c.lab.t.Fatal(err)
	}
	return account.Policy
}

func TestAPolicyThatMCHasShownKeepsItsMeaningWhenItComesBack(t *testing.T) {
	t.Parallel()
	statements := allow("DeleteObject", "bucket/*") + "," + allow("PutObject", "bucket/old/*")
	for _, hidden := range []string{"\u200f", "\n", `\u200f`, `\u005c`, `\nick`} {
		l := newLab(t)
		l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
		denied, _ := json.Marshal("arn:aws:s3:::bucket/" + hidden + "/*")
		text := `{"Id": "own", "Statement": [` + statements + `, {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": ` + string(denied) + `}]}`
		l.command(metadata.Command{ChangePolicy: &metadata.ChangePolicy{Policy: metadata.NamedPolicy{Name: "p", Text: text}}})
		root, job := l.adminKey(), l.withTerms("ann", metadata.Terms{Policy: text})
		check := func(c client) {
			version := c.send("PUT /bucket/new/k", "").is(200).Header().Get("X-Amz-Version-Id")
			c.send("DELETE /bucket/new/k?versionId="+version, "").fails(s3error.AccessDenied)
			c.send("DELETE /bucket/"+url.PathEscape(hidden)+"/k", "").fails(s3error.AccessDenied)
			c.send("DELETE /bucket/new/k", "").is(204)
		}
		edited := strings.Replace(root.shownByMC("p", false), "/old/", "/new/", 1)
		for _, name := range []string{"p", "copy"} {
			root.mc("PUT add-canned-policy?name="+name, edited).is(200)
			root.mc("PUT set-user-or-group-policy?userOrGroup=bob&policyName="+name, "").is(200)
			check(l.bob)
		}
		edited = strings.Replace(root.shownByMC(job.signer.AccessKey, true), "/old/", "/new/", 1)
		root.mcSealed("POST update-service-account?accessKey="+job.signer.AccessKey, `{"newPolicy": `+edited+`}`).is(204)
		check(job)
		root.mcSealed("PUT add-service-account", `{"targetUser": "ann", "accessKey": "copy", "secretKey": "copy-secret", "policy": `+edited+`}`).is(200)
		check(client{l, signature.Signer{AccessKey: "copy", Secret: "copy-secret"}})
	}
}

func TestACopyOfAPolicyOfMinIOKeepsMinIOsMeaning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	root.mc("PUT add-canned-policy?name=p", strings.Replace(root.shownByMC("writeonly", false), "PutObject", "DeleteObject", 1)).is(200)
	root.mc("PUT add-canned-policy?name=copy", root.shownByMC("p", false)).is(200)
	root.mc("PUT set-user-or-group-policy?userOrGroup=bob&policyName=copy", "").is(200)
	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	version := l.ann.send("PUT /bucket/k", "").is(200).Header().Get("X-Amz-Version-Id")
	l.bob.send("DELETE /bucket/k?versionId="+version, "").is(204)
}

func TestMinIOsLibrariesForPythonAndJavaGetAnAnswerThatTheyOpen(t *testing.T) {
	t.Parallel()
	root := newLab(t).adminKey()
	for agent, want := range map[string]miniobody.Method{
		"MinIO (Linux; x86_64) minio-py/7.2.20": miniobody.ArgonWithAES,
		"MinIO (linux; amd64) madmin-go/3.0.0":  miniobody.PBKDF2WithAES,
	} {
		const placeOfMethod = 32
		r := root.minioAdmin(agent, "GET list-users", "")
		if users := root.open(r); !strings.Contains(users, `"ann"`) || miniobody.Method(r.Body.Bytes()[placeOfMethod]) != want {
			t.Errorf("%s gets %s by method %d", agent, users, r.Body.Bytes()[placeOfMethod])
		}
	}
}

// Rule N25.
func TestOnlyAnAdminKeyCallsMCAdminAndNoCallMakesOne(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	root := l.adminKey()
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "former", AccessKey: "AKformer", Secret: "secret", Admin: true, Disabled: true}}})
	further := l.withTerms("former", metadata.Terms{}).signer.AccessKey
	forged, session, before := root, root.assume(sessionPolicy("Allow * *")), l.metadata.commands.Load()
	forged.signer.Secret = "wrong"
	for _, c := range []client{l.ann, session, forged} {
		c.mc("GET info", "").is(403)
		c.mc("PUT add-user?accessKey=new", "it is not opened").is(403)
	}
	l.anonymous.send("GET /minio/admin/v3/info", "").is(403)
	for _, id := range []string{"root", "AKroot", "former", "AKformer"} {
		root.mcSealed("PUT add-user?accessKey="+id, `{"secretKey": "another-secret"}`).is(403, "admin key")
	}
	root.mc("PUT set-user-status?accessKey=former&status=enabled", "").is(403, "admin key")
	root.mcSealed("POST update-service-account?accessKey="+further, `{"newStatus": "on"}`).is(403, "admin key")
	root.mc("DELETE remove-user?accessKey=AKroot", "").is(403, "itself")
	root.mc("PUT add-user?accessKey=new", strings.Repeat("x", 65<<10)).is(400, "at most")
	if l.metadata.commands.Load() != before {
		t.Error("a refused call has sent a command")
	}

	var made struct {
		Credentials struct{ AccessKey, SecretKey string }
	}
	if err := json.Unmarshal([]byte(root.open(root.mcSealed("PUT add-service-account", `{"name": "ci"}`))), &made); err != nil {
		t.Fatal(err)
	}
	account := client{l, signature.Signer{AccessKey: made.Credentials.AccessKey, Secret: made.Credentials.SecretKey}}
	account.send("GET /", "").is(200)
	account.mc("GET info", "").is(403, "never an admin")
	root.mcSealed("PUT add-user?accessKey="+account.signer.AccessKey, `{"secretKey": "another-secret"}`).is(409)
	root.mcSealed("POST update-service-account?accessKey="+account.signer.AccessKey, `{"newExpiration": "2100-01-01T00:00:00Z"}`).is(501, "add it again")
	answers := []string{root.open(root.mc("GET list-service-accounts", "")), root.open(root.mc("GET list-users", "")), l.log.String()}
	if !strings.Contains(answers[0], `"name":"ci"`) || slices.ContainsFunc(answers, func(text string) bool { return strings.Contains(text, account.signer.Secret) }) {
		t.Error(answers)
	}
}
