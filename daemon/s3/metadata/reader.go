package metadata

import (
	"bytes"
	"fmt"
	"iter"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata/positional"
	"weedd/volume"
)

// reader decodes rows. It keeps its first error, and finds no rows after it. Whoever makes a
// reader checks err before trusting any result, so a failed read never counts as a missing row
// (rule N6).
type reader struct {
	table Reader
	err   error
	rules ruleCache
}

func (r *reader) fail(err error) {
	if r.err == nil && err != nil {
		r.err = fmt.Errorf("read the rows of the metadata: %w", err)
	}
}

func (r *reader) damaged(key []byte, why any) {
	r.fail(fmt.Errorf("%w: row %q: %v", volume.ErrCorrupt, key, why))
}

func (r *reader) value(key []byte) ([]byte, bool) {
	if r.err != nil {
		return nil, false
	}
	value, found, err := r.table.Get(key)
	r.fail(err)
	return value, found && err == nil
}

func (r *reader) has(key []byte) bool {
	_, found := r.value(key)
	return found
}

// cursor calls walk with a cursor over the rows from lower up to upper, unless there are none.
func (r *reader) cursor(lower, upper []byte, walk func(Cursor)) {
	if r.err != nil || bytes.Compare(lower, upper) >= 0 {
		return
	}
	c, err := r.table.Scan(lower, upper)
	r.fail(err)
	if err != nil {
		return
	}
	defer func() { r.fail(c.Close()) }()
	walk(c)
}

// valid reports whether a walk may use the row under c. It may not after a failed read, or if the
// row's key is too short to be parsed, which counts as damage.
func (r *reader) valid(c Cursor) bool {
	if !validKeyLength(c.Key()) {
		r.damaged(c.Key(), "its key has a wrong length")
	}
	return r.err == nil
}

// between yields the rows from lower up to, but without, upper. A key and its value are valid only until the next row.
func (r *reader) between(lower, upper []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		r.cursor(lower, upper, func(c Cursor) {
			for ok := c.Seek(lower); ok && r.valid(c); ok = c.Next() {
				if !yield(c.Key(), c.Value()) {
					return
				}
			}
		})
	}
}

// under yields the rows whose keys begin with prefix.
func (r *reader) under(prefix ...byte) iter.Seq2[[]byte, []byte] {
	return r.between(prefix, prefixEnd(prefix))
}

func decode[T any](r *reader, key, value []byte) (row T) {
	if err := positional.Decode(value, &row); err != nil {
		r.damaged(key, err)
	}
	return row
}

// decodeHead decodes the first of a row's two values, and returns the bytes of the second.
func decodeHead[T any](r *reader, key, value []byte) (head T, tail []byte) {
	tail, err := positional.DecodePrefix(value, &head)
	if err != nil {
		r.damaged(key, err)
	}
	return head, tail
}

func get[T any](r *reader, key []byte) (row T, found bool) {
	value, found := r.value(key)
	if !found {
		return row, false
	}
	row = decode[T](r, key, value)
	return row, r.err == nil
}

// need returns a row that must exist, because another row refers to it. A missing one fails the reader as damage.
func need[T any](r *reader, key []byte) T {
	row, found := get[T](r, key)
	if !found {
		r.damaged(key, "it is missing")
	}
	return row
}

func (r *reader) state() state {
	s, found := get[state](r, stateKey())
	if found && s.Format != format {
		r.fail(fmt.Errorf("their format %d is unknown to this build of weedd; upgrade it", s.Format))
	}
	return s
}

// bucket is a bucket's row with its name.
type bucket struct {
	name string
	bucketRow
}

func (r *reader) bucket(name string) (*bucket, bool) {
	row, found := get[bucketRow](r, textKey(bucketTable, name))
	return &bucket{name, row}, found
}

func (r *reader) settings(id BucketID) settingsRow {
	row, _ := get[settingsRow](r, idKey(settingsTable, id))
	return row
}

func (r *reader) grants(id BucketID) (grants map[string]rights.Right) {
	for key, value := range r.under(grantKey(id, "")...) {
		if grants == nil {
			grants = map[string]rights.Right{}
		}
		grants[string(afterID(key))] = decode[rights.Right](r, key, value)
	}
	return grants
}

// rightsOf yields the buckets that a key owns or was granted a right on, with that right.
func (r *reader) rightsOf(keyName string) iter.Seq2[string, rights.Right] {
	return func(yield func(string, rights.Right) bool) {
		prefix := rightKey(keyName, "")
		for row, value := range r.under(prefix...) {
			if !yield(string(row[len(prefix):]), decode[rights.Right](r, row, value)) {
				return
			}
		}
	}
}

func (r *reader) keyByName(name string) (Key, bool) {
	accessKey, found := get[string](r, textKey(keyNameTable, name))
	if !found {
		return Key{}, false
	}
	return need[Key](r, textKey(accessKeyTable, accessKey)), true
}

// object is both values of an object's row.
type object struct {
	objectHead
	objectTail
}

// isMultipart reports whether the object consists of the parts of an upload, and not of one content.
func (o *object) isMultipart() bool { return o.Upload != 0 }

// onlyPart returns the content of an object that was not uploaded in parts.
func (o *object) onlyPart() Part {
	return Part{Content: o.Content, Size: o.Size, MD5: o.MD5, Checksum: o.Checksum, Modified: o.Modified, Sealed: o.isSealed(), Customer: o.Customer}
}

// objectAt returns the version that is stored under a row's key, or nil if there is no such row.
func (r *reader) objectAt(row []byte) *object {
	value, found := r.value(row)
	if !found {
		return nil
	}
	return r.decodeObject(row, value)
}

func (r *reader) decodeObject(key, value []byte) *object {
	head, tail := decodeHead[objectHead](r, key, value)
	return &object{head, decode[objectTail](r, key, tail)}
}

// describeObject returns o as clients of this package see it, with its metadata and its parts. If only
// is set, it returns just the parts in that span, and skipped is the size of the parts before them.
func describeObject(r *reader, b *bucket, key string, o *object, only *Span) (_ *Object, skipped int64) {
	described := o.listed(b, key)
	described.Meta = o.Meta
	switch {
	case o.Marker:
	case !o.isMultipart():
		described.Parts = []Part{o.onlyPart()}
	case only == nil:
		described.Parts = r.allParts(o.Upload, o.PartCount)
	default:
		described.Parts, skipped = partsInSpan(r, o, *only)
	}
	return &described, skipped
}

// parts yields the parts of an upload whose numbers are above after.
func (r *reader) parts(id uploadID, after int) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		first := min(max(after, 0), MaxParts) + 1
		for key, value := range r.between(partKey(id, first), prefixEnd(idKey(partTable, id))) {
			if !yield(decode[Part](r, key, value)) {
				return
			}
		}
	}
}

// allParts returns all parts of an upload. The count comes from the row of the upload or its object,
// and another number of parts is damage.
func (r *reader) allParts(id uploadID, count int) []Part {
	var parts []Part
	for part := range r.parts(id, 0) {
		parts = append(parts, part)
	}
	if len(parts) != count {
		r.damaged(idKey(partTable, id), fmt.Sprintf("it begins %d parts instead of %d", len(parts), count))
	}
	return parts
}

// content returns the owner and the blobs of a content, and whether it exists.
func (r *reader) content(id ContentID) (contentOwner, []Blob, bool) {
	key := idKey(contentTable, id)
	value, found := r.value(key)
	if !found {
		return contentOwner{}, nil, false
	}
	owner, tail := decodeHead[contentOwner](r, key, value)
	return owner, decode[[]Blob](r, key, tail), true
}

// blobs returns the blobs of a content that another row refers to.
func (r *reader) blobs(id ContentID) []Blob {
	_, blobs, found := r.content(id)
	if !found {
		r.damaged(idKey(contentTable, id), "it is missing")
	}
	return blobs
}

// referrerOf reports whether a content still belongs to the version or the open upload that it was stored for, and so is neither
// trash nor garbage. It also returns the id of that version, which is "" for an open upload and in a bucket without versioning.
func (r *reader) referrerOf(id ContentID, owner contentOwner) (_ VersionID, named bool) {
	b, found := r.bucket(owner.Bucket)
	if !found {
		return "", false
	}
	var o *object
	if !owner.isPart() {
		o = r.versionOfRank(b, owner.Key, owner.Version)
		named = o != nil && o.Content == id
	} else if part, _ := get[Part](r, partKey(owner.Upload, owner.Part)); part.Content == id {
		// A part keeps its row as garbage too. It is in use if its upload has become a version, or is still open.
		o = r.versionOfUpload(b, owner.Key, owner.Upload)
		named = o != nil || r.has(uploadKey(b.ID, owner.Key, owner.Upload))
	}
	if !named || o == nil || b.Versioning == Unversioned {
		return "", named
	}
	return o.versionID(), true
}

// versionOfRank returns the version of a key that another row refers to by its rank, or nil. In such a
// reference, the zero rank stands for the null version.
func (r *reader) versionOfRank(b *bucket, key string, k rank) *object {
	id := NullVersion
	if k != (rank{}) {
		id = k.id()
	}
	o, _ := r.version(b, key, id)
	return o
}

// versionOfUpload returns the version that an upload has become, or nil.
func (r *reader) versionOfUpload(b *bucket, key string, id uploadID) *object {
	k, _ := get[rank](r, idKey(completedTable, id))
	if o := r.versionOfRank(b, key, k); o != nil && id != 0 && o.Upload == id {
		return o
	}
	return nil
}
