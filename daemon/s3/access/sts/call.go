package sts

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
)

// The actions.
const (
	assumeRole                = "AssumeRole"
	assumeRoleWithWebIdentity = "AssumeRoleWithWebIdentity"
	getCallerIdentity         = "GetCallerIdentity"
)

// parameters has those that each action obeys, beside Action and Version. Any other may be meant to narrow the
// session, as PolicyArns is, so it is refused.
var parameters = map[string][]string{
	assumeRole:                {"RoleArn", "RoleSessionName", "DurationSeconds", "Policy"},
	assumeRoleWithWebIdentity: {"RoleArn", "RoleSessionName", "DurationSeconds", "Policy", "WebIdentityToken"},
	getCallerIdentity:         nil,
}

// ignoredParameters are those of AssumeRole that only a role's trust policy or a condition on the principal could
// read. weedd has neither, so they change nothing about a session.
var ignoredParameters = []string{"ExternalId", "SourceIdentity", "Tags.member.N.Key", "Tags.member.N.Value", "TransitiveTagKeys.member.N"}

// CheckAction refuses an action that weedd lacks.
func CheckAction(action string) error {
	if _, known := parameters[action]; !known {
		return s3error.New(s3error.InvalidAction, "weedd's STS has no such action. It has %s. A call of IAM needs Version=%s.",
			strings.Join(slices.Sorted(maps.Keys(parameters)), ", "), queryapi.IAM.Version)
	}
	return nil
}

// check refuses the parameters that the action does not obey, if they could be meant to narrow the session.
func check(c *queryapi.Call) error {
	known := parameters[c.Action]
	if c.Action == assumeRole {
		known = slices.Concat(known, ignoredParameters)
	}
	if c.Values.Has("Policy") && c.Values.Get("Policy") == "" {
		return s3error.New(s3error.MalformedPolicyDocument, "The policy is empty. Leave it out for all that the key may do.")
	}
	return c.Check(known)
}

var roleARN = regexp.MustCompile(`^arn:[^:]*:iam:[^:]*:[^:]*:role/(?:.*/)?([^/]+)$`)

// wishOf returns the session that c asks for. Its key is "" if c names none.
func wishOf(c *queryapi.Call) (Wish, error) {
	w := Wish{Name: c.Values.Get("RoleSessionName"), Policy: c.Values.Get("Policy")}
	if c.Values.Has("DurationSeconds") {
		seconds, err := strconv.ParseUint(c.Values.Get("DurationSeconds"), 10, 31)
		if err != nil || seconds == 0 {
			return w, errDuration()
		}
		w.Duration = time.Duration(seconds) * time.Second
	}
	role := c.Values.Get("RoleArn")
	if role == "" || strings.HasPrefix(role, "arn:xxx:") { // the SDKs demand a role, and MinIO's users send this one
		return w, nil
	}
	groups := roleARN.FindStringSubmatch(role)
	if groups == nil {
		return w, s3error.New(s3error.ValidationError, "RoleArn must name a key, as in arn:aws:iam:::role/KEY.")
	}
	w.Key = groups[1]
	return w, nil
}
