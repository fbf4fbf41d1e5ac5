package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file deals with the actions and resources that policies from manuals have, and weedd lacks.

// lenientVersion is the protocol version since which the policy of a key may have those.
const lenientVersion = 6

// otherServices are those whose actions a denial may name. None of them reaches an object, so a typing error after
// their colon opens nothing.
var otherServices = strings.Fields(`admin kms sts iam ec2 sqs sns lambda logs cloudwatch cloudfront dynamodb glacier glue
	organizations account s3-object-lambda s3-outposts s3express s3tables`)

// lackedActions are real actions of Amazon's S3 or of MinIO, for which weedd has no operation. A policy is parsed
// again when it is restored, so no name may ever leave this list.
var lackedActions = strings.Fields(strings.ToLower(`
	GetAccelerateConfiguration PutAccelerateConfiguration GetAnalyticsConfiguration PutAnalyticsConfiguration
	GetIntelligentTieringConfiguration PutIntelligentTieringConfiguration GetInventoryConfiguration PutInventoryConfiguration
	GetMetricsConfiguration PutMetricsConfiguration GetReplicationConfiguration PutReplicationConfiguration
	GetBucketLogging PutBucketLogging GetBucketRequestPayment PutBucketRequestPayment
	GetObjectTorrent GetObjectVersionTorrent GetObjectVersionForReplication RestoreObject
	ReplicateDelete ReplicateTags InitiateReplication PauseReplication ObjectOwnerOverrideToBucketOwner
	GetAccountPublicAccessBlock PutAccountPublicAccessBlock
	CreateAccessPoint DeleteAccessPoint GetAccessPoint ListAccessPoints PutAccessPointPublicAccessBlock
	GetAccessPointPolicy PutAccessPointPolicy DeleteAccessPointPolicy GetAccessPointPolicyStatus
	CreateAccessPointForObjectLambda DeleteAccessPointForObjectLambda GetAccessPointForObjectLambda ListAccessPointsForObjectLambda
	CreateMultiRegionAccessPoint DeleteMultiRegionAccessPoint GetMultiRegionAccessPoint ListMultiRegionAccessPoints
	CreateJob DescribeJob ListJobs UpdateJobPriority UpdateJobStatus GetJobTagging PutJobTagging DeleteJobTagging
	GetStorageLensConfiguration PutStorageLensConfiguration DeleteStorageLensConfiguration ListStorageLensConfigurations GetStorageLensDashboard
	TagResource UntagResource ListTagsForResource
	HeadBucket DeleteBucketCors ForceDeleteBucket ListenBucketNotification ListenNotification PutObjectFanOut ResetBucketReplicationState`))

// IsRealAction reports whether a pattern names an action that exists somewhere, and so is no typing error.
func IsRealAction(pattern string) bool {
	return (&parser{version: Newest, session: true}).isRealAction(strings.ToLower(pattern))
}

func (p *parser) isRealAction(pattern string) bool {
	service, _, _ := strings.Cut(pattern, ":")
	return slices.Contains(otherServices, service) || p.knowsAction(pattern) ||
		slices.ContainsFunc(lackedActions, func(name string) bool { return matches(pattern, "s3:"+name) })
}

// isEvaluated reports whether a pattern in lower case names an action of this build.
func isEvaluated(pattern string) bool {
	for _, row := range Actions {
		if matches(pattern, row.Lower) {
			return true
		}
	}
	return false
}

// otherARN matches the resource of another service than S3.
var otherARN = regexp.MustCompile(`^arn:aws:(?:[a-rt-z]|s[^3]|s3[^:])`)

// lenientStatement parses a statement of a key, whose actions need not be weedd's. They stay in it, and match nothing.
// If it has no others, it may also have resources and conditions that weedd cannot read, and is then left empty.
func (p *parser) lenientStatement(object node) (Statement, error) {
	if err := p.checkRestrictions(object); err != nil {
		return Statement{}, err
	}
	object, isElsewhere := withoutOtherResources(object)
	trial := *p
	s, err := trial.statement(object)
	switch {
	case err == nil:
		*p = trial
	case isElsewhere, hasOnlyForeignActions(object):
		return Statement{}, nil
	}
	return s, err
}

// checkRestrictions refuses a denial or a NotAction unless all its actions are real.
func (p *parser) checkRestrictions(statement node) error {
	restricting := statement.child("NotAction").items()
	if statement.child("Effect").text == "Deny" {
		restricting = slices.Concat(restricting, statement.child("Action").items())
	}
	for _, n := range restricting {
		if n.kind == stringKind && !p.isRealAction(strings.ToLower(n.text)) {
			return fmt.Errorf("weedd does not know the action %.100q, and a typing error in a denial or in NotAction would open access", n.text)
		}
	}
	return nil
}

// withoutOtherResources returns an allowance without the resources of other services. isElsewhere says that it has no others.
func withoutOtherResources(statement node) (_ node, isElsewhere bool) {
	i := slices.IndexFunc(statement.children, func(n node) bool { return n.name == "Resource" })
	if statement.child("Effect").text != "Allow" || i < 0 {
		return statement, false
	}
	resources := statement.children[i].items()
	kept := slices.DeleteFunc(slices.Clone(resources), func(n node) bool { return otherARN.MatchString(n.text) })
	statement.children = slices.Clone(statement.children)
	statement.children[i] = node{name: "Resource", kind: listKind, children: kept}
	return statement, len(kept) == 0 && len(resources) > 0
}

// hasOnlyForeignActions reports whether a statement has an effect and a list of actions, none of which lenientVersion
// has. A later action does not count, so that a stored policy keeps its parsed form.
func hasOnlyForeignActions(statement node) bool {
	pinned := parser{version: lenientVersion, session: true}
	isKnown := func(n node) bool { return n.kind != stringKind || pinned.knowsAction(strings.ToLower(n.text)) }
	effect, actions := statement.child("Effect").text, statement.child("Action").items()
	return (effect == "Allow" || effect == "Deny") && statement.child("NotAction").name == "" && len(actions) > 0 && !slices.ContainsFunc(actions, isKnown)
}

// foreignActions returns a sentence for each statement of a policy that names actions without an effect in weedd.
func foreignActions(d Document) (warnings []string) {
	root, _ := readJSON(d.Text)
	for i, statement := range root.child("Statement").items() {
		var names []string
		for _, n := range statement.child("Action").items() {
			if n.kind == stringKind && !isEvaluated(strings.ToLower(n.text)) {
				names = append(names, fmt.Sprintf("%.100q", n.text))
			}
		}
		switch _, isElsewhere := withoutOtherResources(statement); {
		case len(names) > 0:
			warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d has no effect for %s, since weedd decides no such action.", d.Name, i+1, strings.Join(names, ", ")))
		case slices.ContainsFunc(statement.child("NotAction").items(), func(n node) bool { return n.text == "s3:*" || n.text == "*" }):
			warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d has no effect, since its NotAction leaves no action of S3.", d.Name, i+1))
		case isElsewhere:
			warnings = append(warnings, fmt.Sprintf("Policy %q: Statement %d has no effect, since none of its resources begins with %s.", d.Name, i+1, arn))
		}
	}
	return warnings
}
