package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"weedd/daemon/s3/access/miniobody"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// mc makes a call such as "GET user-info?accessKey=ann". daemon/tests/e2e has the real program.
func (c client) mc(line, body string) reply {
	r, s := c.lab.anonymous.request(strings.Replace(line, " ", " /minio/admin/v3/", 1), body), c.signer
	credentials := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.Secret, SessionToken: s.Token}
	if err := v4.NewSigner().SignHTTP(r.Context(), credentials, r, hexSHA256(body), "s3", "us-east-1", time.Now()); err != nil {
		c.lab.t.Fatal(err)
	}
	return c.lab.serve(r)
}

// mcSealed is mc with an encrypted body.
func (c client) mcSealed(line, body string) reply {
	sealed, err := miniobody.Seal(c.signer.Secret, []byte(body))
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

func TestMCAdminRefusesAPolicyWhoseDenialWouldNotHold(t *testing.T) {
	t.Parallel()
	root := newLab(t).adminKey()
	for denial, reason := range map[string]string{
		`"Action": "s3:DeleteObjekt", "Resource": "*"`:                                                      "typing error",
		`"Action": "s3:DeleteObject", "Resource": "*", "Condition": {"StringLike": {"aws:UserAgent": "x"}}`: "cannot be translated",
	} {
		policy := `{"Statement": [{"Effect": "Deny", ` + denial + `}]}`
		root.mc("PUT add-canned-policy?name=p", policy).is(400, reason)
		root.mcSealed("PUT add-service-account", `{"policy": `+policy+`}`).is(400, reason)
	}
	root.mc("PUT add-canned-policy?name=readonly", `{"Statement": `+allow("*", "*")+`}`).is(400, "built in")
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
