package s3admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
	"weedd/daemon/s3/upkeep/declaration"
	"weedd/daemon/s3/upkeep/lifecycle"
	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/web"
)

// The paths of the routes for buckets.
const (
	BucketsPath   = "/cluster/s3/buckets"
	ReplicaPath   = "/cluster/s3/replica"
	LifecyclePath = "/cluster/s3/lifecycle"
	RewindPath    = "/cluster/s3/rewind"
)

func (s server) bucketRoutes() []web.Route {
	return []web.Route{
		{Method: http.MethodGet, Path: BucketsPath, Handle: withoutBody(s.listBuckets)},
		{Method: http.MethodPost, Path: BucketsPath, Handle: withBody(s.changeBucket)},
		{Method: http.MethodPost, Path: ReplicaPath, Handle: withBody(s.changeReplica)},
		{Method: http.MethodPost, Path: LifecyclePath, Handle: withBody(s.dryRun)},
		{Method: http.MethodPost, Path: RewindPath, Handle: s.rewind},
	}
}

// Bucket is a bucket as admins see it.
type Bucket struct {
	Name    string           `json:"name"`
	Owner   string           `json:"owner,omitempty"`
	Rights  map[string]Right `json:"rights,omitempty"` // of other keys, by name
	ACL     string           `json:"acl"`
	Created time.Time        `json:"created"`
	Objects int64            `json:"objects"`
	Uploads int64            `json:"uploads"`
	Bytes   int64            `json:"bytes"`

	OldVersions   int64  `json:"old_versions"`
	DeleteMarkers int64  `json:"delete_markers"`
	QuotaBytes    int64  `json:"quota_bytes"`   // 0 for none
	QuotaObjects  int64  `json:"quota_objects"` // likewise
	Versioning    string `json:"versioning"`    // off, enabled or suspended
	ObjectLock    bool   `json:"object_lock"`
	PublicBy      string `json:"public_by,omitempty"` // policy or acl
	LikeMinIO     bool   `json:"like_minio,omitempty"`
	NoTrash       bool   `json:"no_trash,omitempty"`

	Replica Replica                `json:"replica,omitzero"`
	CORS    []declaration.CORSRule `json:"cors,omitempty"` // only in a ChangedBucket

	Import cluster.S3Import `json:"import,omitzero"` // until it is finished

	Expected cluster.S3Expected `json:"expected,omitzero"`
}

// BucketList is the response to a GET of BucketsPath.
type BucketList struct {
	Buckets []Bucket `json:"buckets"`
}

// BucketChange is the body of a POST to BucketsPath. What is nil stays as it is. Adding a bucket
// that exists is refused unless it is as asked for, or lacks only its quota, its versioning, its CORS rules,
// its expectation of uploads, or the end of its trash.
type BucketChange struct {
	Action Action  `json:"action"`
	Name   string  `json:"name"`
	Owner  *string `json:"owner,omitempty"`
	ACL    *string `json:"acl,omitempty"`

	QuotaBytes   *int64 `json:"quota_bytes,omitempty"` // 0 for none
	QuotaObjects *int64 `json:"quota_objects,omitempty"`

	Versioning *bool                  `json:"versioning,omitempty"` // false suspends it, if it is enabled
	CORS       []declaration.CORSRule `json:"cors,omitzero"`        // empty for none

	LikeMinIO *bool `json:"like_minio,omitempty"`
	NoTrash   *bool `json:"no_trash,omitempty"`

	ExpectEverySeconds *int64  `json:"expect_every_seconds,omitempty"` // 0 expects no upload, and removes the prefix
	ExpectPrefix       *string `json:"expect_prefix,omitempty"`
}

// expectation returns e as c asks for it.
func (c BucketChange) expectation(e metadata.Expectation) metadata.Expectation {
	if c.ExpectEverySeconds != nil {
		seconds := min(max(*c.ExpectEverySeconds, -1), math.MaxInt32) // invalid ones stay so, and do not overflow
		e.Every = time.Duration(seconds) * time.Second
	}
	if e.Every == 0 {
		e.Prefix = ""
	}
	e.Prefix = *cmp.Or(c.ExpectPrefix, &e.Prefix)
	return e
}

// apply returns b as c asks for it.
func (c BucketChange) apply(b metadata.Bucket) (_ metadata.Bucket, err error) {
	b.Owner = *cmp.Or(c.Owner, &b.Owner)
	b.Quota = metadata.Quota{Bytes: *cmp.Or(c.QuotaBytes, &b.Quota.Bytes), Objects: *cmp.Or(c.QuotaObjects, &b.Quota.Objects)}
	if c.Versioning != nil && *c.Versioning {
		b.Versioning = metadata.VersioningEnabled
	} else if c.Versioning != nil && b.Versioning == metadata.VersioningEnabled {
		b.Versioning = metadata.VersioningSuspended
	}
	if c.CORS != nil {
		if b.CORS, err = declaration.CheckCORS(c.CORS); err != nil {
			return b, fmt.Errorf("%w: %v", volume.ErrBadRequest, err)
		}
	}
	if c.ACL != nil {
		b.ACL, err = parseACL(*c.ACL)
	}
	b.LikeMinIO = *cmp.Or(c.LikeMinIO, &b.LikeMinIO)
	if b.LikeMinIO && c.ACL != nil && b.ACL.IsPublic() {
		return b, fmt.Errorf("%w: an ACL allows nothing in a bucket like MinIO; give it a policy instead", volume.ErrBadRequest)
	}
	b.NoTrash = *cmp.Or(c.NoTrash, &b.NoTrash)
	b.Expect = c.expectation(b.Expect)
	return b, cmp.Or(err, metadata.CheckQuota(b.Quota), b.Expect.Check())
}

// ChangedBucket is the response to a BucketChange.
type ChangedBucket struct {
	Bucket  Bucket `json:"bucket"`
	Changed bool   `json:"changed"`
	Existed bool   `json:"existed,omitempty"` // the action Add has found the bucket
}

func (s server) bucketOf(b metadata.Bucket) Bucket {
	out := Bucket{
		Name: b.Name, Owner: b.Owner, Rights: map[string]Right{}, ACL: cmp.Or(string(b.ACL), private), Created: b.Created.UTC(),
		Objects: b.Usage.Objects, Uploads: b.Usage.Uploads, Bytes: b.Usage.Bytes, OldVersions: b.Usage.OldVersions, DeleteMarkers: b.Usage.DeleteMarkers,
		QuotaBytes: b.Quota.Bytes, QuotaObjects: b.Quota.Objects, Versioning: cmp.Or(strings.ToLower(string(b.Versioning)), "off"), ObjectLock: b.Lock != nil,
		PublicBy: b.PublicBy(), Replica: Replica(b.Replica), Import: b.UnfinishedImport(), LikeMinIO: b.LikeMinIO,
		Expected: b.Expected(), NoTrash: b.NoTrash,
	}
	out.Expected.Overdue = out.Expected.IsOverdueAt(s.Now())
	for key, right := range b.Grants {
		out.Rights[key] = rightTexts[right]
	}
	for _, rule := range b.CORS {
		out.CORS = append(out.CORS, declaration.CORSRule(rule))
	}
	return out
}

func (s server) listBuckets(ctx context.Context) (BucketList, error) {
	list := BucketList{Buckets: []Bucket{}}
	all, err := s.allBuckets(ctx)
	for _, b := range all {
		list.Buckets = append(list.Buckets, s.bucketOf(b))
	}
	return list, err
}

func (s admin) allBuckets(ctx context.Context) (all []metadata.Bucket, _ error) {
	for page := (metadata.Page{Limit: metadata.MaxPage}); ; {
		a, err := s.ask(ctx, metadata.Query{ListBuckets: &page})
		for _, b := range a.Buckets {
			all = append(all, b)
			page.After = b.Name
		}
		if err != nil || !a.More {
			return all, err
		}
	}
}

func (s admin) bucket(ctx context.Context, name string) (metadata.Bucket, error) {
	a, err := s.ask(ctx, metadata.Query{Bucket: metadata.BucketRef{Name: name}, GetBucket: new(policy.GetBucketACL)})
	if err != nil {
		return metadata.Bucket{}, err
	}
	return *a.Bucket, nil
}

// changeBucket adds, changes or removes a bucket. It sends only the commands that are still needed, so
// a repeated addition or change does nothing.
func (s server) changeBucket(ctx context.Context, c BucketChange) (out ChangedBucket, err error) {
	if c.Action != Add && c.Action != Set && c.Action != Remove {
		return out, unknownAction(c.Action)
	}
	old, err := s.bucket(ctx, c.Name)
	isNew := c.Action == Add && s3error.CodeOf(err) == s3error.NoSuchBucket
	if err != nil && !isNew {
		return out, err
	}
	if c.Action == Remove {
		remove := metadata.Command{Bucket: metadata.BucketRef{Name: c.Name, ID: old.ID}, DeleteBucket: &struct{}{}}
		return ChangedBucket{Bucket: s.bucketOf(old), Changed: true}, s.do(ctx, remove)
	}
	commands, err := planBucket(c, old, isNew)
	if err != nil {
		return out, err
	}
	if marks := c.LikeMinIO != nil && *c.LikeMinIO; marks && !isNew && !old.LikeMinIO {
		if err := CheckMarking(ctx, s.store, c.Name); err != nil {
			return out, err
		}
	}
	for _, command := range commands {
		command.Bucket = metadata.BucketRef{Name: c.Name, ID: old.ID}
		if err := s.do(ctx, command); err != nil {
			return out, err
		}
	}
	next, err := s.bucket(ctx, c.Name)
	return ChangedBucket{Bucket: s.bucketOf(next), Changed: len(commands) > 0, Existed: c.Action == Add && !isNew}, err
}

// CheckMarking returns an error if the mark "like MinIO" would put an object out of reach, or end a denial.
func CheckMarking(ctx context.Context, store metadata.Store, bucket string) error {
	_, err := admin{store}.ask(ctx, metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, CheckMarking: &struct{}{}})
	if errors.Is(err, volume.ErrBadRequest) { // a master cannot decode the query
		return s3error.New(s3error.InvalidRequest, "A bucket can be like MinIO once all masters have 0.6.0 or later.")
	}
	return err
}

// planBucket returns the commands that make the bucket old as c asks for, or none if it is so already. A new bucket
// gets its quota and most other settings by a second command. The action Add refuses to change an existing bucket.
func planBucket(c BucketChange, old metadata.Bucket, isNew bool) (commands []metadata.Command, err error) {
	next, err := c.apply(old)
	if err != nil {
		return nil, err
	}
	update := metadata.UpdateBucket{Quota: changed(old.Quota, next.Quota), Versioning: changed(old.Versioning, next.Versioning)} // changed returns nil for equal values
	if !s3rules.EqualCORS(old.CORS, next.CORS) {
		update.CORS = &next.CORS
	}
	update.Expect, update.NoTrash = changed(old.Expect, next.Expect), changed(old.NoTrash, next.NoTrash)
	if isNew {
		commands = append(commands, metadata.Command{CreateBucket: &metadata.CreateBucket{Owner: next.Owner, ACL: next.ACL, LikeMinIO: next.LikeMinIO}})
	} else {
		update.Owner, update.ACL = changed(old.Owner, next.Owner), changed(old.ACL, next.ACL)
		update.LikeMinIO = changed(old.LikeMinIO, next.LikeMinIO)
	}
	// Add may still set a first quota, since an earlier attempt may have ended right after creating the bucket.
	replacesQuota := update.Quota != nil && old.Quota != metadata.Quota{}
	replacesOthers := update.Versioning != nil && old.Versioning != metadata.Unversioned || update.CORS != nil && len(old.CORS) > 0
	replacesOthers = replacesOthers || update.Expect != nil && old.Expect.Every != 0 || update.NoTrash != nil && old.NoTrash
	if c.Action == Add && (update.Owner != nil || update.ACL != nil || update.LikeMinIO != nil || replacesQuota || replacesOthers) {
		return nil, s3error.New(s3error.BucketAlreadyExists, "bucket %s exists, with other settings; weedd s3 bucket set changes it", c.Name)
	}
	if update != (metadata.UpdateBucket{}) {
		commands = append(commands, metadata.Command{UpdateBucket: &update})
	}
	return commands, nil
}

// changed returns next, or nil if it equals old.
func changed[T comparable](old, next T) *T {
	if old == next {
		return nil
	}
	return &next
}

// DryRun asks for one step of a dry run of lifecycle rules.
type DryRun struct {
	Bucket string    `json:"bucket"`
	Rules  string    `json:"rules,omitempty"` // XML or JSON, instead of the bucket's rules
	At     time.Time `json:"at,omitzero"`     // zero for now
	From   []byte    `json:"from,omitempty"`  // the Next of the step before
}

// DryRunStep is the answer to a DryRun.
type DryRunStep struct {
	lifecycle.Preview
	Next []byte `json:"next,omitempty"` // empty after the last step
}

// dryRun says what lifecycle rules would delete.
func (s server) dryRun(ctx context.Context, run DryRun) (step DryRunStep, err error) {
	scan := metadata.Scan{At: cmp.Or(run.At, s.Now()).UTC()}
	if len(run.From) > 0 && positional.Decode(run.From, &scan.From) != nil {
		return step, fmt.Errorf("%w: from is not the next of an earlier step", volume.ErrBadRequest)
	}
	if run.Rules != "" {
		if scan.Rules, err = lifecycle.ParseFile([]byte(run.Rules)); err != nil {
			return step, err
		}
	}
	var next *metadata.ScanCursor
	step.Preview, next, err = lifecycle.PreviewStep(ctx, s.Metadata, metadata.BucketRef{Name: run.Bucket}, scan)
	if next != nil {
		step.Next = positional.Append(nil, next)
	}
	return step, err
}

// rewind carries out one step of a rewind.
func (s server) rewind(w http.ResponseWriter, r *http.Request) error {
	explain := func(err error) *s3error.Error { return s3error.New(s3error.InternalError, "%v", err) } // an admin may see every cause
	return withBody(func(ctx context.Context, ask objects.Rewind) (objects.RewindStep, error) {
		defer progress.Watch(ctx, time.Now)() // a large object takes minutes, and each call for it has a limit of its own
		asAdmin := &s3request.Request{HTTP: r, Bucket: ask.Bucket, Caller: metadata.Caller{Admin: true}, Explain: explain, Now: s.Now}
		isFirst := ask.After == "" // it asks before the step, which may take the lost objects from the trash
		lacksData := isFirst && s.MayTrashLackData != nil && s.MayTrashLackData(ctx)
		step, err := objects.New(s.Metadata, s.Blobs(), objects.Resizer{}).RewindStep(asAdmin, ask)
		if step.Trash != nil {
			step.Trash.LacksData = lacksData
		}
		return step, err
	})(w, r)
}
