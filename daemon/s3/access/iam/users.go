package iam

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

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
	return metadata.ListKeys(c.request.Context(), c.metadata, c.request.Caller, metadata.KeyPage{WithoutTags: true})
}

func listUsers(c *call) error {
	all, err := c.allUsers()
	if err != nil {
		return err
	}
	isElsewhere := func(k metadata.Key) bool { return !strings.HasPrefix(pathOf(&k), c.Values.Get("PathPrefix")) }
	keys, err := page(c, slices.DeleteFunc(all.Keys, isElsewhere), func(k metadata.Key) string { return k.Name })
	c.result.Open("Users")
	for _, key := range keys {
		writeUser(c.result.Open("member"), &key).Close()
	}
	c.result.Close()
	return err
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

// changeUser changes the settings of a key. It begins again if somebody else has changed them meanwhile.
func (c *call) changeUser(change func(*metadata.Key)) error {
	const maxAttempts = 20 // an attempt fails only if another admin's change has succeeded
	for attempt := 1; ; attempt++ {
		user, err := c.user()
		if err != nil {
			return err
		}
		was := user.Key.WithFirst(metadata.AccessKey{}) // without an access key, so that PutKey keeps the stored one
		key := was
		change(&key)
		if key.HasSettingsOf(&was) {
			return nil
		}
		err = c.do(metadata.Command{PutKey: &metadata.PutKey{Key: key, Replace: true, Was: &was}})
		if s3error.CodeOf(err) != s3error.PreconditionFailed || attempt == maxAttempts {
			return err
		}
	}
}

// deleteUser refuses a user that still has access keys or policies, as Amazon does.
func deleteUser(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	if accessKeys, policies := len(user.Key.AccessKeys()), len(user.Policies); accessKeys+policies > 0 {
		return s3error.New(s3error.DeleteConflict, "User %q still has access keys (%d) or policies (%d). Delete those first, as force_destroy does.", user.Key.Name, accessKeys, policies)
	}
	return c.do(metadata.Command{DeleteKey: &user.Key.Name})
}
