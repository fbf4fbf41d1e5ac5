package names

import "time"

// LifecycleRule says when the leader deletes some of a bucket's versions and uploads. A zero
// number of days, or a zero date, means never.
type LifecycleRule struct {
	ID       string
	Disabled bool

	// The rule applies to what matches all of these.
	Prefix                  string
	Tags                    []Pair
	LargerThan, SmallerThan *int64
	WithoutFilter           bool // its document had the prefix in the old form, outside a filter

	ExpireDays        int // current versions, since they were written
	ExpireDate        time.Time
	ExpireMarkers     bool // delete markers that are their key's only version
	OldVersionDays    int  // since they were replaced
	KeptOldVersions   int  // the newest old versions, which stay whatever their age
	AbortUploadsAfter int  // days since they began
}

// Expire deletes what lifecycle rules have made due. Apply checks each item against the bucket's
// present rules and the store's time, and skips it unless it still is due.
type Expire struct {
	Items []Expiry
}

// Expiry is one version or upload that a rule has made due.
type Expiry struct {
	Key      string
	Version  VersionID
	Modified time.Time // of that version, since a null version can be replaced
	Upload   string    // instead of a version
}
