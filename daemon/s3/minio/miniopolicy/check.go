package miniopolicy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// This file checks the policies that people write, which no MinIO has checked.

// AsWritten is the Id of a policy that is not to be translated. At MinIO the same words may allow more.
const AsWritten = "weedd-evaluates-this-as-Amazon-does"

// Parse reads a policy. It refuses one that has more than the Document would, as a misplaced brace causes.
// The Document may have no statement.
func Parse(text string) (Document, error) {
	if err := cmp.Or(policy.CheckSyntax(text), policy.CheckRepetitions(text)); err != nil {
		return Document{}, err
	}
	var whole Document
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&whole) != nil {
		return Document{}, s3error.New(s3error.MalformedPolicy, "A policy must be a JSON object that has only Version, Id and Statement. Check its braces.")
	}
	if !slices.Contains([]string{"", "2012-10-17", "2008-10-17"}, whole.Version) {
		return Document{}, s3error.New(s3error.MalformedPolicy, `The Version of a policy must be "2012-10-17".`)
	}
	return whole, nil
}

// IsBlank reports whether d has nothing at all, which clients send in place of no policy.
// An empty list of statements is not blank: at MinIO it allows nothing.
func (d Document) IsBlank() bool { return d.ID == "" && d.Version == "" && d.Statement == nil }

// IsInForce reports whether all that a text says is in its translation.
func IsInForce(text string) bool {
	d, err := Parse(text)
	p := Translate("", d)
	isIdle := func(action string) bool { return !p.Allows(action) }
	return err == nil && len(p.differences()) == 0 && len(p.Losses) == 0 && !slices.ContainsFunc(p.spelledOut, isIdle)
}

// TranslatesToItself reports whether a policy of weedd is sure to stay the same if it is read as one of MinIO.
func TranslatesToItself(text string) bool {
	d, _ := Parse(text)
	p := Translate("", d)
	return p.Text() == text && !p.DependsOnName()
}

// Changes says how the translation of a stored text differs from it.
func Changes(name, text string) []string {
	var d Document
	_ = json.Unmarshal([]byte(text), &d) // as when it was stored
	p := Translate(name, d)
	changes := slices.Concat(p.Doubts, p.gaps, p.Notes)
	if _, err := Parse(text); err != nil {
		changes = append(changes, fmt.Sprintf("Policy %q may lack a part of the text that it was made from. %v", name, err))
	}
	return changes
}

// otherWay says how to store the original of p untranslated. It returns "" if that would be refused too.
func (p Policy) otherWay() string {
	text, _ := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": p.source.Statement}) // they were parsed
	if metadata.CheckNewNamedPolicy(&metadata.NamedPolicy{Name: "untranslated", Text: string(text)}) != nil {
		return ""
	}
	return " Or, if the policy is to have Amazon's meaning instead of MinIO's, store it with `weedd s3 policy put NAME FILE`, or give it the Id " + AsWritten + "."
}

// NewText returns Text for a policy that is new, in at most limit bytes. It refuses a translation that differs from
// its original, and a denial that no request could meet.
func (p Policy) NewText(limit int) (string, error) {
	if reasons := p.differences(); len(reasons) > 0 {
		return "", s3error.New(s3error.MalformedPolicy, "The policy is refused, since it would not mean what it says. %s Change that statement.%s", reasons[0], p.otherWay())
	}
	for _, s := range p.statements {
		err := policy.CheckDenials(policy.Document{Name: p.Name, Text: textOf([]statement{s})}, metadata.CheckBucketName)
		if err != nil {
			_, reason, _ := strings.Cut(err.Error(), "Statement 1 ")
			return "", s3error.New(s3error.MalformedPolicy, "%s %s", s.where, reason)
		}
	}
	text := p.Text()
	if len(text) > limit {
		text = textOf(merged(p.statements))
	}
	if len(text) > limit {
		return "", s3error.New(s3error.InvalidRequest, "The translation of the policy, which lists the actions of each pattern such as s3:Get*, has %d bytes; "+
			"the limit is %d. Name fewer actions, or write fewer statements.", len(text), limit)
	}
	return text, nil
}

// differences says why p does not mean what its original says.
func (p Policy) differences() []string { return slices.Concat(p.Doubts, p.gaps, p.omissions) }

// merged makes one statement of those that differ only in their resources.
func merged(statements []statement) (all []statement) {
	places := map[string]int{}
	for _, s := range statements {
		rest := s
		rest.Resource = nil
		kind := textOf([]statement{rest})
		if i, found := places[kind]; found {
			all[i].Resource = slices.Concat(all[i].Resource, s.Resource)
			continue
		}
		places[kind] = len(all)
		all = append(all, s)
	}
	return all
}

// noteGaps notes what a statement says to no effect at MinIO either.
func (p *Policy) noteGaps(where string, source statement) {
	if len(source.Action)+len(source.NotAction) == 0 {
		p.gaps = append(p.gaps, where+" has no action.")
	}
	if source.Effect == allow {
		p.noteIdleAllowances(where, source)
	}
	forEverybody := []string{"<nil>", "*", "map[AWS:*]", "map[AWS:[*]]"}
	if !slices.Contains(forEverybody, fmt.Sprint(source.Principal)) {
		p.gaps = append(p.gaps, where+" names a Principal, but would apply to each user that has the policy.")
	}
}

// noteIdleAllowances notes the actions of an allowance that MinIO would refuse, and that allow nothing here.
func (p *Policy) noteIdleAllowances(where string, source statement) {
	isMistyped := func(action string) bool { return !policy.IsRealAction(action) }
	if i := slices.IndexFunc(source.Action, isMistyped); i >= 0 {
		p.gaps = append(p.gaps, fmt.Sprintf("%s has the unknown action %.100q.", where, source.Action[i]))
	}
	allowed := actionsOf(source)
	for _, action := range namedBy(statement{Action: slices.DeleteFunc(slices.Clone(source.Action), hasWildcard)}) {
		p.spelledOut = append(p.spelledOut, action)
		if isUnknownToMinIO(action) && !slices.Contains(allowed, action) {
			p.gaps = append(p.gaps, fmt.Sprintf("%s allows %s, which MinIO does not have.", where, action))
		}
	}
}
