package iam

import (
	"fmt"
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

func getUserPolicy(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	c.result.Text("UserName", user.Key.Name)
	return c.writeInlinePolicy(fmt.Sprintf("Key %q", user.Key.Name), user.Policies)
}

// findInlinePolicy returns the index of the policy that the call names, among those of a holder.
func (c *call) findInlinePolicy(holder string, policies []metadata.KeyPolicy) (int, error) {
	name := c.Values.Get("PolicyName")
	i := slices.IndexFunc(policies, func(p metadata.KeyPolicy) bool { return p.Name == name })
	if i < 0 {
		return 0, s3error.New(s3error.NoSuchEntity, "%s has no policy named %.130q.", holder, name)
	}
	return i, nil
}

// writeInlinePolicy answers the text as it was put, so that Terraform sees no change.
func (c *call) writeInlinePolicy(holder string, policies []metadata.KeyPolicy) error {
	i, err := c.findInlinePolicy(holder, policies)
	if err == nil {
		c.result.Text("PolicyName", policies[i].Name).Text("PolicyDocument", encodePolicy(policies[i].Text))
	}
	return err
}

func encodePolicy(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") // botocore takes no + for a space
}

func listUserPolicies(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	return c.writePolicyNames(user.Policies)
}

func (c *call) writePolicyNames(all []metadata.KeyPolicy) error {
	policies, err := page(c, all, func(p metadata.KeyPolicy) string { return p.Name })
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

func putGroupPolicy(c *call) error {
	policy := metadata.KeyPolicy{Name: c.Values.Get("PolicyName"), Text: c.Values.Get("PolicyDocument")}
	return c.changeGroup(func(g *metadata.Group) error {
		if slices.Contains(g.Policies, policy) {
			return nil
		}
		g.Policies = append(slices.DeleteFunc(slices.Clone(g.Policies), func(p metadata.KeyPolicy) bool { return p.Name == policy.Name }), policy)
		return metadata.CheckNewKeyPolicy(policy)
	})
}

func getGroupPolicy(c *call) error {
	g, err := c.group()
	if err != nil {
		return err
	}
	c.result.Text("GroupName", g.Name)
	return c.writeInlinePolicy(fmt.Sprintf("Group %q", g.Name), g.Policies)
}

func listGroupPolicies(c *call) error {
	g, err := c.group()
	if err != nil {
		return err
	}
	return c.writePolicyNames(g.Policies)
}

func deleteGroupPolicy(c *call) error {
	return c.changeGroup(func(g *metadata.Group) error {
		i, err := c.findInlinePolicy(fmt.Sprintf("Group %q", g.Name), g.Policies)
		if err == nil {
			g.Policies = slices.Concat(g.Policies[:i], g.Policies[i+1:])
		}
		return err
	})
}
