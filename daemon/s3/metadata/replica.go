package metadata

import (
	"cmp"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// ReplicaRole is the role of a bucket that is the copy of one in another store. The zero value is none.
type ReplicaRole struct {
	Key      string    // the name of the key with which the source signs
	Source   string    // the id of its store; "" until its first change arrives
	Promoted time.Time // when the bucket became writable again; zero before
}

// IsReadOnly reports whether the bucket takes objects from its source alone.
func (r ReplicaRole) IsReadOnly() bool { return r.Key != "" && r.Promoted.IsZero() }

// CheckSource refuses a store other than the one that the replica has recorded.
func (r ReplicaRole) CheckSource(bucket, store string) error {
	if store == "" || r.Source != "" && r.Source != store {
		return s3error.New(s3error.AccessDenied, "Bucket %q is the replica of store %q, and not of store %.64q. To change that, its admin runs: weedd s3 replica accept %[1]s --key %[4]s",
			bucket, r.Source, store, r.Key)
	}
	return nil
}

// CheckWrite refuses the changes of another store, and all changes once the replica is promoted.
func (r ReplicaRole) CheckWrite(bucket, store string) error {
	if !r.Promoted.IsZero() {
		return s3error.New(s3error.ReplicaPromoted, "Bucket %q was promoted at %s, and is no replica any more.", bucket, r.Promoted.Format(time.RFC3339))
	}
	return cmp.Or(checkName("store", store), r.CheckSource(bucket, store))
}

// checkVersioning refuses a replica without versioning, in which a lifecycle rule's marker would replace a version.
func (r ReplicaRole) checkVersioning(bucket string, v Versioning) error {
	if r.IsReadOnly() && v != VersioningEnabled {
		return s3error.New(s3error.InvalidBucketState, "Bucket %q needs versioning while it is a replica.", bucket)
	}
	return checkName("key's name", r.Key)
}

// checkAdminInReplica refuses an admin's writes to a replica, such as those of a rewind. A restore needs none of them.
func (a *access) checkAdminInReplica(c *Command) error {
	writes := c.PutObject != nil || c.CompleteUpload != nil || c.DeleteObjects != nil || !c.UndoableTo.IsZero()
	if a.Who.Admin && writes && a.bucket.Replica.IsReadOnly() {
		return rights.ErrReadOnlyReplica(a.bucket.name)
	}
	return nil
}

// VersionRef names a version or a delete marker.
type VersionRef struct {
	Key     string
	Version VersionID // "" for the latest
}

// MaxFoundVersions is the most versions of one Query.FindVersions. It bounds the size of their metadata.
const MaxFoundVersions = 250

// findVersions returns one object for each of refs, as listings show it, with its metadata. That of
// a missing version has no key.
func findVersions(r *reader, b *bucket, refs []VersionRef) (a Answer, _ error) {
	if len(refs) > MaxFoundVersions {
		return a, s3error.New(s3error.InvalidArgument, "The query names %d versions; the limit is %d.", len(refs), MaxFoundVersions)
	}
	a.Objects = make([]Object, len(refs))
	for i, ref := range refs {
		if o, _ := r.version(b, ref.Key, ref.Version); o != nil {
			a.Objects[i] = o.listed(b, ref.Key)
			a.Objects[i].Meta = o.Meta
		}
	}
	return a, nil
}

// Grown returns l with the retention and the hold of another lock, as far as these do not weaken l.
func (l Lock) Grown(other Lock, now time.Time) Lock {
	has, wants := l.Retention, other.Retention
	isWeakerMode := has.Mode == Compliance && wants.Mode != Compliance && has.lasts(now)
	if !wants.Until.Before(has.Until) && !isWeakerMode {
		l.Retention = wants
	}
	if !orZero(l.LegalHold) {
		l.LegalHold = cmp.Or(other.LegalHold, l.LegalHold)
	}
	return l
}

// Equal reports whether two locks keep a version alike.
func (l Lock) Equal(other Lock) bool {
	return l.Retention.Mode == other.Retention.Mode && l.Retention.Until.Equal(other.Retention.Until) && orZero(l.LegalHold) == orZero(other.LegalHold)
}
