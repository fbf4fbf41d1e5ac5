package metadata

import (
	"iter"
	"strings"
)

// versionCursor walks over the current objects and the table of versions together: by key, the
// newest first.
type versionCursor struct {
	r                 *reader
	bucket            BucketID
	objects, versions Cursor

	// The keys under the two cursors; "" at the end.
	objectKey, versionKey string
}

// walkVersions calls walk with a cursor over the keys that begin with prefix.
func walkVersions(r *reader, bucket BucketID, prefix string, walk func(*versionCursor)) {
	objects, versions := objectKey(bucket, prefix), escapedKey(versionTable, bucket, prefix)
	r.cursor(objects, prefixEnd(objects), func(o Cursor) {
		r.cursor(versions, prefixEnd(versions), func(v Cursor) {
			walk(&versionCursor{r: r, bucket: bucket, objects: o, versions: v})
		})
	})
}

// seek moves to the latest version of the first key at or after key.
func (c *versionCursor) seek(key string) {
	c.readObjectKey(c.objects.Seek(objectKey(c.bucket, key)))
	c.readVersionKey(c.versions.Seek(escapedKey(versionTable, c.bucket, key)))
}

// skip moves past all keys that begin with prefix; the key under c must be one of them. Of the two
// cursors, one that is past them already does not seek, so it crosses no tombstones twice.
func (c *versionCursor) skip(prefix string) {
	if strings.HasPrefix(c.objectKey, prefix) {
		c.readObjectKey(c.objects.Seek(prefixEnd(objectKey(c.bucket, prefix))))
	}
	if strings.HasPrefix(c.versionKey, prefix) {
		c.readVersionKey(c.versions.Seek(prefixEnd(escapedKey(versionTable, c.bucket, prefix))))
	}
}

// skipOld moves past the old versions of a key, once c has passed its latest. The cursor of the
// objects stays, so it passes no tombstones twice.
func (c *versionCursor) skipOld(key string) {
	c.readVersionKey(c.versions.Seek(escapedKey(versionTable, c.bucket, key+"\x00")))
}

func (c *versionCursor) readObjectKey(found bool) {
	c.objectKey = ""
	if found && c.r.valid(c.objects) {
		c.objectKey = string(afterID(c.objects.Key()))
	}
}

func (c *versionCursor) readVersionKey(found bool) {
	c.versionKey = ""
	if found && c.r.valid(c.versions) {
		c.versionKey = keyOfVersion(c.versions.Key())
	}
}

// atObject reports whether the next version comes from the table of objects. A key's current object
// precedes its old versions.
func (c *versionCursor) atObject() bool {
	return c.objectKey != "" && (c.versionKey == "" || c.objectKey <= c.versionKey)
}

// key returns the object key of the next version, or "" at the end and after a failed read.
func (c *versionCursor) key() string {
	switch {
	case c.r.err != nil:
		return ""
	case c.atObject():
		return c.objectKey
	}
	return c.versionKey
}

// next returns the version under c, and moves on. The latest versions and the old ones are in two tables, which c
// merges.
func (c *versionCursor) next() *object {
	if c.atObject() {
		o := c.r.decodeObject(c.objects.Key(), c.objects.Value())
		c.readObjectKey(c.objects.Next())
		return o
	}
	o := c.r.decodeObject(c.versions.Key(), c.versions.Value())
	c.readVersionKey(c.versions.Next())
	return o
}

// allVersions yields the versions and delete markers of a bucket by key, the newest first.
func allVersions(r *reader, bucket BucketID) iter.Seq2[string, *object] {
	return func(yield func(string, *object) bool) {
		walkVersions(r, bucket, "", func(c *versionCursor) {
			for c.seek(""); c.key() != ""; {
				if key := c.key(); !yield(key, c.next()) {
					return
				}
			}
		})
	}
}

// listVersions returns a page of a bucket's versions and delete markers. It first lists what is left of
// the key at which the last page ended, and then the later keys, which it groups by the page's delimiter.
func listVersions(r *reader, b *bucket, q *ListVersions) (a Answer, err error) {
	p, limit := q.Page, min(q.Page.Limit, MaxPage)
	rest, err := versionsAfter(r, b, p.After, q.AfterVersion)
	if err != nil || limit <= 0 {
		return a, err
	}
	full := func() bool { return len(a.Objects)+len(a.Prefixes) == limit }
	if _, grouped := p.commonPrefix(p.After); !grouped && strings.HasPrefix(p.After, p.Prefix) { // the page lists that key itself
		for o := range rest {
			if full() {
				a.More = true
				return a, nil
			}
			a.Objects = append(a.Objects, o.listed(b, p.After))
		}
	}
	walkVersions(r, b.ID, p.Prefix, func(c *versionCursor) {
		// A key with a zero byte added is the least one after it.
		for c.seek(max(p.Prefix, p.After+"\x00")); c.key() != ""; {
			key := c.key()
			prefix, grouped := p.commonPrefix(key)
			switch {
			case grouped && prefix <= p.After: // an earlier page has listed this prefix
				c.skip(prefix)
			case full():
				a.More = true
				return
			case grouped:
				a.Prefixes = append(a.Prefixes, prefix)
				c.skip(prefix)
			default:
				a.Objects = append(a.Objects, c.next().listed(b, key))
			}
		}
	})
	return a, nil
}

// versionsAfter yields the versions of a key that follow the version id in a listing, that is the older
// ones. The version id itself may have been deleted since the last page. Without an id it yields nothing.
func versionsAfter(r *reader, b *bucket, key string, id VersionID) (iter.Seq[*object], error) {
	if id == "" {
		return func(func(*object) bool) {}, nil
	}
	after, found, err := r.rankOf(b, key, id)
	if err != nil {
		return nil, err
	}
	latest := r.latest(b, key)
	switch {
	case latest != nil && latest.versionID() == id:
		after = latest.rank()
	case !found: // a null version that was removed as the latest, so all that are left follow it
		after = topRank
	}
	return func(yield func(*object) bool) {
		if latest == nil {
			return
		}
		if latest.rank().below(after) && !yield(latest) {
			return
		}
		r.olderVersions(b.ID, key, after)(yield)
	}, nil
}
