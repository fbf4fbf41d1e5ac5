package metadata

import (
	"strings"
	"time"

	"weedd/daemon/s3/api/s3rules"
)

// Scan asks what lifecycle rules make due in one page of a bucket. It reads only under their prefixes.
type Scan struct {
	At    time.Time
	Rules []s3rules.LifecycleRule // for a dry run; none for the bucket's own
	From  ScanCursor
}

// ScanCursor is the last version or upload that a scan has examined. The zero value is the start.
type ScanCursor struct {
	Key    string
	Upload uploadID // 0 for a version; all uploads follow the versions
	Rank   rank     // of an old version; topRank for the latest
	Newer  int      // old versions of the key, up to this one
}

// Scanned is a page of a scan. It examines at most MaxPage versions and uploads, and ends when
// MaxExpiries are due.
type Scanned struct {
	Rules    int
	Examined int
	Due      []DueItem
	Next     *ScanCursor // nil after the last page
}

// DueItem is a version or an upload that is due.
type DueItem struct {
	Expiry Expiry
	Rule   string
	Kind   s3rules.ExpiryKind
	Size   int64
	Locked bool // so it stays
}

// inUploads reports whether the scan has finished the versions, and has examined an upload.
func (c ScanCursor) inUploads() bool { return c.Upload != 0 }

// scanner fills one page.
type scanner struct {
	r      *reader
	bucket *bucket
	groups []s3rules.Group
	at     time.Time
	last   ScanCursor
	page   Scanned
}

// scan returns one page of what is due in a bucket, by the rules of q or else by the bucket's own. A
// scan examines all versions first, and then the open uploads.
func scan(r *reader, b *bucket, q *Scan) (Answer, error) {
	if err := s3rules.CheckLifecycle(q.Rules); err != nil {
		return Answer{}, err
	}
	s := &scanner{r: r, bucket: b, groups: s3rules.GroupByPrefix(q.Rules), at: q.At, last: q.From}
	if len(q.Rules) == 0 {
		s.groups = ruleGroups(r, b.ID)
	}
	for _, g := range s.groups {
		s.page.Rules += len(g.Rules)
	}
	if !s.last.inUploads() {
		s.versions()
	}
	s.uploads()
	if s.isFull() {
		s.page.Next = &s.last
	}
	return Answer{Scanned: &s.page}, nil
}

func (s *scanner) isFull() bool { return s.page.Examined == MaxPage || len(s.page.Due) == MaxExpiries }

// examine adds an item to the page if a rule has made it due.
func (s *scanner) examine(c s3rules.Candidate, item Expiry, locked bool) {
	if due := s3rules.FirstDue(s3rules.IndexOf(s.groups), c); due.IsReached(s.at) {
		s.page.Due = append(s.page.Due, DueItem{Expiry: item, Rule: due.Rule, Kind: c.Kind, Size: c.Size, Locked: locked})
	}
}

// isPast reports whether key comes after all keys that begin with prefix.
func isPast(key, prefix string) bool { return key > prefix && !strings.HasPrefix(key, prefix) }

// versions examines versions until the page is full. It first finishes the old versions of the key at
// which the last page ended, and then walks over the later keys under the prefixes of the rules.
func (s *scanner) versions() {
	if key := s.last.Key; key != "" && s.expiresOld(key) {
		for o := range s.r.olderVersions(s.bucket.ID, key, s.last.Rank) {
			s.oldVersion(key, o)
			if s.isFull() {
				return
			}
		}
	}
	ofVersions := func(r *s3rules.LifecycleRule) bool {
		return r.ExpireDays > 0 || !r.ExpireDate.IsZero() || r.ExpireMarkers || r.OldVersionDays > 0
	}
	for _, prefix := range s3rules.CoveringPrefixes(s.groups, ofVersions) {
		if s.isFull() || isPast(s.last.Key, prefix) {
			continue
		}
		walkVersions(s.r, s.bucket.ID, prefix, func(c *versionCursor) {
			// A key with a zero byte added is the least one after it.
			for c.seek(max(prefix, s.last.Key+"\x00")); c.key() != "" && !s.isFull(); {
				s.key(c)
			}
		})
	}
}

// key examines the versions of the key under c, the latest first, and moves c past them. A delete marker
// that has older versions is not examined, and old versions are skipped unless a rule expires them.
func (s *scanner) key(c *versionCursor) {
	key := c.key()
	latest := c.next()
	s.last = ScanCursor{Key: key, Rank: topRank} // if the page ends here, all old versions are still to come
	s.page.Examined++
	hasOld := c.key() == key
	if !latest.Marker || !hasOld {
		const locked = false
		s.examine(latestCandidate(key, latest), s.expiry(key, latest), locked)
	}
	if hasOld && !s.expiresOld(key) {
		c.skipOld(key)
	}
	for c.key() == key && !s.isFull() {
		s.oldVersion(key, c.next())
	}
}

// expiresOld reports whether an enabled rule expires the old versions of a key.
func (s *scanner) expiresOld(key string) bool {
	for rule := range s3rules.IndexOf(s.groups).Matching(key) {
		if !rule.Disabled && rule.OldVersionDays > 0 {
			return true
		}
	}
	return false
}

// oldVersion examines the next old version of a key, and advances the scan's cursor to it.
func (s *scanner) oldVersion(key string, o *object) {
	s.examine(oldCandidate(key, o, s.last.Newer), s.expiry(key, o), o.Meta.Lock.keeps(s.at))
	s.last = ScanCursor{Key: key, Rank: o.rank(), Newer: s.last.Newer + 1}
	s.page.Examined++
}

func (s *scanner) expiry(key string, o *object) Expiry {
	item := Expiry{Key: key, Modified: o.Modified}
	if s.bucket.Versioning != Unversioned {
		item.Version = o.versionID()
	}
	return item
}

// uploads examines the open uploads under the prefixes of the rules that abort uploads, until the page is full.
func (s *scanner) uploads() {
	if s.isFull() || s.bucket.Usage.Uploads == 0 {
		return
	}
	var after []byte
	if s.last.inUploads() {
		after = successor(uploadKey(s.bucket.ID, s.last.Key, s.last.Upload))
	}
	for _, prefix := range s3rules.CoveringPrefixes(s.groups, func(r *s3rules.LifecycleRule) bool { return r.AbortUploadsAfter > 0 }) {
		lower := uploadPrefix(s.bucket.ID, prefix)
		start := []byte(max(string(lower), string(after))) // it skips what earlier pages have examined
		for row, value := range s.r.between(start, prefixEnd(lower)) {
			s.last = ScanCursor{Key: keyOfUpload(row), Upload: uploadID(lastID(row))}
			item := Expiry{Key: s.last.Key, Upload: s.last.Upload.String()}
			const locked = false
			s.examine(uploadCandidate(s.last.Key, decode[uploadRow](s.r, row, value)), item, locked)
			s.page.Examined++
			if s.isFull() {
				return
			}
		}
	}
}
