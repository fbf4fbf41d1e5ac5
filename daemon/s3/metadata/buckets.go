package metadata

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
)

// createBucket creates a bucket that the caller owns, or for an admin c.Owner. It leaves one that
// exists to recreateBucket.
func createBucket(w *writer, who rights.Principal, name string, c *CreateBucket) (Result, error) {
	switch {
	case !who.Admin && !who.HasKey():
		return Result{}, s3error.New(s3error.AccessDenied, "Access denied: a request to create a bucket must be signed.")
	case !who.Admin && (c.Owner != "" || !c.Created.IsZero() || c.Import != ImportMark{}):
		return Result{}, adminsOnly()
	}
	if err := cmp.Or(CheckBucketName(name), checkACL(c.ACL), checkName("region", c.Region), checkOwner(w.reader, c.Owner), c.Ownership.Check(c.ACL)); err != nil {
		return Result{}, err
	}
	if err := cmp.Or(s3rules.CheckTags(c.Tags, s3rules.MaxBucketTags), c.Import.checkNew(), requireCreation(who, name, c, true)); err != nil {
		return Result{}, err
	}
	if b, exists := w.bucket(name); exists {
		return recreateBucket(w.reader, accessTo(w.reader, who, b), c)
	}
	switch {
	case !who.MayCreate && !who.IsAllowedByKey(policy.CreateBucket, name):
		return Result{}, s3error.New(s3error.AccessDenied, "Access denied: key %q may not create buckets.", who.Name)
	case w.state.Buckets >= MaxBuckets:
		return Result{}, s3error.New(s3error.TooManyBuckets, "There are %d buckets already, which is the limit.", MaxBuckets)
	case isAtBucketLimit(w.reader, who):
		return Result{}, s3error.New(s3error.TooManyBuckets, "Key %q has reached its bucket limit of %d. Delete a bucket, or ask an admin to raise the limit.", who.Name, who.BucketLimit)
	}
	owner, err := ownerOfNewBucket(w.reader, who, name, c)
	if err != nil {
		return Result{}, err
	}
	b := &bucket{name, bucketRow{ID: BucketID(w.newID()), Created: w.state.timeOr(c.Created), Region: c.Region, ACL: c.ACL, Import: c.Import}}
	b.Access.Ownership = c.Ownership
	b.LikeMinIO, b.NamedOriginsOnly = c.LikeMinIO, c.NamedOriginsOnly
	if c.Lock {
		b.Versioning, b.Lock = VersioningEnabled, &BucketLock{}
	}
	if len(c.Tags) > 0 {
		put(w, idKey(settingsTable, b.ID), settingsRow{Tags: c.Tags})
	}
	setOwner(w, b, owner)
	w.beginTrash(name)
	w.state.Buckets++
	return Result{Bucket: b.ID}, nil
}

// ownerOfNewBucket returns the key that will own a bucket. None does if the key says so, or if its policies tell its
// holders apart, because all holders would share the owner's right.
func ownerOfNewBucket(r *reader, who rights.Principal, name string, c *CreateBucket) (string, error) {
	if who.Admin {
		return cmp.Or(c.Owner, who.Name), nil
	}
	switch key, _ := r.keyByName(who.Name); {
	case key.OwnerlessBuckets:
		return "", requireCreation(who, name, c, who.MayCreate)
	case len(key.Policies.Claims) == 0:
		return who.Name, nil
	case who.BucketLimit != 0:
		return "", s3error.New(s3error.AccessDenied, "Access denied: key %q has a bucket limit, which cannot count the buckets that its policies with ${jwt:...} allow.", who.Name)
	}
	return "", requireCreation(who, name, c, false)
}

// recreateBucket answers a request to create a bucket that exists, and changes nothing. Amazon lets the owner
// succeed in us-east-1 alone, and resets the ACL there. Clients create a bucket just in case, so here the owner
// succeeds only if the bucket already is as requested. Otherwise it gets the refusal of the other regions.
func recreateBucket(r *reader, a access, c *CreateBucket) (Result, error) {
	const legacy = "us-east-1"
	b := a.bucket
	isOwn := a.Right() == rights.Own || a.Who.IsAllowedByKey(policy.CreateBucket, b.name) // at Amazon, users share their account's buckets
	if a.Who.Admin || !isOwn {                                                            // an admin has all rights, but owns no bucket
		return Result{}, s3error.New(s3error.BucketAlreadyExists, "Bucket %q exists already.", b.name)
	}
	inLegacyRegion := cmp.Or(c.Region, legacy) == legacy && cmp.Or(b.Region, legacy) == legacy
	lockFits := !c.Lock || b.Lock != nil
	ownershipFits := c.Ownership == "" || c.Ownership == b.Access.Ownership
	if inLegacyRegion && c.ACL == b.ACL && lockFits && ownershipFits && (len(c.Tags) == 0 || slices.Equal(c.Tags, r.settings(b.ID).Tags)) {
		return Result{Bucket: b.ID}, nil
	}
	return Result{}, s3error.New(s3error.BucketAlreadyOwnedByYou, "Bucket %q exists already, and you own it.", b.name)
}

// checkOwner refuses the name of a key that does not exist. The empty name stands for no key, and passes.
func checkOwner(r *reader, name string) error {
	if name == "" {
		return nil
	}
	return checkKeyExists(r, name)
}

// timeOr returns the time that a restore has brought, or else the store's.
func (s *state) timeOr(restored time.Time) time.Time {
	if restored.IsZero() {
		return s.Now
	}
	return restored.UTC()
}

// orZero returns what p points to, or the zero value.
func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// deleteBucket deletes a bucket that has no objects or versions, with its grants and settings. Open
// uploads do not keep a bucket alive at Amazon, so they are aborted.
func deleteBucket(w *writer, b *bucket) error {
	hasVersions := b.Usage.Objects+b.Usage.OldVersions+b.Usage.DeleteMarkers > 0
	switch {
	case b.Import.IsOpen() && hasVersions: // no client could delete them
		return s3error.New(s3error.BucketNotEmpty, "Bucket %q is not empty, and is being imported: %s", b.name, b.brief().UnfinishedImport().Advice())
	case b.Versioning != Unversioned && hasVersions:
		return s3error.New(s3error.BucketNotEmpty, "Bucket %q is not empty. Delete all its versions and delete markers first.", b.name)
	case b.Usage.Objects > 0:
		return s3error.New(s3error.BucketNotEmpty, "Bucket %q is not empty. Delete its objects first.", b.name)
	case b.Usage.Uploads > MaxAbortedUploads:
		return s3error.New(s3error.BucketNotEmpty, "Bucket %q has %d open multipart uploads. Abort them first; its deletion aborts at most %d.", b.name, b.Usage.Uploads, MaxAbortedUploads)
	case b.Usage.Uploads > 0:
		for key, value := range w.under(uploadPrefix(b.ID, "")...) {
			discardUpload(w, b, &upload{bytes.Clone(key), decode[uploadRow](w.reader, key, value)})
		}
	}
	for keyName := range w.grants(b.ID) {
		setGrant(w, b, keyName, rights.None)
	}
	deletePolicy(w, b)
	setLifecycle(w, b, nil)
	setNotifications(w, b, nil)
	unbindTargets(w, b)
	w.leaveTrash(b)
	w.batch.Delete(rightKey(b.Owner, b.name))
	w.batch.Delete(idKey(settingsTable, b.ID))
	w.batch.Delete(idKey(corsTable, b.ID))
	w.batch.Delete(idKey(importRecordTable, b.ID))
	w.batch.Delete(textKey(bucketTable, b.name))
	w.state.Buckets--
	return nil
}
