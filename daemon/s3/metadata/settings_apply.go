package metadata

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
)

// of returns the field of s in a bucket.
func (s setting) of(b *Bucket) reflect.Value { return reflect.ValueOf(b).Elem().FieldByName(s.name) }

// in returns the field of s in a command. It is a pointer.
func (s setting) in(c *UpdateBucket) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByName(s.name)
}

func (s setting) isChangedBy(c *UpdateBucket) bool { return c != nil && !s.in(c).IsNil() }

func (s setting) differs(a, b *Bucket) bool {
	return !reflect.DeepEqual(s.of(a).Interface(), s.of(b).Interface())
}

// laterSettings returns a feature for each setting that FirstVersion lacked.
func laterSettings() (features []feature) {
	for _, s := range bucketSettings {
		if s.since != 0 {
			features = append(features, feature{"UpdateBucket." + s.name, s.since, func(c *Command) bool {
				return s.isChangedBy(c.UpdateBucket) || c.Import != nil && s.isChangedBy(&c.Import.Settings)
			}})
		}
	}
	return features
}

// requireSettings checks that the caller may change each setting that c changes.
func (a *access) requireSettings(c *UpdateBucket) error {
	if !a.Who.Admin && *c == (UpdateBucket{}) { // or it would need no right at all
		return adminsOnly()
	}
	for _, s := range bucketSettings {
		if s.isChangedBy(c) {
			if err := a.requireSetting(s, c); err != nil {
				return err
			}
		}
	}
	return cmp.Or(a.checkACLsOn(c.ACL != nil), a.checkACLCounts(c.ACL))
}

func (a *access) requireSetting(s setting, c *UpdateBucket) error {
	switch {
	case s.put == "" && a.Who.Admin:
		return nil
	case s.put == "":
		return adminsOnly()
	case s.put == policy.PutBucketACL: // a policy may depend on the ACL
		return a.Require(rights.Attempt{Action: s.put, ACL: *c.ACL})
	case s.delete != "" && s.in(c).Elem().IsZero():
		return a.Require(rights.Attempt{Action: s.delete})
	}
	return a.Require(rights.Attempt{Action: s.put})
}

// update is an UpdateBucket that is being applied to the bucket b.
type update struct {
	*UpdateBucket
	w *writer
	b *bucket
}

func (u *update) nextVersioning() Versioning { return cmp.Or(orZero(u.Versioning), u.b.Versioning) }

func (u *update) inSettingsRow(change func(*settingsRow)) {
	row := u.w.settings(u.b.ID)
	change(&row)
	put(u.w, idKey(settingsTable, u.b.ID), row)
}

// updateBucket checks all the settings that c brings, and only then stores them. A refusal changes nothing.
func updateBucket(w *writer, a *access, c *UpdateBucket) error {
	b := a.bucket
	u := &update{c, w, b}
	for _, s := range bucketSettings {
		if s.check != nil && s.isChangedBy(c) {
			if err := s.check(u); err != nil {
				return err
			}
		}
	}
	accessChange, err := checkAccessChange(w, a, c)
	role, versioning := cmp.Or(c.Replica, &b.Replica), u.nextVersioning()
	if err := cmp.Or(role.checkVersioning(b.name, versioning), checkReplicated(w.reader, b, versioning), err); err != nil {
		return err
	}
	accessChange.store(w, b)
	for _, s := range bucketSettings {
		if s.store != nil && s.isChangedBy(c) {
			s.store(u)
		}
	}
	w.putBucket(b)
	return nil
}

// describeBucket returns the bucket for an answer. It reads other rows than the bucket's own only if q asks for them.
func describeBucket(r *reader, b *bucket, q *Query) *Bucket {
	described := b.brief()
	if q.GetBucket != nil {
		described.Grants = r.grants(b.ID)
	}
	for _, s := range bucketSettings {
		if s.load != nil && s.isAskedBy(q) {
			s.load(r, b, described)
		}
	}
	return described
}

func (s setting) isAskedBy(q *Query) bool {
	if q.GetBucket == nil {
		return q.CORS != nil && s.forBrowsers
	}
	return s.onlyFor == "" || s.onlyFor == *q.GetBucket || q.Caller.Admin
}

// HasSettingsOf reports whether two buckets have the same settings and grants.
func (b *Bucket) HasSettingsOf(other *Bucket) bool {
	differs := func(s setting) bool { return s.differs(b, other) }
	return maps.Equal(b.Grants, other.Grants) && !slices.ContainsFunc(bucketSettings, differs)
}

// AddSettingsOf gives b each setting of other that b lacks, which is one with the zero value.
func (b *Bucket) AddSettingsOf(other *Bucket) {
	for _, s := range bucketSettings {
		if s.of(b).IsZero() {
			s.of(b).Set(s.of(other))
		}
	}
}

// UpdateTo returns the command that gives b the settings of wanted; grants need commands of their own. It has a
// setting that FirstVersion lacked only if that differs, because older masters do not know it.
func (b *Bucket) UpdateTo(wanted Bucket) *UpdateBucket {
	c := &UpdateBucket{}
	for _, s := range bucketSettings {
		switch {
		case s.since != 0 && !s.differs(b, &wanted):
		case s.request != nil:
			s.request(c, &wanted)
		default:
			s.in(c).Set(s.of(&wanted).Addr())
		}
	}
	return c
}
