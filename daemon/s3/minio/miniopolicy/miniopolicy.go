// Package miniopolicy translates the policies and the names of MinIO into those of weedd. A translation never allows
// more than its original.
package miniopolicy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Document is a policy of MinIO.
type Document struct {
	ID        string
	Version   string
	Statement list[json.RawMessage]
}

// String returns the JSON of d. It does not depend on the order in which MinIO has exported its sets.
func (d Document) String() string {
	var statements []any
	for _, text := range d.Statement {
		var s any
		_ = json.Unmarshal(text, &s) // it has been decoded before
		statements = append(statements, sorted(s))
	}
	text, _ := json.Marshal(struct {
		Version   string
		Statement []any
	}{d.Version, statements})
	return string(text)
}

// sorted sorts all lists within a value of JSON.
func sorted(value any) any {
	switch v := value.(type) {
	case []any:
		slices.SortFunc(v, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	case map[string]any:
		for member := range maps.Values(v) {
			sorted(member)
		}
	}
	return value
}

// Policy is a translated policy.
type Policy struct {
	Name     string   // at MinIO
	Notes    []string // what has changed
	Doubts   []string // why it must not be used without a review
	Losses   []string // those of Notes and Doubts by which it allows less; Rights.Losses has all
	Warnings []string // those of Notes by which it may allow more

	source     Document
	statements []statement
	gaps       []string // what its original says to no effect, also at MinIO
	omissions  []string // the allowances that have no translation, which Notes has too
	spelledOut []string // the actions that its allowances name without a wildcard
	isRenamed  bool
}

const username = "${aws:username}"

// Translate returns what a policy means for any user whose key has the same name. It leaves out an allowance that has
// no translation, and widens such a denial.
func Translate(name string, d Document) Policy { return translate(Policy{Name: name}, d, username) }

// TranslateFor is Translate for one user, whose key may have another name.
func TranslateFor(user, name string, d Document) Policy {
	quoted, _ := json.Marshal(user)
	return translate(Policy{Name: name, isRenamed: true}, d, string(quoted[1:len(quoted)-1]))
}

func translate(p Policy, d Document, user string) Policy {
	p.source = d
	variables := strings.NewReplacer(username, user, "${aws:userid}", user)
	for i, text := range d.Statement {
		p.add(fmt.Sprintf("Statement %d of policy %q", i+1, p.Name), variables.Replace(string(text)))
	}
	return p
}

// OfRoot is what MinIO's root user may do in S3.
func OfRoot() Policy {
	return Policy{Name: "root", statements: []statement{{Effect: allow, Action: actionsOf(statement{Action: []string{"s3:*"}}), Resource: []string{arn + "*"}, named: allActions}}}
}

// IsEmpty reports whether p neither allows nor denies anything.
func (p Policy) IsEmpty() bool { return len(p.statements) == 0 }

// Text returns p as a policy of weedd. That needs a statement, so an empty one allows only what weedd lacks.
func (p Policy) Text() string {
	if p.IsEmpty() {
		return policyHead + `[{"Sid":"AllowsNothing","Effect":"Allow","Action":"admin:ServerInfo"}]}`
	}
	return textOf(p.statements)
}

// IsTranslation reports whether a text has the form that Text gives it.
func IsTranslation(text string) bool { return strings.HasPrefix(text, policyHead) }

// Allows reports whether p allows an action anywhere.
func (p Policy) Allows(action string) bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return s.Effect == allow && slices.Contains(s.Action, action) })
}

// DependsOnName reports whether p means something else for a key of another name.
func (p Policy) DependsOnName() bool { return strings.Contains(p.Text(), "aws:user") }

// unfitForName matches what the name of a key cannot have, and a first character that commands would take for a flag.
var unfitForName = regexp.MustCompile(`^-|[^\w.@+-]`)

// NameFor returns the name of a key, a policy or a group for one of MinIO. If that has to change, a hash keeps it apart from others.
func NameFor(name string) string {
	const maxLength, hashLength = 64, 8
	fit := unfitForName.ReplaceAllString(name, "_")
	if fit == name && name != "" && len(name) <= maxLength {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.*s-%x", maxLength-hashLength-1, fit, hash[:hashLength/2])
}
