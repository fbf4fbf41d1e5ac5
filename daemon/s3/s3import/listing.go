package s3import

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"hash/fnv"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
)

// version is a version or a delete marker that the source has listed, with the id and place that it gets in weedd.
type version struct {
	metadata.Object
	class  string      // of storage
	header http.Header // its headers and user metadata; nil unless the listing has them
	tags   string      // as in x-amz-tagging; known only if header is not nil

	otherHeaders     string // that weedd drops or recodes; known with its Meta
	isEncrypted      bool   // by the source; known with its Meta
	isOpaque         bool   // its ETag only looks like an MD5; known with its Meta
	needsCustomerKey bool   // to be read; known with its Meta
	// isMisplaced says that it is called the latest, but is not the first of its key, as after racing writes at
	// SeaweedFS.
	isMisplaced bool
}

// hasID reports whether a version has an id of its own, so that its bytes never change. The null version has none, nor
// has an object in a bucket without versioning.
func hasID(o *metadata.Object) bool { return o.Version != "" && o.Version != metadata.NullVersion }

// page is a page of ListObjectVersions or of ListObjectsV2.
type page struct {
	XMLName      xml.Name
	IsTruncated  *bool
	EncodingType string
	// Entries has versions and markers in one sequence, since their times do not tell their order. It also has
	// all other elements, until decodeEntries.
	Entries []entry `xml:",any"`

	NextKeyMarker, NextContinuationToken string
	NextVersionIDMarker                  string `xml:"NextVersionIdMarker"`
}

type entry struct {
	XMLName                 xml.Name
	Key, ETag, StorageClass string
	VersionID               string `xml:"VersionId"`
	IsLatest                bool
	Size                    int64
	LastModified            time.Time

	// MinIO adds these for metadata=true. Other servers may send the last two without the lock, so they count only with
	// Internal.
	Internal     *struct{}
	UserTags     string
	UserMetadata struct {
		Items []struct {
			XMLName xml.Name
			Value   string `xml:",chardata"`
		} `xml:",any"`
	}
}

var errBrokenListing = &sourceError{errors.New("the source's listing breaks off, or is not one of S3"), true}

// listing reads the versions of the source page by page.
type listing struct {
	source    *Source
	versioned bool
	query     url.Values // for the next page; nil after the last

	last      metadata.Object // the version that was listed last
	lastPlace time.Time       // of that version
	// restarted has the last version of each key that the source has begun to list anew in the latest page.
	restarted []metadata.Object
	skipping  bool // the entries are of such a key, so they are left out
}

func (s *Source) list(versioned bool, prefix string) *listing {
	query := url.Values{"encoding-type": {"url"}, "prefix": {prefix}, "list-type": {"2"}}
	if versioned {
		query = url.Values{"encoding-type": {"url"}, "prefix": {prefix}, "versions": {""}}
	}
	return &listing{source: s, versioned: versioned, query: query}
}

func (l *listing) hasMore() bool { return l.query != nil }

// mayHaveMoreOf reports whether a further page may have versions of a key, because the listing has not passed that key.
func (l *listing) mayHaveMoreOf(key string) bool { return l.hasMore() && l.last.Key <= key }

// next reads the next page, and returns its versions. l.restarted then has the keys that the page has listed anew.
func (l *listing) next(ctx context.Context) (versions []*version, err error) {
	l.restarted = nil
	p, err := fetch(ctx, func() (*page, error) { return l.read(ctx) })
	if err != nil {
		return nil, err
	}
	if err := p.decodeEntries(); err != nil {
		return nil, err
	}
	for _, e := range arrange(slices.Clone(p.Entries), l.last.Key) {
		isFirstOfPage := len(versions) == 0
		if l.repeatsKey(e, isFirstOfPage) {
			if !l.skipping { // the first entry of the repetition
				l.restarted = append(l.restarted, l.last)
			}
			l.skipping = true
			continue
		}
		l.skipping = false
		overlapsLastPage := e.Key == l.last.Key && e.VersionID == l.last.SourceID
		if !overlapsLastPage {
			versions = append(versions, l.takeEntry(e))
		}
	}
	l.query, err = p.nextQuery(l.query)
	return versions, err
}

// repeatsKey reports whether an entry belongs to a second listing of the last key. If the last version of a page is
// deleted before the next page is read, MinIO lists that key again from its latest version.
func (l *listing) repeatsKey(e entry, isFirstOfPage bool) bool {
	isRestart := isFirstOfPage && e.isSurelyLatest()
	return e.Key == l.last.Key && (l.skipping || isRestart || !l.versioned) // without versions, a key has one entry
}

// isSurelyLatest reports whether the entry is its key's current version. The flag of a null version is not believed,
// since SeaweedFS calls each null version the latest.
func (e entry) isSurelyLatest() bool { return e.IsLatest && e.VersionID != "null" }

// read makes one attempt at the next page. It first adds MinIO's metadata=true, and asks without that if
// it fails: a server may refuse the parameter, and MinIO answers with broken XML if user metadata has an odd name.
func (l *listing) read(ctx context.Context) (*page, error) {
	withMetadata := maps.Clone(l.query)
	withMetadata.Set("metadata", "true")
	p := new(page)
	err := l.source.getOnce(ctx, "", withMetadata, p)
	if err != nil {
		p = new(page)
		err = l.source.getOnce(ctx, "", l.query, p)
	}
	isOtherKind := l.versioned && p.XMLName.Local == "ListBucketResult" // a server that ignores ?versions
	if err == nil && (p.IsTruncated == nil || isOtherKind) {
		err = errBrokenListing
	}
	return p, err
}

func (p *page) decode(key string) (string, error) {
	if p.EncodingType != "url" {
		return key, nil
	}
	key, err := url.QueryUnescape(key)
	if err != nil {
		return "", errBrokenListing
	}
	return key, nil
}

// decodeEntries keeps only the versions and markers, and decodes their keys.
func (p *page) decodeEntries() (err error) {
	p.Entries = slices.DeleteFunc(p.Entries, func(e entry) bool {
		return e.XMLName.Local != "Version" && e.XMLName.Local != "Contents" && !e.isMarker()
	})
	for i := 0; i < len(p.Entries) && err == nil; i++ {
		p.Entries[i].Key, err = p.decode(p.Entries[i].Key)
	}
	return err
}

// keyMarker returns the key at which the next page begins. Some servers encode the keys of a page but not its marker,
// and decoding such a marker would skip keys.
func (p *page) keyMarker() string {
	decoded, err := p.decode(p.NextKeyMarker)
	if err != nil || p.endsWithKey(p.NextKeyMarker) { // it cannot be decoded, or is a decoded key already
		return p.NextKeyMarker
	}
	return decoded
}

func (p *page) endsWithKey(key string) bool {
	return len(p.Entries) > 0 && key == slices.MaxFunc(p.Entries, compareKeys).Key
}

// nextQuery returns the query for the page after p, or nil after the last. The entries must be decoded.
func (p *page) nextQuery(query url.Values) (url.Values, error) {
	if p.IsTruncated != nil && !*p.IsTruncated {
		return nil, nil
	}
	next, marker := maps.Clone(query), p.keyMarker()
	position := map[string]string{ // a listing of versions uses the first two, and one of objects the third
		"key-marker":         marker,
		"version-id-marker":  p.NextVersionIDMarker,
		"continuation-token": p.NextContinuationToken,
	}
	for name, value := range position {
		next.Del(name)
		if value != "" {
			next.Set(name, value)
		}
	}
	lacksPosition := marker == "" && p.NextContinuationToken == ""
	if lacksPosition || next.Encode() == query.Encode() { // the same page would come again
		return nil, errBrokenListing
	}
	return next, nil
}

// takeEntry returns the version of the next entry, and remembers it as the last, on which the next place depends.
func (l *listing) takeEntry(e entry) *version {
	v := e.asVersion()
	if v.Key == l.last.Key { // a key's versions come newest first, so the one before has replaced this one
		v.Replaced = l.last.Modified
		v.isMisplaced = e.isSurelyLatest()
	}
	place := l.placeOf(v)
	if l.versioned {
		v.SourceID = cmp.Or(e.VersionID, string(metadata.NullVersion))
		v.Version, v.Place = idAt(place, v.SourceID)
	}
	l.last, l.lastPlace = v.Object, place
	return v
}

// asVersion returns what the entry says by itself, without an id or a place.
func (e entry) asVersion() *version {
	v := &version{class: e.StorageClass, tags: e.UserTags}
	v.Key, v.Modified = e.Key, e.LastModified.UTC()
	v.DeleteMarker = e.isMarker()
	if !v.DeleteMarker {
		v.Size, v.ETag = e.Size, unquoted(e.ETag)
	}
	if e.Internal != nil { // only MinIO sends this element, and only its listing has all headers
		v.header = http.Header{}
		for _, item := range e.UserMetadata.Items {
			v.header.Add(item.XMLName.Local, item.Value)
		}
	}
	return v
}

// placeOf returns the place of the next version: the time by which weedd sorts it among the versions of its key.
// That is the version's own time, unless this would break the order of the listing. Then it is a microsecond below the
// place of the version before. The place goes into the id, so each pass gives an unchanged history the same ids.
func (l *listing) placeOf(v *version) time.Time {
	place := v.Modified.Truncate(time.Microsecond)
	if place.Before(earliestPlace) {
		place = earliestPlace
	}
	if v.Key == l.last.Key && !place.Before(l.lastPlace) { // it would break the order
		return l.lastPlace.Add(-time.Microsecond)
	}
	return place
}

var (
	earliestPlace = time.Unix(3600, 0)                            // leaves room below versions that have no real time
	latestPlace   = time.Date(10_000, 1, 2, 0, 0, 0, 0, time.UTC) // after each time that a listing can spell
)

// idAt returns the id that a version of the source gets in weedd, made of its place and a hash of the source's id.
// The id of a null version is fixed, so its place is returned apart. nullPlace is "" for all other versions.
func idAt(place time.Time, sourceID string) (id, nullPlace metadata.VersionID) {
	if sourceID == string(metadata.NullVersion) {
		// weedd gives this place also to an object that came before the bucket got versioning.
		return metadata.NullVersion, metadata.VersionIDAt(place, 0)
	}
	serial := fnv.New64a()
	serial.Write([]byte(sourceID))
	return metadata.VersionIDAt(place, serial.Sum64()), ""
}
