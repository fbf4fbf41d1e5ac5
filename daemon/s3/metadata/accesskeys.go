package metadata

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
)

// A key always has a first access key, in its own fields, where older releases expect it. That one also signs the
// sessions which trust rules admit. So it cannot be deleted, but only replaced by a hidden one.

// MaxAccessKeysOfKey is how many access keys one key can have, besides a hidden one.
const MaxAccessKeysOfKey = 20

// AccessKey is one of the ids with which a key signs, with its secret.
type AccessKey struct {
	ID       string
	Secret   string      // only in a command, and in a backup
	Sealed   seal.Secret // in place of Secret once encryption is on; it opens only for ID
	Serial   uint64      // as Key.Serial; Apply draws it
	Inactive bool        // its requests are refused
	Created  time.Time   // in a command, zero stands for the present time
	Terms    Terms       // a key's first access key has none
}

// NewAccessKey draws an id and a secret, as long as Amazon's. They need no quotes in a shell, a URL or a file of settings.
func NewAccessKey() AccessKey {
	random := make([]byte, 30)
	rand.Read(random)
	secret := strings.NewReplacer("+", "0", "/", "1").Replace(base64.StdEncoding.EncodeToString(random))
	return AccessKey{ID: rand.Text()[:20], Secret: secret}
}

// AddAccessKey gives a key a further access key.
type AddAccessKey struct {
	Key       string // its name
	AccessKey AccessKey
}

// SetAccessKey activates or deactivates an access key. Deactivating ends its sessions for good.
type SetAccessKey struct {
	Key, ID  string
	Inactive bool
}

// DeleteAccessKey deletes an access key, which ends its sessions.
type DeleteAccessKey struct {
	Key, ID string
	Hidden  AccessKey // made by NewAccessKey; if ID is the key's first access key, this replaces it
}

// AccessKeys returns those of k that are not hidden. The first one counts as created with the key.
func (k Key) AccessKeys() []AccessKey {
	if k.Hidden {
		return slices.Clone(k.Further)
	}
	return k.AllAccessKeys()
}

// AllAccessKeys is AccessKeys with the hidden one. The first access key comes first.
func (k Key) AllAccessKeys() []AccessKey { return append([]AccessKey{k.first()}, k.Further...) }

func (k Key) first() AccessKey {
	return AccessKey{ID: k.AccessKey, Secret: k.Secret, Sealed: k.Sealed, Serial: k.Serial, Inactive: k.Inactive, Created: k.Created}
}

// WithFirst returns k with a in the place of its first access key.
func (k Key) WithFirst(a AccessKey) Key {
	k.AccessKey, k.Secret, k.Sealed, k.Serial, k.Inactive = a.ID, a.Secret, a.Sealed, a.Serial, a.Inactive
	return k
}

// withChanged returns k with a in the place of its access key of that id.
func (k Key) withChanged(a AccessKey) Key {
	if a.ID == k.AccessKey {
		return k.WithFirst(a)
	}
	k.Further = slices.Clone(k.Further)
	k.Further[slices.IndexFunc(k.Further, hasID(a.ID))] = a
	return k
}

func hasID(id string) func(AccessKey) bool { return func(a AccessKey) bool { return a.ID == id } }

// keyByAccessKey returns the key that has an access key, and that access key.
func (r *reader) keyByAccessKey(id string) (_ Key, _ AccessKey, found bool) {
	if key, found := get[Key](r, textKey(accessKeyTable, id)); found {
		return key, key.first(), true
	}
	name, found := get[string](r, textKey(furtherTable, id))
	if !found {
		return Key{}, AccessKey{}, false
	}
	key, _ := r.keyByName(name)
	i := slices.IndexFunc(key.Further, hasID(id))
	if i < 0 {
		return Key{}, AccessKey{}, false
	}
	return key, key.Further[i], true
}

// signer returns the key that has an access key, as if that were its only one.
func (r *reader) signer(id string) (Key, bool) {
	key, a, found := r.keyByAccessKey(id)
	key.Hidden = key.Hidden && key.AccessKey == id
	key.Further, key.Terms = nil, a.Terms
	key.Admin = key.Admin && a.Terms.IsZero()
	return key.WithFirst(a), found
}

// findAccessKey returns a key, and one of its access keys that is not hidden.
func findAccessKey(r *reader, name, id string) (Key, AccessKey, error) {
	key, found := r.keyByName(name)
	if !found {
		return Key{}, AccessKey{}, noSuchEntity(name)
	}
	visible := key.AccessKeys()
	i := slices.IndexFunc(visible, hasID(id))
	if i < 0 {
		return Key{}, AccessKey{}, s3error.New(s3error.NoSuchEntity, "Key %q has no access key %.128q.", name, id)
	}
	return key, visible[i], nil
}

func addAccessKey(w *writer, c *AddAccessKey, request RequestID) error {
	old, found := w.keyByName(c.Key)
	if !found {
		return noSuchEntity(c.Key)
	}
	added, err := newAccessKeyOf(w, old, c.AccessKey, request)
	if err != nil {
		return err
	}
	key := old
	key.Further = append(slices.Clone(old.Further), added)
	return replaceKey(w, old, key)
}

// newAccessKeyOf checks an access key that a command brings for a key, and returns it as it is stored.
func newAccessKeyOf(w *writer, key Key, a AccessKey, request RequestID) (AccessKey, error) {
	a.Serial, a.Created = newSerial(request), w.state.timeOr(a.Created)
	alone := key.WithFirst(a)
	_, err := a.Terms.parse(max(w.policyVersion, SharedVersion))
	return a, cmp.Or(CheckAccessKey(alone), w.state.checkSecretSealed(alone), err)
}

// restoredAccessKeys returns the further access keys of a key from a backup, as they are stored.
func restoredAccessKeys(w *writer, key Key, request RequestID) (further []AccessKey, _ error) {
	if !w.who.Admin {
		return nil, needsToken()
	}
	for _, saved := range key.Further {
		a, err := newAccessKeyOf(w, key, saved, request)
		if err != nil {
			return nil, err
		}
		further = append(further, a)
	}
	return further, nil
}

func setAccessKey(w *writer, c *SetAccessKey, request RequestID) error {
	old, a, err := findAccessKey(w.reader, c.Key, c.ID)
	if err != nil {
		return err
	}
	if c.Inactive && !a.Inactive {
		a.Serial = newSerial(request)
	}
	a.Inactive = c.Inactive
	return replaceKey(w, old, old.withChanged(a))
}

func deleteAccessKey(w *writer, c *DeleteAccessKey, request RequestID) error {
	old, _, err := findAccessKey(w.reader, c.Key, c.ID)
	if err != nil {
		return err
	}
	key := old
	key.Further = slices.DeleteFunc(slices.Clone(old.Further), hasID(c.ID))
	if c.ID == old.AccessKey {
		hidden, err := newAccessKeyOf(w, old, c.Hidden, request)
		if err != nil {
			return err
		}
		key = key.WithFirst(hidden)
		key.Hidden = true
	}
	return replaceKey(w, old, key)
}

// checkAccessKeysOf refuses a key that has too many access keys, one twice, or one of another key.
func checkAccessKeysOf(r *reader, key Key) error {
	if len(key.AccessKeys()) > MaxAccessKeysOfKey {
		return s3error.New(s3error.InvalidRequest, "Key %q has %d access keys already, which is the limit. Remove one first.", key.Name, MaxAccessKeysOfKey)
	}
	all := key.AllAccessKeys()
	for i, a := range all {
		if slices.ContainsFunc(all[:i], hasID(a.ID)) {
			return s3error.New(s3error.EntityAlreadyExists, "Key %q has the access key %q already.", key.Name, a.ID)
		}
		if holder, _, found := r.keyByAccessKey(a.ID); found && holder.Name != key.Name {
			return s3error.New(s3error.EntityAlreadyExists, "Another key has the access key %q.", a.ID)
		}
	}
	return nil
}
