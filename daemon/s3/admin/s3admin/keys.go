package s3admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/web"
)

// The paths of the routes for keys.
const (
	KeysPath         = "/cluster/s3/keys"
	AccessKeysPath   = "/cluster/s3/access-keys"
	KeyPoliciesPath  = "/cluster/s3/key-policies"
	ExplainPath      = "/cluster/s3/explain"
	ExplainTokenPath = "/cluster/s3/explain-token"
)

func (s server) keyRoutes() []web.Route {
	return []web.Route{
		{Method: http.MethodGet, Path: KeysPath, Handle: withoutBody(s.listKeys)},
		{Method: http.MethodPost, Path: KeysPath, Handle: withBody(s.changeKey)},
		{Method: http.MethodPost, Path: AccessKeysPath, Handle: withBody(s.changeAccessKey)},
		{Method: http.MethodPost, Path: KeyPoliciesPath, Handle: withBody(s.changeKeyPolicy)},
		{Method: http.MethodPost, Path: ExplainPath, Handle: withBody(s.explain)},
		{Method: http.MethodPost, Path: ExplainTokenPath, Handle: withBody(s.explainToken)},
		{Method: http.MethodGet, Path: SignInsPath, Handle: withoutBody(s.signIns)},
	}
}

// Key is a key as admins see it. No response has a secret.
type Key struct {
	Name          string           `json:"name"`
	AccessKey     string           `json:"access_key"` // its first; "" once that was removed
	CreateBuckets bool             `json:"create_buckets"`
	Rights        map[string]Right `json:"rights,omitempty"` // by bucket
	Created       time.Time        `json:"created"`
	RequestLimit  int              `json:"request_limit"` // in a second; 0 for none
	BucketLimit   int              `json:"bucket_limit"`  // 0 for none
	AllBuckets    Right            `json:"all_buckets"`   // the least right that it has on each bucket
	Disabled      bool             `json:"disabled"`
	Trust         []TrustRule      `json:"trust,omitempty"`
	Admin         bool             `json:"admin"`
	AccessKeys    []AccessKey      `json:"access_keys,omitzero"` // nil only from a master before 0.5.0
	Policies      []string         `json:"policies,omitempty"`   // their names
	Path          string           `json:"path,omitempty"`
	Tags          []Tag            `json:"tags,omitempty"`

	OwnerlessBuckets bool `json:"ownerless_buckets,omitempty"` // those that it creates get no owner

	Attached []string `json:"attached,omitempty"` // the names of its named policies
	Groups   []string `json:"groups,omitempty"`
}

// Tag is one that IAM has given to a key.
type Tag struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// keyOf returns k without its rights on single buckets.
func keyOf(k *metadata.Key, uses map[string]metadata.LastUse) Key {
	key := Key{
		Name: k.Name, CreateBuckets: k.MayCreate, OwnerlessBuckets: k.OwnerlessBuckets, Rights: map[string]Right{}, Created: k.Created.UTC(),
		RequestLimit: k.RequestLimit, BucketLimit: k.BucketLimit, AllBuckets: rightTexts[k.AllBuckets], Disabled: k.Disabled,
		Trust: rulesOf(k.Trust), Admin: k.Admin, AccessKeys: accessKeysOf(k, uses), Policies: k.Policies.Names, Path: k.Path,
		Attached: k.Attached, Groups: k.Groups,
	}
	if !k.Hidden {
		key.AccessKey = k.AccessKey
	}
	for _, tag := range k.Tags {
		key.Tags = append(key.Tags, Tag(tag))
	}
	return key
}

// KeyList is the response to a GET of KeysPath.
type KeyList struct {
	Keys []Key `json:"keys"`
}

// KeyChange is the body of a POST to KeysPath. What is nil or empty stays as it is. Adding a key
// that exists is refused unless it has the same access key and secret. Setting a new secret replaces all its access keys.
type KeyChange struct {
	Action        Action           `json:"action"`
	Name          string           `json:"name"`
	AccessKey     string           `json:"access_key,omitempty"`
	Secret        string           `json:"secret,omitempty"`
	CreateBuckets *bool            `json:"create_buckets,omitempty"` // a new key may, unless this says no
	Rights        map[string]Right `json:"rights,omitempty"`         // by bucket
	RequestLimit  *int             `json:"request_limit,omitempty"`  // in a second; 0 for none
	BucketLimit   *int             `json:"bucket_limit,omitempty"`   // 0 for none
	AllBuckets    Right            `json:"all_buckets,omitempty"`
	Disabled      *bool            `json:"disabled,omitempty"`
	Trust         []TrustRule      `json:"trust,omitempty"`   // are added to its rules
	Untrust       []TrustRule      `json:"untrust,omitempty"` // are removed from them
	Admin         *bool            `json:"admin,omitempty"`   // only a new key can become one

	OwnerlessBuckets *bool `json:"ownerless_buckets,omitempty"`

	// These name policies and groups. They change in one step with the settings above.
	Attach []string `json:"attach,omitempty"`
	Detach []string `json:"detach,omitempty"`
	Join   []string `json:"join,omitempty"`
	Leave  []string `json:"leave,omitempty"`
}

// appliedTo returns old with the settings that c names. Its access key and its secret are those of c.
func (c KeyChange) appliedTo(old Key) (metadata.Key, error) {
	all, err := cmp.Or(c.AllBuckets, old.AllBuckets, None).parse()
	if err != nil {
		return metadata.Key{}, err
	}
	trust, err := c.changedRules(old.Trust)
	var tags []metadata.Pair
	for _, tag := range old.Tags {
		tags = append(tags, metadata.Pair(tag))
	}
	return metadata.Key{
		Name: c.Name, AccessKey: c.AccessKey, Secret: c.Secret, AllBuckets: all, Trust: trust, Path: old.Path, Tags: tags,
		Admin:        *cmp.Or(c.Admin, &old.Admin),
		MayCreate:    *cmp.Or(c.CreateBuckets, &old.CreateBuckets),
		RequestLimit: *cmp.Or(c.RequestLimit, &old.RequestLimit),
		BucketLimit:  *cmp.Or(c.BucketLimit, &old.BucketLimit),
		Disabled:     *cmp.Or(c.Disabled, &old.Disabled),

		OwnerlessBuckets: *cmp.Or(c.OwnerlessBuckets, &old.OwnerlessBuckets),

		Attached: manage.With(old.Attached, c.Attach, c.Detach),
		Groups:   manage.With(old.Groups, c.Join, c.Leave),
	}, err
}

// CheckNew refuses a key that no store would add.
func (c KeyChange) CheckNew() error {
	key, err := c.appliedTo(Key{})
	return cmp.Or(err, metadata.CheckAccessKey(key), metadata.CheckKeySettings(key))
}

// ChangedKey is the response to a KeyChange.
type ChangedKey struct {
	Key      Key      `json:"key"`
	Changed  bool     `json:"changed"`
	Warnings []string `json:"warnings,omitempty"` // of what the policy of a new access key names to no effect, or of the denials that a removal ends
}

// listKeys returns all keys. It fills in their rights from the owners and the grants of all buckets.
func (s admin) listKeys(ctx context.Context) (KeyList, error) {
	a, err := metadata.ListKeys(ctx, s.store, callerOf(ctx), metadata.KeyPage{WithUses: true})
	if err == nil && a.LastUses == nil { // the leader has a release before 0.6.0
		a.LastUses, err = s.lastUses(ctx, "")
	}
	if err != nil {
		return KeyList{}, err
	}
	list, byName := KeyList{Keys: []Key{}}, map[string]map[string]Right{}
	for _, k := range a.Keys {
		key := keyOf(&k, a.LastUses)
		list.Keys = append(list.Keys, key)
		byName[k.Name] = key.Rights // the same map as in list, which is filled below
	}
	buckets, err := s.allBuckets(ctx)
	for _, b := range buckets {
		for key, right := range b.Grants {
			if granted := byName[key]; granted != nil {
				granted[b.Name] = rightTexts[right]
			}
		}
		if granted := byName[b.Owner]; granted != nil {
			granted[b.Name] = Own
		}
	}
	return list, err
}

func (s admin) key(ctx context.Context, name string) (Key, error) {
	a, err := s.ask(ctx, metadata.Query{GetKey: &name})
	switch {
	case errors.Is(err, volume.ErrBadRequest): // the leader is too old for that query
		return s.listedKey(ctx, name)
	case s3error.CodeOf(err) == s3error.NoSuchEntity:
		return Key{}, noSuchKey(name)
	case err != nil:
		return Key{}, err
	}
	uses, err := s.lastUses(ctx, name)
	key := keyOf(a.Key, uses)
	for bucket, right := range a.Rights {
		key.Rights[bucket] = rightTexts[right]
	}
	return key, err
}

func noSuchKey(name string) error {
	return s3error.New(s3error.NoSuchEntity, "there is no key %q; weedd s3 key list shows the keys", name)
}

func (s admin) listedKey(ctx context.Context, name string) (Key, error) {
	list, err := s.listKeys(ctx)
	if err != nil {
		return Key{}, err
	}
	i := slices.IndexFunc(list.Keys, func(k Key) bool { return k.Name == name })
	if i < 0 {
		return Key{}, noSuchKey(name)
	}
	return list.Keys[i], nil
}

// changeKey adds, changes or removes a key, and sets its rights on buckets. It begins again if somebody else has
// changed the key meanwhile.
func (s admin) changeKey(ctx context.Context, c KeyChange) (ChangedKey, error) {
	const maxAttempts = 20 // each lost one is another admin's success
	for attempt := 1; ; attempt++ {
		out, err := s.tryKeyChange(ctx, c)
		if s3error.CodeOf(err) != s3error.PreconditionFailed || attempt == maxAttempts {
			return out, err
		}
	}
}

// tryKeyChange plans all commands before it sends the first, and sends only those that are still needed.
func (s admin) tryKeyChange(ctx context.Context, c KeyChange) (out ChangedKey, err error) {
	if c.Action != Add && c.Action != Set && c.Action != Remove {
		return out, unknownAction(c.Action)
	}
	old, err := s.key(ctx, c.Name)
	isNew := c.Action == Add && s3error.CodeOf(err) == s3error.NoSuchEntity
	switch {
	case isNew:
		old.CreateBuckets = true // the default of a new key
	case err != nil:
		return out, err
	case c.Action == Remove:
		return s.removeKey(ctx, old)
	}
	commands, err := s.planKey(ctx, c, old, isNew)
	if err != nil {
		return out, err
	}
	grants, err := s.planGrants(ctx, c)
	if err != nil {
		return out, err
	}
	commands = append(commands, grants...)
	for _, command := range commands {
		if err := s.do(ctx, command); err != nil {
			return out, err
		}
	}
	out.Key, err = s.key(ctx, c.Name)
	out.Changed = len(commands) > 0
	return out, err
}

func (s admin) removeKey(ctx context.Context, key Key) (ChangedKey, error) {
	out := ChangedKey{Key: key, Changed: true}
	warning, err := s.manager(ctx).RemovalWarning(ctx, key.Name)
	if err != nil {
		return ChangedKey{}, err
	}
	if warning != "" {
		out.Warnings = []string{warning}
	}
	return out, s.do(ctx, metadata.Command{DeleteKey: &key.Name})
}

// planKey returns the command that makes the key as c asks for, or none if it is so already. c must have both an access
// key and a secret, or neither, which keeps the old ones. The action Add needs both, and refuses to replace them.
func (s admin) planKey(ctx context.Context, c KeyChange, old Key, isNew bool) ([]metadata.Command, error) {
	next, err := c.appliedTo(old)
	if err != nil {
		return nil, err
	}
	if (c.AccessKey == "") != (c.Secret == "") || c.Action == Add && c.Secret == "" {
		return nil, fmt.Errorf("%w: give both access_key and secret", volume.ErrBadRequest)
	}
	// The leader checks a new access key too, but the message of an older version may state a stricter rule.
	if err := metadata.CheckAccessKey(next); err != nil && c.Secret != "" {
		return nil, err
	}
	if err := metadata.CheckKeySettings(next); err != nil { // here too, so that a mistake does not rule out a downgrade
		return nil, err
	}
	if err := s.manager(ctx).CheckExist(ctx, slices.Concat(c.Attach, c.Detach), slices.Concat(c.Join, c.Leave)); err != nil {
		return nil, err
	}
	if isNew {
		return []metadata.Command{{PutKey: &metadata.PutKey{Key: next}}}, nil
	}
	if next.Admin && !old.Admin {
		return nil, metadata.ErrNoPromotion(c.Name)
	}
	has, err := s.hasSecret(ctx, old, c.AccessKey, c.Secret)
	if err != nil {
		return nil, err
	}
	if has { // perhaps not as its first
		next.AccessKey, next.Secret = "", ""
	}
	sameSecret := next.Secret == ""
	if !sameSecret && c.Action == Add {
		return nil, s3error.New(s3error.EntityAlreadyExists, "key %s exists; weedd s3 key set changes it, or gives it a new secret", c.Name)
	}
	was, err := KeyChange{}.appliedTo(old)
	if err != nil || sameSecret && next.HasSettingsOf(&was) {
		return nil, err
	}
	if !sameSecret {
		next.Tags = slices.DeleteFunc(next.Tags, func(tag metadata.Pair) bool { return tag.Name == metadata.ImportDigestTag })
	}
	// An admin key may give itself one at the last moment.
	mayHaveFurther := old.Admin || slices.ContainsFunc(old.AccessKeys, func(a AccessKey) bool { return a.ID != old.AccessKey })
	return []metadata.Command{{PutKey: &metadata.PutKey{Key: next, Replace: true, Was: &was, Alone: !sameSecret && mayHaveFurther}}}, nil
}

// planGrants returns the commands that give the key the rights which c names and it lacks. It reads
// each bucket, so a missing one is refused before anything has changed.
func (s admin) planGrants(ctx context.Context, c KeyChange) (commands []metadata.Command, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Rights)) {
		right, err := c.Rights[name].parse()
		if err != nil {
			return nil, err
		}
		b, err := s.bucket(ctx, name)
		switch {
		case err != nil:
			return nil, err
		case b.Owner == c.Name && right != rights.Own:
			return nil, fmt.Errorf("%w: key %s is the owner of bucket %s; first give it another with weedd s3 bucket set %[3]s --owner KEY", volume.ErrBadRequest, c.Name, name)
		case b.Owner != c.Name && b.Grants[c.Name] != right:
			commands = append(commands, metadata.Command{Bucket: metadata.BucketRef{Name: name, ID: b.ID}, Grant: &metadata.Grant{Key: c.Name, Right: right}})
		}
	}
	return commands, nil
}
