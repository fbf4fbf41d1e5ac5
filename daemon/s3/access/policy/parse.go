package policy

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// These limits bound the time of an evaluation, during which all other writes wait.
const (
	maxSearches = 100 // patterns that read a whole text
	// maxExtraWildcards bounds those after the first of each resource. One command may compare the
	// resources with a thousand keys.
	maxExtraWildcards = 20
)

// arn begins each resource.
const arn = "arn:aws:s3:::"

// Newest stands for the protocol version of this build, which knows all Actions.
const Newest = math.MaxUint8

// Parse reads the policy of a bucket. It refuses whatever Evaluate would have to ignore, with the
// code MalformedPolicy. The caller bounds the size.
func Parse(bucket, document string) (*Policy, error) { return ParseAs(Newest, bucket, document) }

// ParseAs is Parse as a master of that protocol version does it, without the actions and condition keys that came later.
// A policy that one version accepts gets the same result in all later versions.
func ParseAs(version uint8, bucket, document string) (*Policy, error) {
	return (&parser{version: version, bucket: bucket}).policy(document)
}

type parser struct {
	version                  uint8
	bucket                   string
	session                  bool     // the policy is a session's or a key's, and has no bucket
	ofKey                    bool     // it is a key's
	claims                   []string // that its variables name
	searches, extraWildcards int
	keys                     []node // the principals that name a key, with that name as their text, in the document's order
	isDenied                 []bool // for each of keys
}

// policy parses the JSON document of a bucket policy. It refuses every element that weedd would not evaluate.
func (p *parser) policy(document string) (*Policy, error) {
	root, err := readJSON(document)
	if err != nil {
		return nil, err
	}
	if root.kind != objectKind {
		return nil, malformed("A policy must be a JSON object.")
	}
	var policy Policy
	for _, n := range root.children {
		switch n.name {
		case "Version":
			if n.text != "2012-10-17" && n.text != "2008-10-17" {
				err = malformed(`The Version of a policy must be "2012-10-17".`)
			} else if p.ofKey && n.text == "2008-10-17" && strings.Contains(document, "${") { // Amazon would take it for plain text
				err = malformed(`A policy with variables must have the Version "2012-10-17".`)
			}
		case "Id", "ID": // MinIO writes the latter
			if n.kind != stringKind {
				err = malformed("The Id of a policy must be a string.")
			}
		case "Statement":
			policy.Statements, err = p.statements(n)
		default:
			err = malformed("weedd does not evaluate the element %.100q of a policy.", n.name)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(policy.Statements) == 0 {
		return nil, malformed("A policy needs a Statement.")
	}
	return &policy, nil
}

func (p *parser) statements(list node) (statements []Statement, _ error) {
	sids := map[string]bool{}
	parse := p.statement
	if p.isLenient() {
		parse = p.lenientStatement
	}
	for i, n := range list.items() {
		s, err := parse(n)
		if err == nil && s.Sid != "" && sids[s.Sid] {
			err = fmt.Errorf("another statement has the Sid %.100q", s.Sid)
		}
		if err != nil {
			return nil, malformed("Statement %d: %v.", i+1, err)
		}
		sids[s.Sid] = true
		for len(p.isDenied) < len(p.keys) {
			p.isDenied = append(p.isDenied, s.Deny && !s.Principals.Not)
		}
		statements = append(statements, s)
	}
	return statements, nil
}

// statement parses one statement. An element and its negation, such as Action and NotAction, count as the same, and
// only one of them may be there.
func (p *parser) statement(object node) (s Statement, err error) {
	if object.kind != objectKind {
		return s, errors.New("it must be a JSON object")
	}
	if p.session && !p.ofKey {
		narrowed, isVoid := withoutOtherServices(object)
		if isVoid {
			return s, nil // it matches nothing, and the others keep their numbers
		}
		object = narrowed
	}
	seen := map[string]bool{}
	for _, n := range object.children {
		element := strings.TrimPrefix(n.name, "Not")
		if err := p.element(&s, n); err != nil {
			return s, err
		}
		if seen[element] {
			return s, fmt.Errorf("it has both %s and Not%[1]s", element)
		}
		seen[element] = true
	}
	if err := p.checkElements(seen); err != nil {
		return s, err
	}
	if p.session {
		s.Principals.Members = []string{everybody}
		return s, nil
	}
	if s.Principals.Not && !s.Deny {
		return s, errors.New("NotPrincipal needs the Effect Deny")
	}
	return s, p.checkApplies(&s)
}

// element sets the field of s that the JSON element n stands for. A name that begins with Not negates the set.
func (p *parser) element(s *Statement, n node) (err error) {
	not := strings.HasPrefix(n.name, "Not")
	switch n.name {
	case "Sid":
		s.Sid = n.text
		if n.kind != stringKind {
			err = errors.New("its Sid must be a string")
		}
	case "Effect":
		s.Deny = n.text == "Deny"
		if !s.Deny && n.text != "Allow" {
			err = errors.New("its Effect must be Allow or Deny")
		}
	case "Principal", "NotPrincipal":
		s.Principals.Not = not
		s.Principals.Members, err = p.principals(n)
	case "Action", "NotAction":
		s.Actions.Not = not
		s.Actions.Members, err = p.values(n, p.action)
	case "Resource", "NotResource":
		s.Resources.Not = not
		s.Resources.Members, err = p.values(n, p.resource)
	case "Condition":
		s.Conditions, err = p.conditions(n)
	default:
		err = fmt.Errorf("weedd does not evaluate the element %.100q", n.name)
	}
	return err
}

// values returns the result of convert for a single value, or for each value of a list. It refuses an
// empty list, and variables that the policy may not have.
func (p *parser) values(n node, convert func(node) (string, error)) (converted []string, _ error) {
	for _, item := range n.items() {
		if item.kind != stringKind && item.kind != literalKind {
			return nil, fmt.Errorf("%.100q must be a string or a list of strings", n.name)
		}
		if err := p.checkVariables(item.text); err != nil {
			return nil, err
		}
		value, err := convert(item)
		if err != nil {
			return nil, err
		}
		converted = append(converted, value)
	}
	if len(converted) == 0 {
		return nil, fmt.Errorf("%.100q is an empty list", n.name)
	}
	return converted, nil
}

// checkPattern refuses a pattern that matches cannot evaluate, and counts those that are costly against maxSearches.
func (p *parser) checkPattern(pattern string) error {
	if strings.Contains(searches(withoutEscapes(pattern)), "?") {
		return fmt.Errorf("weedd does not evaluate a ? between two *, as in %.100q", pattern)
	}
	if strings.Count(pattern, "*") > 1 { // matching it must search the whole text
		p.searches++
	}
	if p.searches > maxSearches {
		return fmt.Errorf("a policy may have at most %d patterns with more than one *", maxSearches)
	}
	return nil
}

// anyAction reports whether the set has an action that passes a test, among those that the policy may name.
func (p *parser) anyAction(set Set, passes func(Action) bool) bool {
	for a, row := range Actions {
		mayName := row.Since <= p.version && (p.session || !a.NeedsNoBucket())
		if mayName && passes(a) && set.has(row.Lower) {
			return true
		}
	}
	return false
}

// isLenient reports whether the policy may name what weedd lacks; see lenientStatement.
func (p *parser) isLenient() bool { return p.ofKey && p.version >= lenientVersion }

// knowsAction reports whether a pattern in lower case matches an action that the policy may name.
func (p *parser) knowsAction(pattern string) bool {
	since, isIdle := idleActions[pattern]
	return p.ofKey && isIdle && since <= p.version || p.anyAction(Set{Members: []string{pattern}}, func(Action) bool { return true })
}

// action returns the pattern of an action in lower case. Unless the parser is lenient, weedd must know such an action.
func (p *parser) action(n node) (string, error) {
	pattern := strings.ToLower(n.text)
	if err := p.checkPattern(pattern); err != nil {
		return "", err
	}
	if isForeign := p.isLenient() && n.kind == stringKind; !isForeign && !p.knowsAction(pattern) {
		return "", fmt.Errorf("weedd does not evaluate the action %.100q", n.text)
	}
	return pattern, nil
}

// resource returns the pattern of a resource without the prefix of its ARN. In the policy of a
// bucket it must be able to match that bucket.
func (p *parser) resource(n node) (string, error) {
	pattern, isARN := strings.CutPrefix(n.text, arn)
	if err := p.checkPattern(pattern); err != nil {
		return "", err
	}
	p.extraWildcards += max(strings.Count(pattern, "*")+strings.Count(pattern, "?")-1, 0)
	if p.extraWildcards > maxExtraWildcards {
		return "", fmt.Errorf("beyond one wildcard in each resource, a policy may have at most %d", maxExtraWildcards)
	}
	bucket, _, _ := strings.Cut(pattern, "/")
	wellFormed := isARN || pattern == "*"
	switch {
	case p.session && !wellFormed:
		return "", fmt.Errorf("the resource %.100q does not begin with %s", n.text, arn)
	case !p.session && (!wellFormed || !matches(bucket, p.bucket)):
		return "", fmt.Errorf("the resource %.100q is neither %s%s nor within it", n.text, arn, p.bucket)
	}
	return pattern, nil
}

// checkApplies refuses a statement or a condition that no request can ever meet, as Amazon does.
// Otherwise its author would rely on a statement that has no effect.
func (p *parser) checkApplies(s *Statement) error {
	onBucket, onObjects := s.Resources.has(p.bucket), s.mayCoverObjects()
	covered := func(a Action) bool { return a.OnObject() && onObjects || !a.OnObject() && onBucket }
	if !p.anyAction(s.Actions, covered) {
		return fmt.Errorf("none of its actions applies to its resources; the bucket is arn:aws:s3:::%s, and its objects are arn:aws:s3:::%[1]s/*", p.bucket)
	}
	checked := map[fact]bool{}
	for _, c := range s.Conditions {
		if !checked[c.Fact] && !p.anyAction(s.Actions, func(a Action) bool { return covered(a) && c.Fact.appliesTo(a) }) {
			return fmt.Errorf("none of its actions has the condition key %s", factNames[c.Fact])
		}
		checked[c.Fact] = true
	}
	return nil
}

// conditions parses the element Condition, and returns one condition for each key under each operator.
func (p *parser) conditions(block node) (conditions []Condition, _ error) {
	if block.kind != objectKind {
		return nil, errors.New("its Condition must be a JSON object")
	}
	for _, operator := range block.children {
		name, ifExists := strings.CutSuffix(operator.name, "IfExists")
		c, known := operators[name]
		c.IfExists = ifExists
		if !known || ifExists && c.Test == isNull {
			return nil, fmt.Errorf("weedd does not evaluate the operator %.100q", operator.name)
		}
		if operator.kind != objectKind || len(operator.children) == 0 {
			return nil, fmt.Errorf("the operator %s needs a JSON object with condition keys", operator.name)
		}
		first := len(conditions)
		for _, key := range operator.children {
			c, err := p.condition(c, operator.name, key)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(conditions[first:], func(other Condition) bool { return other.Fact == c.Fact && other.Tag == c.Tag }) {
				return nil, fmt.Errorf("the operator %s has the condition key %.100q twice", operator.name, key.name)
			}
			conditions = append(conditions, c)
		}
	}
	return conditions, nil
}

// condition completes c, which so far has only the test of an operator, with one condition key and its values.
func (p *parser) condition(c Condition, operator string, key node) (_ Condition, err error) {
	name, tag, hasTag := strings.Cut(key.name, "/")
	i := slices.IndexFunc(factNames, func(other string) bool { return strings.EqualFold(other, name) })
	known := i > 0 // the first name is empty
	c.Fact, c.Tag = fact(max(i, 0)), tag
	needsTag := c.Fact.isTag() // the name of a tag follows its key, after a slash
	switch {
	case !known, !p.knowsFact(c.Fact), needsTag != hasTag, needsTag && tag == "":
		return c, fmt.Errorf("weedd does not evaluate the condition key %.100q", key.name)
	case !c.Test.suits(c.Fact):
		return c, fmt.Errorf("the operator %s cannot compare %s", operator, factNames[c.Fact])
	}
	c.Values, err = p.values(key, func(n node) (string, error) { return p.conditionValue(c.Test, n.text) })
	return c, err
}

// knowsFact reports whether the policy may have a condition key. The parsed policy of a session reaches masters of any
// version, so it gets none of the later ones.
func (p *parser) knowsFact(f fact) bool {
	if f >= userID {
		return p.version >= lenientVersion && (p.ofKey || !p.session)
	}
	return f < referer || p.version >= 4
}

// conditionValue checks that a text suits a test, and returns it in the form that is stored.
func (p *parser) conditionValue(t test, text string) (string, error) {
	switch {
	case t == like:
		return text, p.checkPattern(text)
	case t == inNetwork:
		return parseNetwork(text)
	case t == boolean, t == isNull:
		text = strings.ToLower(text)
		if text != "true" && text != "false" {
			return "", fmt.Errorf("%.100q is neither true nor false", text)
		}
	case t.isNumeric():
		if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			return "", fmt.Errorf("%.100q is not an integer", text)
		}
	}
	return text, nil
}

// parseNetwork returns a network in its usual spelling; a single address is a network of one. It refuses IPv4 that is
// written as IPv6, which no request would match.
func parseNetwork(text string) (string, error) {
	network, _ := netip.ParsePrefix(text)
	if address, err := netip.ParseAddr(text); err == nil && address.Zone() == "" {
		network = netip.PrefixFrom(address, address.BitLen())
	}
	if !network.IsValid() || network.Addr().Is4In6() {
		return "", fmt.Errorf("%.100q is neither an IP address nor a network such as 192.0.2.0/24", text)
	}
	return network.String(), nil
}
