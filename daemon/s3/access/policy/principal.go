package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	everybody = "*"
	// deletedPrefix begins a principal that no caller matches. No key's name has a colon.
	deletedPrefix = "deleted:"
)

// principalForms are NAME, arn:aws:iam::ACCOUNT:user/PATH/NAME and arn:aws:iam::NAME:root. A key is
// a user of any account, and also an account of its own.
var principalForms = regexp.MustCompile(strings.ReplaceAll(`^(?:(NAME)|arn:aws:iam::[^:*?]*:user/(?:[^*?]*/)?(NAME)|arn:aws:iam::(NAME):root)$`, "NAME", `[A-Za-z0-9._@+-]+`))

// principals returns the names of the keys in the element Principal, or "*". It leaves out those that
// are marked as deleted.
func (p *parser) principals(n node) (members []string, _ error) {
	if n.text == everybody {
		return []string{everybody}, nil
	}
	if n.kind != objectKind || len(n.children) == 0 {
		return nil, fmt.Errorf(`its %s must be "*", or an object such as {"AWS": ["KEY"]}`, n.name)
	}
	for _, kind := range n.children {
		if kind.name != "AWS" && kind.name != "CanonicalUser" {
			return nil, fmt.Errorf("weedd does not evaluate principals of the kind %.100q", kind.name)
		}
		names, err := p.values(kind, p.principal)
		if err != nil {
			return nil, err
		}
		members = append(members, slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, deletedPrefix) })...)
	}
	return members, nil
}

// principal returns the name of the key that one principal means, and notes its place in the document for WithoutKeys.
func (p *parser) principal(n node) (string, error) {
	if n.text == everybody || strings.HasPrefix(n.text, deletedPrefix) {
		return n.text, nil
	}
	groups := principalForms.FindStringSubmatch(n.text)
	if groups == nil || n.kind != stringKind {
		return "", fmt.Errorf("weedd does not evaluate the principal %.100q; name a key, as in arn:aws:iam:::user/KEY", n.text)
	}
	n.text = strings.Join(groups[1:], "") // each form has one group for the name, and the others are empty
	p.keys = append(p.keys, n)
	return n.text, nil
}

var accountID = regexp.MustCompile(`^\d{12}$`)

// Account returns the first principal of p that looks like the number of an account at Amazon, or "".
func (p *Policy) Account() string {
	keys := p.Keys()
	if i := slices.IndexFunc(keys, accountID.MatchString); i >= 0 {
		return keys[i]
	}
	return ""
}

// DeniesByName reports whether a denial of p has a key among its principals.
func (p Policy) DeniesByName(key string) bool {
	return slices.ContainsFunc(p.Statements, func(s Statement) bool {
		return s.Deny && !s.Principals.Not && slices.Contains(s.Principals.Members, key)
	})
}

// WithoutKeys returns the document with "deleted:NAME" for each principal whose key is gone. A later
// key of that name is then a stranger to the policy, also after a restore. isDenied tells gone that the principal
// stands in a denial, so that the policy allows that key more without it.
func WithoutKeys(bucket, document string, gone func(name string, isDenied bool) bool) (string, error) {
	p := &parser{version: Newest, bucket: bucket}
	if _, err := p.policy(document); err != nil {
		return "", err
	}
	var b strings.Builder
	copied := 0
	for i, key := range p.keys {
		if gone(key.text, p.isDenied[i]) {
			b.WriteString(document[copied:key.start] + `"` + deletedPrefix + key.text + `"`)
			copied = key.end
		}
	}
	return b.String() + document[copied:], nil
}
