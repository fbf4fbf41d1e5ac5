package metadata

import (
	"cmp"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
)

// MaxExpiries is the most items of one Expire. It bounds the time for which that delays other writes.
const MaxExpiries = 200

// unnamedRule stands in a Remover for the id of a rule that has none.
const unnamedRule = "without an id"

// Expire deletes what lifecycle rules have made due. Apply checks each item against the bucket's
// present rules and the store's time, and skips it unless it still is due.
type Expire struct {
	Items []Expiry

	Progress *ScanProgress // how far the scan has come; nil to note nothing
	Rules    uint64        // the Lifecycle.Changed of the rules that the scan has used
}

// Expiry is one version or upload that a rule has made due.
type Expiry struct {
	Key      string
	Version  VersionID
	Modified time.Time // of that version, since a null version can be replaced
	Upload   string    // instead of a version
}

// Expired is an item of an Expire that was carried out.
type Expired struct {
	Index int // in Expire.Items
	Rule  string
	Kind  s3rules.ExpiryKind
	Size  int64
}

// expire deletes those items of c that a lifecycle rule still makes due, and notes how far the scan has come.
//
// It refuses to work after a recovery until the operator agrees. The recovery may have brought back
// rules that were deleted, and may have lost the locks and tags that protected an object.
func expire(w *writer, b *bucket, c *Expire) (Result, error) {
	switch {
	case len(c.Items) > MaxExpiries:
		return Result{}, s3error.New(s3error.InvalidArgument, "The command expires %d items; the limit is %d.", len(c.Items), MaxExpiries)
	case w.state.isRecovered():
		return Result{}, s3error.New(s3error.InvalidBucketState, "Lifecycle rules pause after a recovery, until weedd s3 check --sweep.")
	case !b.HasLifecycle:
		return Result{}, nil
	}
	var result Result
	for i, item := range c.Items {
		if expired, ok := expireIfDue(w, b, item); ok {
			expired.Index = i
			result.Expired = append(result.Expired, expired)
		}
	}
	noteScanProgress(w, b, c)
	return result, nil
}

// noteScanProgress stores the progress that c brings, so that the next leader can continue the scan.
// It drops the progress of a scan that began under other rules than the bucket has now.
func noteScanProgress(w *writer, b *bucket, c *Expire) {
	key := textKey(lifecycleTable, b.name)
	stored := need[Lifecycle](w.reader, key)
	if c.Progress != nil && stored.Changed == c.Rules {
		stored.Progress = *c.Progress
		put(w, key, stored)
	}
}

// expireIfDue deletes an item if a rule makes it due now, and reports whether it did. The object or
// the rules may have changed since the scan, so it reads both again (rule N13).
func expireIfDue(w *writer, b *bucket, item Expiry) (Expired, bool) {
	c, remove := findExpiry(w, b, item)
	if remove == nil {
		return Expired{}, false
	}
	due := storedDue(w.reader, b, c)
	if !due.IsReached(w.state.Now) {
		return Expired{}, false
	}
	w.remover = Remover{Rule: cmp.Or(due.Rule, unnamedRule)}
	if err := remove(); err != nil { // the version is locked
		return Expired{}, false
	}
	return Expired{Rule: due.Rule, Kind: c.Kind, Size: c.Size}, true
}

// findExpiry looks up again an upload or a version that a lifecycle scan has found due. It returns the facts by
// which the rules judge that item now, and the function that expires it. That function is nil if the item is gone or
// was replaced, or if it is a delete marker that still hides old versions.
func findExpiry(w *writer, b *bucket, item Expiry) (_ s3rules.Candidate, remove func() error) {
	if item.Upload != "" {
		ref := UploadRef{Key: item.Key, ID: item.Upload}
		u, err := findUpload(w.reader, b, ref)
		if err != nil {
			return s3rules.Candidate{}, nil
		}
		return uploadCandidate(item.Key, u.uploadRow), func() error { return abortUpload(w, b, ref) }
	}
	latest := w.latest(b, item.Key)
	o, _ := w.versionWithLatest(b, item.Key, latest, item.Version)
	if o == nil || !o.Modified.Equal(item.Modified) {
		return s3rules.Candidate{}, nil
	}
	removeVersion := func() error { return w.expireVersion(b, item.Key, o.versionID()) }
	switch {
	case o != latest: // an old version, which a rule may keep as one of the newest few
		mostKept := keptVersions(w.reader, b, item.Key) // by any rule, so counting further changes nothing
		newer := countNewer(w.reader, b, item.Key, o.rank(), mostKept)
		return oldCandidate(item.Key, o, newer), removeVersion
	case !o.Marker: // the current object
		return latestCandidate(item.Key, o), func() error { return w.expireCurrent(b, item.Key) }
	}
	lowestRank, limit := rank{}, 1
	hasOldVersions := countNewer(w.reader, b, item.Key, lowestRank, limit) > 0
	if hasOldVersions { // without this delete marker, one of them would be current
		return s3rules.Candidate{}, nil
	}
	return latestCandidate(item.Key, o), removeVersion
}

// keptVersions returns the greatest number of old versions that any rule for the key asks to keep.
func keptVersions(r *reader, b *bucket, key string) (kept int) {
	withStoredRules(r, b, func(rules s3rules.Index) {
		for rule := range rules.Matching(key) {
			kept = max(kept, rule.KeptOldVersions)
		}
	})
	return kept
}

// countNewer counts a key's old versions above a rank, up to a limit. It stops there, so it does not
// cross the tombstones of the versions that have just expired.
func countNewer(r *reader, b *bucket, key string, than rank, limit int) (count int) {
	if limit == 0 {
		return 0
	}
	for o := range r.olderVersions(b.ID, key, topRank) {
		if !than.below(o.rank()) {
			break
		}
		count++
		if count == limit {
			break
		}
	}
	return count
}

func uploadCandidate(key string, u uploadRow) s3rules.Candidate {
	return s3rules.Candidate{Kind: s3rules.UploadExpiry, Key: key, Size: u.Bytes, Since: u.Started}
}

// latestCandidate describes the latest version of a key to the rules. If that is a delete marker, the
// caller must make sure that the key has no older version.
func latestCandidate(key string, o *object) s3rules.Candidate {
	if o.Marker {
		return s3rules.Candidate{Kind: s3rules.MarkerExpiry, Key: key, Since: o.Modified}
	}
	return s3rules.Candidate{Kind: s3rules.CurrentExpiry, Key: key, Size: o.Size, Tags: o.Meta.Tags, Since: o.Modified}
}

func oldCandidate(key string, o *object, newer int) s3rules.Candidate {
	return s3rules.Candidate{Kind: s3rules.OldExpiry, Key: key, Size: o.Size, Tags: o.Meta.Tags, Since: o.Replaced, Newer: newer}
}

// expiryOf returns when a lifecycle rule will expire o. It returns nil if none will, or if o is not a current object.
func expiryOf(r *reader, b *bucket, key string, o *object) *s3rules.Due {
	if o.present() == nil || !o.Replaced.IsZero() {
		return nil
	}
	return storedDue(r, b, latestCandidate(key, o))
}

// announceExpiry adds to the result of a write when its object expires, or its upload is aborted.
func announceExpiry(w *writer, b *bucket, c *Command, result *Result) {
	switch {
	case !b.HasLifecycle:
	case c.CreateUpload != nil:
		result.Aborts = storedDue(w.reader, b, uploadCandidate(c.CreateUpload.Key, uploadRow{Started: w.state.Now}))
	case result.Object != nil:
		o, _ := w.version(b, result.Object.Key, result.Object.Version)
		result.Object.Expires = expiryOf(w.reader, b, result.Object.Key, o)
	}
}
