package sts

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// These bound what a master keeps of one refusal.
const (
	maxReasons    = 10
	maxReasonSize = 1000 // characters
)

// NoteRefusal lets the admins know why r got no session. id is nil unless the token was valid, and role is "" unless
// the client has named a key.
func (s Service) NoteRefusal(r *http.Request, id *issuer.Identity, role string, cause error) {
	refusal := issuer.Refusal{Reasons: []string{strings.Replace(cause.Error(), " "+issuer.AskAnAdmin, "", 1)}}
	refusal.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	if id != nil {
		refusal.Issuer, refusal.Subject, refusal.Person = id.Issuer, id.Subject, id.Person()
		if s3error.CodeOf(cause) == s3error.AccessDenied {
			refusal.Reasons = s.whyNoRuleAdmits(r.Context(), id, role)
		}
	}
	for i, reason := range refusal.Reasons {
		refusal.Reasons[i] = fmt.Sprintf("%.*s", maxReasonSize, reason)
	}
	s.Issuers.NoteRefusal(refusal)
}

// whyNoRuleAdmits says what the rules of a role, or of all keys, have missed in a token.
func (s Service) whyNoRuleAdmits(ctx context.Context, id *issuer.Identity, role string) []string {
	keys, err := s.candidates(ctx, role)
	switch {
	case err != nil:
		return []string{"no rule admits it, and the rules could not be read again: " + err.Error()}
	case len(keys) == 0 && role != "":
		return []string{fmt.Sprintf("its role names the key %.64q, which does not exist", role)}
	}
	var reasons []string
	for _, forOthers := range []bool{false, true} { // the likeliest come first
		for _, key := range keys {
			for _, rule := range key.Trust {
				if len(reasons) == maxReasons || isForOthers(rule, id) != forOthers {
					continue
				}
				if why := Verdict(&key, rule, id); why != "" {
					reasons = append(reasons, fmt.Sprintf("a rule of key %s does not admit it: %s", key.Name, why))
				}
			}
		}
	}
	if len(reasons) == 0 {
		return []string{"there is no rule for it; weedd s3 key trust adds one"}
	}
	return reasons
}

// candidates returns the key of a role, or all keys for "".
func (s Service) candidates(ctx context.Context, role string) ([]metadata.Key, error) {
	if role == "" {
		answer, err := metadata.ListKeys(ctx, s.Metadata, admin, metadata.KeyPage{WithoutTags: true})
		return answer.Keys, err
	}
	key, err := s.keyNamed(ctx, role)
	if key == nil {
		return nil, err
	}
	return []metadata.Key{*key}, nil
}

// isForOthers reports whether a rule names another issuer or another subject.
func isForOthers(rule metadata.TrustRule, id *issuer.Identity) bool {
	isOtherSubject := func(claim metadata.Pair) bool { return claim.Name == "sub" && !fits(claim, id) }
	return rule.Issuer != id.Issuer || slices.ContainsFunc(rule.Claims, isOtherSubject)
}
