package sts

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/metadata"
)

// Verdict says why a rule of key gives id no session, or returns "" if it gives one.
func Verdict(key *metadata.Key, rule metadata.TrustRule, id *issuer.Identity) string {
	why := mismatch(rule, id)
	if why == "" && key.Disabled {
		return fmt.Sprintf("the key is disabled; weedd s3 key enable %s enables it", key.Name)
	}
	return why
}

// admits reports whether a token has all that a rule wants.
func admits(rule metadata.TrustRule, id *issuer.Identity) bool {
	isMissed := func(claim metadata.Pair) bool { return !fits(claim, id) }
	return rule.Issuer == id.Issuer && id.Has("aud", rule.Audience) && len(rule.Claims) > 0 && !slices.ContainsFunc(rule.Claims, isMissed)
}

// mismatch says why a rule does not admit id, or returns "" if it does.
func mismatch(rule metadata.TrustRule, id *issuer.Identity) string {
	switch {
	case admits(rule, id):
		return ""
	case rule.Issuer != id.Issuer:
		return fmt.Sprintf("it wants the issuer %q, and the token has %q", rule.Issuer, id.Issuer)
	case !id.Has("aud", rule.Audience):
		return fmt.Sprintf("it wants the audience %q, and the token %s", rule.Audience, id.Describe("aud"))
	}
	for _, claim := range rule.Claims {
		if !fits(claim, id) {
			return fmt.Sprintf("it wants the claim %s to be %q, and the token %s", claim.Name, claim.Value, id.Describe(claim.Name))
		}
	}
	return "it names nobody"
}

func fits(claim metadata.Pair, id *issuer.Identity) bool {
	prefix, isPattern := strings.CutSuffix(claim.Value, "*")
	return id.Has(claim.Name, claim.Value) || isPattern && claim.Name == "sub" && strings.HasPrefix(id.Subject, prefix)
}

// safePattern matches the patterns of subjects that stay within one owner at GitHub, GitLab or Terraform, or
// within one namespace of Kubernetes. The separator counts: repo:acme* would also admit acme-evil.
var safePattern = regexp.MustCompile(`^((repo|project_path):[^/:*]+/|(organization|system:serviceaccount):[^:*]+:)[^*]*\*$`)

// sharedIssuers give tokens to everybody, who also chooses most of their claims. So a rule must have one that
// names an owner, which this matches as NAME=VALUE. At GitHub an owner may even choose the form of its subjects.
var sharedIssuers = map[string]*regexp.Regexp{
	"token.actions.githubusercontent.com": regexp.MustCompile(`^(sub=repo:|(sub=)?repository(_owner)?(_id)?[:=])`),
	"gitlab.com":                          regexp.MustCompile(`^(sub|email|groups|groups_direct|(project|namespace)_(path|id)|user_(id|login))=`),
	"accounts.google.com":                 regexp.MustCompile(`^(sub|email|hd)=`),
	"app.terraform.io":                    regexp.MustCompile(`^(sub|terraform_organization_(id|name))=`),
	"agent.buildkite.com":                 regexp.MustCompile(`^(sub|organization_(id|slug))=`),
}

// commonClaims say nothing about who holds a token, at any issuer.
var commonClaims = strings.Fields("iss aud azp exp iat nbf auth_time nonce typ ver scope acr amr email_verified")

// CheckRule refuses a rule that is incomplete, or that would admit everybody.
func CheckRule(rule metadata.TrustRule) error {
	if err := issuer.CheckURL(rule.Issuer); err != nil {
		return fmt.Errorf("the issuer %.200q %w", rule.Issuer, err)
	}
	if rule.Audience == "" || strings.Contains(rule.Audience, "*") {
		return errors.New("a rule needs an audience, without *; else a token that is meant for another service would do")
	}
	for _, claim := range rule.Claims {
		switch {
		case claim.Name == "" || claim.Value == "":
			return errors.New("each claim of a rule needs a name and a value")
		case strings.Contains(claim.Value, "*") && (claim.Name != "sub" || !safePattern.MatchString(claim.Value)):
			return fmt.Errorf("the pattern %.200q could admit strangers; only a subject may have a *, at its end and after a whole owner, as in repo:OWNER/* or system:serviceaccount:NAMESPACE:*", claim.Value)
		}
	}
	u, _ := url.Parse(rule.Issuer) // CheckURL has parsed it
	ownerClaim, isShared := sharedIssuers[strings.ToLower(u.Hostname())]
	namesSomebody := func(claim metadata.Pair) bool {
		if isShared {
			return ownerClaim.MatchString(claim.Name + "=" + claim.Value)
		}
		return !slices.Contains(commonClaims, claim.Name)
	}
	if !slices.ContainsFunc(rule.Claims, namesSomebody) {
		return fmt.Errorf("the rule would admit everybody who can get a token from %s; add a subject or a claim that names a person, a group or the owner of a repository", u.Hostname())
	}
	return nil
}
