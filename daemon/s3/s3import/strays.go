package s3import

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// maxStrays bounds the strays for which the source has not been asked yet. A variable for tests.
var maxStrays = 20_000

// maxUndecided bounds the strays that wait for the end of the listing. Any more stay until the next pass.
const maxUndecided = 20_000

// errStrayStays is for a stray in a bucket whose import only adds.
var errStrayStays = s3error.New(s3error.ImportAddsOnly, "The source does not list it.")

type versionRef struct {
	key string
	id  metadata.VersionID
}

func refOf(o *metadata.Object) versionRef { return versionRef{o.Key, o.Version} }

// strays are the versions in weedd that the source has not listed at their place. A listing may be wrong, so one is
// removed only if the source denies having it, lists a delete marker with its id, or if weedd has it at another
// place too.
type strays struct {
	*run
	waiting   map[versionRef]metadata.Object
	undecided int             // how many of those the last settle has left waiting
	unlisted  int             // how many strays the source has, although it has not listed them so far
	example   metadata.Object // of those

	replacedBy map[versionRef]*version // the delete markers that take the ids of waiting strays

	areKept      bool        // removing them would be a mass removal, so all stay
	hasMadeTrial bool        // a second pass that only counts has set listed
	listed       listingSize // of the source's whole listing, once that is known
}

// add lets a stray wait for a decision. To bound the memory, it settles the waiting ones after each maxStrays.
func (s *strays) add(ctx context.Context, o *metadata.Object) error {
	s.waiting[refOf(o)] = *o
	if len(s.waiting) < s.undecided+maxStrays {
		return nil
	}
	const hasEnded = false
	return s.settle(ctx, hasEnded)
}

// addReplaced adds a stray that is removed by bringing a delete marker.
func (s *strays) addReplaced(ctx context.Context, o *metadata.Object, marker *version) error {
	s.replacedBy[refOf(o)] = marker
	return s.add(ctx, o)
}

// isSettled reports whether a stored version needs no decision: it is no stray, or settle has counted it as unlisted.
func (s *strays) isSettled(ref versionRef) bool {
	_, waits := s.waiting[ref]
	return !waits
}

func (s *strays) forget(o *metadata.Object) {
	delete(s.waiting, refOf(o))
	delete(s.replacedBy, refOf(o))
}

// listedLate takes back a stray that the source has listed after all, out of order. If settle has decided about it
// already, it may have counted it as one that the listing leaves out, and that is undone.
func (s *strays) listedLate(o *metadata.Object) {
	wasCounted := s.isSettled(refOf(o)) && !s.named[o.Key] // settle counts no key that the operator has named
	if wasCounted && s.unlisted > 0 {
		s.unlisted--
	}
	s.forget(o)
}

// finish settles the last strays, once the source's listing has ended. It notes one finding for all strays that the
// source has but has not listed, unless the pass only counts.
func (s *strays) finish(ctx context.Context) error {
	const hasEnded = true
	err := s.settle(ctx, hasEnded)
	if err == nil && s.unlisted > 0 && !s.CountOnly {
		const noDetail = ""
		s.noteMany(Unlisted, int64(s.unlisted), &s.example, noDetail)
	}
	return err
}

// settle decides about the waiting strays. If removing them would be a mass removal, all stay. Otherwise it removes
// those that the source has lost, and leaves the others to settlePresent. hasEnded says that the listing has ended.
func (s *strays) settle(ctx context.Context, hasEnded bool) error {
	if len(s.waiting) > 0 && s.BeforeRemoval != nil {
		if err := s.BeforeRemoval(); err != nil {
			return err
		}
	}
	if err := s.decideOnKeeping(ctx, hasEnded); err != nil {
		return err
	}
	if s.areKept {
		s.keep() // this empties s.waiting, so nothing is removed below
	}
	present := s.removeGone(ctx)
	undecided, err := s.settlePresent(ctx, present, hasEnded)
	if err != nil {
		return err
	}
	s.pending.Wait()
	s.waiting, s.undecided = undecided, len(undecided)
	clear(s.replacedBy)
	return ctx.Err()
}

// settlePresent decides about the strays that the source has but has not listed, by key. Such a stray may have moved in
// its key's history, so that weedd has imported it twice. Only the whole listing shows which copy is right. So until
// its end, a stray with a second copy is undecided; afterwards it is removed if another copy stays.
func (s *strays) settlePresent(
	ctx context.Context, present map[string][]metadata.Object, hasEnded bool,
) (undecided map[versionRef]metadata.Object, _ error) {
	undecided = map[versionRef]metadata.Object{}
	for key, versions := range present {
		copiesByID, err := s.copiesOf(ctx, key, versions)
		if err != nil {
			return nil, err
		}
		for _, o := range versions {
			copies := copiesByID[o.SourceID] // o itself still waits, so only another copy can be settled
			hasMoved := hasEnded && slices.ContainsFunc(copies, s.isSettled)
			mayHaveMoved := !hasEnded && len(copies) > 1
			switch {
			case hasMoved:
				s.start(ctx, &o, func() error { return s.remove(ctx, &o) })
			case mayHaveMoved && len(undecided) < maxUndecided:
				undecided[refOf(&o)] = o
			case !s.named[key]:
				s.unlisted++
				s.example = o
			}
		}
	}
	return undecided, nil
}

// removeGone removes the waiting strays that the source has lost, or has replaced by a delete marker. It waits for all
// work of the pass, and returns the strays that the source still has, by key.
func (s *strays) removeGone(ctx context.Context) map[string][]metadata.Object {
	var mu sync.Mutex
	present := map[string][]metadata.Object{}
	for ref, o := range s.waiting {
		if marker := s.replacedBy[ref]; marker != nil {
			s.start(ctx, &o, func() error { return s.bring(ctx, marker, &o) })
			continue
		}
		s.start(ctx, &o, func() error {
			switch gone, err := s.isGone(ctx, &o); {
			case err != nil:
				return err
			case gone && s.wasUndeletable(&o):
				s.note(Failed, &o, "the source has lost it despite its retention in the mode COMPLIANCE; "+
					"weedd keeps its copy")
				return nil
			case gone:
				return s.remove(ctx, &o)
			}
			mu.Lock()
			defer mu.Unlock()
			present[o.Key] = append(present[o.Key], o)
			return nil
		})
	}
	s.pending.Wait()
	return present
}

// wasUndeletable reports whether no client of the source can have deleted a version.
func (s *strays) wasUndeletable(o *metadata.Object) bool {
	retention := o.Meta.Lock.Retention
	return retention.Mode == metadata.Compliance && retention.Until.After(s.Source.client.Now())
}

// isGone reports whether the source confirms that it has lost a version. It asks by GET, because only a body tells
// a missing version from a missing bucket, or from a proxy that has lost its server.
func (s *strays) isGone(ctx context.Context, o *metadata.Object) (bool, error) {
	if o.Version == metadata.NullVersion {
		o.SourceID = string(o.Version) // the stored one has no id if it came before the bucket got versioning
	} else if hasID(o) && o.SourceID == "" {
		// It was restored from a backup, which lacks the source's id, so the source cannot be asked.
		return false, errStrayStays
	}
	err := Repeat(ctx, func() error {
		firstByte := http.Header{"Range": {"bytes=0-0"}}
		request := s3client.Request{Method: http.MethodGet, Key: o.Key, Query: versionQuery(o), Header: firstByte}
		_, err := s.Source.client.Do(ctx, request, nil)
		return s.Source.outcome(err)
	})
	switch kind := kindOf(err); {
	// These errors show that the version exists: as a marker, empty, encrypted with a client's key, or archived.
	case err == nil, isMarker(err), s3client.HasCode(err, "InvalidRange"), kind == CustomerKey, kind == Archived:
		return false, nil
	case o.DeleteMarker && s3client.HasCode(err, "NoSuchKey"): // SeaweedFS says so also of markers that it has
		listed, err := s.mayBeListed(ctx, o)
		return !listed, err
	case isMissing(err):
		return true, nil
	}
	return false, err
}

// mayBeListed reports whether the source's listing of o's key has the version o. In doubt it reports true.
func (s *strays) mayBeListed(ctx context.Context, o *metadata.Object) (listed bool, _ error) {
	isWanted := func(v *version) bool { return v.Key == o.Key && v.SourceID == o.SourceID }
	ofKey := s.Source.list(s.Versioned, o.Key)
	for ofKey.mayHaveMoreOf(o.Key) {
		versions, err := ofKey.next(ctx)
		if err != nil {
			return true, err
		}
		// If the source has begun to list a key a second time, the listing skips the rest of that key's versions.
		if len(ofKey.restarted) > 0 || slices.ContainsFunc(versions, isWanted) {
			listed = true
		}
	}
	return listed, nil
}

// copiesOf finds all copies that weedd has of some versions of one key, and returns them by the source's id. It leaves
// out the null version, which is never at two places.
func (s *strays) copiesOf(
	ctx context.Context, key string, versions []metadata.Object,
) (map[string][]versionRef, error) {
	isWanted := map[string]bool{} // by the source's id
	for _, o := range versions {
		if hasID(&o) {
			isWanted[o.SourceID] = true
		}
	}
	copies := map[string][]versionRef{}
	if len(isWanted) == 0 {
		return copies, nil
	}
	// weedd lists the newest version of a key first. So a listing after the latest possible time begins with the key.
	startOfKey := &metadata.Object{Key: key, Version: metadata.VersionIDAt(latestPlace, 0)}
	stored := storedListing{run: s.run, last: startOfKey, more: true}
	for {
		o, err := stored.peek(ctx)
		if o == nil || o.Key != key { // o is nil at the end of the listing, and with an error
			return copies, err
		}
		stored.skip()
		if isWanted[o.SourceID] {
			copies[o.SourceID] = append(copies[o.SourceID], refOf(o))
		}
	}
}

func (r *run) remove(ctx context.Context, o *metadata.Object) error {
	if r.Bucket.Import.AddsOnly { // the metadata would refuse, but a dry run does not ask it
		return errStrayStays
	}
	return r.change(ctx, Counts{Removed: 1, RemovedBytes: o.Size}, func() error { return r.Bucket.Remove(ctx, *o) })
}
