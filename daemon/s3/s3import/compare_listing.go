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

// checkListing compares weedd's current objects with a second listing of the source. S3 has two calls for that: one
// lists versions, the other objects. Before the finish it takes the call that the passes do not use, so that a fault of
// one call shows. After the finish there is no pass, so it lists by both calls.
func (c *comparison) checkListing(ctx context.Context) *listingCheck {
	byVersions := c.bucket.Versioning == metadata.Unversioned // the passes list only the objects of such a bucket
	first := c.listBy(ctx, byVersions)
	if c.bucket.Import.IsOpen() {
		return first
	}
	return graverOf(first, c.listBy(ctx, !byVersions))
}

// graverOf takes the checks by the two calls for listing, and returns the one with the worse result, or the second if
// the source lacks the first call. It gives the result the larger counts of keys and versions of the two.
func graverOf(first, second *listingCheck) *listingCheck {
	graver := first
	if IsNotOffered(first.err) || second.isGraverThan(first) {
		graver = second
	}
	graver.listed = census{
		keys:     max(first.listed.keys, second.listed.keys),
		versions: max(first.listed.versions, second.listed.versions),
	}
	return graver
}

func (l *listingCheck) isGraverThan(other *listingCheck) bool {
	return slices.Compare(l.gravity(), other.gravity()) > 0
}

// gravity returns the numbers by which two checks are ranked, the worst kind first: writes to the source after the
// finish, other differences, a failure of the check, and objects that a finished bucket lacks.
func (l *listingCheck) gravity() []int64 {
	var failures int64
	if l.err != nil && !IsNotOffered(l.err) {
		failures = 1
	}
	return []int64{l.writes.Differences, l.check.Differences, failures, l.absent}
}

// results ends the check "second listing", and returns it. For a finished bucket it adds the check "later writes",
// which says whether something has written to the source since the finish.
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

// detail returns the text for the check "second listing": what to do about its differences, or, if it has none, what
// was compared.
func (l *listingCheck) detail() string {
	isImporting := l.bucket.Import.IsOpen()
	areAllOnlyInWeedd := l.surplus > 0 && l.surplus == l.check.Differences
	switch {
	case l.outdated > 0 && isImporting: // the source has replaced objects by ones that need a missing customer key
		return "repeat the import with the --customer-key that is missing; " +
			"if that is lost, delete these objects at the source, or keep the outdated copies with --finish --as-is"
	case areAllOnlyInWeedd:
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
		if err != nil {
			return cutShort(err)
		}
		if err := p.decodeEntries(); err != nil {
			return cutShort(err)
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

// cutShort returns the error for a listing that has begun, and then failed. It does not wrap the cause, or IsNotOffered
// might excuse it.
func cutShort(cause error) error { return fmt.Errorf("the listing was cut short: %v", cause) }

// fetchPage reads one page. It returns errNotOffered if the source answers a request for versions with objects.
func (l *listingCheck) fetchPage(ctx context.Context, query url.Values, byVersions bool) (page, error) {
	p, err := fetch(ctx, func() (p page, err error) {
		err = l.source.getOnce(ctx, "", query, &p)
		return p, err
	})
	if err != nil {
		return p, err
	}
	if byVersions && p.listsObjects() {
		return p, errNotOffered
	}
	return p, nil
}

// comparePage counts the entries of one page of the source, and compares them in the order of their keys.
func (l *listingCheck) comparePage(ctx context.Context, entries []entry, byVersions bool) error {
	l.Progress.add(Counts{Versions: int64(len(entries))})
	slices.SortStableFunc(entries, compareKeys)
	for _, e := range entries {
		if !l.bucket.Import.IsOpen() {
			l.listed.add(e.Key, e.LastModified)
		}
		if err := l.compareEntry(ctx, e, byVersions); err != nil {
			return err
		}
	}
	return nil
}

// compareEntry takes one entry of the source's listing. It compares a current object with weedd's. Of an old version it
// only checks that it was not written after the finish. It skips a delete marker.
func (l *listingCheck) compareEntry(ctx context.Context, e entry, byVersions bool) error {
	if e.isMarker() {
		return nil
	}
	if byVersions && e.isOldVersion() {
		l.noteIfWrittenLate(e)
		return nil
	}
	return l.compareCurrent(ctx, e)
}

// isOldVersion reports whether an entry is surely not current. An entry without an id of its own never counts as old,
// whatever its flag says.
func (e entry) isOldVersion() bool {
	isNull := e.VersionID == "" || e.VersionID == "null"
	return !e.IsLatest && !isNull
}

// noteIfWrittenLate adds an old version to the check "later writes" if the source got it after the finish.
func (l *listingCheck) noteIfWrittenLate(old entry) {
	if !l.isAfterFinish(old.LastModified) {
		return
	}
	how := "an older version was written at the source at " + old.LastModified.Format(time.RFC3339)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.differ(&l.writes, Different, old.Key, how)
}

// compareCurrent compares a current object of the source's listing with weedd's. If they seem to differ, it has the key
// looked up on both sides.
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

// advanceTo goes through weedd's current objects up to a key, and returns the object with that key, or nil. The source
// has not listed the objects that it passes on the way. So it has each of them looked up on both sides, unless a client
// has written it after the finish.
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

// startLookup runs lookUpOnBothSides in the background, for a key in which the listings differ. It does nothing if the
// call before had the same key.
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

// lookUpOnBothSides asks weedd and the source for the current object of a key, and notes how they differ. A key whose
// object no pass could bring is only counted, unless weedd serves an outdated copy in its place.
func (l *listingCheck) lookUpOnBothSides(ctx context.Context, key string) error {
	stored, err := l.latestStored(ctx, key)
	if err != nil {
		return err
	}
	current, _, readErr := l.source.current(ctx, http.MethodHead, key)
	if readErr == nil && l.source.isSameObject(stored, current) {
		return nil
	}
	isLeftOut := l.isLeftOut(ctx, key, stored, readErr) // it may ask the source, so it comes before the lock
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.isOutdatedCopy(stored, readErr):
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

// isLeftOut reports whether a key differs because no pass could bring its current object. stored is weedd's latest
// version of the key, or nil. readErr is the source's error for the key, or nil.
func (c *comparison) isLeftOut(ctx context.Context, key string, stored *metadata.Object, readErr error) bool {
	if !c.mayBeLeftOut(readErr) {
		return false
	}
	return c.isKept(stored) || c.source.cannotCome(ctx, key)
}

// mayBeLeftOut reports whether anything suggests that a key cannot come. Before the finish, that is the report of the
// last pass. After the finish, it is readErr, the source's error for that key.
func (c *comparison) mayBeLeftOut(readErr error) bool {
	if c.bucket.Import.IsOpen() {
		return c.hasLeftOut
	}
	return readErr != nil
}

// isKept reports whether weedd has a version that no pass may replace, because the import only adds.
func (c *comparison) isKept(stored *metadata.Object) bool {
	return c.bucket.Import.AddsOnly && stored != nil
}

// isOutdatedCopy reports whether weedd serves a plain copy of an object that now needs a missing customer key at the
// source. readErr is the source's error for that object.
func (c *comparison) isOutdatedCopy(stored *metadata.Object, readErr error) bool {
	isReplaceableCopy := c.isPlainCopy(stored) && !c.isKept(stored)
	return isReplaceableCopy && kindOf(readErr) == CustomerKey
}

// isPlainCopy reports whether stored is an object that the import has brought, and that needs no customer key.
func (c *comparison) isPlainCopy(stored *metadata.Object) bool {
	if stored == nil || stored.DeleteMarker {
		return false
	}
	return !stored.NeedsCustomerKey() && !c.isOfClient(stored)
}

// judgeUnfinished notes how a key differs before the finish, while only the import writes to weedd's bucket. stored is
// weedd's latest version, and current is the source's object. One of them may be nil.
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
	if l.bucket.Import.IsOpen() {
		return false
	}
	// Nothing was written in the quiet time before the finish. So a limit in its middle allows for inexact clocks.
	const margin = quietTime / 2
	sourceIsAheadBy := time.Until(l.source.client.Now())
	limit := l.bucket.Import.Finished.Add(sourceIsAheadBy - margin)
	return modified.After(limit)
}

// judgeFinished notes how a key differs after the finish, when either side may have changed it. stored is weedd's
// latest version, and current is the source's object. One of them may be nil.
func (l *listingCheck) judgeFinished(key string, stored, current *metadata.Object) {
	switch {
	case current != nil && l.isAfterFinish(current.Modified):
		l.differ(&l.writes, Different, key, "written at the source at "+current.Modified.Format(time.RFC3339))
	case stored == nil: // only a finding, since a client may have deleted it in weedd
		l.absent++
		l.tally.note(Absent, current, "")
	case l.isOfClient(stored):
		// No difference: a client has changed it in weedd.
	case current == nil && l.hasSpared:
		// No difference: the import has kept versions that the source had lost, and this may be one.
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

// cannotCome reports whether no pass could bring the current object of a key: it needs a missing customer key, is in an
// archive, or is beyond a limit of weedd.
func (s *Source) cannotCome(ctx context.Context, key string) bool {
	current, header, err := s.current(ctx, http.MethodGet, key)
	if current == nil {
		isUnreadable := kindOf(err) == CustomerKey || kindOf(err) == Archived
		return isUnreadable || metadata.CheckKey(key) != nil
	}
	// The object is readable, so try whether a pass would accept its size, key, headers and tags. This stores nothing.
	trial := &run{Source: s}
	v := &version{Object: *current}
	tags, _ := trial.readTags(ctx, v) // an error can only make the check stricter
	return checkStorable(v) != nil || trial.setMeta(v, header, tags) != nil
}
