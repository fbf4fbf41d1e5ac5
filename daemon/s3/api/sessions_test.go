package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/signer"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/console"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vfs/faultfs"
)

// call sends an action to STS, signed by Amazon's signer unless c is anonymous. Parameters are as in "Name=value".
func (c client) call(action string, parameters ...string) reply {
	return c.lab.serve(c.callRequest(action, parameters...))
}

func (c client) callRequest(action string, parameters ...string) *http.Request {
	return c.queryRequest(queryapi.STS.Service, formOf(queryapi.STS, action, parameters))
}

func formOf(api queryapi.API, action string, parameters []string) string {
	form := url.Values{"Action": {action}, "Version": {api.Version}}
	for _, p := range parameters {
		name, value, _ := strings.Cut(p, "=")
		form.Add(name, value)
	}
	return form.Encode()
}

// queryRequest returns a request with a form, signed for a service.
func (c client) queryRequest(service, form string) *http.Request {
	r := c.lab.anonymous.request("POST /", form, "Content-Type: application/x-www-form-urlencoded; charset=utf-8")
	if s := c.signer; s.AccessKey != "" {
		credentials := aws.Credentials{AccessKeyID: s.AccessKey, SecretAccessKey: s.Secret, SessionToken: s.Token}
		if err := v4.NewSigner().SignHTTP(r.Context(), credentials, r, hexSHA256(form), service, "eu-west-1", time.Now()); err != nil {
			c.lab.t.Fatal(err)
		}
	}
	return r
}

// sessionOf returns the client of the credentials in a reply of STS.
func (l *lab) sessionOf(r reply) client {
	l.t.Helper()
	var response struct {
		Result struct {
			Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string }
		} `xml:",any"`
		ResponseMetadata struct{}
	}
	r.decode(&response)
	c := response.Result.Credentials
	return client{l, signature.Signer{AccessKey: c.AccessKeyId, Secret: c.SecretAccessKey, Token: c.SessionToken}}
}

func (c client) assume(parameters ...string) client {
	c.lab.t.Helper()
	return c.lab.sessionOf(c.call("AssumeRole", parameters...))
}

// sessionPolicy makes the parameter Policy from statements such as "Allow GetObject bucket/*".
func sessionPolicy(statements ...string) string {
	var written []string
	for _, s := range statements {
		words := strings.Fields(s)
		written = append(written, fmt.Sprintf(`{"Effect": %q, "Action": "s3:%s", "Resource": "arn:aws:s3:::%s"}`, words[0], words[1], words[2]))
	}
	return `Policy={"Version": "2012-10-17", "Statement": [` + strings.Join(written, ", ") + `]}`
}

// newTrustingLab returns a lab whose key "ann" trusts the subject "ci" of a provider.
func newTrustingLab(t testing.TB, change ...func(*Options)) (*lab, *issuertest.Provider) {
	provider := issuertest.Start(t)
	l := newLab(t, append(change, func(o *Options) {
		o.Issuers = issuer.NewSet(issuer.Options{Issuers: []issuer.Config{{URL: provider.URL}}, Now: time.Now, Dial: new(net.Dialer).DialContext, Log: o.Log})
	})...)
	l.setKey(metadata.Key{Name: "ann", Trust: trustIn(provider, "ci")})
	return l, provider
}

func trustIn(p *issuertest.Provider, subject string) []metadata.TrustRule {
	return []metadata.TrustRule{{Issuer: p.URL, Audience: issuertest.Audience, Claims: []metadata.Pair{{Name: "sub", Value: subject}}}}
}

func (l *lab) exchange(token string, parameters ...string) reply {
	return l.anonymous.call("AssumeRoleWithWebIdentity", append(parameters, "WebIdentityToken="+token)...)
}

const annsRole = "RoleArn=arn:aws:iam::123456789012:role/ann"

// postForm uploads the object "key" as a browser does. signedToken is what the form's policy wants as the token.
func (c client) postForm(signedToken string) reply { return c.postFields(signedToken, nil) }

// postFields is postForm with further fields and headers. The form of an anonymous client has only those fields.
func (c client) postFields(signedToken string, more map[string]string, headers ...string) reply {
	now := time.Now().UTC()
	fields := map[string]string{
		"key": "key", "x-amz-algorithm": "AWS4-HMAC-SHA256", "x-amz-date": now.Format("20060102T150405Z"),
		"x-amz-credential": signer.GetCredential(c.signer.AccessKey, "us-east-1", now, "s3"),
	}
	maps.Copy(fields, more)
	conditions := []map[string]string{{"bucket": "bucket"}}
	for name, value := range fields {
		conditions = append(conditions, map[string]string{name: value})
	}
	if c.signer.Token != "" {
		fields["x-amz-security-token"] = c.signer.Token
		conditions = append(conditions, map[string]string{"x-amz-security-token": signedToken})
	}
	policy, _ := json.Marshal(map[string]any{"expiration": now.Add(time.Hour).Format(time.RFC3339), "conditions": conditions})
	fields["policy"] = base64.StdEncoding.EncodeToString(policy)
	fields["x-amz-signature"] = signer.PostPresignSignatureV4(fields["policy"], now, c.signer.Secret, "us-east-1")
	if c.signer.AccessKey == "" {
		fields = more
	}
	var body strings.Builder
	form := multipart.NewWriter(&body)
	for name, value := range fields {
		form.WriteField(name, value)
	}
	form.WriteField("file", "bytes")
	form.Close()
	return c.lab.anonymous.send("POST /bucket", body.String(), append(headers, "Content-Type: "+form.FormDataContentType())...)
}

// waysToSign write the object "key" in each way that a token can travel.
var waysToSign = map[string]func(c client) reply{
	"a header": func(c client) reply { return c.send("PUT /bucket/key", "bytes") },
	"a signed URL": func(c client) reply {
		r := c.lab.anonymous.request("PUT /bucket/key", "bytes")
		c.signer.Presign(r, time.Now(), 24*time.Hour)
		return c.lab.serve(r)
	},
	"a header of version 2": func(c client) reply {
		r := c.lab.anonymous.request("PUT /bucket/key", "bytes", "X-Amz-Security-Token: "+c.signer.Token)
		return c.lab.serve(signer.SignV2(*r, c.signer.AccessKey, c.signer.Secret, false))
	},
	"signed chunks": func(c client) reply {
		r := c.lab.anonymous.request("PUT /bucket/key", "bytes")
		return c.lab.serve(signer.StreamingSignV4(r, c.signer.AccessKey, c.signer.Secret, c.signer.Token, "us-east-1", 5, time.Now().UTC(), newHasher()))
	},
	"a form": func(c client) reply { return c.postForm(c.signer.Token) },
	"the console's relay": func(c client) reply {
		r := c.request("PUT http://file-browser/bucket/key", "bytes")
		r.Header.Set("Weedd-Request", "PUT /bucket/key")
		w := httptest.NewRecorder()
		if err := console.New(console.Options{Gateway: c.lab.gateway, Now: time.Now}).Relay(w, r); err != nil {
			c.lab.t.Fatal(err)
		}
		return reply{w, c.lab.t, "relay"}
	},
}

func TestASessionSignsInEveryWayUntilItExpires(t *testing.T) {
	for name, put := range waysToSign {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				session := l.ann.assume("DurationSeconds=900")
				put(l.ann.assume(sessionPolicy("Allow GetObject bucket/*"))).fails(s3error.AccessDenied, "the policy of this session")

				forger := session
				forger.signer.Secret = l.ann.signer.Secret
				put(forger).fails(s3error.SignatureDoesNotMatch).lacks(session.signer.Token)
				forger.signer.AccessKey = l.ann.signer.AccessKey
				put(forger).fails(s3error.InvalidToken, "another access key")
				forger.signer.Token = "FwoGZXIvYXdzEBYaDHqa0AP"
				put(forger).fails(s3error.InvalidToken, "unset AWS_SESSION_TOKEN")
				l.ann.send("GET /bucket/key", "").fails(s3error.NoSuchKey)

				time.Sleep(899 * time.Second)
				if r := put(session); r.Code/100 != 2 {
					t.Fatal(r.Code, r.Body)
				}
				l.ann.send("GET /bucket/key", "").is(200, "bytes")
				time.Sleep(time.Second)
				put(session).fails(s3error.ExpiredToken)
			})
		})
	}
}

// Rule N18. The gateway has the key in its cache each time.
func TestSessionsEndWithTheirKeyOrTheirRule(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(l *lab, ann metadata.Key)
		code   s3error.Code
	}{
		"removed": {func(l *lab, _ metadata.Key) { l.command(metadata.Command{DeleteKey: new("ann")}) }, s3error.InvalidAccessKeyID},
		"made again": {func(l *lab, ann metadata.Key) {
			l.command(metadata.Command{DeleteKey: new("ann")})
			l.setKey(ann)
		}, s3error.InvalidToken},
		"rotated": {func(l *lab, ann metadata.Key) { ann.Secret = "another"; l.setKey(ann) }, s3error.InvalidToken},
		"enabled again": {func(l *lab, ann metadata.Key) {
			l.setKey(metadata.Key{Name: "ann", Trust: ann.Trust, Disabled: true})
			l.setKey(ann)
		}, s3error.InvalidAccessKeyID},
		"trusted again": {func(l *lab, ann metadata.Key) {
			l.setKey(metadata.Key{Name: "ann"})
			l.setKey(ann)
		}, s3error.InvalidAccessKeyID},
	} {
		t.Run(name, func(t *testing.T) {
			l, provider := newTrustingLab(t)
			session := l.sessionOf(l.exchange(provider.Token("ci", nil), annsRole))
			session.send("GET /", "").is(200)
			c.change(l, metadata.Key{Name: "ann", AccessKey: l.ann.signer.AccessKey, Secret: l.ann.signer.Secret, Trust: trustIn(provider, "ci")})
			session.send("GET /", "").fails(c.code).lacks("another access key") // its MAC must refuse it first
			session.send("PUT /bucket/key", "bytes").fails(c.code)
			session.call("GetCallerIdentity").fails(c.code)
			if name != "removed" {
				l.sessionOf(l.exchange(provider.Token("ci", nil), annsRole)).send("GET /", "").is(200)
			}
		})
	}
}

func TestATokenGetsASessionOnlyByARuleOfItsRole(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t)
	token := provider.Token("ci", nil)
	r := l.exchange(token+"\n", annsRole, "RoleSessionName=build-7").is(200, "<SubjectFromWebIdentityToken>ci<").has("Cache-Control: no-store")
	l.sessionOf(r).call("GetCallerIdentity").is(200, "<Arn>arn:aws:sts::000000000000:assumed-role/ann/build-7<")
	l.ann.call("GetCallerIdentity").is(200, "<Arn>arn:aws:iam::000000000000:user/ann<")
	l.sessionOf(l.exchange(token, annsRole, sessionPolicy("Allow GetObject *"))).send("GET /bucket", "").fails(s3error.AccessDenied)

	l.exchange(token, "RoleArn=arn:aws:iam:::role/bob").fails(s3error.AccessDenied, "<ErrorResponse", "no enabled key named")
	l.exchange(token, "RoleArn=arn:aws:iam:::role/nobody").fails(s3error.AccessDenied, "no enabled key named")
	l.exchange(provider.Token("stranger", nil), annsRole).fails(s3error.AccessDenied)
	l.exchange(provider.Token("ci", issuertest.Claims{"aud": "another service"}), annsRole).fails(s3error.AccessDenied)
	l.exchange(provider.Token("ci", issuertest.Claims{"exp": 1}), annsRole).fails(s3error.ExpiredTokenException)
	l.exchange("", annsRole).fails(s3error.InvalidIdentityToken)

	// A client may name no role, if only one key admits it.
	l.sessionOf(l.exchange(token)).send("GET /bucket", "").is(200)
	l.exchange(provider.Token("stranger", nil)).fails(s3error.AccessDenied)
	l.setKey(metadata.Key{Name: "bob", Trust: trustIn(provider, "ci")})
	l.exchange(token).fails(s3error.ValidationError, "Several keys")
	l.setKey(metadata.Key{Name: "bob", Trust: trustIn(provider, "ci"), Disabled: true})
	l.exchange(token).is(200)
	l.exchange(token, "RoleArn=arn:aws:iam:::role/bob").fails(s3error.AccessDenied)
}

func TestWhatASessionMakesCountsForItsKey(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.setKey(metadata.Key{Name: "bob", MayCreate: true, BucketLimit: 1})
	session := l.bob.assume()
	session.send("PUT /bobs", "").is(200)
	l.bob.send("PUT /more", "").fails(s3error.TooManyBuckets)
	session.send("PUT /more", "").fails(s3error.TooManyBuckets)

	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bobs"}, UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 8}}})
	session.send("PUT /bobs/first", "bytes").is(200)
	session.send("PUT /bobs/second", "bytes").fails(s3error.QuotaExceeded)
	l.bob.send("GET /bobs", "").is(200, "<ID>bob<")
}

func TestSTSIgnoresNothingThatCouldNarrowASession(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for parameter, code := range map[string]s3error.Code{
		"PolicyArns.member.1.arn=arn:aws:iam::aws:policy/ReadOnly": s3error.ValidationError,

		"ProvidedContexts.member.1.ProviderArn=a": s3error.ValidationError, "ExternalIds=a": s3error.ValidationError, "TokenCode=123456": s3error.ValidationError,
		"policy={}": s3error.ValidationError, "Action=GetCallerIdentity": s3error.ValidationError, "RoleSessionName=a b": s3error.ValidationError,
		"DurationSeconds=899": s3error.ValidationError, "DurationSeconds=43201": s3error.ValidationError, "DurationSeconds=0": s3error.ValidationError,
		"RoleArn=bob": s3error.ValidationError, "RoleArn=arn:aws:iam:::role/bob": s3error.AccessDenied,

		"Policy=": s3error.MalformedPolicyDocument, "Policy={}": s3error.MalformedPolicyDocument,
		"Policy=" + policyOf("Allow GetObject /*"):               s3error.MalformedPolicyDocument, // it has a principal
		sessionPolicy("Allow * *", "Deny GetBucketLogging *"):    s3error.MalformedPolicyDocument,
		sessionPolicy("Allow * bucket/${aws:username}/*"):        s3error.MalformedPolicyDocument,
		sessionPolicy("Allow * *") + strings.Repeat(" ", 2048):   s3error.PackedPolicyTooLarge,
		sessionPolicy("Allow * *") + strings.Repeat(" ", 64<<10): s3error.ValidationError,
	} {
		l.ann.call("AssumeRole", parameter).fails(code).lacks("SessionToken")
	}
	for _, parameter := range []string{annsRole, "RoleArn=arn:xxx:xxx:xxx:xxxx", "PolicyArns=", "DurationSeconds=43200"} {
		l.ann.call("AssumeRole", parameter).is(200)
	}
	l.ann.call("CreateRole").fails(s3error.InvalidAction)
	l.anonymous.call("AssumeRole").fails(s3error.AccessDenied)
	l.ann.assume().call("AssumeRole").fails(s3error.AccessDenied, "cannot begin another")

	// The signature covers the body, whatever the request says of it.
	widened := l.ann.callRequest("AssumeRole", "RoleSessionName=aa")
	widened.Body = l.ann.callRequest("AssumeRole", "RoleSessionName=bb").Body
	widened.Header.Set("X-Amz-Content-Sha256", hexSHA256("Action=AssumeRole&RoleSessionName=aa&Version=2011-06-15"))
	l.serve(widened).fails(s3error.SignatureDoesNotMatch)
}

func TestSTSAnswersAGet(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t)
	l.sessionOf(l.anonymous.send("GET /?Action=AssumeRoleWithWebIdentity&WebIdentityToken="+provider.Token("ci", nil), "")).send("GET /bucket", "").is(200)
	l.anonymous.send("GET /?Action=AssumeRole", "").fails(s3error.AccessDenied, "<ErrorResponse")
	l.ann.send("GET /bucket?Action=AssumeRole", "").is(200, "<ListBucketResult")

	r := l.anonymous.request("GET /?Action=AssumeRole&RoleSessionName=maps&Version=2011-06-15", "")
	credentials := aws.Credentials{AccessKeyID: l.ann.signer.AccessKey, SecretAccessKey: l.ann.signer.Secret}
	if err := v4.NewSigner().SignHTTP(r.Context(), credentials, r, hexSHA256(""), "sts", "us-east-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	l.sessionOf(l.serve(r)).call("GetCallerIdentity").is(200, "assumed-role/ann/maps<")
}

func TestSTSTakesWhatCatalogsOfTablesSend(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const filler = "RoleArn=arn:aws:iam::123456789012:role/dummy"
	table := sessionPolicy("Allow PutObject bucket/table/*")
	for _, parameter := range []string{filler, "ExternalId=abc", "SourceIdentity=ann", "Tags.member.1.Key=a", "Tags.member.12.Value=b", "TransitiveTagKeys.member.1=a"} {
		session := l.ann.assume(table, parameter)
		session.send("PUT /bucket/table/a", "bytes").is(200)
		session.send("PUT /bucket/other", "bytes").fails(s3error.AccessDenied)
	}
	const objects = `"Resource": "arn:aws:s3:::bucket/table/*"`
	const kms = `{"Effect": "Allow", "Action": ["kms:Decrypt"], "Resource": "arn:aws:kms:us-east-1:1:key/*", "Condition": {"StringLike": {"kms:ViaService": "s3.*"}}}`
	l.ann.assume(`Policy={"Statement": `+kms+`}`).send("GET /bucket/table/a", "").fails(s3error.AccessDenied)
	session := l.ann.assume(`Policy={"Statement": [` + kms + `, {"Effect": "Allow", "Action": ["KMS:*", "S3:GetObject"], ` + objects + `}]}`)
	session.send("GET /bucket/table/a", "").is(200)
	session.send("PUT /bucket/table/a", "bytes").fails(s3error.AccessDenied)
	for _, statement := range []string{`"Effect": "Deny", "Action": "kms:*"`, `"Effect": "Allow", "NotAction": "kms:*"`, `"Effect": "Allow", "Action": []`, `"Effect": "Allow", "Action": "s3:Gett"`} {
		l.ann.call("AssumeRole", `Policy={"Statement": {`+statement+`, `+objects+`}}`).fails(s3error.MalformedPolicyDocument)
	}

	// These roles may be meant to narrow the session.
	l.ann.call("AssumeRole", filler).fails(s3error.AccessDenied, "only assume itself")
	l.ann.call("AssumeRole", table, "RoleArn=arn:aws:iam:::role/bob").fails(s3error.AccessDenied, "only assume itself")
}

func TestTheLogsHaveTheSubjectAndNoToken(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	log := audit.Open(audit.Options{FS: fs, Now: time.Now, Log: slog.Default()})
	log.SetPath("/audit")
	l, provider := newTrustingLab(t, func(o *Options) { o.Audit = log })
	token := provider.Token("ci", nil)
	session := l.sessionOf(l.exchange(token, annsRole, "RoleSessionName=build-7"))
	refusals := l.exchange(provider.Token("stranger", nil), annsRole).Body.String() + l.exchange(token+"x", annsRole).Body.String()
	l.anonymous.send("GET /?Action=AssumeRoleWithWebIdentity&WebIdentityToken="+token, "").is(200)
	waysToSign["a signed URL"](session).is(200)
	refusals += session.postForm("another").fails(s3error.AccessDenied).Body.String()
	refusals += l.anonymous.send("GET /bucket?X-Amz-Security-Token="+session.signer.Token, "").fails(s3error.InvalidToken).Body.String()
	log.Close()

	written := string(fs.Files()["/audit"]) + l.log.String() + refusals
	for _, secret := range []string{token[len(token)-40:], session.signer.Token[:40], session.signer.Secret} {
		if strings.Contains(written, secret) {
			t.Errorf("%s is in\n%s", secret, written)
		}
	}
	var got []string
	for text := range bytes.Lines(fs.Files()["/audit"]) {
		var line audit.Line
		if err := json.Unmarshal(text, &line); err != nil || line.Subject != "" && line.Issuer != provider.URL {
			t.Errorf("%s: %v", text, err)
		}
		got = append(got, strings.Join([]string{line.Operation, line.KeyName, line.Session, line.Subject, line.Error}, ","))
	}
	want := `AssumeRoleWithWebIdentity,ann,build-7,ci, AssumeRoleWithWebIdentity,,,stranger,AccessDenied AssumeRoleWithWebIdentity,,,,InvalidIdentityToken ` +
		`AssumeRoleWithWebIdentity,ann,session,ci, PutObject,ann,build-7,ci, PostObject,ann,build-7,ci,AccessDenied ListObjects,,,,InvalidToken`
	if strings.Join(got, " ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, " "), want)
	}
}
