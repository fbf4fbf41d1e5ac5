package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3rules"
)

// CheckDenials refuses a policy of a key that has a denial which no request could meet, since its author would rely on
// it. ParseOfKey must go on accepting such a policy, because stored keys may have one. CheckDenials returns nil for a
// policy that ParseOfKey refuses.
func CheckDenials(d Document, checkBucketName func(string) error) error {
	parsed, claims, err := ParseOfKey(Newest, []Document{d})
	if err != nil {
		return nil
	}
	sample := sampleVariables(claims)
	for i, s := range parsed.Statements {
		if !s.Deny || s.hasOnlyIdleActions() { // nobody can do those anyway
			continue
		}
		if err := s.checkMeetable(sample, checkBucketName); err != nil {
			return malformed("Policy %q: Statement %d has a denial that no request can meet: %v.", d.Name, i+1, err)
		}
	}
	return nil
}

// Warnings says what the policy of a key names to no effect, apart from the statements that CheckDenials refuses.
func Warnings(d Document, checkBucketName func(string) error) []string {
	return slices.Concat(foreignActions(d), missedAllowances(d, checkBucketName), partialDenials(d, checkBucketName))
}

// missedAllowances returns a sentence for each action that an allowance names, and that no request can get by any
// statement of the policy. It leaves out a pattern if one of its actions can be got.
func missedAllowances(d Document, checkBucketName func(string) error) (warnings []string) {
	parsed, claims, err := ParseOfKey(Newest, []Document{d})
	if err != nil {
		return nil
	}
	sample := sampleVariables(claims)
	met := map[Action]bool{}
	for _, s := range parsed.Statements {
		for a, row := range Actions {
			met[a] = met[a] || !s.Deny && s.Actions.has(row.Lower) && s.mayAllow(a, sample, checkBucketName)
		}
	}
	for i, s := range parsed.Statements {
		if s.Deny || s.Actions.Not {
			continue
		}
		for _, pattern := range s.Actions.Members {
			named := slices.DeleteFunc(slices.Sorted(maps.Keys(Actions)), func(a Action) bool { return !matches(pattern, Actions[a].Lower) })
			if len(named) == 0 || slices.ContainsFunc(named, func(a Action) bool { return met[a] }) {
				continue
			}
			alone := s
			alone.Actions = Set{Members: []string{Actions[named[0]].Lower}}
			warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d does not allow %s: %s.", d.Name, i+1, named[0], alone.whyNotMet(named[0], sample, checkBucketName)))
		}
	}
	return warnings
}

// mayAllow reports whether a request for an action can match the conditions of s, and one of its resources.
func (s Statement) mayAllow(a Action, sample Variables, checkBucketName func(string) error) bool {
	s.Actions = Set{Members: []string{Actions[a].Lower}}
	if !s.Resources.Not {
		s.Resources.Members = slices.DeleteFunc(slices.Clone(s.Resources.Members), func(resource string) bool {
			pattern, _ := sample.expand(resource, literal)
			return !mayBeInBucket(pattern, checkBucketName)
		})
	}
	return s.checkMeetable(sample, checkBucketName) == nil
}

// partialDenials returns a sentence for each bucket that a denial names but can never apply to, and for each such action
// without a wildcard.
func partialDenials(d Document, checkBucketName func(string) error) (warnings []string) {
	parsed, claims, err := ParseOfKey(Newest, []Document{d})
	if err != nil {
		return nil
	}
	sample := sampleVariables(claims)
	for i, s := range parsed.Statements {
		if !s.Deny || s.checkMeetable(sample, checkBucketName) != nil {
			continue
		}
		for _, resource := range s.missedResources(sample, checkBucketName) {
			warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d denies nothing for %.100q: a bucket is %sBUCKET, and its objects are %[4]sBUCKET/*.", d.Name, i+1, arn+resource, arn))
		}
		if i := slices.IndexFunc(s.Resources.Members, hasSlashedKey); i >= 0 && !s.Resources.Not {
			warnings = append(warnings, fmt.Sprintf("Policy %q: The denial of %.100q matches nothing in a bucket like MinIO, which drops a key's leading slashes.", d.Name, arn+s.Resources.Members[i]))
		}
		if s.Actions.Not {
			continue
		}
		for _, name := range s.Actions.Members {
			action, isExact := ParseAction(name)
			if !isExact {
				continue
			}
			alone := s
			alone.Actions = Set{Members: []string{name}}
			if action == CreateBucket && s.Actions.has(Actions[PutBucketACL].Lower) { // that decides the ACL of a new bucket
				alone.Actions.Members = append(alone.Actions.Members, Actions[PutBucketACL].Lower)
			}
			if alone.checkMeetable(sample, checkBucketName) != nil {
				warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d does not deny %s: %s.", d.Name, i+1, action, alone.whyNotMet(action, sample, checkBucketName)))
			}
		}
	}
	return warnings
}

// missedResources returns the resources that no request can match, unless one can match another resource of the same bucket.
// So it leaves out the usual pair of BUCKET and BUCKET/*, of which an action needs only one.
func (s *Statement) missedResources(sample Variables, checkBucketName func(string) error) []string {
	if s.Resources.Not {
		return nil
	}
	bucketOf := func(resource string) string {
		bucket, _, _ := strings.Cut(resource, "/")
		return bucket
	}
	isMet := map[string]bool{}
	for _, resource := range s.Resources.Members {
		alone := *s
		alone.Resources = Set{Members: []string{resource}}
		if alone.checkMeetable(sample, checkBucketName) == nil {
			isMet[bucketOf(resource)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Resources.Members), func(resource string) bool { return isMet[bucketOf(resource)] })
}

// whyNotMet says why no request for the only action of s matches s.
func (s *Statement) whyNotMet(action Action, sample Variables, checkBucketName func(string) error) string {
	unconditional := Statement{Actions: s.Actions, Resources: s.Resources}
	switch {
	case unconditional.checkMeetable(sample, checkBucketName) == nil:
		return "that action lacks a key of the conditions"
	case action.OnObject():
		return "that action needs a resource such as " + arn + "BUCKET/*"
	case action == ListAllMyBuckets:
		return "that action needs the resource *"
	}
	return "that action needs a resource such as " + arn + "BUCKET"
}

// sampleVariables gives each variable a value that suits the name of a bucket.
func sampleVariables(claims []string) Variables {
	const anyValue = "abc"
	sample := Variables{Username: anyValue}
	for _, claim := range claims {
		sample.Claims = append(sample.Claims, s3rules.Pair{Name: claim, Value: anyValue})
	}
	return sample
}

// checkMeetable returns an error if no request can match the resources, actions and conditions of s together. sample has
// a value for each variable. parser.checkApplies does the same for the policy of one bucket.
func (s *Statement) checkMeetable(sample Variables, checkBucketName func(string) error) error {
	var onStore, onBucket, onObjects bool
	for _, resource := range s.Resources.Members {
		pattern, _ := sample.expand(resource, literal)
		if !s.Resources.Not && !mayBeInBucket(pattern, checkBucketName) {
			return fmt.Errorf("no bucket can have the name in the resource %.100q; write %sBUCKET or %[2]sBUCKET/*", arn+resource, arn)
		}
		_, key, hasSlash := strings.Cut(pattern, "/")
		onStore = onStore || matches(pattern, "")
		onBucket = onBucket || !hasSlash
		onObjects = onObjects || key != "" || strings.Contains(pattern, "*")
	}
	if s.Resources.Not { // it covers the rest, unless it names everything
		onStore, onBucket, onObjects = !onStore, !onStore, !onStore
	}
	isUncovered := func(a Action) bool {
		covers := onBucket
		if a.OnObject() {
			covers = onObjects
		} else if a == ListAllMyBuckets {
			covers = onStore
		}
		return !covers || !s.Actions.has(Actions[a].Lower)
	}
	actions := slices.DeleteFunc(slices.Collect(maps.Keys(Actions)), isUncovered)
	if len(actions) == 0 {
		return fmt.Errorf("none of its actions applies to its resources; a bucket is %sBUCKET, and its objects are %[1]sBUCKET/*", arn)
	}
	for _, c := range s.Conditions {
		neverHolds := func(a Action) bool { return !c.Fact.appliesTo(a) && !c.holds(&Request{Action: a}, s.Deny) }
		// Amazon gives CreateBucket this key. Here the ACL of a new bucket is decided as PutBucketAcl alone.
		if c.Fact == cannedACL && slices.Contains(actions, CreateBucket) && neverHolds(CreateBucket) && !slices.Contains(actions, PutBucketACL) {
			return fmt.Errorf("%s lacks the condition key %s; deny %s too, which a new bucket with an ACL needs", CreateBucket, factNames[c.Fact], PutBucketACL)
		}
		actions = slices.DeleteFunc(actions, neverHolds)
		if len(actions) == 0 {
			return fmt.Errorf("none of its actions has the condition key %s", factNames[c.Fact])
		}
	}
	return nil
}

// mayBeInBucket reports whether what a resource has before its first wildcard can begin with the name of a bucket.
func mayBeInBucket(pattern string, checkBucketName func(string) error) bool {
	head := literalHead(pattern)
	name, _, isWhole := strings.Cut(head, "/")
	if isWhole || head == pattern {
		return checkBucketName(name) == nil
	}
	return checkBucketName(name) == nil || checkBucketName(name+"a") == nil || checkBucketName(name+"abc") == nil
}

// SlashedDenial returns a resource by which a denial names keys of a bucket that begin with a slash, or "". A
// variable in the place of the bucket may stand for any.
func (p *Policy) SlashedDenial(bucket string) string {
	for _, s := range p.Statements {
		for _, resource := range s.Resources.Members {
			name, _, _ := strings.Cut(resource, "/")
			isInBucket := matches(name, bucket) || strings.Contains(name, "${")
			if s.Deny && isInBucket && hasSlashedKey(resource) {
				return arn + resource
			}
		}
	}
	return ""
}

func hasSlashedKey(resource string) bool {
	_, key, _ := strings.Cut(resource, "/")
	return strings.HasPrefix(key, "/")
}
