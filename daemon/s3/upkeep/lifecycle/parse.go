package lifecycle

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

const root = "LifecycleConfiguration"

// maxDocumentSize is the size of the largest document of rules.
const maxDocumentSize = 768 << 10

// Parse reads a document LifecycleConfiguration of any store, for an import or a dry run. It gives an id to each rule that has none.
func Parse(document []byte) ([]s3rules.LifecycleRule, error) {
	const likeMinIO = true
	return parseXML(document, likeMinIO)
}

func parseXML(document []byte, likeMinIO bool) ([]s3rules.LifecycleRule, error) {
	var top element
	if err := s3request.DecodeXML(document, &top); err != nil {
		return nil, err
	}
	if likeMinIO {
		return readRulesLikeMinIO(&top)
	}
	return readRules(&top)
}

func readRulesLikeMinIO(top *element) ([]s3rules.LifecycleRule, error) {
	if err := checkOverruled(top); err != nil {
		return nil, err
	}
	addWhatMinIOImplies(top)
	return readRules(top)
}

// addWhatMinIOImplies completes the rules that only MinIO allows. One that selects by nothing gets an empty filter.
// One that only says how many old versions stay gets the least age, one day. An empty prefix beside a filter goes.
func addWhatMinIOImplies(top *element) {
	for _, rule := range top.all("Rule") {
		if rule.child("Filter") == nil && rule.child("Prefix") == nil {
			rule.Children = append(rule.Children, elementsOf("Filter", map[string]any{})...)
		}
		if rule.child("Filter") != nil {
			rule.Children = slices.DeleteFunc(rule.Children, isEmptyPrefix)
		}
		old := rule.child("NoncurrentVersionExpiration")
		if old.child("NewerNoncurrentVersions") != nil && old.child("NoncurrentDays") == nil {
			old.Children = append(old.Children, elementsOf("NoncurrentDays", 1)...)
		}
	}
}

func isEmptyPrefix(e element) bool {
	return e.name() == "Prefix" && e.Text == "" && len(e.Children) == 0
}

// ParseFile is Parse, but also reads the JSON of the aws command and of mc. It is for a dry run, so
// it leaves out the spelling, which an older leader would refuse.
func ParseFile(document []byte) ([]s3rules.LifecycleRule, error) {
	rules, err := parseXMLOrJSON(document)
	return withoutSpelling(rules), err
}

func withoutSpelling(rules []s3rules.LifecycleRule) []s3rules.LifecycleRule {
	rules = slices.Clone(rules)
	for i := range rules {
		rules[i].Spelling = s3rules.RuleSpelling{}
	}
	return rules
}

func parseXMLOrJSON(document []byte) ([]s3rules.LifecycleRule, error) {
	if trimmed := bytes.TrimLeft(document, " \t\r\n\ufeff"); bytes.HasPrefix(trimmed, []byte("<")) {
		return Parse(trimmed)
	}
	top, err := decodeJSON(bytes.TrimPrefix(document, []byte("\ufeff"))) // with its empty lines, which a refusal counts
	if err != nil {
		return nil, err
	}
	return readRulesLikeMinIO(top)
}

func readRules(top *element) (rules []s3rules.LifecycleRule, err error) {
	if top.name() != root || len(top.Children) == 0 {
		return nil, malformed("The document must be a %s with at least one Rule.", root)
	}
	if err := top.checkGrammar(); err != nil {
		return nil, err
	}
	for _, e := range top.all("Rule") {
		rule, err := readRule(e)
		if err != nil {
			return nil, err
		}
		if len(rules) > 0 && rule.WithoutFilter != rules[0].WithoutFilter {
			return nil, s3error.New(s3error.InvalidRequest, "Some rules have a Filter, and some a Prefix outside one. Give each rule a Filter.")
		}
		rules = append(rules, rule)
	}
	addIDs(rules)
	return rules, s3rules.CheckLifecycle(rules)
}

// addIDs gives each rule without an id the first of rule-1, rule-2 and so on that is free. The ids are
// not random, so a dry run names the rules as the bucket will.
func addIDs(rules []s3rules.LifecycleRule) {
	used := map[string]bool{"": true} // so the loop below tries at least one id
	for _, r := range rules {
		used[r.ID] = true
	}
	for i, n := 0, 0; i < len(rules); i++ {
		if rules[i].ID != "" {
			continue
		}
		for used[rules[i].ID] {
			n++
			rules[i].ID = fmt.Sprint("rule-", n)
		}
	}
}

func readRule(e *element) (r s3rules.LifecycleRule, err error) {
	status := e.child("Status").text()
	if status != "Enabled" && status != "Disabled" {
		return r, malformed("The Status of a rule must be Enabled or Disabled, but is %.40q.", status)
	}
	r.ID, r.Disabled = e.child("ID").text(), status == "Disabled"
	expiration, old, abort := e.child("Expiration"), e.child("NoncurrentVersionExpiration"), e.child("AbortIncompleteMultipartUpload")
	err = cmp.Or(readFilter(e, &r), readExpiration(expiration, &r), readOldVersions(old, &r), readAbort(abort, &r), refuseTransitions(e))
	if err == nil && expiration == nil && old == nil && abort == nil {
		err = s3error.New(s3error.InvalidRequest, "At least one action needs to be specified in a rule.")
	}
	r.Spelling = spellingOf(e, r)
	return r, err
}

// spellingOf records how the element e of the rule r differs from what Document would write for r. It records
// nothing else, because a rule with a spelling can be stored only once all masters know protocol version 4.
func spellingOf(e *element, r s3rules.LifecycleRule) s3rules.RuleSpelling {
	filter, conditions := e.child("Filter"), countConditions(r)
	and := filter.child("And")
	hasPrefix := cmp.Or(and, filter).child("Prefix") != nil
	namesMarkers := e.child("Expiration").child("ExpiredObjectDeleteMarker") != nil
	return s3rules.RuleSpelling{
		EmptyFilter:  filter != nil && conditions == 0 && !hasPrefix,
		EmptyPrefix:  conditions > 0 && hasPrefix && r.Prefix == "",
		NeedlessAnd:  and != nil && conditions < 2,
		KeepsMarkers: namesMarkers && !r.ExpireMarkers && deletes(r),
	}
}

// readFilter reads into r what a rule selects by: its element Filter, or a Prefix of the old form outside one.
func readFilter(rule *element, r *s3rules.LifecycleRule) error {
	filter, prefix := rule.child("Filter"), rule.child("Prefix")
	switch {
	case (filter == nil) == (prefix == nil):
		return malformed("A rule needs either a Filter or a Prefix. An empty Filter selects all objects.")
	case filter == nil:
		r.Prefix, r.WithoutFilter = prefix.Text, true
		return nil
	case len(filter.Children) > 1:
		return malformed("A Filter has one element. Put several into And.")
	}
	filter = cmp.Or(filter.child("And"), filter)
	r.Prefix = filter.child("Prefix").text()
	for _, tag := range filter.all("Tag") {
		r.Tags = append(r.Tags, metadata.Pair{Name: tag.child("Key").text(), Value: tag.child("Value").text()})
	}
	var errLarger, errSmaller error
	r.LargerThan, errLarger = filter.child("ObjectSizeGreaterThan").size()
	r.SmallerThan, errSmaller = filter.child("ObjectSizeLessThan").size()
	return cmp.Or(errLarger, errSmaller)
}

// readExpiration reads the element Expiration, which may be nil, into r. It must name exactly one
// action, but ExpiredObjectDeleteMarker false may stand beside another.
func readExpiration(e *element, r *s3rules.LifecycleRule) error {
	if e == nil {
		return nil
	}
	var errDays, errDate error
	r.ExpireDays, errDays = e.child("Days").count()
	r.ExpireDate, errDate = e.child("Date").date()
	actions := len(e.Children)
	if markers := e.child("ExpiredObjectDeleteMarker"); markers != nil {
		text := strings.TrimSpace(markers.Text)
		if text != "true" && text != "false" {
			return malformed("ExpiredObjectDeleteMarker must be true or false.")
		}
		r.ExpireMarkers = text == "true"
		if !r.ExpireMarkers && actions > 1 {
			actions--
		}
	}
	if actions != 1 {
		return malformed("An Expiration needs exactly one of Days, Date and ExpiredObjectDeleteMarker.")
	}
	return cmp.Or(errDays, errDate)
}

func readOldVersions(e *element, r *s3rules.LifecycleRule) error {
	if e != nil && e.child("NoncurrentDays") == nil {
		return malformed("A NoncurrentVersionExpiration needs NoncurrentDays. " +
			"Only a bucket with the mark --like-minio takes NewerNoncurrentVersions alone.")
	}
	var errDays, errKept error
	r.OldVersionDays, errDays = e.child("NoncurrentDays").count()
	r.KeptOldVersions, errKept = e.child("NewerNoncurrentVersions").count()
	return cmp.Or(errDays, errKept)
}

func readAbort(e *element, r *s3rules.LifecycleRule) (err error) {
	if e != nil && len(e.Children) == 0 {
		return malformed("An AbortIncompleteMultipartUpload needs DaysAfterInitiation.")
	}
	r.AbortUploadsAfter, err = e.child("DaysAfterInitiation").count()
	return err
}

// refuseTransitions refuses a rule that has a transition, since weedd has one storage class. A
// transition with a wrong date gets the error that Amazon gives for it.
func refuseTransitions(rule *element) error {
	transitions := slices.Concat(rule.all("Transition"), rule.all("NoncurrentVersionTransition"))
	for _, t := range transitions {
		if _, err := t.child("Date").date(); err != nil {
			return err
		}
	}
	if len(transitions) > 0 {
		return s3error.New(s3error.NotImplemented, "weedd does not support %s in a lifecycle rule, since it has one storage class.", transitions[0].name())
	}
	return nil
}
