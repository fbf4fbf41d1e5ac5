package iam

import (
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// The values of Status.
const (
	active   = "Active"
	inactive = "Inactive"
)

// createAccessKey is the only action whose answer has a secret. It sets the time of creation itself. To read that
// back would take a query, whose failure would leave a stored secret that the client never learns.
func createAccessKey(c *call) error {
	added := metadata.NewAccessKey()
	added.Created = c.request.Now()
	if err := c.do(metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: c.userName(), AccessKey: added}}); err != nil {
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
	accessKeys, err := page(c, user.Key.AccessKeys(), func(a metadata.AccessKey) string { return a.ID })
	c.result.Open("AccessKeyMetadata")
	for _, a := range accessKeys {
		writeAccessKey(c.result.Open("member"), user.Key.Name, a).Close()
	}
	c.result.Close()
	return err
}

func writeAccessKey(d *s3request.Document, userName string, a metadata.AccessKey) *s3request.Document {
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
	return c.do(metadata.Command{SetAccessKey: &metadata.SetAccessKey{Key: c.userName(), ID: c.Values.Get("AccessKeyId"), Inactive: status == inactive}})
}

func deleteAccessKey(c *call) error {
	return c.do(metadata.Command{DeleteAccessKey: &metadata.DeleteAccessKey{Key: c.userName(), ID: c.Values.Get("AccessKeyId"), Hidden: metadata.NewAccessKey()}})
}

// getAccessKeyLastUsed also answers which user has the access key. Terraform needs that to import an access key.
func getAccessKeyLastUsed(c *call) error {
	all, err := c.allUsers()
	if err != nil {
		return err
	}
	id := c.Values.Get("AccessKeyId")
	holder := slices.IndexFunc(all.Keys, func(k metadata.Key) bool {
		return slices.ContainsFunc(k.AccessKeys(), func(a metadata.AccessKey) bool { return a.ID == id })
	})
	if holder < 0 {
		return s3error.New(s3error.NoSuchEntity, "No user has that access key.")
	}
	name := all.Keys[holder].Name
	uses, err := c.ask(metadata.Query{LastUse: &name})
	c.result.Text("UserName", name).Open("AccessKeyLastUsed")
	if at := uses.LastUses[id].At; !at.IsZero() {
		c.result.Time("LastUsedDate", at)
	}
	c.result.Text("ServiceName", "N/A").Text("Region", "N/A").Close() // Amazon's word for what it does not know
	return err
}
