package policy

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The actions that no bucket decides, so that only the policy of a key or a session can name them.
const (
	CreateBucket     Action = "s3:CreateBucket"
	ListAllMyBuckets Action = "s3:ListAllMyBuckets"
)

// ParseSession reads a policy that narrows a session. Unlike that of a bucket it names no principal,
// and its resources may be in any bucket. The caller bounds the size.
func ParseSession(document string) (*Policy, error) {
	return (&parser{version: Newest, session: true}).policy(document)
}

// servicePrefix matches the beginning of an action in lower case, unless that has a wildcard.
var servicePrefix = regexp.MustCompile(`^[a-z0-9-]+:`)

// withoutOtherServices returns a statement without the actions that it allows at services other than S3, as
// catalogs of tables do for KMS. That can only narrow a session. isVoid says that it has no other actions.
func withoutOtherServices(statement node) (_ node, isVoid bool) {
	allows := slices.ContainsFunc(statement.children, func(n node) bool { return n.name == "Effect" && n.text == "Allow" })
	i := slices.IndexFunc(statement.children, func(n node) bool { return n.name == "Action" })
	if !allows || i < 0 {
		return statement, false
	}
	actions := statement.children[i].items()
	kept := slices.DeleteFunc(slices.Clone(actions), func(action node) bool {
		service := servicePrefix.FindString(strings.ToLower(action.text))
		return service != "" && service != "s3:"
	})
	statement.children = slices.Clone(statement.children)
	statement.children[i] = node{name: "Action", kind: listKind, children: kept}
	return statement, len(kept) == 0 && len(actions) > 0
}

// checkElements refuses a statement that lacks an element, or that is a session's and has a principal.
func (p *parser) checkElements(seen map[string]bool) error {
	for _, element := range []string{"Effect", "Principal", "Action", "Resource"} {
		switch needed := element != "Principal" || !p.session; {
		case needed && !seen[element]:
			return fmt.Errorf("it lacks the element %s", element)
		case !needed && seen[element]:
			return errors.New("the policy of a key or a session has no Principal")
		}
	}
	return nil
}
