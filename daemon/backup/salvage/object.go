package salvage

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// Object is what one upload has left.
type Object struct {
	Bucket   string    `json:"bucket"`
	Key      string    `json:"key"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"` // when its last blob was stored
	// ID follows from its blobs, so each search gives the same bytes the same id.
	ID string `json:"id"`
	// Parts is 0 unless it was uploaded in parts. Nothing shows whether its last parts are missing.
	Parts      int  `json:"parts,omitempty"`
	Incomplete bool `json:"incomplete,omitempty"` // bytes are missing, or may be in a volume that cannot be read
	Older      bool `json:"older,omitempty"`      // a later upload of its key is complete

	contents []content // one for each part, or one in all
	isPrefix bool      // another object's key continues this one with a slash
	cutOff   int64     // of all contents
}

// keyCheck is zero unless o is encrypted with a key of its client.
func (o *Object) keyCheck() customerkey.Check { return o.contents[0].customer.Check }

// content is what one request has stored.
type content struct {
	part     int
	blobs    []metadata.Blob
	size     int64
	appended int64 // of its latest blob
	complete bool
	customer customerkey.Stamp
	cutOff   int64 // how many bytes follow a gap and are left out, since a client's key would turn them into noise
}

// assemble groups pieces into one object for each upload, sorted by bucket and key, the newest
// upload first. partsMayLack says that some volume was not searched, so every object in parts
// counts as incomplete.
func assemble(pieces []piece, partsMayLack bool) []Object {
	slices.SortFunc(pieces, func(a, b piece) int {
		return cmp.Or(cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.Key, b.Key), cmp.Compare(a.collection, b.collection),
			cmp.Compare(a.Upload, b.Upload), cmp.Compare(a.Part, b.Part), cmp.Compare(a.Write, b.Write),
			cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.blob.ID.Key, b.blob.ID.Key))
	})
	var objects []Object
	for ofKey := range runs(pieces, func(a, b piece) bool { return a.Bucket == b.Bucket && a.Key == b.Key }) {
		var uploads []Object
		for ofUpload := range runs(ofKey, isSameUpload) {
			o := objectOf(ofUpload)
			o.Incomplete = o.Incomplete || partsMayLack && o.Parts > 0
			uploads = append(uploads, o)
		}
		slices.SortStableFunc(uploads, func(a, b Object) int { return b.Modified.Compare(a.Modified) })
		isPrefix, replaced := hasKeysBelow(pieces, ofKey[0].Bucket, ofKey[0].Key), false
		for _, o := range uploads {
			o.Older, o.isPrefix = replaced, isPrefix
			replaced = replaced || !o.Incomplete
			objects = append(objects, o)
		}
	}
	return objects
}

// isSameUpload reports whether two pieces of one key are of the same multipart upload or the same
// single write. The collections must match too, since each store numbers its uploads by itself.
func isSameUpload(a, b piece) bool {
	return a.collection == b.collection && a.Upload == b.Upload && (a.Upload != "" || a.Write == b.Write)
}

// hasKeysBelow reports whether a key is also a directory among sorted pieces.
func hasKeysBelow(pieces []piece, bucket, key string) bool {
	i, _ := slices.BinarySearchFunc(pieces, key+"/", func(p piece, prefix string) int {
		return cmp.Or(cmp.Compare(p.Bucket, bucket), cmp.Compare(p.Key, prefix))
	})
	return i < len(pieces) && pieces[i].Bucket == bucket && strings.HasPrefix(pieces[i].Key, key+"/")
}

// objectOf returns the object of the sorted pieces of one upload.
func objectOf(pieces []piece) Object {
	o := Object{Bucket: pieces[0].Bucket, Key: pieces[0].Key}
	var appended int64
	id := sha256.New()
	for ofPart := range runs(pieces, func(a, b piece) bool { return a.Part == b.Part }) {
		c := latestContent(ofPart)
		if pieces[0].Upload != "" {
			o.Parts++
		}
		o.Incomplete = o.Incomplete || !c.complete || c.part != o.Parts
		o.contents = append(o.contents, c)
		o.Size += c.size
		o.cutOff += c.cutOff
		appended = max(appended, c.appended)
		for _, b := range c.blobs {
			fmt.Fprintln(id, b.ID)
		}
	}
	o.Modified, o.ID = time.Unix(0, appended).UTC(), fmt.Sprintf("%.6x", id.Sum(nil))
	return o
}

// latestContent chooses among the writes of one part: the latest that is complete, or else the latest.
func latestContent(pieces []piece) (best content) {
	for ofWrite := range runs(pieces, func(a, b piece) bool { return a.Write == b.Write }) {
		c := contentOf(ofWrite)
		if best.blobs == nil || c.complete && !best.complete || c.complete == best.complete && c.appended > best.appended {
			best = c
		}
	}
	return best
}

// contentOf joins the pieces of one write. A piece whose write was repeated may be stored twice.
func contentOf(pieces []piece) content {
	c := content{part: pieces[0].Part, complete: pieces[len(pieces)-1].Last, customer: pieces[0].Customer}
	for twins := range runs(pieces, func(a, b piece) bool { return a.Offset == b.Offset }) {
		p := twins[0]
		followsGap := p.Offset != c.size
		c.complete = c.complete && !followsGap
		c.appended = max(c.appended, p.appended)
		if followsGap && !c.customer.IsZero() {
			c.cutOff += p.blob.Size
			continue
		}
		c.blobs = append(c.blobs, p.blob)
		c.size += p.blob.Size
	}
	return c
}

// runs splits pieces into groups of neighbours. A group goes on while belong holds for its first
// piece and the next.
func runs(pieces []piece, belong func(first, p piece) bool) iter.Seq[[]piece] {
	return func(yield func([]piece) bool) {
		for rest := pieces; len(rest) > 0; {
			n := 1
			for n < len(rest) && belong(rest[0], rest[n]) {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}
