package minioadmin

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/volume/base/textfile"
)

// A service account is a further access key of its user's key.

// The states of a service account.
const (
	on  = "on"
	off = "off"
)

// never is the end of a service account that has none.
var never = time.Unix(0, 0).UTC()

func endOf(t metadata.Terms) time.Time { return cmp.Or(t.Expires, never) }

type newAccount struct {
	TargetUser, AccessKey, SecretKey string
	Name, Description, Comment       string // an older mc sends the last
	Policy                           json.RawMessage
	Expiration                       time.Time
}

// terms returns those of the account as an access key of user.
func (n newAccount) terms(user *metadata.Key) (t metadata.Terms, _ error) {
	t = metadata.Terms{ServiceAccount: true, Title: n.Name, Description: cmp.Or(n.Description, n.Comment)}
	if n.Expiration.After(never) {
		t.Expires = n.Expiration.UTC()
	}
	if isBlank(n.Policy) {
		return t, nil
	}
	return withPolicy(t, user, changeStrings(string(n.Policy), unspell))
}

// isAbsent reports whether a call lacks a field, or has null for it.
func isAbsent(field json.RawMessage) bool { return len(field) == 0 || string(field) == "null" }

// isBlank reports whether a policy says nothing at all, and so stands for all rights of the user. A mistyped one does not.
func isBlank(field json.RawMessage) bool {
	d, err := miniopolicy.Parse(string(field))
	return isAbsent(field) || err == nil && d.IsBlank()
}

// withPolicy returns the terms of an access key of user with a new policy.
func withPolicy(t metadata.Terms, user *metadata.Key, original string) (metadata.Terms, error) {
	document, err := readPolicy(original)
	if err != nil {
		return t, err
	}
	if document.ID == miniopolicy.AsWritten {
		t.Policy, t.Original = withID(original, ""), ""
		return t, policy.CheckDenials(t.Document(), metadata.CheckBucketName)
	}
	translated := miniopolicy.Translate("of the service account", document)
	if user.Name != user.AccessKey && !user.Hidden {
		translated = miniopolicy.TranslateFor(user.AccessKey, translated.Name, document)
	}
	t.Original = original
	t.Policy, err = translated.NewText(metadata.MaxTermsPolicy)
	return t, err
}

func addAccount(c *call) (any, error) {
	var body newAccount
	if err := c.open(&body); err != nil {
		return nil, err
	}
	user, err := c.user(cmp.Or(body.TargetUser, c.request.CallerName))
	if err != nil {
		return nil, err
	}
	a := metadata.NewAccessKey()
	a.ID, a.Secret = cmp.Or(body.AccessKey, a.ID), cmp.Or(body.SecretKey, a.Secret)
	a.Terms, err = body.terms(user)
	if err := cmp.Or(err, checkCredentials(a), a.Terms.CheckEnd(c.request.Now()), a.Terms.Check()); err != nil {
		return nil, err
	}
	err = c.Do(c.ctx, metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: user.Name, AccessKey: a}})
	if s3error.CodeOf(err) == s3error.EntityAlreadyExists {
		return nil, s3error.New(s3error.MinIOAccountNotAllowed, "The service account's access key is already taken: %v", err)
	}
	return sealed{map[string]any{"credentials": map[string]any{"accessKey": a.ID, "secretKey": a.Secret, "expiration": endOf(a.Terms)}}}, err
}

type accountDocument struct {
	AccessKey     string    `json:"accessKey"`
	ParentUser    string    `json:"parentUser"`
	AccountStatus string    `json:"accountStatus"`
	ImpliedPolicy bool      `json:"impliedPolicy"`
	Policy        string    `json:"policy,omitempty"`
	Name          string    `json:"name,omitempty"`
	Description   string    `json:"description,omitempty"`
	Expiration    time.Time `json:"expiration,omitzero"`
	UserType      string    `json:"userType"`
	UserProvider  string    `json:"userProvider"`
}

func describeAccount(user *metadata.Key, a metadata.AccessKey) accountDocument {
	d := accountDocument{
		AccessKey: a.ID, ParentUser: user.Name, AccountStatus: on, ImpliedPolicy: a.Terms.Policy == "" && !hasPolicyInKey(user, a), Policy: shown(a.Terms.Original, a.Terms.Policy),
		Name: textfile.EscapeLine(a.Terms.Title), Description: textfile.EscapeLine(a.Terms.Description),
		Expiration: endOf(a.Terms), UserType: "Service Account", UserProvider: "builtin",
	}
	if a.Inactive || awaitsReview(user) {
		d.AccountStatus = off
	}
	return d
}

// hasPolicyInKey reports whether an import has made a key of the service account, with the account's policy as its own.
func hasPolicyInKey(user *metadata.Key, a metadata.AccessKey) bool {
	return user.Name == miniopolicy.NameFor(a.ID) && slices.Equal(user.Policies.Names, []string{user.Name})
}

// awaitsReview reports whether a key is disabled and has only service accounts, like those of root after an import.
func awaitsReview(key *metadata.Key) bool { return key.Disabled && key.Hidden }

func describeAccounts(user *metadata.Key) []accountDocument {
	list := []accountDocument{}
	for _, a := range user.Further {
		list = append(list, describeAccount(user, a))
	}
	return list
}

func listAccounts(c *call) (any, error) {
	user, err := c.user(cmp.Or(c.query.Get("user"), c.request.CallerName))
	if err != nil {
		return nil, err
	}
	return sealed{map[string]any{"accounts": describeAccounts(user)}}, nil
}

// listAccountsOfUsers lists those of the named users, or of all. Sessions are not stored, so it has none.
func listAccountsOfUsers(c *call) (_ any, err error) {
	var users []metadata.Key
	ids := c.query["users"]
	if c.query.Get("all") == "true" {
		users, err = c.allKeys()
	} else if len(ids) == 0 {
		ids = []string{c.request.CallerName}
	}
	for _, id := range ids {
		user, err := c.user(id)
		if err != nil {
			return nil, err
		}
		users = append(users, *user)
	}
	byUser := map[string]any{}
	for _, user := range users {
		if c.query.Get("listType") == "sts-only" {
			user.Further = nil
		}
		byUser[user.Name] = map[string]any{"serviceAccounts": describeAccounts(&user)}
	}
	return sealed{byUser}, err
}

// account returns the service account that the call names, and its user.
func (c *call) account() (*metadata.Key, metadata.AccessKey, error) {
	id := c.query.Get("accessKey")
	user, err := c.holderOf(id)
	if err != nil {
		return nil, metadata.AccessKey{}, err
	}
	for _, a := range cmp.Or(user, &metadata.Key{}).Further {
		if a.ID == id {
			return user, a, nil
		}
	}
	return nil, metadata.AccessKey{}, s3error.New(s3error.MinIONoSuchAccount, "The service account %.128q is not found.", id)
}

func accountInfo(c *call) (any, error) {
	user, a, err := c.account()
	if err != nil {
		return nil, err
	}
	d := describeAccount(user, a)
	d.Expiration = a.Terms.Expires // here mc would take never for a date
	if !hasPolicyInKey(user, a) || a.Terms.Policy != "" {
		return sealed{d}, nil
	}
	answer, err := c.Ask(c.ctx, metadata.Query{GetKey: &user.Name})
	if len(answer.Policies) == 1 {
		d.Policy = shown("", answer.Policies[0].Text)
	}
	return sealed{d}, err
}

// accountUpdate has what is to change of a service account.
type accountUpdate struct {
	NewStatus string
	NewPolicy json.RawMessage

	// These cannot change.
	NewSecretKey, NewName, NewDescription, NewComment string
	NewExpiration                                     json.RawMessage
}

// changesMore reports whether u asks for more than a status and a policy.
func (u accountUpdate) changesMore(t metadata.Terms) bool {
	return u.NewSecretKey != "" || !isAbsent(u.NewExpiration) ||
		cmp.Or(u.NewName, t.Title) != t.Title || cmp.Or(u.NewDescription, u.NewComment, t.Description) != t.Description
}

// setsPolicy reports whether u asks for a policy. Beside a status, null only stands for a field that is not given.
func (u accountUpdate) setsPolicy() bool {
	return !isAbsent(u.NewPolicy) || len(u.NewPolicy) > 0 && u.NewStatus == ""
}

// updateAccount gives a service account another policy, and then enables or disables it.
func updateAccount(c *call) (any, error) {
	var body accountUpdate
	if err := c.open(&body); err != nil {
		return nil, err
	}
	user, a, err := c.account()
	status := body.NewStatus
	switch {
	case err != nil:
		return nil, err
	case body.changesMore(a.Terms):
		return nil, s3error.New(s3error.NotImplemented, "weedd can only enable or disable a service account, and set its policy. To change anything else, remove it and add it again.")
	case status != "" && status != on && status != off:
		return nil, s3error.New(s3error.InvalidArgument, "The status must be %s or %s.", on, off)
	case user.Admin && a.Terms.IsZero() && status == on:
		return nil, refuseAdmin(user)
	case awaitsReview(user) && status == on:
		return nil, s3error.New(s3error.InvalidRequest, "The service account belongs to key %q, which is disabled. Check its rights, and run: weedd s3 key enable %[1]s", user.Name)
	}
	if err := c.narrow(user, a, body); err != nil || status == "" {
		return noContent{}, err
	}
	return noContent{}, c.Do(c.ctx, metadata.Command{SetAccessKey: &metadata.SetAccessKey{Key: user.Name, ID: a.ID, Inactive: status == off}})
}

// narrow gives a service account the policy of an update, if that is a new one.
func (c *call) narrow(user *metadata.Key, a metadata.AccessKey, u accountUpdate) error {
	original := changeStrings(string(u.NewPolicy), unspell)
	switch {
	case !u.setsPolicy(), original == a.Terms.Original, isBlank(u.NewPolicy) && a.Terms.Policy == "":
		return nil
	case hasPolicyInKey(user, a):
		return s3error.New(s3error.InvalidRequest, "Nothing was changed. The import has made a key of this service account, "+
			"with the policy as its own. To give it just the policy in FILE instead, run: mc admin policy create ALIAS NAME FILE && "+
			"weedd s3 key policy remove %s %[1]s && mc admin policy attach ALIAS NAME --user %[1]s", user.Name)
	case isBlank(u.NewPolicy): // Terraform sends one with each change, unless it has been given a policy
		return s3error.New(s3error.InvalidRequest, "The service account has a policy, and a blank one would give it all rights of its user. "+
			"Nothing was changed. Send the policy that it is to have, or remove the account and add it again.")
	}
	terms, err := withPolicy(a.Terms, user, original)
	if err := cmp.Or(err, terms.Check()); err != nil {
		return err
	}
	return c.Do(c.ctx, metadata.Command{NarrowAccessKey: &metadata.NarrowAccessKey{Key: user.Name, ID: a.ID, Policy: terms.Policy, Original: terms.Original}})
}

func removeAccount(c *call) (any, error) {
	user, a, err := c.account()
	if err != nil {
		return nil, err
	}
	return noContent{}, c.Do(c.ctx, metadata.Command{DeleteAccessKey: &metadata.DeleteAccessKey{Key: user.Name, ID: a.ID, Hidden: metadata.NewAccessKey()}})
}
