package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Condition compares one fact of a request with some values. One of them must match.
type Condition struct {
	Fact     fact
	Tag      string // the name of the tag, for the facts that are one
	Test     test
	Not      bool // none of the values may match
	IfExists bool // it also holds for a request without the fact
	Values   []string
}

// fact is a condition key.
type fact uint8

const (
	sourceIP fact = iota + 1
	secureTransport
	prefix
	delimiter
	maxKeys
	cannedACL
	existingTag
	requestTag
	referer // protocol version 3 lacked this one, and all after it
	encryption
	userID // protocol version 5 lacked this one, and all after it
	userName
	retentionDays
	ifNoneMatch
	creation
	customerAlgorithm
)

// factNames has the condition keys. The name of a tag follows its key after a slash.
var factNames = []string{
	sourceIP: "aws:SourceIp", secureTransport: "aws:SecureTransport",
	prefix: "s3:prefix", delimiter: "s3:delimiter", maxKeys: "s3:max-keys",
	cannedACL: "s3:x-amz-acl", existingTag: "s3:ExistingObjectTag", requestTag: "s3:RequestObjectTag",
	referer: "aws:Referer", encryption: "s3:x-amz-server-side-encryption",
	userID: "aws:userid", userName: "aws:username", retentionDays: "s3:object-lock-remaining-retention-days",
	ifNoneMatch: "s3:if-none-match", creation: "s3:ObjectCreationOperation",
	customerAlgorithm: "s3:x-amz-server-side-encryption-customer-algorithm",
}

// appliesTo reports whether a request for the action a can have a value for the condition key f.
func (f fact) appliesTo(a Action) bool {
	switch f {
	case prefix, delimiter, maxKeys:
		return a.Class() == ListsBucket && a != GetBucketLocation
	case cannedACL:
		return a.SetsACL()
	case encryption, customerAlgorithm, ifNoneMatch, creation:
		return a == PutObject
	case retentionDays:
		return a == PutObject || a == PutObjectRetention
	case existingTag:
		return a.OnObject() && a.Class() != WritesObject && a != DeleteObjectVersion && a != BypassGovernanceRetention
	case requestTag:
		return a == PutObject || a == PutObjectTagging || a == PutObjectVersionTagging
	}
	return true
}

func (f fact) isTag() bool { return f == existingTag || f == requestTag }

// test is an operator without its Not and its IfExists.
type test uint8

const (
	equals test = iota + 1
	equalsFold
	like
	numberEquals
	numberLess
	numberAtMost
	numberGreater
	numberAtLeast
	boolean
	inNetwork
	isNull
)

var operators = map[string]Condition{
	"StringEquals": {Test: equals}, "StringNotEquals": {Test: equals, Not: true},
	"StringEqualsIgnoreCase": {Test: equalsFold}, "StringNotEqualsIgnoreCase": {Test: equalsFold, Not: true},
	"StringLike": {Test: like}, "StringNotLike": {Test: like, Not: true},
	"NumericEquals": {Test: numberEquals}, "NumericNotEquals": {Test: numberEquals, Not: true},
	"NumericLessThan": {Test: numberLess}, "NumericLessThanEquals": {Test: numberAtMost},
	"NumericGreaterThan": {Test: numberGreater}, "NumericGreaterThanEquals": {Test: numberAtLeast},
	"IpAddress": {Test: inNetwork}, "NotIpAddress": {Test: inNetwork, Not: true},
	"Bool": {Test: boolean}, "Null": {Test: isNull},
}

func (t test) isNumeric() bool { return numberEquals <= t && t <= numberAtLeast }

// suits reports whether t can compare a fact. Only a test of networks can compare the client's address, and nothing
// else.
func (t test) suits(f fact) bool {
	switch {
	case t == isNull:
		return true
	case t.isNumeric():
		return f == maxKeys || f == retentionDays
	case t == boolean:
		return f == secureTransport || f == creation
	}
	return (t == inNetwork) == (f == sourceIP)
}

// values returns the fact of r that c is about. Only a tag can have several values: one for each
// spelling of its name.
func (c Condition) values(r *Request) []string {
	switch {
	case !c.Fact.appliesTo(r.Action):
	case c.Fact == sourceIP:
		return unlessEmpty(r.Address)
	case c.Fact == secureTransport:
		return []string{strconv.FormatBool(r.TLS)}
	case c.Fact == referer:
		return unlessEmpty(r.Referer)
	case c.Fact == cannedACL:
		return unlessEmpty(r.ACL)
	case c.Fact == encryption:
		return unlessEmpty(r.Encryption)
	case c.Fact == customerAlgorithm && r.CustomerKey:
		return []string{"AES256"}
	case c.Fact == userID, c.Fact == userName:
		return unlessEmpty(r.Principal)
	case c.Fact == retentionDays && r.RetentionDays != 0:
		return []string{strconv.FormatInt(r.RetentionDays, 10)}
	case c.Fact == ifNoneMatch && r.Write == WritesIfAbsent:
		return []string{"*"}
	case c.Fact == creation && r.Write != WritesNothing:
		return []string{"true"}
	case c.Fact == existingTag:
		return c.tagValues(r.StoredTags, r.ExactTagNames)
	case c.Fact == requestTag:
		return c.tagValues(r.NewTags, r.ExactTagNames)
	case r.Listing == nil:
	case c.Fact == prefix:
		return unlessEmpty(r.Listing.Prefix)
	case c.Fact == delimiter:
		return unlessEmpty(r.Listing.Delimiter)
	case c.Fact == maxKeys:
		return []string{strconv.Itoa(r.Listing.MaxKeys)}
	}
	return nil
}

func unlessEmpty(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

// tagValues returns the values of the tags that have c's name. Unless exact is set, the case of a name does not count.
func (c Condition) tagValues(tags map[string]string, exact bool) (values []string) {
	for name, value := range tags {
		if name == c.Tag || !exact && strings.EqualFold(name, c.Tag) {
			values = append(values, value)
		}
	}
	return values
}

// holds reports whether r meets c; deny says whether c belongs to a statement that denies. A fact that is not known
// yet counts in the caller's favour. If a tag has several values, one is enough to deny, and all are needed to allow.
func (c Condition) holds(r *Request, deny bool) bool {
	values := c.values(r)
	found := len(values) > 0
	switch {
	case c.Fact == existingTag && r.AnyStoredTags, (c.Fact == prefix || c.Fact == delimiter || c.Fact == maxKeys) && r.AnyListing:
		return deny
	case !found && r.mayYetHave(c.Fact):
		return !deny
	case c.Test == isNull: // its value "true" asks for a missing fact
		return slices.Contains(c.Values, strconv.FormatBool(!found))
	case !found && c.IfExists:
		return true
	case !found && (c.Fact == prefix || c.Fact == delimiter) && r.Listing != nil:
		return c.holdsFor("") // leaving the parameter out means the same as sending it empty
	case !found: // a missing fact matches no value, so only a negated test holds
		return c.Not
	case deny:
		return slices.ContainsFunc(values, c.holdsFor)
	}
	return !slices.ContainsFunc(values, func(value string) bool { return !c.holdsFor(value) })
}

// holdsFor reports whether one value of the request passes the test with any of c's values, or with c.Not, with none.
func (c Condition) holdsFor(value string) bool {
	return c.Not != slices.ContainsFunc(c.Values, func(want string) bool { return c.Test.passes(value, want) })
}

// mayYetHave reports whether a fact that r lacks may only be unknown so far: r is incomplete, or a later request
// will write the object.
func (r *Request) mayYetHave(f fact) bool {
	switch {
	case !f.appliesTo(r.Action):
		return false
	case f == ifNoneMatch, f == creation:
		return r.Write == WritesNothing
	}
	return r.Incomplete && (f == cannedACL || f == encryption || f == customerAlgorithm && !r.CustomerKeyKnown || f == retentionDays || f.isTag() && !r.TagsKnown)
}

// passes compares the value of a request with a value of the policy, which Parse has checked.
func (t test) passes(value, want string) bool {
	switch {
	case t == equalsFold:
		return strings.EqualFold(value, want)
	case t == like:
		return matches(want, literal(value))
	case t == inNetwork:
		network, _ := netip.ParsePrefix(want)
		address, _ := netip.ParseAddr(value)
		return network.Contains(address.Unmap().WithZone(""))
	case t.isNumeric():
		a, _ := strconv.ParseInt(value, 10, 64)
		b, _ := strconv.ParseInt(want, 10, 64)
		return t.accepts(cmp.Compare(a, b))
	}
	return value == want
}

// accepts reports whether a numeric test passes, given the result of cmp.Compare for its two numbers.
func (t test) accepts(order int) bool {
	switch {
	case order < 0:
		return t == numberLess || t == numberAtMost
	case order > 0:
		return t == numberGreater || t == numberAtLeast
	}
	return t == numberEquals || t == numberAtMost || t == numberAtLeast
}

// narrowsAddresses reports whether c holds only for clients in networks no larger than /8, or /32 for IPv6.
func (c Condition) narrowsAddresses() bool {
	return c.Test == inNetwork && !c.Not && !c.IfExists && !slices.ContainsFunc(c.Values, func(text string) bool {
		network, _ := netip.ParsePrefix(text)
		return network.Bits() < network.Addr().BitLen()/4
	})
}
