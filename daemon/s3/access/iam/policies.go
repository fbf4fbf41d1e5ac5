package iam

import (
	"net/url"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func putUserPolicy(c *call) error {
	policy := metadata.KeyPolicy{Name: c.Values.Get("PolicyName"), Text: c.Values.Get("PolicyDocument")}
	user, err := c.user()
	if err == nil && !slices.Contains(user.Policies, policy) {
		err = metadata.CheckNewKeyPolicy(policy)
	}
	if err != nil {
		return err
	}
	return c.do(metadata.Command{PutKeyPolicy: &metadata.PutKeyPolicy{Key: c.userName(), Policy: policy}})
}

// getUserPolicy answers the text as it was put, so that Terraform sees no change.
func getUserPolicy(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	name := c.Values.Get("PolicyName")
	i := slices.IndexFunc(user.Policies, func(p metadata.KeyPolicy) bool { return p.Name == name })
	if i < 0 {
		return s3error.New(s3error.NoSuchEntity, "Key %q has no policy named %.130q.", user.Key.Name, name)
	}
	encoded := strings.ReplaceAll(url.QueryEscape(user.Policies[i].Text), "+", "%20") // botocore takes no + for a space
	c.result.Text("UserName", user.Key.Name).Text("PolicyName", name).Text("PolicyDocument", encoded)
	return nil
}

func listUserPolicies(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	policies, err := page(c, user.Policies, func(p metadata.KeyPolicy) string { return p.Name })
	c.result.Open("PolicyNames")
	for _, policy := range policies {
		c.result.Text("member", policy.Name)
	}
	c.result.Close()
	return err
}

func deleteUserPolicy(c *call) error {
	return c.do(metadata.Command{DeleteKeyPolicy: &metadata.DeleteKeyPolicy{Key: c.userName(), Policy: c.Values.Get("PolicyName")}})
}
