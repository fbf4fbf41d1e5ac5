package metadata

import (
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// This file reads from the rows what package rights needs for its decisions.

// identify looks up the key of a caller. It refuses one that is gone or disabled, or has another secret by now,
// and a session that has ended.
func identify(r *reader, c Caller) (rights.Principal, error) {
	if c.Session != nil && (c.Admin || c.AccessKey == "") {
		return rights.Principal{}, s3error.New(s3error.AccessDenied, "Access denied: a session needs a key, and is never an admin.")
	}
	if c.AccessKey == "" && !c.Manages {
		return c.withKey(r, Key{}), nil
	}
	key, found := r.signer(c.AccessKey)
	if !found || key.Serial != c.Serial {
		return rights.Principal{}, unknownAccessKey()
	}
	if key.Disabled {
		return rights.Principal{}, s3error.New(s3error.InvalidAccessKeyID, "The access key is disabled. An admin can enable it with weedd s3 key enable %s.", key.Name)
	}
	if isOfRule := c.Session != nil && c.Session.Rule != 0; (key.Inactive || key.Hidden) && !isOfRule {
		return rights.Principal{}, s3error.New(s3error.InvalidAccessKeyID, "The access key is inactive. An admin can activate it with weedd s3 key access activate.")
	}
	who := c.withKey(r, key)
	if c.Session != nil {
		if err := c.Session.check(key); err != nil {
			return rights.Principal{}, err
		}
		if who.ByAccessKey {
			return rights.Principal{}, s3error.New(s3error.AccessDenied, "Access denied: an access key with a policy of its own cannot begin a session.")
		}
		who.Session = c.Session.Policy
	}
	return who, c.checkManages(key)
}

// withKey returns c as the holder of a key, or with the zero Key as a caller who has none. It checks nothing.
func (c Caller) withKey(r *reader, key Key) rights.Principal {
	mayCreate := key.MayCreate && len(key.Policies.Claims) == 0 // else one holder could make a bucket for another, and own it
	return rights.Principal{Name: key.Name, Admin: c.Admin, MayCreate: c.Admin || mayCreate, AllBuckets: key.AllBuckets, BucketLimit: key.BucketLimit,
		Policies: r.boundPolicies(key, orZero(c.Session).Claims), Session: r.narrowing(key), ByAccessKey: key.Terms.Policy != "",
		Address: c.Address, CannedACL: c.CannedACL, Referer: c.Referer, Encryption: c.Encryption, TLS: c.TLS}
}

// access is a bucket's row, with what a caller may do by the settings that the bucket had when it was opened.
type access struct {
	rights.Access
	bucket *bucket
	now    time.Time // of the store; only for a command
}

// openBucket finds a bucket. It checks no right.
func openBucket(r *reader, who rights.Principal, ref BucketRef) (access, error) {
	b, found := r.bucket(ref.Name)
	if !found || ref.ID != 0 && ref.ID != b.ID {
		return access{}, s3error.New(s3error.NoSuchBucket, "Bucket %.64q does not exist.", ref.Name)
	}
	return accessTo(r, who, b), nil
}

// accessTo returns what who may do in a bucket. It reads the grant and the policy only if they can matter.
func accessTo(r *reader, who rights.Principal, b *bucket) access {
	settings := rights.Bucket{Name: b.name, Owner: b.Owner, ACL: b.ACL, Ownership: b.Access.Ownership,
		PublicPolicy: b.Access.PublicPolicy, Block: orZero(b.Access.Block), Versioned: b.Versioning != Unversioned,
		SourceKey: b.Replica.Key, ReadOnly: b.Replica.IsReadOnly(), Promoted: !b.Replica.Promoted.IsZero(), Importing: b.Import.IsOpen(),
		LikeMinIO: b.LikeMinIO}
	granted := rights.None
	if who.HasKey() && who.Name != b.Owner && !who.Admin {
		granted, _ = get[rights.Right](r, rightKey(who.Name, b.name))
	}
	if b.Access.HasPolicy && !who.Admin {
		settings.Policy = r.policy(b)
	}
	return access{Access: rights.NewAccess(who, settings, granted), bucket: b}
}

// stored returns what decisions need of an object that has this metadata.
func (m *Meta) stored() rights.Object { return rights.Object{Exists: true, ACL: m.ACL, Tags: m.Tags} }

// listing returns the attempt to list a page.
func listing(act policy.Action, p Page) rights.Attempt {
	return rights.Attempt{Action: act, Lists: true, Listing: policy.Listing{Prefix: p.Prefix, Delimiter: p.Delimiter, MaxKeys: p.Limit}}
}

func unknownAccessKey() error {
	return s3error.New(s3error.InvalidAccessKeyID, "The access key does not exist, or has been changed.")
}

func adminsOnly() error {
	return s3error.New(s3error.AccessDenied, "Access denied: only an admin of the cluster may do this.")
}
