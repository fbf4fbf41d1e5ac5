package metadata

import (
	"cmp"
	"strings"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/seal"
)

// Bucket is a bucket with its settings.
type Bucket struct {
	Name    string
	ID      BucketID
	Owner   string                  // the name of a key; "" for none
	Grants  map[string]rights.Right // of other keys, by name
	Created time.Time
	Region  string // as its creator named it
	ACL     rights.ACL
	CORS    []s3rules.CORSRule
	Tags    []Pair
	Usage   Usage

	Versioning   Versioning
	Lock         *BucketLock // nil without object lock
	Quota        Quota
	PublicAccess *rights.PublicAccessBlock // nil if none was set
	Policy       string                    // the JSON that was put; "" for none
	Lifecycle    []s3rules.LifecycleRule
	PublicPolicy bool // whether Policy allows something to everybody
	Ownership    rights.Ownership
	Website      Website

	Encryption BucketEncryption
	// ActiveKey is the store's. It is set only in the answers to Precheck, to GetUpload, and to
	// GetObject for an empty object.
	ActiveKey seal.KeyID

	Notifications []NotificationRule // only for GetBucket with policy.GetBucketNotification, and for admins

	Replica ReplicaRole

	Folders []string // only for Query.WithFolders

	Import ImportMark

	LikeMinIO        bool // see likeminio.go
	NamedOriginsOnly bool // no default opens it to the pages of all origins, because the source of its import did not

	Expect Expectation
	Wait   UploadWait

	NoTrash bool // what is removed from it becomes garbage at once
}

// UpdateBucket replaces the settings that are not nil.
type UpdateBucket struct {
	ACL   *rights.ACL
	CORS  *[]s3rules.CORSRule
	Tags  *[]Pair
	Owner *string // for admins

	Versioning   *Versioning
	Lock         *BucketLock
	Quota        *Quota // for admins
	PublicAccess *PublicAccessChange
	Policy       *string // "" deletes it
	Lifecycle    *[]s3rules.LifecycleRule
	Ownership    *rights.Ownership // "" deletes it
	Website      *Website          // the zero value deletes it
	Encryption   *BucketEncryption // the zero value deletes it

	Notifications *[]NotificationRule

	Replica *ReplicaRole // for admins; the zero value ends the role

	LikeMinIO, NamedOriginsOnly *bool // for admins

	Expect *Expectation // for admins; the zero value deletes it

	NoTrash *bool // for admins
}

// PublicAccessChange sets a bucket's public access block, or with nil deletes it.
type PublicAccessChange struct {
	Block *rights.PublicAccessBlock
}

// settingsRow has the small settings that most requests do not need.
type settingsRow struct {
	Tags    []Pair
	Website Website
}

// Website says how a bucket is served as a web site. It gives nobody a right. The zero value is no site.
type Website struct {
	Index string // the name of the object that stands for its folder
	Error string // the key of the object that is sent with a refusal; may be ""
}

// Check refuses a setting that cannot be served, and the zero value.
func (s Website) Check() error {
	if s.Index == "" || strings.Contains(s.Index, "/") {
		return s3error.New(s3error.InvalidArgument, "A web site needs an IndexDocument whose Suffix is a name without a slash, such as index.html.")
	}
	return cmp.Or(CheckKey(s.Index), CheckKey(cmp.Or(s.Error, s.Index)))
}

// checkUnlessZero is Check for a change, in which the zero value deletes the setting.
func (s Website) checkUnlessZero() error {
	if s == (Website{}) {
		return nil
	}
	return s.Check()
}

// setting is a row of bucketSettings. Only its name is required.
type setting struct {
	name  string // of its field, in Bucket and in UpdateBucket
	since uint8  // the protocol version that introduced it, if that is not FirstVersion

	put    policy.Action // allows a change; without one, only admins change it
	delete policy.Action // allows its deletion, if put does not

	check func(u *update) error
	store func(u *update)
	// request makes c ask for the setting that b has. Without it, the field of c points to a copy of that of b.
	request func(c *UpdateBucket, b *Bucket)

	load        func(r *reader, b *bucket, to *Bucket) // if bucket.brief lacks it
	onlyFor     policy.Action                          // it may be large, so only admins and queries with this action get it
	forBrowsers bool                                   // Query.CORS gets it too
}

// bucketSettings lists all settings of a bucket. The rights, the checks, the gate for older masters, the export and
// the restore follow from it. MAINTAINING.md says how to add one.
var bucketSettings = []setting{
	{name: "ACL", put: policy.PutBucketACL,
		check: func(u *update) error { return checkACL(*u.ACL) },
		store: func(u *update) { u.b.ACL = *u.ACL }},
	{name: "CORS", put: policy.PutBucketCORS, forBrowsers: true,
		check: func(u *update) error { return s3rules.CheckCORS(*u.CORS) },
		store: func(u *update) { put(u.w, idKey(corsTable, u.b.ID), *u.CORS) },
		load: func(r *reader, b *bucket, to *Bucket) {
			to.CORS, _ = get[[]s3rules.CORSRule](r, idKey(corsTable, b.ID))
		}},
	{name: "Tags", put: policy.PutBucketTagging,
		check: func(u *update) error { return s3rules.CheckTags(*u.Tags, s3rules.MaxBucketTags) },
		store: func(u *update) { u.inSettingsRow(func(s *settingsRow) { s.Tags = *u.Tags }) },
		load:  func(r *reader, b *bucket, to *Bucket) { to.Tags = r.settings(b.ID).Tags }},
	{name: "Owner",
		check: func(u *update) error { return checkOwner(u.w.reader, *u.Owner) },
		store: func(u *update) { setOwner(u.w, u.b, *u.Owner) }},
	{name: "Versioning", put: policy.PutBucketVersioning,
		check: func(u *update) error { return checkVersioning(u.b, *u.Versioning) },
		store: func(u *update) { u.b.Versioning = *u.Versioning },
		request: func(c *UpdateBucket, b *Bucket) {
			if b.Versioning != Unversioned { // no command may ask for that
				c.Versioning = new(b.Versioning)
			}
		}},
	{name: "Lock", put: policy.PutBucketObjectLockConfiguration,
		check:   func(u *update) error { return u.Lock.check(u.nextVersioning()) },
		store:   func(u *update) { u.b.Lock = u.Lock },
		request: func(c *UpdateBucket, b *Bucket) { c.Lock = b.Lock }},
	{name: "Quota",
		check: func(u *update) error { return CheckQuota(*u.Quota) },
		store: func(u *update) { u.b.Quota = *u.Quota }},
	{name: "Lifecycle", put: policy.PutLifecycleConfiguration, onlyFor: policy.GetLifecycleConfiguration,
		check: func(u *update) error { return s3rules.CheckLifecycle(*u.Lifecycle) },
		store: func(u *update) { setLifecycle(u.w, u.b, *u.Lifecycle) },
		load:  func(r *reader, b *bucket, to *Bucket) { to.Lifecycle = lifecycleRules(r, b) }},
	{name: "Encryption", since: 4, put: policy.PutEncryptionConfiguration,
		check: func(u *update) error { return u.w.checkEncryption(*u.Encryption) },
		store: func(u *update) { u.b.Encryption = *u.Encryption }},
	{name: "Website", since: 4, put: policy.PutBucketWebsite, delete: policy.DeleteBucketWebsite, forBrowsers: true,
		check: func(u *update) error { return u.Website.checkUnlessZero() },
		store: func(u *update) { u.inSettingsRow(func(s *settingsRow) { s.Website = *u.Website }) },
		load:  func(r *reader, b *bucket, to *Bucket) { to.Website = r.settings(b.ID).Website }},
	{name: "Replica", since: 4, // updateBucket checks it too, because a change of versioning must fit it
		check: func(u *update) error { return checkCopyOf(u.b) },
		store: func(u *update) { u.b.Replica = *u.Replica }},
	{name: "Notifications", since: 4, put: policy.PutBucketNotification, onlyFor: policy.GetBucketNotification,
		check: func(u *update) error { return checkNotifications(u.w, u.b, *u.Notifications) },
		store: func(u *update) { setNotifications(u.w, u.b, *u.Notifications) },
		load:  func(r *reader, b *bucket, to *Bucket) { to.Notifications = r.notificationsOf(b) }},
	{name: "LikeMinIO", since: 6,
		check: (*update).checkLikeMinIO,
		store: func(u *update) { u.b.LikeMinIO = *u.LikeMinIO }},
	{name: "NamedOriginsOnly", since: 6,
		store: func(u *update) { u.b.NamedOriginsOnly = *u.NamedOriginsOnly }},
	{name: "Expect", since: 7,
		check: func(u *update) error { return u.Expect.Check() },
		store: func(u *update) { u.w.expect(u.b, *u.Expect) }},
	{name: "NoTrash", since: TrashVersion,
		store: func(u *update) { u.w.setNoTrash(u.b, *u.NoTrash) }},

	// These three depend on each other, so an accessChange checks and stores them together.
	{name: "Ownership", put: policy.PutBucketOwnershipControls},
	{name: "Policy", put: policy.PutBucketPolicy, delete: policy.DeleteBucketPolicy,
		load: func(r *reader, b *bucket, to *Bucket) { to.Policy = r.policyText(b.ID) }},
	{name: "PublicAccess", put: policy.PutBucketPublicAccessBlock,
		request: func(c *UpdateBucket, b *Bucket) { c.PublicAccess = &PublicAccessChange{b.PublicAccess} }},
}

// brief returns the bucket with the settings that its own row has.
func (b *bucket) brief() *Bucket {
	return &Bucket{Name: b.name, ID: b.ID, Owner: b.Owner, Created: b.Created, Region: b.Region, ACL: b.ACL, Usage: b.Usage,
		Versioning: b.Versioning, Lock: b.Lock, Quota: b.Quota, Encryption: b.Encryption, Replica: b.Replica, Import: b.Import,
		PublicAccess: b.Access.Block, PublicPolicy: b.Access.PublicPolicy, Ownership: b.Access.Ownership,
		LikeMinIO: b.LikeMinIO, NamedOriginsOnly: b.NamedOriginsOnly, Expect: b.Expect, Wait: b.Wait, NoTrash: b.NoTrash}
}
