package objects

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"net/url"
	"slices"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/membudget"
	"weedd/volume/picture"
	"weedd/volume/web"
)

// Resizer crops and resizes objects that are pictures. Its caller checks rights, and applies conditions and
// ranges to the result as to any object. The zero value leaves all objects as they are. Safe for concurrent use.
type Resizer struct {
	Editor    *picture.Editor
	Downloads *membudget.Gate // is charged for a result while it is sent, since the cache may drop it
}

// PictureSource writes a range of an object to w.
type PictureSource func(ctx context.Context, w io.Writer, want web.Range) error

// Resized is what a reader gets in place of an object. The caller calls Close.
type Resized struct {
	Object *metadata.Object
	CopyTo PictureSource
	charge membudget.GateCharge
}

// Close gives the memory back.
func (r *Resized) Close() { r.charge.End() }

// IsWanted reports whether a query asks for a smaller picture.
func (z Resizer) IsWanted(query url.Values) bool {
	return z.Editor != nil && len(query) > 0 && picture.ParseEdit(query).Wanted()
}

// Resize returns the picture that a query asks for. o must list all its parts, and source reads its bytes. The result
// is the original if o is no picture, is small enough already, or needs more memory than the editor has. A resized
// picture counts against the memory for downloads until the caller closes it.
func (z Resizer) Resize(ctx context.Context, query url.Values, o *metadata.Object, source PictureSource) (*Resized, error) {
	if o.Size < picture.MagicLength {
		return &Resized{Object: o, CopyTo: source}, nil
	}
	// The id of the content is not enough for the editor's cache, because a new store repeats those ids.
	cacheKey := fmt.Sprintf("s3 %d %d %s", o.Parts[0].Content, o.Modified.UnixNano(), o.ETag)
	open := func() (picture.Original, error) { return openOriginal(ctx, o.Size, source) }
	data, err := z.Editor.Edit(ctx, cacheKey, picture.ParseEdit(query), "", open)
	if err != nil || data == nil { // nil: the original is to be served
		return &Resized{Object: o, CopyTo: source}, err
	}
	resized := &Resized{Object: describePicture(*o, data), charge: z.Downloads.NewCharge()}
	resized.CopyTo = func(_ context.Context, w io.Writer, want web.Range) error {
		_, err := w.Write(data[want.Start:][:want.Length])
		return err
	}
	return resized, resized.charge.Add(ctx, int64(len(data)))
}

// openOriginal returns an object as the editor's original, or an empty one if its first bytes are not
// those of a picture. So only pictures are ever read into memory whole.
func openOriginal(ctx context.Context, size int64, source PictureSource) (picture.Original, error) {
	read := func(n int64) ([]byte, error) {
		b := bytes.NewBuffer(make([]byte, 0, n))
		err := source(ctx, struct{ io.Writer }{b}, web.Range{Length: n}) // hides the buffer's ReadFrom, which would grow it
		return b.Bytes(), err
	}
	if first, err := read(picture.MagicLength); err != nil || picture.FormatOf(first) == "" {
		return picture.Original{}, err
	}
	return picture.Original{Size: size, ReadAll: func() ([]byte, error) { return read(size) }}, nil
}

// describePicture returns o as if data had been uploaded in one piece, without a checksum. The ETag is
// that of data, because some clients compare it with the MD5 of what they read.
func describePicture(o metadata.Object, data []byte) *metadata.Object {
	sum := md5.Sum(data)
	o.Size, o.ETag = int64(len(data)), hex.EncodeToString(sum[:])
	o.Checksum, o.PartCount, o.Parts = metadata.Checksum{}, 0, nil
	headers := slices.DeleteFunc(slices.Clone(o.Meta.Headers), func(h metadata.Pair) bool { return h.Name == "Content-Type" || h.Name == "Content-Encoding" })
	o.Meta.Headers = append(headers, metadata.Pair{Name: "Content-Type", Value: string(picture.FormatOf(data))})
	return &o
}
