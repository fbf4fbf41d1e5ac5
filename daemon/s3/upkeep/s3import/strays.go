package s3import

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// maxStrays bounds the strays for which the source has not been asked yet. A variable for tests.
var maxStrays = 20_000

// maxUndecided bounds those that wait for the end of the listing. The next pass gets to any more.
const maxUndecided = 20_000

// errStrayStays is for a stray in a bucket whose import only adds.
var errStrayStays = s3error.New(s3error.ImportAddsOnly, "The source does not list it.")

type versionRef struct {
	key string
	id  metadata.VersionID
}

func refOf(o *metadata.Object) versionRef { return versionRef{o.Key, o.Version} }

// strays are the versions in weedd that the source has not listed at their place. A listing may be wrong, so one is
// removed only if the source denies having it, or if weedd has it at another place too.
type strays struct {
	*run
	waiting   map[versionRef]metadata.Object
	undecided int             // of them, that settle has left
	unlisted  int             // those that the source has, and has not listed so far
	example   metadata.Object // of them
}

func (s *strays) add(ctx context.Context, o *metadata.Object) error {
	s.waiting[refOf(o)] = *o
	if len(s.waiting) < s.undecided+maxStrays {
		return nil
	}
	const hasEnded = false
	return s.settle(ctx, hasEnded)
}

func (s *strays) waits(ref versionRef) bool {
	_, found := s.waiting[ref]
	return found
}

func (s *strays) forget(o *metadata.Object) { delete(s.waiting, refOf(o)) }

// listedLate takes back a stray that the source has listed after all.
func (s *strays) listedLate(o *metadata.Object) {
	if !s.waits(refOf(o)) && s.unlisted > 0 {
		s.unlisted--
	}
	s.forget(o)
}

// finish settles the last strays, once the listing has reached its end.
func (s *strays) finish(ctx context.Context) error {
	const hasEnded = true
	err := s.settle(ctx, hasEnded)
	if err == nil && s.unlisted > 0 && !s.CountOnly {
		s.note(Unlisted, &s.example, fmt.Sprintf("%d in all", s.unlisted))
	}
	return err
}

// settle removes the strays that are gone, and once the listing has ended those that have moved. Before that it is not
// known which of two copies of a version the source will list, so they go on waiting.
func (s *strays) settle(ctx context.Context, hasEnded bool) error {
	undecided := map[versionRef]metadata.Object{}
	for key, present := range s.removeGone(ctx) {
		copies, err := s.copiesOf(ctx, key, present)
		if err != nil {
			return err
		}
		for _, o := range present {
			switch all := copies[o.SourceID]; {
			case hasEnded && slices.ContainsFunc(all, func(ref versionRef) bool { return !s.waits(ref) }):
				s.start(ctx, &o, func() error { return s.remove(ctx, &o) })
			case !hasEnded && len(all) > 1 && len(undecided) < maxUndecided:
				undecided[refOf(&o)] = o
			default:
				s.unlisted++
				s.example = o
			}
		}
	}
	s.pending.Wait()
	s.waiting, s.undecided = undecided, len(undecided)
	return ctx.Err()
}

// removeGone asks the source for each stray, and removes those that it has lost. It returns those that it has, by key,
// once all work that the pass has started is done.
func (s *strays) removeGone(ctx context.Context) map[string][]metadata.Object {
	var mu sync.Mutex
	present := map[string][]metadata.Object{}
	for _, o := range s.waiting {
		s.start(ctx, &o, func() error {
			switch gone, err := s.isGone(ctx, &o); {
			case err != nil:
				return err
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

// isGone reports whether the source confirms that it has lost a version. It asks by GET, because only a body tells
// a missing version from a missing bucket, or from a proxy that has lost its server.
func (s *strays) isGone(ctx context.Context, o *metadata.Object) (bool, error) {
	if o.Version == metadata.NullVersion {
		o.SourceID = string(o.Version) // it has none if it came before the bucket got versioning
	} else if hasID(o) && o.SourceID == "" { // a restore has brought it back
		return false, errStrayStays
	}
	err := Repeat(ctx, func() error {
		request := s3client.Request{Method: http.MethodGet, Key: o.Key, Query: about(o), Header: http.Header{"Range": {"bytes=0-0"}}}
		_, err := s.Source.client.Do(ctx, request, nil)
		return s.Source.outcome(err)
	})
	switch kind := kindOf(err); {
	case err == nil, isMarker(err), s3client.HasCode(err, "InvalidRange"), kind == CustomerKey, kind == Archived:
		return false, nil
	case o.DeleteMarker && s3client.HasCode(err, "NoSuchKey"): // SeaweedFS says so of markers that it has
		listed, err := s.isListed(ctx, o)
		return !listed, err
	case isMissing(err):
		return true, nil
	}
	return false, err
}

// isListed reports whether a version is in the source's listing of its key. In doubt it reports true.
func (s *strays) isListed(ctx context.Context, o *metadata.Object) (listed bool, _ error) {
	for l := s.Source.list(s.Versioned, o.Key, func(*metadata.Object) { listed = true }); l.hasMore() && l.last.Key <= o.Key; {
		versions, err := l.next(ctx)
		if err != nil {
			return true, err
		}
		for _, v := range versions {
			listed = listed || v.Key == o.Key && v.SourceID == o.SourceID
		}
	}
	return listed, nil
}

// copiesOf returns the copies that weedd has of some versions of one key, by the source's ids. It leaves out the null
// version, which is never at two places.
func (s *strays) copiesOf(ctx context.Context, key string, versions []metadata.Object) (map[string][]versionRef, error) {
	copies := map[string][]versionRef{}
	for _, o := range versions {
		if hasID(&o) {
			copies[o.SourceID] = nil
		}
	}
	aboveAll := &metadata.Object{Key: key, Version: metadata.VersionIDAt(latestPlace, 0)}
	for stored := (storedListing{run: s.run, last: aboveAll, more: len(copies) > 0}); ; stored.page = stored.page[1:] {
		o, err := stored.peek(ctx)
		if o == nil || o.Key != key {
			return copies, err
		}
		if found, isWanted := copies[o.SourceID]; isWanted {
			copies[o.SourceID] = append(found, refOf(o))
		}
	}
}

func (r *run) remove(ctx context.Context, o *metadata.Object) error {
	if r.Bucket.Import.AddsOnly { // the metadata would refuse, but a dry run does not ask it
		return errStrayStays
	}
	return r.change(ctx, Counts{Removed: 1}, func() error { return r.Bucket.Remove(ctx, *o) })
}
