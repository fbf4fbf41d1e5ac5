package iam

import (
	"cmp"
	"slices"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

func (c *call) groupName() string { return c.Values.Get("GroupName") }

func (c *call) group() (metadata.Group, error) { return c.admin.Group(c.ctx, c.groupName()) }

func (c *call) changeGroup(change func(*metadata.Group) error) error {
	_, err := c.admin.ChangeGroup(c.ctx, c.groupName(), manage.Update, change)
	return err
}

func createGroup(c *call) error {
	_, err := c.admin.ChangeGroup(c.ctx, c.groupName(), manage.Create, func(g *metadata.Group) (err error) {
		g.Path, err = c.path("Path")
		return err
	})
	if err != nil {
		return err
	}
	g, err := c.group()
	writeGroup(c.result.Open("Group"), g)
	c.result.Close()
	return err
}

func writeGroup(d *s3request.Document, g metadata.Group) {
	path := cmp.Or(g.Path, "/")
	d.Text("Path", path).Text("GroupName", g.Name).Text("GroupId", g.Name).Text("Arn", "arn:aws:iam::"+queryapi.Account+":group"+path+g.Name).Time("CreateDate", g.Created)
}

// getGroup reads only the members on its page.
func getGroup(c *call) error {
	g, err := c.group()
	if err != nil {
		return err
	}
	writeGroup(c.result.Open("Group"), g)
	c.result.Close()
	var failed error
	err = writePage(c, "Users", g.Members, itself, func(d *s3request.Document, name string) {
		user, err := c.ask(metadata.Query{GetKey: &name})
		if !manage.IsMissing(err) { // a member may have been deleted meanwhile
			failed = cmp.Or(failed, err)
		}
		writeUser(d, cmp.Or(user.Key, &metadata.Key{Name: name}))
	})
	return cmp.Or(err, failed)
}

func listGroups(c *call) error {
	all, err := c.admin.Groups(c.ctx)
	if err != nil {
		return err
	}
	return c.writeGroups(slices.DeleteFunc(all, func(g metadata.Group) bool { return !c.isBelowPrefix(g.Path) }))
}

func listGroupsForUser(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	var groups []metadata.Group
	for _, name := range user.Key.Groups {
		switch g, err := c.admin.Group(c.ctx, name); {
		case err == nil:
			groups = append(groups, g)
		case !manage.IsMissing(err):
			return err
		}
	}
	return c.writeGroups(groups)
}

func (c *call) writeGroups(groups []metadata.Group) error {
	return writePage(c, "Groups", groups, func(g metadata.Group) string { return g.Name }, writeGroup)
}

// updateGroup changes the path; see updateUser.
func updateGroup(c *call) error {
	return c.changeGroup(func(g *metadata.Group) (err error) {
		if cmp.Or(c.Values.Get("NewGroupName"), g.Name) != g.Name {
			return s3error.New(s3error.ValidationError, "weedd cannot rename a group. Create another and delete this one, as tofu apply -replace does.")
		}
		if c.Values.Has("NewPath") {
			g.Path, err = c.path("NewPath")
		}
		return err
	})
}

// deleteGroup refuses a group that still has members or policies, as Amazon does.
func deleteGroup(c *call) error {
	g, err := c.group()
	if err != nil {
		return err
	}
	if policies := len(g.Attached) + len(g.Policies); policies > 0 {
		return s3error.New(s3error.DeleteConflict, "Group %q still has policies (%d). Detach or delete those first.", g.Name, policies)
	}
	return c.admin.RemoveGroup(c.ctx, g.Name)
}

func addUserToGroup(c *call) error {
	_, err := c.admin.SetMembers(c.ctx, c.groupName(), []string{c.userName()}, nil)
	return err
}

func removeUserFromGroup(c *call) error {
	_, err := c.group()
	if err == nil {
		_, err = c.admin.SetMembers(c.ctx, c.groupName(), nil, []string{c.userName()})
	}
	return err
}
