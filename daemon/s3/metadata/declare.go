package metadata

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
)

// A Mark records something that the store does only once. It is never removed, so what an operator
// has deleted or changed since does not return with the next start of a master.
type Mark string

// KeyMark returns the mark which says that an access key was declared with this secret. It is a hash of both.
func KeyMark(accessKey, secret string) Mark {
	sum := sha256.Sum256([]byte(accessKey + "\x00" + secret))
	return Mark(keyMarkPrefix + hex.EncodeToString(sum[:]))
}

const (
	keyMarkPrefix    = "key:"
	bucketMarkPrefix = "bucket:"
)

// IsOfKey reports whether KeyMark has made m.
func (m Mark) IsOfKey() bool { return strings.HasPrefix(string(m), keyMarkPrefix) }

// BucketMark says that a bucket was declared.
func BucketMark(name string) Mark { return Mark(bucketMarkPrefix + name) }

// Bucket returns the name that BucketMark was given, if m is such a mark.
func (m Mark) Bucket() (name string, ok bool) { return strings.CutPrefix(string(m), bucketMarkPrefix) }

// PolicyMark says that a named policy was declared.
func PolicyMark(name string) Mark { return Mark(policyPrefix + name) }

// GroupMark says that a group was declared.
func GroupMark(name string) Mark { return Mark(groupPrefix + name) }

// isDeclaredAlready reports whether the declaration of a named policy or a group has nothing to add. If what it
// declares exists, it only gets its mark.
func (w *writer) isDeclaredAlready(m Mark, exists bool) bool {
	if exists {
		put(w, markKey(m), true)
	}
	return w.has(markKey(m))
}

// declared returns the result of a command that has stored something, and marks it if it is a declaration.
func (w *writer) declared(isDeclaration bool, m Mark, name string) Result {
	if !isDeclaration {
		return Result{}
	}
	put(w, markKey(m), true)
	return Result{Declared: name}
}

// RestoreMark says that the keys of another store were restored into this one.
func RestoreMark(store string) Mark { return Mark("restore:" + store) }

// DeclareBucket makes a bucket, unless it exists or was declared before.
type DeclareBucket struct {
	Name   string
	Policy string // "" for none
	// AccessKey is that of the declared key. It owns the new bucket only if it needs to: a restore
	// gives a bucket without an owner its old one.
	AccessKey string

	Versioning bool
	CORS       []s3rules.CORSRule
	LikeMinIO  bool
	Expect     Expectation
}

// DeclaredAccess is what a declared key gets if it is new. It comes in the key's own command, so that the key
// never has its rights without the denials of its policies.
type DeclaredAccess struct {
	ByName   bool                    // the declaration is refused if a key of another name has its access key
	Rights   map[string]rights.Right // by bucket; one that has been removed is skipped
	Policies []KeyPolicy
}

// declareKey stores a key from the configuration, once: a row called a mark records that this access key and secret
// were declared, and a later call does nothing. If a stored key has the same access key, or else the same name, that
// key gets the declared access key and secret, and nothing else. So it never becomes an admin key.
func declareKey(w *writer, c *Command) (Result, error) {
	declared := *c.DeclareKey
	mark := markKey(cmp.Or(c.KeyMark, KeyMark(declared.AccessKey, declared.Secret)))
	if w.has(mark) {
		return Result{}, nil
	}
	err := CheckAccessKey(declared)
	if err != nil {
		return Result{}, err
	}
	key, _, exists := w.keyByAccessKey(declared.AccessKey)
	if !exists {
		key, exists = w.keyByName(declared.Name)
	}
	switch {
	case !exists:
		key, err = declared, addDeclaredKey(w, declared, c.DeclaredAccess, c.Request)
	case c.DeclaredAccess.ByName && key.Name != declared.Name:
		err = s3error.New(s3error.EntityAlreadyExists, "Key %q has the access key %q already. Declare key %q with another.", key.Name, declared.AccessKey, declared.Name)
	default:
		err = giveDeclaredSecret(w, key, declared.first(), c.Request)
	}
	if err != nil {
		return Result{}, err
	}
	put(w, mark, true)
	return Result{Declared: key.Name}, nil
}

func addDeclaredKey(w *writer, key Key, access DeclaredAccess, request RequestID) error {
	var buckets []*bucket
	for _, name := range slices.Sorted(maps.Keys(access.Rights)) {
		b, exists := w.bucket(name)
		if !exists {
			continue
		}
		if err := checkGrant(w.reader, b, &Grant{Key: key.Name, Right: access.Rights[name]}); err != nil {
			return err
		}
		buckets = append(buckets, b)
	}
	const revised = true
	if err := putKey(w, &PutKey{Key: key, Policies: access.Policies}, request, revised); err != nil {
		return err
	}
	for _, b := range buckets {
		setGrant(w, b, key.Name, access.Rights[b.name])
	}
	return nil
}

// WithDeclared returns k with a in the place of its further access key of that id, whose terms stay, or else of its first.
func (k Key) WithDeclared(a AccessKey) Key {
	if i := slices.IndexFunc(k.Further, hasID(a.ID)); i >= 0 {
		a.Terms = k.Further[i].Terms
		return k.withChanged(a)
	}
	k.Hidden = false
	return k.WithFirst(a)
}

func giveDeclaredSecret(w *writer, key Key, declared AccessKey, request RequestID) error {
	if !slices.ContainsFunc(key.Further, hasID(declared.ID)) {
		const revised = true
		return putKey(w, &PutKey{Key: key.WithDeclared(declared), Replace: true}, request, revised)
	}
	further, err := newAccessKeyOf(w, key, declared, request)
	if err != nil {
		return err
	}
	return replaceKey(w, key, key.WithDeclared(further))
}

// declareBucket creates a bucket from the configuration, with its settings, once: a row called a mark records the
// declaration, and a later call does nothing, even if the bucket was deleted. An existing bucket only gets the mark.
func declareBucket(w *writer, who rights.Principal, c *DeclareBucket) (Result, error) {
	mark := markKey(BucketMark(c.Name))
	if w.has(mark) {
		return Result{}, nil
	}
	if _, exists := w.bucket(c.Name); exists {
		put(w, mark, true)
		return Result{}, nil
	}
	policyChange, err := declaredPolicy(w.policyVersion, c)
	if err := cmp.Or(err, s3rules.CheckCORS(c.CORS), c.Expect.Check()); err != nil {
		return Result{}, err
	}
	create := CreateBucket{LikeMinIO: c.LikeMinIO}
	// The key from the configuration becomes the owner, unless it has an owner's rights on all buckets anyway. The
	// bucket then stays without an owner, so that a restore can give it the one from the backup.
	if key, found := get[Key](w.reader, textKey(accessKeyTable, c.AccessKey)); found && key.AllBuckets != rights.Own {
		create.Owner = key.Name
	}
	if _, err := createBucket(w, who, c.Name, &create); err != nil {
		return Result{}, err
	}
	if b, found := w.bucket(c.Name); found {
		storeDeclaredSettings(w, b, c, policyChange)
	}
	put(w, mark, true)
	return Result{Declared: c.Name}, nil
}

func storeDeclaredSettings(w *writer, b *bucket, c *DeclareBucket, policyChange accessChange) {
	if c.Policy != "" {
		policyChange.store(w, b)
	}
	if c.Versioning {
		b.Versioning = VersioningEnabled
		w.putBucket(b)
	}
	if c.Expect.Every != 0 {
		w.expect(b, c.Expect)
		w.putBucket(b)
	}
	if len(c.CORS) > 0 {
		put(w, idKey(corsTable, b.ID), c.CORS)
	}
}

// declaredPolicy checks the policy of a declared bucket.
func declaredPolicy(version uint8, c *DeclareBucket) (accessChange, error) {
	if c.Policy == "" {
		return accessChange{}, nil
	}
	parsed, err := policy.ParseAs(version, c.Name, c.Policy)
	if err != nil {
		return accessChange{}, err
	}
	if len(c.Policy) > policy.MaxSize || len(parsed.Keys()) > 0 {
		return accessChange{}, s3error.New(s3error.MalformedPolicy, "The policy of a declared bucket is too long, or names a key.")
	}
	return accessChange{document: &c.Policy, parsed: parsed, row: accessRow{HasPolicy: true, PublicPolicy: parsed.IsPublic()}}, nil
}

func addMarks(w *writer, marks []Mark) {
	for _, m := range marks {
		put(w, markKey(m), true)
	}
}

// listMarks returns all marks, sorted.
func listMarks(r *reader) (marks []Mark) {
	for row := range r.under(markTable) {
		marks = append(marks, Mark(row[1:]))
	}
	return marks
}

func markKey(m Mark) []byte { return textKey(markTable, string(m)) }
