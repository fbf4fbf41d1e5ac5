package s3import

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"weedd/volume"
)

// census counts versions and delete markers that come by key. It leaves out those that are newer than MinIO's count,
// since they would make up for missing ones.
type census struct {
	until          time.Time
	keys, versions int64
	lastKey        string
	hasNewer       bool

	hasCustomerKeys bool
}

// add counts a version, unless it is newer than c.until. The versions of one key must come one after another.
func (c *census) add(key string, modified time.Time) {
	if modified.After(c.until) {
		c.hasNewer = true
		return
	}
	c.versions++
	if key != c.lastKey {
		c.keys++
	}
	c.lastKey = key
}

// usage is what MinIO has counted on its disks. It has the keys that no listing shows, but it lags by minutes or hours.
type usage struct {
	LastUpdate time.Time
	Buckets    map[string]struct {
		Keys     int64 `json:"objectsCount"`  // also those whose latest version is a delete marker
		Versions int64 `json:"versionsCount"` // with the markers, but not with all null versions
	} `json:"bucketsUsageInfo"`

	err error // why it is not known
}

// askUsage asks MinIO for its own counts. If that fails, the result has the error. For another source it returns nil.
func (m *Import) askUsage(ctx context.Context) *usage {
	if !m.isMinIO {
		return nil
	}
	u := new(usage)
	answer, err := AskAdmin(ctx, m.Server, "datausageinfo", nil)
	if err == nil && json.Unmarshal(answer, u) != nil { // as if a proxy leads /minio/ to the console
		err = errNotOffered
	}
	u.err = err
	return u
}

// check compares MinIO's own count of a bucket with what the import knows of. If MinIO has counted more, it may have
// keys that no listing shows, which is noted in b.surplus for later runs. u is nil if the source is no MinIO.
func (u *usage) check(b *Bucket, known census) Check {
	c := Check{Name: "count", Bucket: b.Name, Outcome: NotRun}
	if u == nil {
		c.Detail = "only MinIO tells its own counts"
		return c
	}
	if u.err != nil {
		c.End(fmt.Errorf("MinIO does not tell its counts, which need the right admin:DataUsageInfo (%w)", u.err))
		return c
	}
	const adviceToWait = "; use --compare later, before you remove the source"
	count, isCounted := u.Buckets[b.Name]
	if !isCounted {
		c.Detail = "MinIO has not counted this bucket yet" + adviceToWait
		return c
	}
	noun, minioCount, importCount := "key", count.Keys, known.keys
	surplusKeys, surplusVersions := count.Keys-known.keys, count.Versions-known.versions
	if surplusVersions > 0 && surplusVersions > surplusKeys {
		noun, minioCount, importCount = "version", count.Versions, known.versions
	}
	c.Detail = fmt.Sprintf("MinIO counted %s at %s, and the import knows of %d from then",
		volume.Count(minioCount, noun), u.LastUpdate.Format(time.RFC3339), importCount)
	switch {
	case minioCount > importCount+b.Removed: // MinIO's count may still have what this run has removed
		c.Outcome, c.AllowsFinish = Differs, true // the count may only lag
		b.surplus = c.Detail
		c.Detail += ". If the others were deleted or overwritten since, " +
			"--compare holds once MinIO has counted again. " +
			"Otherwise no listing shows them, as for keys below p/ while p is or was an object. " +
			"Before the finish, --keys FILE brings such keys"
	case minioCount != importCount || known.hasNewer:
		c.Detail += ", but the bucket has changed since" + adviceToWait
	default:
		c.Outcome = Held
		c.Detail += ". MinIO does not count every folder each time, so this does not rule out hidden keys"
	}
	return c
}
