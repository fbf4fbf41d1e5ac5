package sts

import (
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

const github = "https://token.actions.githubusercontent.com"

// ruleOf makes a rule for the audience "weedd" from claims such as "sub=ci groups=staff".
func ruleOf(issuer, claims string) metadata.TrustRule {
	rule := metadata.TrustRule{Issuer: issuer, Audience: "weedd"}
	for claim := range strings.FieldsSeq(claims) {
		name, value, _ := strings.Cut(claim, "=")
		rule.Claims = append(rule.Claims, metadata.Pair{Name: name, Value: value})
	}
	return rule
}

func TestARuleThatWouldAdmitEverybodyIsRefused(t *testing.T) {
	for url, c := range map[string]struct{ good, bad []string }{
		github: {
			good: []string{"sub=repo:acme/site:ref:refs/heads/main", "sub=repo:acme/*", "sub=repo:acme@1/site@2:*", "repository_owner_id=1 ref=refs/heads/main"},
			bad: []string{
				"", "sub=", "sub=*", "sub=repo:*", "sub=repo:acme*", "sub=repo:*/site:*", "sub=repo:acme/*:ref:main", "repository=acme/*",
				"ref=refs/heads/main", "repository_visibility=private", "environment=prod workflow=deploy", "sub=environment:prod",
			},
		},
		"https://gitlab.com":          {good: []string{"sub=project_path:acme/*", "namespace_id=7"}, bad: []string{"ref_protected=true", "sub=project_path:*"}},
		"https://accounts.google.com": {good: []string{"hd=example.org", "email=ann@example.org"}, bad: []string{"name=Ann", "email=*@example.org"}},
		"https://id.example.org": {
			good: []string{"groups=staff", "sub=ann", "sub=system:serviceaccount:shop:*"},
			bad:  []string{"aud=weedd", "email_verified=true", "sub=a*", "sub=system:serviceaccount:*", "sub=system:serviceaccount:shop*"},
		},
		"http://id.example.org": {bad: []string{"sub=ann"}},
	} {
		for _, claims := range c.good {
			if err := CheckRule(ruleOf(url, claims)); err != nil {
				t.Errorf("%s %s: %v", url, claims, err)
			}
		}
		for _, claims := range c.bad {
			if CheckRule(ruleOf(url, claims)) == nil {
				t.Errorf("%s %s is accepted", url, claims)
			}
		}
	}
	if CheckRule(metadata.TrustRule{Issuer: github, Claims: ruleOf(github, "sub=repo:acme/*").Claims}) == nil {
		t.Error("a rule without an audience is accepted")
	}
}

func TestARuleWantsAllItsClaims(t *testing.T) {
	const subject = "repo:acme/site:pull_request"
	id := &issuer.Identity{Issuer: github, Subject: subject, Claims: map[string][]string{"aud": {"other", "weedd"}, "sub": {subject}, "groups": {"a", "staff"}}}
	for claims, admits := range map[string]bool{
		"sub=" + subject: true, "sub=repo:acme/*": true, "groups=staff": true, "groups=staff sub=repo:acme/site:*": true,
		"": false, "sub=repo:acme/site": false, "sub=repo:acme/s:*": false, "groups=st*": false, "groups=repo:*": false, "groups=staff sub=ann": false,
	} {
		if why := mismatch(ruleOf(github, claims), id); (why == "") != admits {
			t.Errorf("%q: %q", claims, why)
		}
	}
	if mismatch(ruleOf("https://gitlab.com", "groups=staff"), id) == "" {
		t.Error("a rule for another issuer admits it")
	}
}

// 0.4.0 has issued this session. Its masters can read a token of today only if that has the same bytes.
func TestASessionWithoutClaimsHasTheTokenOfTheRelease(t *testing.T) {
	const accessKey, secret = "ASIA2GKCZXBHBQRUJYOE", "FhBgWI9u+Za7ecuc6dhd68ZA+Klr1kvBQmYDmoHI"
	const text = "DwNBUFCg4Na5BwAHAQIBATwBAQEqAQEHczM6Z2V0KgEBASoBJQIJAQR0cnVlBwdzZXNzaW9uCmh0dHBzOi8vaWQCY2lA17YCW_UJoZGJkBU1oH-zaWsi3qio6e4"
	key := &metadata.Key{AccessKey: "APP", Secret: "hush", Serial: 7}
	token, err := ParseToken(text, time.Unix(1e9, 0))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := token.Secret(key, accessKey); got != secret || token.Holder.Subject != "ci" || token.Session.Policy == nil || token.Session.Admin {
		t.Errorf("got %q, %v for %+v", got, err, token.claims)
	}
	token.Session.Claims = key.SessionClaims(func(string) string { return "any" })
	if again := token.credentials(key).Token; again != text {
		t.Errorf("today it would be %s", again)
	}
}

// No text but the token itself opens its session, and none makes the parser panic.
func FuzzSessionToken(f *testing.F) {
	now, key := time.Unix(1e9, 0), &metadata.Key{AccessKey: "APP", Secret: "hush", Serial: 7}
	made := map[string]Credentials{}
	for _, policy := range []string{"", `{"Statement": {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*", "Condition": {"Bool": {"aws:SecureTransport": true}}}}`} {
		c := claims{AccessKey: key.AccessKey, Session: metadata.Session{Generation: 1, Rule: 2}, Holder: s3request.Holder{Issuer: github, Subject: "ci"}}
		if err := (Wish{Policy: policy}).applyTo(&c, now); err != nil {
			f.Fatal(err)
		}
		session := c.credentials(key)
		made[session.Token] = session
		f.Add(session.Token)
		f.Add(c.credentials(&metadata.Key{Secret: key.Secret}).Token) // by somebody who has the secret, but not the serial
		for i := range session.Token {
			f.Add(session.Token[:i] + "A" + session.Token[i+1:])
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text, now)
		want, isReal := made[text]
		if err != nil {
			if code := s3error.CodeOf(err); isReal || code != s3error.InvalidToken && code != s3error.ExpiredToken {
				t.Fatal(err)
			}
			return
		}
		_, accessKey, _ := derive(token.encoded, key)
		if secret, err := token.Secret(key, accessKey); (err == nil) != isReal || secret != want.Secret {
			t.Fatalf("got the secret %q, %v", secret, err)
		}
	})
}
