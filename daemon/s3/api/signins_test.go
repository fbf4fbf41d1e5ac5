package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func trustInStaff(p *issuertest.Provider) []metadata.TrustRule {
	return []metadata.TrustRule{{Issuer: p.URL, Audience: issuertest.Audience, Claims: []metadata.Pair{{Name: "groups", Value: "staff"}}}}
}

// newPeopleLab returns a lab in which bob's key admits the staff, and allows the objects of "bucket" that match a pattern.
func newPeopleLab(t *testing.T, pattern string) (*lab, *issuertest.Provider) {
	l, provider := newTrustingLab(t)
	l.setKey(metadata.Key{Name: "bob", Trust: trustInStaff(provider)})
	text := strings.TrimPrefix(sessionPolicy("Allow * bucket/"+pattern), "Policy=")
	l.command(metadata.Command{PutKeyPolicy: &metadata.PutKeyPolicy{Key: "bob", Policy: metadata.KeyPolicy{Name: "folder", Text: text}}})
	return l, provider
}

func TestTwoPeopleGetAFolderEachThroughOneKey(t *testing.T) {
	t.Parallel()
	l, provider := newPeopleLab(t, "${jwt:sub}/*")
	for person, other := range map[string]string{"carol": "dave", "dave": "carol"} {
		session := l.sessionOf(l.exchange(provider.Token(person, issuertest.Claims{"groups": "staff"}), "RoleSessionName="+other))
		session.send("PUT /bucket/"+person+"/a", person).is(200)
		session.send("GET /bucket/"+person+"/a", "").is(200, person)
		session.send("PUT /bucket/"+other+"/a", "").fails(s3error.AccessDenied)
		session.send("GET /bucket/"+other+"/a", "").fails(s3error.AccessDenied)
	}
	l.bob.send("GET /bucket/carol/a", "").fails(s3error.AccessDenied)
	l.bob.assume("RoleSessionName=carol").send("GET /bucket/carol/a", "").fails(s3error.AccessDenied)
}

func TestOnlyAClaimThatCanBeReliedOnOpensAFolder(t *testing.T) {
	t.Parallel()
	l, provider := newPeopleLab(t, "${jwt:email}/*")
	put := func(claims issuertest.Claims) reply {
		claims["groups"] = "staff"
		return l.sessionOf(l.exchange(provider.Token("carol", claims))).send("PUT /bucket/a@b/a", "")
	}
	put(issuertest.Claims{"email": "a@b"}).is(200)
	for _, claims := range []issuertest.Claims{{}, {"email": "a@b", "email_verified": "False"}, {"email": []string{"a@b"}}, {"email": "*"}, {"email": strings.Repeat("a", 13000)}} {
		put(claims).fails(s3error.AccessDenied)
	}
}

func TestASessionThatFitsNoTokenIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	subject, pattern := strings.Repeat("s", 512), ""
	claims := issuertest.Claims{"groups": "staff"}
	for i := range 10 {
		name := fmt.Sprintf("%0128d", i)
		claims[name] = strings.Repeat("v", 256)
		pattern += "${jwt:" + name + "}/"
	}
	l, provider := newPeopleLab(t, pattern)
	token := provider.Token(subject, claims)
	l.sessionOf(l.exchange(token)).call("GetCallerIdentity").is(200)
	longest := `Policy={"Statement":{"Effect":"Allow","Action":"*","Resource":"*","Sid":"` + strings.Repeat("😀", 1979) + `"}}`
	l.exchange(token, longest, "RoleSessionName="+strings.Repeat("n", 64)).fails(s3error.PackedPolicyTooLarge, "do not fit")
}

func TestTheLikeliestReasonOfARefusalComesFirst(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t)
	for i := range 12 {
		l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: fmt.Sprint("app", i), AccessKey: fmt.Sprint("AKapp", i), Secret: "secret-of-app", Trust: trustIn(provider, "ci")}}})
	}
	l.setKey(metadata.Key{Name: "bob", Trust: trustInStaff(provider)})
	token := provider.Token("eve", issuertest.Claims{"groups": []string{"/staff", strings.Repeat("g", 5000)}})
	for role, want := range map[string]struct {
		reasons int
		first   string
	}{
		"":                         {10, `a rule of key bob does not admit it: it wants the claim groups to be "staff", and the token has ["/staff"`},
		"arn:aws:iam:::role/ann":   {1, `a rule of key ann does not admit it: it wants the claim sub to be "ci"`},
		"arn:aws:iam:::role/other": {1, `its role names the key "other", which does not exist`},
	} {
		l.exchange(token, "RoleArn="+role).fails(s3error.AccessDenied, "--sign-ins").lacks("staff").lacks("wants").lacks("exist")
		got := l.gateway.sts.Issuers.Refusals()[0].Reasons
		if len(got) != want.reasons || !strings.HasPrefix(got[0], want.first) || len(got[0]) > 1000 {
			t.Errorf("%q: %q", role, got)
		}
	}
}

// addAccessKey returns the client of a further access key.
func (l *lab) addAccessKey(key string) client {
	a := metadata.NewAccessKey()
	l.command(metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: key, AccessKey: a}})
	return client{l, signature.Signer{AccessKey: a.ID, Secret: a.Secret}}
}

func (l *lab) deleteAccessKey(key string, c client) {
	l.command(metadata.Command{DeleteAccessKey: &metadata.DeleteAccessKey{Key: key, ID: c.signer.AccessKey, Hidden: metadata.NewAccessKey()}})
}

func (l *lab) activate(key string, c client, active bool) {
	l.command(metadata.Command{SetAccessKey: &metadata.SetAccessKey{Key: key, ID: c.signer.AccessKey, Inactive: !active}})
}

// Rule N18.
func TestASessionEndsWithTheAccessKeyThatBeganIt(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*lab, client){
		"deleted":         func(l *lab, c client) { l.deleteAccessKey("ann", c) },
		"deactivated":     func(l *lab, c client) { l.activate("ann", c, false) },
		"activated again": func(l *lab, c client) { l.activate("ann", c, false); l.activate("ann", c, true) },
	} {
		for ended := range 2 {
			l := newLab(t)
			holders := []client{l.ann, l.addAccessKey("ann")}
			sessions := []client{holders[0].assume(), holders[1].assume()}
			sessions[ended].send("GET /bucket", "").is(200)
			end(l, holders[ended])
			if r := sessions[ended].send("GET /bucket", ""); r.Code/100 != 4 {
				t.Errorf("access key %d is %s, and its session gets %d", ended, name, r.Code)
			}
			sessions[1-ended].send("GET /bucket", "").is(200)
		}
	}
}

func TestPeopleCanSignInAtEachStepOfARotation(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t)
	signIn := func() client {
		session := l.sessionOf(l.exchange(provider.Token("ci", nil)).is(200))
		session.send("GET /bucket", "").is(200)
		return session
	}
	second := l.addAccessKey("ann")
	signIn()
	l.activate("ann", l.ann, false)
	signIn()
	l.deleteAccessKey("ann", l.ann)

	// From now on a hidden access key signs their sessions, so those survive.
	session := signIn()
	l.addAccessKey("ann")
	l.activate("ann", second, false)
	l.deleteAccessKey("ann", second)
	session.send("GET /bucket", "").is(200)
}

// Rule N18.
func TestNoSessionOfSTSIsAnAdmin(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t)
	key := metadata.Key{Name: "root", AccessKey: "AKroot", Secret: "secret-of-root", Admin: true}
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: key}})
	root := client{l, signature.Signer{AccessKey: key.AccessKey, Secret: key.Secret}}
	for _, parameter := range []string{"RoleSessionName=console", sessionPolicy("Allow * *"), "Tags.member.1.Key=Admin"} {
		token, err := sts.ParseToken(root.assume(parameter).signer.Token, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := l.metadata.Store.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, GetKey: &key.Name})
		caller := metadata.Caller{AccessKey: key.AccessKey, Serial: stored.Key.Serial, Session: &token.Session, Manages: true}
		if _, err := l.metadata.Store.Ask(t.Context(), metadata.Query{Caller: caller, ListKeys: &struct{}{}}); err == nil || !strings.Contains(err.Error(), "never an admin") {
			t.Errorf("%s: %v", parameter, err)
		}
	}
	key.Trust = trustIn(provider, "ci")
	if _, err := l.metadata.Store.Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, PutKey: &metadata.PutKey{Key: key, Replace: true}}); err == nil {
		t.Error("an admin key has got a trust rule")
	}
}
