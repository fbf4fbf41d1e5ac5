package cluster

// NearQuota is the share of its quota from which a bucket is reported.
const NearQuota = 0.9

// S3Usage is the usage by bucket. Its size does not grow with the number of buckets.
type S3Usage struct {
	Listed    []S3BucketUsage `json:"listed,omitempty"` // the largest buckets and those nearest their quota, the largest first
	Unlisted  int64           `json:"unlisted,omitempty"`
	Rest      S3Counts        `json:"rest,omitzero"`        // of the unlisted buckets together
	NearQuota int64           `json:"near_quota,omitempty"` // buckets that use NearQuota of theirs, or more
}

// S3Counts is what buckets store.
type S3Counts struct {
	Objects       int64 `json:"objects"`
	OldVersions   int64 `json:"old_versions,omitempty"`
	DeleteMarkers int64 `json:"delete_markers,omitempty"`
	Uploads       int64 `json:"uploads,omitempty"`
	Bytes         int64 `json:"bytes"`
}

// S3BucketUsage is the usage of one bucket.
type S3BucketUsage struct {
	Name string `json:"name"`
	S3Counts
	QuotaBytes   int64   `json:"quota_bytes,omitempty"`
	QuotaObjects int64   `json:"quota_objects,omitempty"`
	QuotaUsed    float64 `json:"quota_used,omitempty"` // 1 if the nearer of the two is reached
	Versioning   string  `json:"versioning,omitempty"` // enabled or suspended
	ObjectLock   bool    `json:"object_lock,omitempty"`
	PublicBy     string  `json:"public_by,omitempty"` // policy or acl
}

// QuotaPercent returns QuotaUsed rounded down, so that 100 means full.
func (b S3BucketUsage) QuotaPercent() int64 { return int64(min(100*b.QuotaUsed, 1e15) + 1e-9) }

// IsNearQuota reports whether the bucket is near its quota, or past it.
func (b S3BucketUsage) IsNearQuota() bool { return b.QuotaUsed >= NearQuota }
