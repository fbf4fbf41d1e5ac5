package minioadmin

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/miniopolicy"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/textfile"
)

// readPolicy decodes a file that mc has sent as it is.
func readPolicy(file []byte) (text string, d miniopolicy.Document, err error) {
	if file, err = textfile.Decode(file); err != nil {
		return "", d, s3error.New(s3error.MalformedPolicy, "The policy cannot be read: %v.", err)
	}
	if err := policy.CheckSyntax(string(file)); err != nil {
		return "", d, err
	}
	if json.Unmarshal(file, &d) != nil || len(d.Statement) == 0 {
		return "", d, s3error.New(s3error.MalformedPolicy, "A policy must be a JSON object with a Statement.")
	}
	return string(file), d, nil
}

// checkTranslation refuses a policy whose denials weedd would not obey as MinIO does.
func checkTranslation(p miniopolicy.Policy) error {
	if len(p.Doubts) == 0 {
		return nil
	}
	return s3error.New(s3error.MalformedPolicy, "The policy is refused, since it would not mean the same as at MinIO. %s Change that statement.", p.Doubts[0])
}

// addPolicy stores a policy as it was given, and beside it what it means at MinIO.
func addPolicy(c *call) (any, error) {
	name := c.query.Get("name")
	original, document, err := readPolicy(c.body)
	if err != nil {
		return nil, err
	}
	translated := miniopolicy.Translate(name, document)
	if err := checkTranslation(translated); err != nil {
		return nil, err
	}
	_, err = c.ChangePolicy(c.ctx, name, manage.Put, func(p *metadata.NamedPolicy) error {
		if !metadata.IsBuiltIn(name) || p.Text != translated.Text() {
			p.Text, p.Original = translated.Text(), original
		}
		return nil
	})
	return nil, err
}

func listPolicies(c *call) (any, error) {
	all, err := c.Policies(c.ctx)
	byName := map[string]json.RawMessage{}
	for _, p := range all {
		byName[p.Name] = json.RawMessage(p.Shown())
	}
	return byName, err
}

func (c *call) policy(name string) (metadata.NamedPolicy, error) {
	p, err := c.Policy(c.ctx, name)
	return p, recode(err, s3error.NoSuchEntity, s3error.MinIONoSuchPolicy)
}

func policyInfo(c *call) (any, error) {
	p, err := c.policy(c.query.Get("name"))
	if c.query.Get("v") != "2" { // an older mc wants only the policy
		return json.RawMessage(p.Shown()), err
	}
	return struct {
		PolicyName             string
		Policy                 json.RawMessage
		CreateDate, UpdateDate time.Time `json:",omitzero"`
	}{p.Name, json.RawMessage(p.Shown()), p.Created, p.Updated}, err
}

// removePolicy succeeds for a missing policy, as MinIO does.
func removePolicy(c *call) (any, error) {
	if err := c.RemovePolicy(c.ctx, c.query.Get("name")); !manage.IsMissing(err) {
		return nil, recode(err, s3error.DeleteConflict, s3error.MinIOPolicyInUse)
	}
	return nil, nil
}

// attachment names some policies, and either a user or a group.
type attachment struct {
	Policies    []string
	User, Group string
}

// change replaces the policies of the user or the group by what edit makes of them. It returns those of before.
func (a attachment) change(c *call, edit func(attached []string) []string) (before []string, _ error) {
	if (a.User == "") == (a.Group == "") {
		return nil, s3error.New(s3error.InvalidArgument, "Name either a user or a group.")
	}
	if err := c.CheckExist(c.ctx, edit(nil), nil); err != nil {
		return nil, recode(err, s3error.NoSuchEntity, s3error.MinIONoSuchPolicy)
	}
	if a.Group != "" {
		_, err := c.ChangeGroup(c.ctx, a.Group, manage.Update, func(g *metadata.Group) error {
			before, g.Attached = g.Attached, edit(g.Attached)
			return nil
		})
		return before, recode(err, s3error.NoSuchEntity, s3error.MinIONoSuchGroup)
	}
	user, err := c.user(a.User)
	if err == nil {
		_, err = c.ChangeKey(c.ctx, user.Name, func(key *metadata.Key) error {
			before, key.Attached = key.Attached, edit(key.Attached)
			return nil
		})
	}
	return before, err
}

func attach(c *call) (any, error) {
	var a attachment
	if err := c.open(&a); err != nil {
		return nil, err
	}
	before, err := a.change(c, func(attached []string) []string { return manage.With(attached, a.Policies, nil) })
	added := manage.With(a.Policies, nil, before)
	return sealed{map[string]any{"policiesAttached": added}}, cmp.Or(err, checkChanged(added))
}

func detach(c *call) (any, error) {
	var a attachment
	if err := c.open(&a); err != nil {
		return nil, err
	}
	before, err := a.change(c, func(attached []string) []string { return manage.With(attached, nil, a.Policies) })
	removed := manage.With(before, nil, manage.With(before, nil, a.Policies))
	if err == nil && len(removed) == 0 { // a mistyped name must not pass for a revoked right
		err = recode(c.CheckExist(c.ctx, a.Policies, nil), s3error.NoSuchEntity, s3error.MinIONoSuchPolicy)
	}
	return sealed{map[string]any{"policiesDetached": removed}}, cmp.Or(err, checkChanged(removed))
}

// checkChanged returns the error that mc forgives, and that some scripts look for.
func checkChanged(names []string) error {
	if len(names) == 0 {
		return s3error.New(s3error.MinIOAlreadyApplied, "The specified policy change is already in effect.")
	}
	return nil
}

// setPolicies is "mc admin policy set" of releases before 2023, which replaces all policies.
func setPolicies(c *call) (any, error) {
	a := attachment{User: c.query.Get("userOrGroup")}
	if c.query.Get("isGroup") == "true" {
		a.User, a.Group = "", a.User
	}
	names := manage.With(strings.Split(c.query.Get("policyName"), ","), nil, []string{""})
	_, err := a.change(c, func([]string) []string { return names })
	return nil, err
}
