package iam

import (
	"regexp"
	"strings"

	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
)

// action is one action of IAM. It refuses the parameters that it does not name, since one may be meant to narrow
// a user, as PermissionsBoundary is.
type action struct {
	answer       func(*call) error
	needs, takes string // its parameters, with spaces between them
}

const (
	paging  = "Marker MaxItems"
	tagList = "Tags.member.N.Key Tags.member.N.Value"
)

// actions has all that weedd answers. daemon/docs/reference/S3-ACCESS.md lists the same.
var actions = map[string]action{
	"CreateUser":   {answer: createUser, needs: "UserName", takes: "Path " + tagList},
	"GetUser":      {answer: getUser, takes: "UserName"},
	"ListUsers":    {answer: listUsers, takes: "PathPrefix " + paging},
	"UpdateUser":   {answer: updateUser, needs: "UserName", takes: "NewUserName NewPath"},
	"DeleteUser":   {answer: deleteUser, needs: "UserName"},
	"TagUser":      {answer: tagUser, needs: "UserName", takes: tagList},
	"UntagUser":    {answer: untagUser, needs: "UserName", takes: "TagKeys.member.N"},
	"ListUserTags": {answer: listUserTags, needs: "UserName", takes: paging},

	"CreateAccessKey":      {answer: createAccessKey, takes: "UserName"},
	"ListAccessKeys":       {answer: listAccessKeys, takes: "UserName " + paging},
	"UpdateAccessKey":      {answer: updateAccessKey, needs: "AccessKeyId Status", takes: "UserName"},
	"DeleteAccessKey":      {answer: deleteAccessKey, needs: "AccessKeyId", takes: "UserName"},
	"GetAccessKeyLastUsed": {answer: getAccessKeyLastUsed, needs: "AccessKeyId"},

	"PutUserPolicy":    {answer: putUserPolicy, needs: "UserName PolicyName PolicyDocument"},
	"GetUserPolicy":    {answer: getUserPolicy, needs: "UserName PolicyName"},
	"ListUserPolicies": {answer: listUserPolicies, needs: "UserName", takes: paging},
	"DeleteUserPolicy": {answer: deleteUserPolicy, needs: "UserName PolicyName"},

	// weedd has none of these things. Terraform asks for them before it deletes a user.
	"ListGroupsForUser":              {answer: listNone("Groups"), needs: "UserName", takes: paging},
	"ListAttachedUserPolicies":       {answer: listNone("AttachedPolicies"), needs: "UserName", takes: "PathPrefix " + paging},
	"ListSSHPublicKeys":              {answer: listNone("SSHPublicKeys"), takes: "UserName " + paging},
	"ListMFADevices":                 {answer: listNone("MFADevices"), takes: "UserName " + paging},
	"ListVirtualMFADevices":          {answer: listNone("VirtualMFADevices"), takes: "AssignmentStatus " + paging},
	"ListSigningCertificates":        {answer: listNone("Certificates"), takes: "UserName " + paging},
	"ListServiceSpecificCredentials": {answer: listNone("ServiceSpecificCredentials"), takes: "UserName ServiceName " + paging},
	"DeleteLoginProfile":             {answer: deleteLoginProfile, takes: "UserName"},
}

func (a action) checkParameters(c *queryapi.Call) error {
	for name := range strings.FieldsSeq(a.needs) {
		if c.Values.Get(name) == "" {
			return s3error.New(s3error.ValidationError, "%s needs the parameter %s.", c.Action, name)
		}
	}
	return c.Check(strings.Fields(a.needs + " " + a.takes))
}

func listNone(list string) func(*call) error {
	return func(c *call) error {
		c.result.Bool("IsTruncated", false).Open(list).Close()
		_, err := c.user()
		return err
	}
}

func deleteLoginProfile(*call) error {
	return s3error.New(s3error.NoSuchEntity, "No user of weedd has a login profile.")
}

const useInlinePolicy = "Give each user its own policy with PutUserPolicy (aws_iam_user_policy)."

// alternatives say what to use for the actions that weedd lacks. The first that matches counts.
var alternatives = []struct {
	actions *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`Group`), "It has no groups. " + useInlinePolicy},
	{regexp.MustCompile(`OpenIDConnect|SAML`), "Add an issuer of OpenID Connect to s3.issuers in the configuration, and admit its tokens with weedd s3 key trust."},
	{regexp.MustCompile(`Role|InstanceProfile`), "A user serves as a role: make one with CreateUser (aws_iam_user), and admit tokens to it with weedd s3 key trust."},
	{regexp.MustCompile(`LoginProfile|Password|MFA`), "People sign in to the console by OpenID Connect, or with an access key of CreateAccessKey (aws_iam_access_key)."},
	{regexp.MustCompile(`Simulate`), "weedd s3 explain says what decides a request."},
	{regexp.MustCompile(`Polic|Boundary`), "It has no managed policies. " + useInlinePolicy},
}

// CheckAction refuses an action that weedd lacks, and says what to use.
func CheckAction(name string) error {
	if _, known := actions[name]; known {
		return nil
	}
	advice := "It has users, their access keys and their inline policies: see CreateUser, CreateAccessKey and PutUserPolicy."
	for _, a := range alternatives {
		if a.actions.MatchString(name) {
			advice = a.advice
			break
		}
	}
	return s3error.New(s3error.InvalidAction, "weedd does not support the action %.64q of IAM. %s", name, advice)
}
