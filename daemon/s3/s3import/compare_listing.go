package s3import

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// secondPageSize differs from the size of a pass's pages, so that a fault at the end of a page hits other keys.
const secondPageSize = "937"

// listingCheck compares the current objects of both sides. A listing only tells it which keys seem to differ. It looks
// each of these up on both sides, so a listing that drops, reorders or repeats entries raises no false alarm.
type listingCheck struct {
	*comparison
	asking       *errgroup.Group
	lastLookedUp string // the latest key of startLookup
	listed       census // of the source, after the finish
	err          error  // that has ended the check early

	page        []metadata.Object // of weedd's current objects, as far as the source's listing has not reached them
	next        metadata.Page
	hasReadLast bool // there is no next page

	mu              sync.Mutex
	check, writes   Check
	tally           tally
	leftOut, absent int64
	surplus         int64 // keys that only weedd serves, before the finish
	outdated        int64 // plain copies of keys whose current object needs a missing key
}

// checkListing lists the source again, by that of S3's two calls which the passes do not use, so that a fault of one
// call shows. After the finish there is no pass, so it uses both calls, and reports by the one that finds more.
func (c *comparison) checkListing(ctx context.Context) *listingCheck {
	byVersions := c.bucket.Versioning == metadata.Unversioned // the passes list only the objects of such a bucket
	first := c.listBy(ctx, byVersions)
	if c.bucket.Import.IsOpen() {
		return first
	}
	second := c.listBy(ctx, !byVersions)
	listed := census{
		keys:     max(first.listed.keys, second.listed.keys),
		versions: max(first.listed.versions, second.listed.versions),
	}
	first.listed, second.listed = listed, listed
	if IsNotOffered(first.err) || second.isGraverThan(first) {
		return second
	}
	return first
}

func (l *listingCheck) isGraverThan(other *listingCheck) bool {
	return slices.Compare(l.gravity(), other.gravity()) > 0
}

// gravity returns how much the check has found of each kind, the worst first.
func (l *listingCheck) gravity() []int64 {
	var failures int64
	if l.err != nil && !IsNotOffered(l.err) {
		failures = 1
	}
	return []int64{l.writes.Differences, l.check.Differences, failures, l.absent}
}

// results ends and returns the check "second listing", and for a finished bucket also "later writes".
func (l *listingCheck) results() []Check {
	l.check.Detail = l.detail()
	l.check.End(l.err)
	if l.bucket.Import.IsOpen() {
		return []Check{l.check}
	}
	if l.check.Outcome == Held && l.absent > 0 {
		l.check.Outcome = NotRun
		l.check.Detail = "weedd lacks objects of the source, " +
			"and cannot tell whether clients have deleted them; see above"
	}
	if l.writes.Differences > 0 {
		l.writes.Detail = "something has written to the source since the finish; point it at weedd, " +
			"and copy its objects with a client of S3, unless weedd has newer ones; they stay listed here"
	}
	l.writes.End(l.err)
	l.writes.Failed = l.err != nil // even if the source only lacks the call, since no other check notices such writes
	return []Check{l.check, l.writes}
}

// detail says what to do about the differences of the second listing, or, if it has none, what was compared.
func (l *listingCheck) detail() string {
	isImporting := l.bucket.Import.IsOpen()
	switch {
	case l.outdated > 0 && isImporting: // the source has replaced objects by ones that need a missing customer key
		return "repeat the import with the --customer-key that is missing; " +
			"if that is lost, delete these objects at the source, or keep the outdated copies with --finish --as-is"
	case l.surplus > 0 && l.surplus == l.check.Differences: // all are only in weedd
		return "the source no longer has these; " +
			"repeat the import, which removes them unless they are most of the bucket"
	case l.check.Differences > 0 && isImporting:
		return "repeat the import, with any --customer-key that is missing; " +
			"if the same keys are missing then, the source's listing leaves them out, and --keys FILE brings them"
	case l.check.Differences > 0:
		return "no import can change a finished bucket; copy these with a client of S3"
	}
	compared := volume.Count(l.bucket.Usage.Objects, "current object")
	if l.leftOut > 0 {
		compared += fmt.Sprintf(", apart from %d that cannot come", l.leftOut)
	}
	return compared
}

// listBy compares weedd's current objects with one listing of the source: of its versions, or else of its objects.
func (c *comparison) listBy(ctx context.Context, byVersions bool) *listingCheck {
	const (
		afterAllKeys = "\xff"
		noWrites     = "no object was written or deleted at the source since the finish; " +
			"tags, locks, deleted old versions and uploads with an earlier time are not noticed"
	)
	l := &listingCheck{
		comparison: c,
		listed:     census{until: c.countedAt},
		next:       metadata.Page{Limit: metadata.MaxPage},
		tally:      tally{tell: c.tell},
		check:      Check{Name: "second listing", Bucket: c.bucket.Name},
		writes:     Check{Name: "later writes", Bucket: c.bucket.Name, Detail: noWrites},
	}
	l.asking, ctx = errgroup.WithContext(ctx)
	l.asking.SetLimit(l.Parallel)
	err := l.listSource(ctx, byVersions)
	if err == nil {
		_, err = l.advanceTo(ctx, afterAllKeys) // looks up the objects that weedd has after the source's last key
	}
	l.err = cmp.Or(l.asking.Wait(), err)
	return l
}

// listSource reads the listing of the source again, of its versions or of its objects, and compares each page.
func (l *listingCheck) listSource(ctx context.Context, byVersions bool) error {
	query := url.Values{"encoding-type": {"url"}, "max-keys": {secondPageSize}}
	if byVersions {
		query.Set("versions", "")
	} else {
		query.Set("list-type", "2")
	}
	for isFirst := true; query != nil; isFirst = false {
		p, err := l.fetchPage(ctx, query, byVersions)
		if err != nil && isFirst { // returned as it is, since it may mean that the source lacks this call
			return err
		}
		if err == nil {
			err = p.decodeEntries()
		}
		if err != nil {
			return fmt.Errorf("the listing was cut short: %v", err) // not wrapped, since the source does offer it
		}
		if query, err = p.nextQuery(query); err != nil {
			return err
		}
		if err := l.comparePage(ctx, p.Entries, byVersions); err != nil {
			return err
		}
	}
	return nil
}

// fetchPage reads one page. It returns errNotOffered if the source answers a request for versions with objects.
func (l *listingCheck) fetchPage(ctx context.Context, query url.Values, byVersions bool) (page, error) {
	p, err := fetch(ctx, func() (p page, err error) {
		err = l.source.getOnce(ctx, "", query, &p)
		return p, err
	})
	if err == nil && byVersions && p.XMLName.Local == "ListBucketResult" {
		return p, errNotOffered
	}
	return p, err
}

func (l *listingCheck) comparePage(ctx context.Context, entries []entry, byVersions bool) error {
	l.Progress.add(Counts{Versions: int64(len(entries))})
	slices.SortStableFunc(entries, compareKeys)
	for _, e := range entries {
		if !l.bucket.Import.IsOpen() {
			l.listed.add(e.Key, e.LastModified)
		}
		switch {
		case e.isMarker():
		case byVersions && e.isOldVersion():
			l.noteIfWrittenLate(e)
		default:
			if err := l.compareCurrent(ctx, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOldVersion reports whether an entry is surely not current. A null version never counts as old.
func (e entry) isOldVersion() bool { return !e.IsLatest && cmp.Or(e.VersionID, "null") != "null" }

func (l *listingCheck) noteIfWrittenLate(old entry) {
	if !l.isAfterFinish(old.LastModified) {
		return
	}
	how := "an older version was written at the source at " + old.LastModified.Format(time.RFC3339)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.differ(&l.writes, Different, old.Key, how)
}

// compareCurrent starts a lookup for a current object of the source's listing, unless weedd has the same.
func (l *listingCheck) compareCurrent(ctx context.Context, e entry) error {
	stored, err := l.advanceTo(ctx, e.Key)
	if err != nil {
		return err
	}
	listed := &metadata.Object{ETag: unquoted(e.ETag), Size: e.Size, Modified: e.LastModified}
	if !l.source.isSameObject(stored, listed) {
		l.startLookup(ctx, e.Key)
	}
	return nil
}

// advanceTo moves weedd's listing on to key, and returns weedd's object with that key, or nil. The objects before key
// were not in the source's listing, so each gets a lookup, unless a client wrote the object after the finish.
func (l *listingCheck) advanceTo(ctx context.Context, key string) (*metadata.Object, error) {
	for ctx.Err() == nil {
		if err := l.refillPage(ctx); err != nil {
			return nil, err
		}
		if len(l.page) == 0 || l.page[0].Key > key {
			return nil, nil
		}
		o := &l.page[0]
		l.page, l.next.After = l.page[1:], o.Key
		if o.Key == key {
			return o, nil
		}
		if !l.isOfClient(o) {
			l.startLookup(ctx, o.Key)
		}
	}
	return nil, ctx.Err()
}

// refillPage reads the next page of weedd's current objects once l.page is used up. After the last, l.page stays empty.
func (l *listingCheck) refillPage(ctx context.Context) error {
	if len(l.page) > 0 || l.hasReadLast {
		return nil
	}
	answer, err := l.ask(ctx, metadata.Query{ListObjects: &l.next})
	if err != nil {
		return err
	}
	l.page, l.hasReadLast = answer.Objects, !answer.More
	return nil
}

func (c *comparison) ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	q.Bucket = metadata.BucketRef{Name: c.bucket.Name, ID: c.bucket.ID}
	return fetch(ctx, func() (metadata.Answer, error) { return c.Store.Ask(ctx, q) })
}

// isSameObject compares weedd's latest version of a key with the source's current object. Either may be nil.
func (s *Source) isSameObject(stored, current *metadata.Object) bool {
	if stored == nil || stored.DeleteMarker {
		return current == nil
	}
	if current == nil {
		return false
	}
	isSameSecond := stored.Modified.Sub(current.Modified).Abs() < time.Second
	return s.hasETag(stored, current.ETag) && stored.Size == current.Size && isSameSecond
}

// startLookup runs lookUpOnBothSides in the background. It skips a key that the listing has just repeated.
func (l *listingCheck) startLookup(ctx context.Context, key string) {
	if key == l.lastLookedUp {
		return
	}
	l.lastLookedUp = key
	l.asking.Go(func() error {
		if err := l.lookUpOnBothSides(ctx, key); err != nil {
			return fmt.Errorf("cut short at %q: %v", key, err)
		}
		return nil
	})
}

// lookUpOnBothSides asks weedd and the source for the current object of a key, and notes how they differ.
func (l *listingCheck) lookUpOnBothSides(ctx context.Context, key string) error {
	stored, err := l.latestStored(ctx, key)
	if err != nil {
		return err
	}
	current, _, readErr := l.source.current(ctx, http.MethodHead, key)
	if readErr == nil && l.source.isSameObject(stored, current) {
		return nil
	}
	isKept := l.bucket.Import.AddsOnly && stored != nil // no pass may replace it
	isLeftOut := l.mayBeLeftOut(readErr) && (isKept || l.source.cannotCome(ctx, key))
	isOutdated := l.isPlainCopy(stored) && !isKept && kindOf(readErr) == CustomerKey
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case isOutdated:
		l.outdated++
		l.differ(&l.check, Different, key, "weedd serves an outdated copy, "+
			"since the source has replaced it by an object whose --customer-key is missing")
	case isLeftOut:
		l.leftOut++
	case readErr != nil:
		return readErr
	case l.bucket.Import.IsOpen():
		l.judgeUnfinished(key, stored, current)
	default:
		l.judgeFinished(key, stored, current)
	}
	return nil
}

// latestStored returns nil if weedd has no version of the key.
func (c *comparison) latestStored(ctx context.Context, key string) (*metadata.Object, error) {
	answer, err := c.ask(ctx, metadata.Query{FindVersions: &[]metadata.VersionRef{{Key: key}}})
	if err != nil || answer.Objects[0].Key == "" {
		return nil, err
	}
	return &answer.Objects[0], nil
}

// mayBeLeftOut reports whether a key that differs may be one that no pass could bring. readErr is the source's for it.
func (c *comparison) mayBeLeftOut(readErr error) bool {
	if c.bucket.Import.IsOpen() {
		return c.hasLeftOut
	}
	return readErr != nil
}

// isPlainCopy reports whether stored is an object that the import has brought, and that needs no customer key.
func (c *comparison) isPlainCopy(stored *metadata.Object) bool {
	return stored != nil && !stored.DeleteMarker && !stored.NeedsCustomerKey() && !c.isOfClient(stored)
}

// judgeUnfinished notes how a key differs before the finish, while only the import writes to weedd's bucket.
func (l *listingCheck) judgeUnfinished(key string, stored, current *metadata.Object) {
	switch {
	case current == nil:
		l.surplus++
		l.differ(&l.check, Different, key, "the source does not serve it")
	case stored == nil || stored.DeleteMarker:
		l.differ(&l.check, Missing, key, "weedd lacks it")
	default:
		l.differ(&l.check, Different, key, "the source serves another version")
	}
}

// isAfterFinish reports whether the source has written a version after the finish. modified is by the source's clock.
func (l *listingCheck) isAfterFinish(modified time.Time) bool {
	sourceIsAheadBy := time.Until(l.source.client.Now())
	// Nothing was written in the quiet time before the finish. So a limit in its middle allows for inexact clocks.
	limit := l.bucket.Import.Finished.Add(sourceIsAheadBy - quietTime/2)
	return !l.bucket.Import.IsOpen() && modified.After(limit)
}

// judgeFinished notes how a key differs after the finish, when either side may have changed it.
func (l *listingCheck) judgeFinished(key string, stored, current *metadata.Object) {
	switch {
	case current != nil && l.isAfterFinish(current.Modified):
		l.differ(&l.writes, Different, key, "written at the source at "+current.Modified.Format(time.RFC3339))
	case stored == nil: // only a finding, since a client may have deleted it in weedd
		l.absent++
		l.tally.note(Absent, current, "")
	case l.isOfClient(stored): // no difference: a client has changed it in weedd
	case current == nil && l.hasSpared: // no difference: the source may have lost it before the finish
	case current == nil:
		l.differ(&l.writes, Different, key, "deleted or expired at the source")
	default:
		l.differ(&l.check, Different, key, "the source serves another version")
	}
}

// differ notes in c how a key differs, and tells the caller of the import. l.mu must be held.
func (l *listingCheck) differ(c *Check, kind Kind, key, how string) {
	c.Differ("%s/%s: %s", l.bucket.Name, key, how)
	if l.tell != nil {
		l.tell(Finding{Kind: kind, Key: key})
	}
}

// cannotCome reports whether no pass could bring the current object of a key.
func (s *Source) cannotCome(ctx context.Context, key string) bool {
	current, header, err := s.current(ctx, http.MethodGet, key)
	if current == nil {
		return kindOf(err) == CustomerKey || kindOf(err) == Archived || metadata.CheckKey(key) != nil
	}
	// The object is readable, so try whether a pass would accept its size, key, headers and tags. This stores nothing.
	trial, v := &run{Source: s}, &version{Object: *current}
	tags, _ := trial.readTags(ctx, v) // an error can only make the check stricter
	return checkStorable(v) != nil || trial.setMeta(v, header, tags) != nil
}
