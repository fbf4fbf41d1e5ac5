package iam

import (
	"slices"

	"weedd/cluster/names"
	"weedd/cluster/names/s3error"
	"weedd/cluster/s3/s3request"
)

// The values of Status.
const (
	active   = "Active"
	inactive = "Inactive"
)

// createAccessKey is the only action whose answer has a secret. It sets the time itself, so that no query can fail
// between storing that secret and telling it.
func createAccessKey(c *call) error {
	added := names.NewAccessKey()
	added.Created = c.request.Now()
	if err := c.do(names.Command{AddAccessKey: &names.AddAccessKey{Key: c.userName(), AccessKey: added}}); err != nil {
		return err
	}
	writeAccessKey(c.result.Open("AccessKey"), c.userName(), added).Text("SecretAccessKey", added.Secret).Close()
	return nil
}

func listAccessKeys(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	accessKeys, err := page(c, user.Key.AccessKeys(), func(a names.AccessKey) string { return a.ID })
	c.result.Open("AccessKeyMetadata")
	for _, a := range accessKeys {
		writeAccessKey(c.result.Open("member"), user.Key.Name, a).Close()
	}
	c.result.Close()
	return err
}

func writeAccessKey(d *s3request.Document, userName string, a names.AccessKey) *s3request.Document {
	status := active
	if a.Inactive {
		status = inactive
	}
	return d.Text("UserName", userName).Text("AccessKeyId", a.ID).Text("Status", status).Time("CreateDate", a.Created)
}

func updateAccessKey(c *call) error {
	status := c.Values.Get("Status")
	if status != active && status != inactive {
		return s3error.New(s3error.ValidationError, "Status must be %s or %s.", active, inactive)
	}
	return c.do(names.Command{SetAccessKey: &names.SetAccessKey{Key: c.userName(), ID: c.Values.Get("AccessKeyId"), Inactive: status == inactive}})
}

func deleteAccessKey(c *call) error {
	return c.do(names.Command{DeleteAccessKey: &names.DeleteAccessKey{Key: c.userName(), ID: c.Values.Get("AccessKeyId"), Hidden: names.NewAccessKey()}})
}

// getAccessKeyLastUsed also tells whose an access key is, which Terraform needs to import one.
func getAccessKeyLastUsed(c *call) error {
	all, err := c.allUsers()
	if err != nil {
		return err
	}
	id := c.Values.Get("AccessKeyId")
	holder := slices.IndexFunc(all.Keys, func(k names.Key) bool {
		return slices.ContainsFunc(k.AccessKeys(), func(a names.AccessKey) bool { return a.ID == id })
	})
	if holder < 0 {
		return s3error.New(s3error.NoSuchEntity, "No user has that access key.")
	}
	name := all.Keys[holder].Name
	uses, err := c.ask(names.Query{LastUse: &name})
	c.result.Text("UserName", name).Open("AccessKeyLastUsed")
	if at := uses.LastUses[id].At; !at.IsZero() {
		c.result.Time("LastUsedDate", at)
	}
	c.result.Text("ServiceName", "N/A").Text("Region", "N/A").Close() // Amazon's word for what it does not know
	return err
}
