package minioadmin

import (
	"strings"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func withCodeOfGroup(err error) error {
	return recode(recode(err, s3error.NoSuchEntity, s3error.MinIONoSuchGroup), s3error.DeleteConflict, s3error.MinIOGroupNotEmpty)
}

// updateGroup adds members to a group, which it makes if need be. Or it removes members, or without any the group.
func updateGroup(c *call) (any, error) {
	var body struct {
		Group    string
		Members  []string
		IsRemove bool
	}
	if err := decode(c.body, &body); err != nil {
		return nil, err
	}
	var members []string
	for _, id := range body.Members {
		user, err := c.user(id)
		if err != nil {
			return nil, err
		}
		members = append(members, user.Name)
	}
	if body.IsRemove && len(members) == 0 {
		return nil, withCodeOfGroup(c.RemoveGroup(c.ctx, body.Group))
	}
	mode, join, leave := manage.Put, members, []string(nil)
	if body.IsRemove {
		mode, join, leave = manage.Update, nil, members
	}
	_, err := c.ChangeGroup(c.ctx, body.Group, mode, func(*metadata.Group) error { return nil })
	if err == nil {
		_, err = c.SetMembers(c.ctx, body.Group, join, leave)
	}
	return nil, withCodeOfGroup(err)
}

func listGroups(c *call) (any, error) {
	groups, err := c.Groups(c.ctx)
	names := []string{}
	for _, g := range groups {
		names = append(names, g.Name)
	}
	return names, err
}

func groupInfo(c *call) (any, error) {
	g, err := c.Group(c.ctx, c.query.Get("group"))
	policies := strings.Join(withOwn(g.Attached, ownPoliciesOf(g)), ",")
	return map[string]any{"name": g.Name, "status": statusOf(g.Disabled), "members": g.Members, "policy": policies}, withCodeOfGroup(err)
}

func ownPoliciesOf(g metadata.Group) (names []string) {
	for _, p := range g.Policies {
		names = append(names, p.Name)
	}
	return names
}

func setGroupStatus(c *call) (any, error) {
	isDisabled, err := c.wantsDisabled()
	if err == nil {
		_, err = c.ChangeGroup(c.ctx, c.query.Get("group"), manage.Update, func(g *metadata.Group) error {
			g.Disabled = isDisabled
			return nil
		})
	}
	return nil, withCodeOfGroup(err)
}
