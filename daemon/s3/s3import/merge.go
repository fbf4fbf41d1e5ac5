package s3import

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"weedd/daemon/s3/metadata"
)

// merge walks through the listings of both sides together, and starts the work for each version. Only its own
// goroutine uses it.
type merge struct {
	*run
	stored storedListing
	strays strays

	furthest         metadata.Object // the listed version that comes last in weedd's order
	nullOfKey        string          // the key of the last null version that was listed
	hasCheckedRights bool
}

func newMerge(r *run) *merge {
	return &merge{
		run:    r,
		stored: storedListing{run: r, more: r.Bucket != nil},
		strays: strays{run: r, waiting: map[versionRef]metadata.Object{}, replacedBy: map[versionRef]*version{}},
	}
}

// compareOrder compares two versions in the order of weedd's listing: by key, the newest first. The id of a version
// tells its place among those of its key. Only a null version, whose id is fixed, has a Place instead.
func compareOrder(a, b *metadata.Object) int {
	placeOfA, placeOfB := cmp.Or(a.Place, a.Version), cmp.Or(b.Place, b.Version)
	return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(placeOfB, placeOfA))
}

// walk starts the work for each version of the source, and then settles the strays: the versions that only weedd has.
func (m *merge) walk(ctx context.Context) error {
	if err := m.takeListed(ctx); err != nil {
		return err
	}
	if err := m.takeNamed(ctx); err != nil {
		return err
	}
	isSourceEmpty := m.furthest.Key == ""
	if isSourceEmpty { // all of weedd's versions would go, but the source may only have lost its bucket
		firstStored, err := m.stored.peek(ctx)
		if firstStored == nil { // both sides are empty, or the listing has failed
			return err
		}
		if whyNotBelieved := m.CheckDrained(); whyNotBelieved != nil {
			m.spareAll(firstStored, whyNotBelieved)
			return nil
		}
	}
	if _, err := m.advanceStored(ctx, nil); err != nil { // the rest of weedd's listing are strays
		return err
	}
	return m.strays.finish(ctx)
}

func (m *merge) takeListed(ctx context.Context) error {
	for listed := m.Source.list(m.Versioned, ""); listed.hasMore(); {
		began := time.Now()
		versions, err := listed.next(ctx)
		m.timing.listing += time.Since(began)
		for _, o := range listed.restarted {
			m.note(Changed, &o, "the source listed its key twice")
		}
		if err != nil {
			return fmt.Errorf("list the source: %w", err)
		}
		for _, v := range versions {
			delete(m.named, v.Key) // takeNamed is only for those keys of --keys that the listing leaves out
			if err := cmp.Or(ctx.Err(), m.take(ctx, v)); err != nil {
				return err
			}
		}
	}
	return nil
}

// spareAll notes that all of weedd's versions stay, because the source's empty listing is not believed.
func (m *merge) spareAll(first *metadata.Object, whyNotBelieved error) {
	m.note(SourceEmpty, first, whyNotBelieved.Error())
	u := m.Bucket.Usage
	m.count(Counts{Spared: u.Objects + u.OldVersions, SparedBytes: u.Bytes})
}

// take counts a version that the source has listed, finds weedd's copy of it, and starts the work that brings it.
func (m *merge) take(ctx context.Context, v *version) error {
	if v.DeleteMarker {
		m.count(Counts{Markers: 1})
	} else {
		m.count(Counts{Versions: 1, Bytes: v.Size})
	}
	if err := checkStorable(v); err != nil {
		m.note(Unstorable, &v.Object, err.Error())
		return nil
	}
	if v.isMisplaced {
		m.note(OtherLatest, &v.Object, "")
	}
	if !m.hasCheckedRights && !v.DeleteMarker {
		m.hasCheckedRights = true
		if err := m.checkRights(ctx, v); err != nil {
			return err
		}
	}
	stored, err := m.claimStored(ctx, v)
	if err != nil {
		return err
	}
	if v.DeleteMarker {
		return m.takeMarker(ctx, v, stored)
	}
	m.startBringing(ctx, v, stored)
	return nil
}

// takeMarker starts the work for a listed delete marker. With suspended versioning, a marker destroys the null version.
// That is a removal, so such a marker waits with the strays.
func (m *merge) takeMarker(ctx context.Context, marker *version, stored *metadata.Object) (err error) {
	if marker.Version == metadata.NullVersion {
		m.nullMarkers++ // for the guard against mass removals, since each may have destroyed a version
	}
	if m.mayHaveMoved(marker, stored) {
		if stored, err = m.find(ctx, &marker.Object); err != nil {
			return err
		}
	}
	switch {
	case stored != nil && !stored.DeleteMarker:
		return m.strays.addReplaced(ctx, stored, marker)
	case stored == nil || !m.Source.isSame(stored, &marker.Object):
		m.start(ctx, &marker.Object, func() error { return m.bring(ctx, marker, stored) })
	}
	return nil
}

// claimStored moves weedd's listing on to v, and returns weedd's copy of v, or nil. That copy then is no stray.
func (m *merge) claimStored(ctx context.Context, v *version) (*metadata.Object, error) {
	isOutOfOrder := compareOrder(&v.Object, &m.furthest) <= 0 // as SeaweedFS lists a/b before a-b
	if isOutOfOrder {
		stored, err := m.find(ctx, &v.Object)
		if stored != nil {
			m.strays.listedLate(stored)
		}
		return stored, err
	}
	m.furthest = v.Object
	stored, err := m.advanceStored(ctx, &v.Object)
	if v.Version == metadata.NullVersion {
		// v replaces weedd's null version of the key, even if that is at another place. So that one is no stray.
		m.strays.forget(&v.Object) // in case weedd's listing has passed it
		m.nullOfKey = v.Key        // in case it is still to come
	}
	return stored, err
}

// mayHaveMoved reports whether weedd may have v although its listing had nothing at v's place. Only a null version can
// be elsewhere, since its id does not fix its place. stored is what the listing had at that place, or nil.
func (m *merge) mayHaveMoved(v *version, stored *metadata.Object) bool {
	hasStoredAny := m.stored.last != nil
	return stored == nil && v.Version == metadata.NullVersion && hasStoredAny
}

func (m *merge) startBringing(ctx context.Context, v *version, stored *metadata.Object) {
	mayHaveMoved := m.mayHaveMoved(v, stored)
	m.start(ctx, &v.Object, func() (err error) {
		if mayHaveMoved {
			if stored, err = m.find(ctx, &v.Object); err != nil {
				return err
			}
		}
		return m.bring(ctx, v, stored)
	})
}

func checkStorable(v *version) error {
	if v.Size > metadata.MaxObjectSize {
		return fmt.Errorf("it has %d bytes; the limit is %d", v.Size, int64(metadata.MaxObjectSize))
	}
	return metadata.CheckKey(v.Key)
}

// advanceStored goes through weedd's listing up to the place of o, or for nil to its end. It returns the version at
// that place, if there is one. It adds those before it to the strays.
func (m *merge) advanceStored(ctx context.Context, o *metadata.Object) (*metadata.Object, error) {
	for {
		next, err := m.stored.peek(ctx)
		if next == nil {
			return nil, err
		}
		if o != nil && compareOrder(next, o) > 0 {
			return nil, nil
		}
		m.stored.skip()
		if o != nil && compareOrder(next, o) == 0 {
			return next, nil
		}
		isReplacedByListed := next.Version == metadata.NullVersion && next.Key == m.nullOfKey
		if isReplacedByListed {
			continue
		}
		if err := m.strays.add(ctx, next); err != nil {
			return nil, err
		}
	}
}

// find returns weedd's version with the key and the id of o, or nil.
func (r *run) find(ctx context.Context, o *metadata.Object) (*metadata.Object, error) {
	if r.Bucket == nil {
		return nil, nil
	}
	wanted := []metadata.VersionRef{{Key: o.Key, Version: o.Version}}
	query := metadata.Query{Bucket: metadata.BucketRef{Name: r.Bucket.Name}, FindVersions: &wanted}
	answer, err := fetch(ctx, func() (metadata.Answer, error) { return r.Store.Ask(ctx, query) })
	if err != nil || answer.Objects[0].Key == "" {
		return nil, err
	}
	return new(r.asInRealPass(answer.Objects[0])), nil
}

// asInRealPass gives a stored object the id and place of a null version if the source has versioning and the object
// has no id. Turning on versioning in weedd does the same, but a pass that only counts leaves weedd's bucket as it is.
func (r *run) asInRealPass(o metadata.Object) metadata.Object {
	if r.Versioned && o.Version == "" {
		o.Version, o.Place = idAt(o.Modified, string(metadata.NullVersion))
	}
	return o
}

// storedListing reads the versions of weedd page by page. A pass writes only at places that this listing has left
// behind, so the listing never returns what the pass has written.
type storedListing struct {
	*run
	page []metadata.Object // what is left of it
	last *metadata.Object  // the next page follows it
	more bool
}

// peek returns the next version, and stays before it. It returns nil at the end of the listing, and with an error.
func (l *storedListing) peek(ctx context.Context) (*metadata.Object, error) {
	for len(l.page) == 0 && l.more {
		began := time.Now()
		err := Repeat(ctx, func() (err error) {
			l.page, l.more, err = l.Bucket.List(ctx, l.last)
			return err
		})
		l.timing.listing += time.Since(began)
		if err != nil {
			return nil, err
		}
		if len(l.page) > 0 {
			l.last = new(l.page[len(l.page)-1]) // a copy, which the loop below leaves as it is stored
		}
		for i, o := range l.page {
			l.page[i] = l.asInRealPass(o)
		}
	}
	if len(l.page) == 0 {
		return nil, nil
	}
	return &l.page[0], nil
}

// skip passes the version that peek has returned.
func (l *storedListing) skip() { l.page = l.page[1:] }
