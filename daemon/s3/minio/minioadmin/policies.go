package minioadmin

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/volume/base/textfile"
)

// readPolicy reads a policy that is not blank.
func readPolicy(text string) (miniopolicy.Document, error) {
	d, err := miniopolicy.Parse(text)
	if err == nil && len(d.Statement) == 0 {
		return d, s3error.New(s3error.MalformedPolicy, "A policy needs a Statement. To allow nothing, give it one that denies s3:* on arn:aws:s3:::*.")
	}
	return d, err
}

func shownPolicy(p metadata.NamedPolicy) json.RawMessage {
	return json.RawMessage(shown(p.Original, p.Text))
}

// addPolicy stores a policy as it was given, and beside it what it means at MinIO.
func addPolicy(c *call) (any, error) {
	name := c.query.Get("name")
	file, err := textfile.Decode(c.body) // mc sends it as it is
	if err != nil {
		return nil, s3error.New(s3error.MalformedPolicy, "The policy cannot be read: %v.", err)
	}
	original := changeStrings(string(file), unspell)
	_, err = c.ChangePolicy(c.ctx, name, manage.Put, func(p *metadata.NamedPolicy) error {
		if original != "" && original == p.Original { // a script that runs at each start goes on
			return nil
		}
		document, err := readPolicy(original)
		if err != nil {
			return err
		}
		if document.ID == miniopolicy.AsWritten {
			p.Text, p.Original = withID(original, ""), ""
			return metadata.CheckNewNamedPolicy(p)
		}
		text, err := miniopolicy.Translate(name, document).NewText(policy.MaxSize)
		if !metadata.IsBuiltIn(name) || p.Text != text {
			p.Text, p.Original = text, original
		}
		return err
	})
	return nil, err
}

func listPolicies(c *call) (any, error) {
	all, err := c.Policies(c.ctx)
	byName := map[string]json.RawMessage{}
	for _, p := range all {
		byName[p.Name] = shownPolicy(p)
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
		return shownPolicy(p), err
	}
	return struct {
		PolicyName             string
		Policy                 json.RawMessage
		CreateDate, UpdateDate time.Time `json:",omitzero"`
	}{p.Name, shownPolicy(p), p.Created, p.Updated}, err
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
	isNamed := func(own string) bool {
		return slices.Contains(a.Policies, own) || slices.Contains(a.Policies, ownPrefix+own)
	}
	if err := a.refuseOwnPolicies(c, isNamed); err != nil {
		return nil, err
	}
	before, err := a.change(c, func(attached []string) []string { return manage.With(attached, nil, a.Policies) })
	removed := manage.With(before, nil, manage.With(before, nil, a.Policies))
	if err == nil && len(removed) == 0 { // a mistyped name must not pass for a revoked right
		err = recode(c.CheckExist(c.ctx, a.Policies, nil), s3error.NoSuchEntity, s3error.MinIONoSuchPolicy)
	}
	return sealed{map[string]any{"policiesDetached": removed}}, cmp.Or(err, checkChanged(removed))
}

// refuseOwnPolicies returns an error if the call is to take away an own policy of the user or the group, which mc
// cannot.
func (a attachment) refuseOwnPolicies(c *call, isToGo func(own string) bool) error {
	const refusal = "Nothing was changed. %s %q has policies of its own, which mc cannot take away. %s"
	switch {
	case (a.User == "") == (a.Group == ""): // change refuses that
		return nil
	case a.Group != "":
		g, err := c.Group(c.ctx, a.Group)
		if err != nil || !slices.ContainsFunc(ownPoliciesOf(g), isToGo) {
			return withCodeOfGroup(err)
		}
		return s3error.New(s3error.InvalidRequest, refusal, "Group", g.Name, "Use aws iam delete-group-policy.")
	}
	user, err := c.user(a.User)
	if err != nil || !slices.ContainsFunc(user.Policies.Names, isToGo) {
		return err
	}
	advice := "Use weedd s3 key policy remove; weedd s3 key policy list " + user.Name + " names them."
	return s3error.New(s3error.InvalidRequest, refusal, "Key", user.Name, advice)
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
	if err := a.refuseOwnPolicies(c, func(string) bool { return true }); err != nil {
		return nil, err
	}
	names := manage.With(strings.Split(c.query.Get("policyName"), ","), nil, []string{""})
	_, err := a.change(c, func([]string) []string { return names })
	return nil, err
}
