package metadata

import (
	"fmt"
	"strings"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
)

// Quota bounds what a bucket stores. Old versions and open uploads count for both limits, so a
// completion never needs room. Delete markers count for neither, so a deletion never does. A limit
// of 0 is none.
type Quota struct {
	Bytes, Objects int64
}

// CheckQuota refuses a quota that cannot be stored.
func CheckQuota(q Quota) error {
	if q.Bytes < 0 || q.Objects < 0 {
		return s3error.New(s3error.InvalidArgument, "A quota cannot be negative; 0 means none.")
	}
	return nil
}

// CountedObjects returns what Quota.Objects bounds.
func (u Usage) CountedObjects() int64 { return u.Objects + u.OldVersions + u.Uploads }

// Share returns the used share of the limit that is nearer: 1 if that is reached, and 0 if q has no limit.
func (q Quota) Share(u Usage) (share float64) {
	if q.Bytes > 0 {
		share = float64(u.Bytes) / float64(q.Bytes)
	}
	if q.Objects > 0 {
		share = max(share, float64(u.CountedObjects())/float64(q.Objects))
	}
	return share
}

// String returns the limits that q has, as in "1.0 GiB, 500 objects".
func (q Quota) String() string {
	var limits []string
	if q.Bytes > 0 {
		limits = append(limits, cluster.Bytes(q.Bytes))
	}
	if q.Objects > 0 {
		limits = append(limits, fmt.Sprintf("%d objects", q.Objects))
	}
	return strings.Join(limits, ", ")
}

// check refuses a change of a bucket's usage that grows it past a limit. What does not grow it
// passes, even over the limit.
func (q Quota) check(bucket string, used, change Usage) error {
	const refusal = "Bucket %q has a quota of %d %s and uses %d, so %d more do not fit. Delete objects, old versions or open uploads, or ask an admin for a larger quota."
	if more := change.Bytes; q.Bytes > 0 && more > 0 && more > q.Bytes-used.Bytes {
		return s3error.New(s3error.QuotaExceeded, refusal, bucket, q.Bytes, "bytes", used.Bytes, more)
	}
	if more := change.CountedObjects(); q.Objects > 0 && more > 0 && more > q.Objects-used.CountedObjects() {
		return s3error.New(s3error.QuotaExceeded, refusal, bucket, q.Objects, "objects", used.CountedObjects(), more)
	}
	return nil
}

// Room asks whether the quota of Query.Bucket would now admit an object, or a part of an upload.
// The answer is empty, or the refusal that the command would get.
type Room struct {
	Key    string
	Size   int64
	Upload string // with Part; "" for an object
	Part   int
}

// FitsInto reports whether the quota of b has room even if nothing is replaced. Otherwise only
// the query can tell.
func (q Room) FitsInto(b *Bucket) bool { return b.Quota.check(b.Name, b.Usage, q.growth()) == nil }

// growth returns the change of usage if nothing is replaced.
func (q Room) growth() Usage {
	if q.Upload != "" {
		return Usage{Bytes: q.Size}
	}
	return Usage{Objects: 1, Bytes: q.Size}
}

// checkRoom refuses an object or a part that would not fit the bucket's quota, allowing for what it
// replaces. A missing bucket or upload passes, since the command itself will be refused.
func checkRoom(r *reader, bucket string, q *Room) error {
	b, found := r.bucket(bucket)
	if !found {
		return nil
	}
	growth := q.growth()
	if q.Upload != "" {
		old, _ := get[Part](r, partKey(parseUploadID(q.Upload), q.Part))
		growth.Bytes -= old.Size
	} else if b.Versioning != VersioningEnabled { // only then does a write replace a version, the null one
		if old, _ := r.version(b, q.Key, NullVersion); old != nil {
			growth.subtract(old.usage(asLatest))
		}
	}
	return b.Quota.check(b.name, b.Usage, growth)
}
