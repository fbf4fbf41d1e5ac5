package iam

import (
	"cmp"
	"regexp"
	"slices"

	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// createUser adds a key that has no right, and no access key that anybody knows.
func createUser(c *call) error {
	path, pathErr := c.path("Path")
	tags, tagsErr := c.tags()
	if err := cmp.Or(pathErr, tagsErr); err != nil {
		return err
	}
	key := metadata.Key{Name: c.userName(), Path: path, Tags: tags, Hidden: true}.WithFirst(metadata.NewAccessKey())
	if err := c.do(metadata.Command{PutKey: &metadata.PutKey{Key: key}}); err != nil {
		return err
	}
	return getUser(c)
}

func getUser(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	writeUser(c.result.Open("User"), user.Key)
	if len(user.Key.Tags) > 0 {
		writeTags(c.result, user.Key.Tags)
	}
	c.result.Close()
	return nil
}

// allUsers returns the keys without their tags.
func (c *call) allUsers() (metadata.Answer, error) {
	return metadata.ListKeys(c.ctx, c.admin.Store, c.admin.Caller, metadata.KeyPage{WithoutTags: true})
}

func listUsers(c *call) error {
	all, err := c.allUsers()
	if err != nil {
		return err
	}
	return c.writeUsers(slices.DeleteFunc(all.Keys, func(k metadata.Key) bool { return !c.isBelowPrefix(k.Path) }))
}

func (c *call) writeUsers(keys []metadata.Key) error {
	return writePage(c, "Users", keys, func(k metadata.Key) string { return k.Name }, func(d *s3request.Document, k metadata.Key) { writeUser(d, &k) })
}

func writeUser(d *s3request.Document, key *metadata.Key) *s3request.Document {
	return d.Text("Path", pathOf(key)).Text("UserName", key.Name).Text("UserId", key.Name).Text("Arn", queryapi.UserARN(key)).Time("CreateDate", key.Created)
}

func pathOf(key *metadata.Key) string { return cmp.Or(key.Path, "/") }

var pathForm = regexp.MustCompile(`^(/|/[!-~]+/)?$`)

// path returns a parameter as Key.Path, which is empty for the root.
func (c *call) path(parameter string) (string, error) {
	switch path := c.Values.Get(parameter); {
	case !pathForm.MatchString(path):
		return "", s3error.New(s3error.ValidationError, "%s must begin and end with a slash, and have only printable ASCII characters and no space.", parameter)
	case path == "/":
		return "", nil
	default:
		return path, nil
	}
}

// updateUser changes the path. Terraform sends the unchanged name with it.
func updateUser(c *call) error {
	path, err := c.path("NewPath")
	switch {
	case err != nil:
		return err
	case c.Values.Has("NewUserName") && c.Values.Get("NewUserName") != c.userName():
		return s3error.New(s3error.ValidationError, "weedd cannot rename a user. Create another and delete this one, as tofu apply -replace does.")
	}
	return c.changeUser(func(key *metadata.Key) {
		if c.Values.Has("NewPath") {
			key.Path = path
		}
	})
}

func (c *call) changeUser(change func(*metadata.Key)) error {
	_, err := c.admin.ChangeKey(c.ctx, c.userName(), func(key *metadata.Key) error {
		change(key)
		return nil
	})
	return err
}

// deleteUser refuses a user that still has access keys, policies or groups, as Amazon does.
func deleteUser(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	accessKeys, policies, groups := len(user.Key.AccessKeys()), len(user.Policies)+len(user.Key.Attached), len(user.Key.Groups)
	if accessKeys+policies+groups > 0 {
		return s3error.New(s3error.DeleteConflict, "User %q still has access keys (%d), policies (%d) or groups (%d). Remove those first, as force_destroy does.",
			user.Key.Name, accessKeys, policies, groups)
	}
	return c.do(metadata.Command{DeleteKey: &user.Key.Name})
}
