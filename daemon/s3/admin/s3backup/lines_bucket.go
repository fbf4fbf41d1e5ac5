package s3backup

import (
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

type bucketLine struct {
	Name    string            `json:"name"`
	ID      metadata.BucketID `json:"id"`
	Owner   string            `json:"owner,omitempty"`
	Grants  map[string]right  `json:"grants,omitempty"`
	Created time.Time         `json:"created"`
	Region  text              `json:"region,omitempty"`
	ACL     rights.ACL        `json:"acl,omitempty"`
	CORS    []corsRule        `json:"cors,omitempty"`
	Tags    []pair            `json:"tags,omitempty"`
	Objects int64             `json:"objects"`
	Bytes   int64             `json:"bytes"`
	Uploads int64             `json:"uploads,omitempty"`

	OldVersions   int64               `json:"old_versions,omitempty"`
	DeleteMarkers int64               `json:"delete_markers,omitempty"`
	Versioning    metadata.Versioning `json:"versioning,omitempty"`
	Lock          *bucketLock         `json:"object_lock,omitempty"`
	Quota         quota               `json:"quota,omitzero"`
	PublicAccess  *publicAccessBlock  `json:"public_access_block,omitempty"`
	Ownership     rights.Ownership    `json:"ownership,omitempty"`
	Policy        text                `json:"policy,omitempty"`
	Lifecycle     []lifecycleRule     `json:"lifecycle,omitempty"`
	Website       website             `json:"website,omitzero"`
	Encryption    bucketEncryption    `json:"encryption,omitzero"`
	Notifications []notificationRule  `json:"notifications,omitempty"`
	Replica       replica             `json:"replica,omitzero"`
	ImportingFrom text                `json:"importing_from,omitempty"`

	LikeMinIO        bool `json:"like_minio,omitempty"`
	NamedOriginsOnly bool `json:"named_origins_only,omitempty"`

	ExpectEverySeconds int64  `json:"expect_every_seconds,omitempty"`
	ExpectPrefix       string `json:"expect_prefix,omitempty"`

	NoTrash bool `json:"no_trash,omitempty"`
}

func encodeImport(m metadata.ImportMark) text {
	if !m.IsOpen() {
		return ""
	}
	return text(m.Source)
}

// decodeImport returns a mark that permits no deletion, since the import may have been finished after the backup (rule N12).
func decodeImport(source text) metadata.ImportMark {
	return metadata.ImportMark{Source: string(source), AddsOnly: source != ""}
}

func encodeBucket(b *metadata.Bucket) bucketLine {
	return bucketLine{
		Name: b.Name, ID: b.ID, Owner: b.Owner, Grants: convertGrants[right](b.Grants), Created: b.Created, Region: text(b.Region), ACL: b.ACL,
		CORS: convert(b.CORS, encodeCORSRule), Tags: encodePairs(b.Tags), Objects: b.Usage.Objects, Bytes: b.Usage.Bytes, Uploads: b.Usage.Uploads,
		OldVersions: b.Usage.OldVersions, DeleteMarkers: b.Usage.DeleteMarkers, Versioning: b.Versioning, Lock: (*bucketLock)(b.Lock), Quota: quota(b.Quota),
		PublicAccess: (*publicAccessBlock)(b.PublicAccess), Ownership: b.Ownership, Policy: text(b.Policy), Lifecycle: convert(b.Lifecycle, encodeLifecycleRule),
		Website: website(b.Website), Encryption: bucketEncryption(b.Encryption), Replica: replica(b.Replica),
		Notifications: convert(b.Notifications, encodeNotificationRule), ImportingFrom: encodeImport(b.Import),
		LikeMinIO: b.LikeMinIO, NamedOriginsOnly: b.NamedOriginsOnly,
		ExpectEverySeconds: b.Expect.Seconds(), ExpectPrefix: b.Expect.Prefix, NoTrash: b.NoTrash,
	}
}

func (d *MetadataDecoder) beginBucket(b *bucketLine) (*metadata.Item, error) {
	d.bucket, d.skipping = b.Name, false
	return &metadata.Item{Bucket: &metadata.Bucket{
		Name: b.Name, ID: b.ID, Owner: b.Owner, Grants: convertGrants[rights.Right](b.Grants), Created: b.Created, Region: string(b.Region), ACL: b.ACL,
		CORS: convert(b.CORS, decodeCORSRule), Tags: decodePairs(b.Tags),
		Usage:      metadata.Usage{Objects: b.Objects, Bytes: b.Bytes, Uploads: b.Uploads, OldVersions: b.OldVersions, DeleteMarkers: b.DeleteMarkers},
		Versioning: b.Versioning, Lock: (*metadata.BucketLock)(b.Lock), Quota: metadata.Quota(b.Quota),
		PublicAccess: (*rights.PublicAccessBlock)(b.PublicAccess), Ownership: b.Ownership, Policy: string(b.Policy), Lifecycle: convert(b.Lifecycle, decodeLifecycleRule),
		Website: metadata.Website(b.Website), Encryption: metadata.BucketEncryption(b.Encryption), Replica: metadata.ReplicaRole(b.Replica),
		Notifications: convert(b.Notifications, decodeNotificationRule), Import: decodeImport(b.ImportingFrom),
		LikeMinIO: b.LikeMinIO, NamedOriginsOnly: b.NamedOriginsOnly, NoTrash: b.NoTrash,
		Expect: metadata.Expectation{Every: time.Duration(b.ExpectEverySeconds) * time.Second, Prefix: b.ExpectPrefix},
	}}, nil
}

type replica struct {
	Key      string    `json:"key"`
	Source   string    `json:"source,omitempty"`
	Promoted time.Time `json:"promoted,omitzero"`
}

type bucketEncryption struct {
	Algorithm string `json:"algorithm,omitempty"`
	BucketKey bool   `json:"bucket_key,omitempty"`
	Blocked   string `json:"blocked,omitempty"`
}

type website struct {
	Index string `json:"index"`
	Error string `json:"error,omitempty"`
}

type bucketLock struct {
	Mode  metadata.LockMode `json:"mode,omitempty"`
	Days  int               `json:"days,omitempty"`
	Years int               `json:"years,omitempty"`
}

type quota struct {
	Bytes   int64 `json:"bytes,omitempty"`
	Objects int64 `json:"objects,omitempty"`
}

type publicAccessBlock struct {
	BlockPublicACLs       bool `json:"block_public_acls,omitempty"`
	IgnorePublicACLs      bool `json:"ignore_public_acls,omitempty"`
	BlockPublicPolicy     bool `json:"block_public_policy,omitempty"`
	RestrictPublicBuckets bool `json:"restrict_public_buckets,omitempty"`
}

type lifecycleRule struct {
	ID                text      `json:"id"`
	Disabled          bool      `json:"disabled,omitempty"`
	Prefix            text      `json:"prefix,omitempty"`
	Tags              []pair    `json:"tags,omitempty"`
	LargerThan        *int64    `json:"larger_than,omitempty"`
	SmallerThan       *int64    `json:"smaller_than,omitempty"`
	WithoutFilter     bool      `json:"without_filter,omitempty"`
	ExpireDays        int       `json:"expire_days,omitempty"`
	ExpireDate        time.Time `json:"expire_date,omitzero"`
	ExpireMarkers     bool      `json:"expire_markers,omitempty"`
	OldVersionDays    int       `json:"old_version_days,omitempty"`
	KeptOldVersions   int       `json:"kept_old_versions,omitempty"`
	AbortUploadsAfter int       `json:"abort_uploads_days,omitempty"`
	Spelling          spelling  `json:"spelling,omitzero"`
}

type spelling struct {
	EmptyFilter    bool `json:"empty_filter,omitempty"`
	EmptyPrefix    bool `json:"empty_prefix,omitempty"`
	NeedlessAnd    bool `json:"needless_and,omitempty"`
	KeepsMarkers   bool `json:"keeps_markers,omitempty"`
	MinimumByClass bool `json:"minimum_by_class,omitempty"`
}

type corsRule struct {
	ID            text   `json:"id,omitempty"`
	Origins       []text `json:"origins,omitempty"`
	Methods       []text `json:"methods,omitempty"`
	Headers       []text `json:"headers,omitempty"`
	ExposeHeaders []text `json:"expose_headers,omitempty"`
	MaxAgeSeconds *int   `json:"max_age_seconds,omitempty"`
}

type notificationRule struct {
	ID      text   `json:"id,omitempty"`
	Target  string `json:"target"`
	Events  []text `json:"events"`
	Prefix  text   `json:"prefix,omitempty"`
	Suffix  text   `json:"suffix,omitempty"`
	Element text   `json:"element,omitempty"`
	ARN     text   `json:"arn,omitempty"`
	Filter  []pair `json:"filter,omitempty"`
}

func encodeCORSRule(r s3rules.CORSRule) corsRule {
	texts := convertTexts[text, string]
	return corsRule{text(r.ID), texts(r.Origins), texts(r.Methods), texts(r.Headers), texts(r.ExposeHeaders), r.MaxAgeSeconds}
}

func decodeCORSRule(r corsRule) s3rules.CORSRule {
	strings := convertTexts[string, text]
	return s3rules.CORSRule{
		ID: string(r.ID), Origins: strings(r.Origins), Methods: strings(r.Methods), Headers: strings(r.Headers),
		ExposeHeaders: strings(r.ExposeHeaders), MaxAgeSeconds: r.MaxAgeSeconds,
	}
}

func encodeLifecycleRule(r s3rules.LifecycleRule) lifecycleRule {
	return lifecycleRule{
		ID: text(r.ID), Disabled: r.Disabled, Prefix: text(r.Prefix), Tags: encodePairs(r.Tags), LargerThan: r.LargerThan, SmallerThan: r.SmallerThan,
		WithoutFilter: r.WithoutFilter, ExpireDays: r.ExpireDays, ExpireDate: r.ExpireDate, ExpireMarkers: r.ExpireMarkers,
		OldVersionDays: r.OldVersionDays, KeptOldVersions: r.KeptOldVersions, AbortUploadsAfter: r.AbortUploadsAfter, Spelling: spelling(r.Spelling),
	}
}

func decodeLifecycleRule(r lifecycleRule) s3rules.LifecycleRule {
	return s3rules.LifecycleRule{
		ID: string(r.ID), Disabled: r.Disabled, Prefix: string(r.Prefix), Tags: decodePairs(r.Tags), LargerThan: r.LargerThan, SmallerThan: r.SmallerThan,
		WithoutFilter: r.WithoutFilter, ExpireDays: r.ExpireDays, ExpireDate: r.ExpireDate, ExpireMarkers: r.ExpireMarkers,
		OldVersionDays: r.OldVersionDays, KeptOldVersions: r.KeptOldVersions, AbortUploadsAfter: r.AbortUploadsAfter, Spelling: s3rules.RuleSpelling(r.Spelling),
	}
}

func encodeNotificationRule(r metadata.NotificationRule) notificationRule {
	return notificationRule{text(r.ID), r.Target, convertTexts[text](r.Events), text(r.Prefix), text(r.Suffix), text(r.Element), text(r.ARN), encodePairs(r.Filter)}
}

func decodeNotificationRule(r notificationRule) metadata.NotificationRule {
	return metadata.NotificationRule{
		ID: string(r.ID), Target: r.Target, Events: convertTexts[string](r.Events), Prefix: string(r.Prefix), Suffix: string(r.Suffix),
		Element: string(r.Element), ARN: string(r.ARN), Filter: decodePairs(r.Filter),
	}
}
