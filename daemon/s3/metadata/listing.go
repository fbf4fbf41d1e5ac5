package metadata

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata/positional"
)

// keyOrder maps the keys of one bucket to rows that sort as they do.
type keyOrder struct {
	rowPrefix func(prefix string) []byte // begins the rows of all keys that begin with prefix
	keyOf     func(row []byte) string
}

// list walks over one page of a listing, from the row start on. It passes the rows of plain keys to add,
// and returns the common prefixes under which the other keys are grouped, and whether more follows. It
// seeks past each common prefix, so it reads one row for each key or prefix, and at most two more.
func (o keyOrder) list(r *reader, p Page, start []byte, add func(key string, row, value []byte)) (prefixes []string, more bool) {
	room, lower := min(p.Limit, MaxPage), o.rowPrefix(p.Prefix)
	if room <= 0 {
		return nil, false
	}
	if bytes.Compare(start, lower) < 0 {
		start = lower
	}
	r.cursor(start, prefixEnd(lower), func(c Cursor) {
		for ok := c.Seek(start); ok && r.valid(c); {
			key := o.keyOf(c.Key())
			prefix, grouped := p.commonPrefix(key)
			switch {
			case grouped && prefix <= p.After: // an earlier page has listed this prefix
				ok = c.Seek(prefixEnd(o.rowPrefix(prefix)))
			case room == 0:
				more = true
				return
			case grouped:
				room--
				prefixes = append(prefixes, prefix)
				ok = c.Seek(prefixEnd(o.rowPrefix(prefix)))
			default:
				room--
				add(key, c.Key(), c.Value())
				ok = c.Next()
			}
		}
	})
	return prefixes, more
}

// commonPrefix returns a key up to the end of the first delimiter after the page's prefix.
func (p Page) commonPrefix(key string) (string, bool) {
	rest := strings.TrimPrefix(key, p.Prefix)
	i := strings.Index(rest, p.Delimiter)
	if p.Delimiter == "" || i < 0 {
		return "", false
	}
	return key[:len(key)-len(rest)+i+len(p.Delimiter)], true
}

// shortPage is the number of objects at which a page is likely to become full, and its slice is grown to the limit.
const shortPage = 32

// listObjects returns a page of a bucket's current objects. It decodes only the head of each row.
func listObjects(r *reader, b *bucket, p Page) (a Answer) {
	order := keyOrder{
		rowPrefix: func(prefix string) []byte { return objectKey(b.ID, prefix) },
		keyOf:     func(row []byte) string { return string(afterID(row)) },
	}
	var head objectHead
	a.Prefixes, a.More = order.list(r, p, successor(objectKey(b.ID, p.After)), func(key string, row, value []byte) {
		if _, err := positional.DecodePrefix(value, &head); err != nil {
			r.damaged(row, err)
		}
		if len(a.Objects) == shortPage { // the page will probably fill up, so its slice grows only once more
			a.Objects = slices.Grow(a.Objects, min(p.Limit, MaxPage)-shortPage)
		}
		a.Objects = append(a.Objects, head.listed(b, key))
	})
	return a
}

// listUploads returns a page of a bucket's open uploads, without their metadata.
func listUploads(r *reader, bucket BucketID, q *ListUploads) (a Answer) {
	order := keyOrder{rowPrefix: func(prefix string) []byte { return uploadPrefix(bucket, prefix) }, keyOf: keyOfUpload}
	after := uploadID(math.MaxUint64) // skips all uploads of the key q.Page.After
	if q.AfterID != "" {
		after = parseUploadID(q.AfterID)
	}
	a.Prefixes, a.More = order.list(r, q.Page, successor(uploadKey(bucket, q.Page.After, after)), func(_ string, row, value []byte) {
		u := upload{row, decode[uploadRow](r, row, value)}
		u.Meta = Meta{}
		a.Uploads = append(a.Uploads, u.public())
	})
	return a
}

// listParts returns an open upload and a page of its parts. Without a limit it returns only the upload.
func listParts(r *reader, b *bucket, q *ListParts) (Answer, error) {
	u, err := findUpload(r, b, q.Upload)
	if err != nil {
		return Answer{}, err
	}
	a := Answer{Upload: new(u.public())}
	if q.Limit <= 0 {
		return a, nil
	}
	a.Upload.Aborts = storedDue(r, b, uploadCandidate(q.Upload.Key, u.uploadRow))
	for part := range r.parts(u.id(), q.After) {
		a.More = len(a.Parts) == min(q.Limit, MaxPage)
		if a.More {
			break
		}
		a.Parts = append(a.Parts, part)
	}
	return a, nil
}

// limitOrMax returns the size of a page for a listing in which no limit means MaxPage.
func limitOrMax(limit int) int {
	if limit <= 0 {
		return MaxPage
	}
	return min(limit, MaxPage)
}

// maxPageBytes is the size after which a page of large items ends before its limit. A full page of the largest keys,
// buckets, changes or objects with their metadata would not fit into a message between masters.
const maxPageBytes = 1 << 20

func encodedSize[T any](v *T) int { return len(positional.Append(nil, v)) }
