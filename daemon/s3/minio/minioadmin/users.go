package minioadmin

import (
	"slices"
	"strings"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// The states of a user or a group.
const (
	enabled  = "enabled"
	disabled = "disabled"
)

func statusOf(isDisabled bool) string {
	if isDisabled {
		return disabled
	}
	return enabled
}

func (c *call) wantsDisabled() (bool, error) {
	status := c.query.Get("status")
	if status != enabled && status != disabled {
		return false, s3error.New(s3error.InvalidArgument, "The status must be %s or %s.", enabled, disabled)
	}
	return status == disabled, nil
}

// user returns the key that MinIO would call so: the one with that first access key, or else with that name.
func (c *call) user(id string) (*metadata.Key, error) {
	if key, err := c.holderOf(id); err != nil || key != nil && key.AccessKey == id {
		return key, err
	}
	answer, err := c.Ask(c.ctx, metadata.Query{GetKey: new(miniopolicy.NameFor(id))})
	return answer.Key, recode(err, s3error.NoSuchEntity, s3error.MinIONoSuchUser)
}

// holderOf returns the key that has an access key, or nil.
func (c *call) holderOf(id string) (*metadata.Key, error) {
	answer, err := c.Ask(c.ctx, metadata.Query{Secret: &id})
	if answer.Key != nil { // also with an error, if its secret cannot be decrypted
		answer, err = c.Ask(c.ctx, metadata.Query{GetKey: &answer.Key.Name})
	}
	if s3error.CodeOf(err) == s3error.InvalidAccessKeyID || manage.IsMissing(err) {
		return nil, nil
	}
	return answer.Key, err
}

func refuseAdmin(key *metadata.Key) error {
	return s3error.New(s3error.AccessDenied, "Access denied: %q is an admin key, and mc admin neither enables one nor sets its secret. Use weedd s3 key.", key.Name)
}

// MinIO refuses shorter ones, so no script has them but by mistake.
const (
	minAccessKey = 3
	minSecret    = 8
)

func checkCredentials(a metadata.AccessKey) error {
	if len(a.ID) < minAccessKey || len(a.Secret) < minSecret {
		return s3error.New(s3error.InvalidArgument, "An access key needs at least %d characters, and a secret %d.", minAccessKey, minSecret)
	}
	return metadata.CheckAccessKey(metadata.Key{Name: "any"}.WithFirst(a))
}

// addUser adds a key that has no right, or sets the secret of one and enables it.
func addUser(c *call) (any, error) {
	var body struct{ SecretKey, Status, Policy string }
	if err := c.open(&body); err != nil {
		return nil, err
	}
	first := metadata.AccessKey{ID: c.query.Get("accessKey"), Secret: body.SecretKey}
	if err := checkCredentials(first); err != nil {
		return nil, err
	}
	stored, err := c.user(first.ID)
	if s3error.CodeOf(err) == s3error.MinIONoSuchUser {
		key := metadata.Key{Name: miniopolicy.NameFor(first.ID), OwnerlessBuckets: true, Disabled: body.Status == disabled}
		err = c.Do(c.ctx, metadata.Command{PutKey: &metadata.PutKey{Key: key.WithFirst(first)}})
		if s3error.CodeOf(err) != s3error.EntityAlreadyExists {
			return nil, err
		}
		refusal := err
		if stored, err = c.user(first.ID); err != nil { // else another container has run the same script
			return nil, refusal
		}
	}
	if err != nil {
		return nil, err
	}
	_, err = c.ChangeKey(c.ctx, stored.Name, func(key *metadata.Key) error {
		if key.Admin {
			return refuseAdmin(key)
		}
		if !stored.Hidden && stored.AccessKey != first.ID {
			return s3error.New(s3error.InvalidRequest, "Key %q exists with another access key, which would stop working. Choose another name, or use that key.", key.Name)
		}
		*key = key.WithFirst(first).AsEdited()
		key.Disabled = body.Status == disabled
		return nil
	})
	return nil, err
}

type userDocument struct {
	Status     string   `json:"status"`
	PolicyName string   `json:"policyName,omitempty"`
	MemberOf   []string `json:"memberOf,omitempty"`
}

// These stand among the policies for what MinIO has no word for. No named policy has a colon.
const (
	ownPrefix    = "own:" // before each policy of its own
	markOfRights = "weedd:rights"
)

// withOwn returns the names of all policies of a key or a group, as mc gets them.
func withOwn(attached, own []string) []string {
	names := slices.Clone(attached)
	for _, name := range own {
		names = append(names, ownPrefix+name)
	}
	return names
}

func (c *call) describeUser(key *metadata.Key) (userDocument, error) {
	names := withOwn(key.Attached, key.Policies.Names)
	hasRights, err := c.hasRights(key)
	if hasRights {
		names = append(names, markOfRights)
	}
	return userDocument{statusOf(key.Disabled), strings.Join(names, ","), key.Groups}, err
}

// hasRights reports whether a key may do anything apart from its policies.
func (c *call) hasRights(key *metadata.Key) (bool, error) {
	if key.Admin || key.MayCreate || key.AllBuckets != rights.None {
		return true, nil
	}
	answer, err := c.Ask(c.ctx, metadata.Query{GetKey: &key.Name})
	if manage.IsMissing(err) { // it has just been removed
		return false, nil
	}
	return len(answer.Rights) > 0, err
}

func (c *call) allKeys() ([]metadata.Key, error) {
	answer, err := metadata.ListKeys(c.ctx, c.Store, c.Caller, metadata.KeyPage{WithoutTags: true})
	return answer.Keys, err
}

// listUsers leaves out the caller, as MinIO leaves out its root.
func listUsers(c *call) (any, error) {
	keys, err := c.allKeys()
	if err != nil {
		return nil, err
	}
	users := map[string]userDocument{}
	for _, key := range keys {
		if users[key.Name], err = c.describeUser(&key); err != nil {
			return nil, err
		}
	}
	delete(users, c.request.CallerName)
	return sealed{users}, nil
}

func userInfo(c *call) (any, error) {
	key, err := c.user(c.query.Get("accessKey"))
	if err != nil {
		return nil, err
	}
	return c.describeUser(key)
}

// otherUser returns the user that the call names, unless that is the caller, who would lock itself out.
func (c *call) otherUser() (*metadata.Key, error) {
	key, err := c.user(c.query.Get("accessKey"))
	if err == nil && key.Name == c.request.CallerName {
		return nil, s3error.New(s3error.AccessDenied, "Access denied: a key cannot disable, enable or remove itself with mc admin.")
	}
	return key, err
}

func setUserStatus(c *call) (any, error) {
	isDisabled, err := c.wantsDisabled()
	if err != nil {
		return nil, err
	}
	user, err := c.otherUser()
	if err != nil {
		return nil, err
	}
	_, err = c.ChangeKey(c.ctx, user.Name, func(key *metadata.Key) error {
		if key.Admin && key.Disabled && !isDisabled {
			return refuseAdmin(key)
		}
		key.Disabled = isDisabled
		return nil
	})
	return nil, err
}

func removeUser(c *call) (any, error) {
	user, err := c.otherUser()
	if err != nil {
		return nil, err
	}
	return nil, c.Do(c.ctx, metadata.Command{DeleteKey: &user.Name})
}
