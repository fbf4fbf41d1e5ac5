// Package upload turns the body of a request into needles. The body is a form with one file,
// or the file itself.
package upload

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/web"
)

const (
	maxPairs    = 65535 // bytes of pairs that a record holds; more are dropped
	maxModified = 1<<40 - 1
	pairPrefix  = "Seaweed-"
	headerMD5   = "Content-Md5"

	headerEncoding = "Content-Encoding"
	headerType     = "Content-Type"
	headerLength   = "Content-Length"
)

// Options says how Parse reads a body.
type Options struct {
	Limit    int64                   // most bytes of the file, as sent and also decompressed if the client compressed it
	Total    int64                   // most bytes of a file that is read in pieces; 0 if it is not
	Name     string                  // name of the file if the body says none
	TypeName string                  // its extension gives the type if neither the body nor the name does
	Params   []string                // parameters that a form may have, in addition to ts, ttl and cm
	Charge   *membudget.UploadCharge // for the body; nil is no limit
	Now      time.Time               // the time of a file whose request names none; zero is time.Now
}

// maxFileSize is the most bytes of the file.
func (o Options) maxFileSize() int64 { return max(o.Limit, o.Total) }

// File is one file that a client sent.
type File struct {
	Needle needle.Needle // all but key and cookie
	Size   int64         // bytes of the content before any compression
	MD5    string        // as sent in Content-MD5, and found right; "" if not sent
	Digest string        // of the content as it was sent, if the client wants to know; "" if not
	Params url.Values    // of the query and the form
}

// Response returns the response for an upload that was stored with the checksum sum.
func (u *File) Response(sum uint32) Response {
	return Response{
		Name: string(u.Needle.Name), Size: u.Size, ETag: web.ETag(sum),
		Mime: string(u.Needle.Mime), MD5: u.MD5, Digest: u.Digest,
	}
}

// Parse reads the body of r as the API says: it is a form (see web.IsForm) with one
// file, or it is the file. The body is held in memory once. Content is compressed if that
// is worth it.
//
// Errors are volume.ErrBadRequest, ErrTooLarge and ErrDigest. Of the parameters, in the query
// or before the file in a form, only ts, ttl and cm are used.
func Parse(r *http.Request, o Options) (*File, error) {
	in, err := Open(r, o)
	if err != nil {
		return nil, err
	}
	if in.FormParams() != nil {
		if err := in.UseFormParams(o.Limit); err != nil {
			return nil, err
		}
	}
	data, last, err := in.Next()
	if err != nil {
		return nil, err
	}
	if !last {
		return nil, tooLarge(o.Limit)
	}
	return in.FinishWhole(data)
}

// Incoming is an upload whose content has not been read yet. It is used by one
// goroutine.
type Incoming struct {
	o             Options
	f             bodyFile
	params        url.Values
	template      needle.Needle       // what the request says of the file, without content
	manifest      bool                // the content is a chunk manifest
	wantedDigest  web.DigestAlgorithm // "" for none
	frame         *needle.Frame       // of the content read last
	ahead         []byte              // one byte, read to see whether there is more
	decompressing bool                // what is read is decompressed from what the client compressed
	sha256        hash.Hash           // of the content, when it comes in pieces
	wantedHash    hash.Hash           // the same, by what the client wants
	read          int64               // bytes of the content so far
}

// Open is Parse without reading the content: see FormParams, Next, FinishWhole and ChunkNeedle.
func Open(r *http.Request, o Options) (*Incoming, error) {
	q, err := web.Query(r)
	if err != nil {
		return nil, err
	}
	if err := CheckLength(r, o.maxFileSize()); err != nil {
		return nil, err
	}
	if r.Header["Content-Range"] != nil { // of a resumed upload, or one in pieces
		return nil, badRequest("Content-Range: partial uploads are not supported; send the whole file in one request")
	}
	in := &Incoming{o: o, template: needle.Needle{Flags: needle.FlagModified}}
	if err := in.applyParams(q); err != nil {
		return nil, err
	}
	in.wantedDigest = web.WantedDigest(slices.Concat(r.Header[web.WantReprDigestHeader], r.Header[web.WantContentDigestHeader]))
	if in.f, err = openFile(r, q, o); err != nil {
		return in, err
	}
	n := &in.template
	n.Pairs = encodePairs(r.Header, in.f.coding)
	if n.Pairs != nil {
		n.Flags |= needle.FlagPairs
	}
	return in, nil
}

// applyParams applies the parameters that describe the file.
func (in *Incoming) applyParams(q url.Values) (err error) {
	n := &in.template
	n.Modified, n.Stamped = parseModified(q, in.o.Now)
	if n.TTL, err = volume.ParseTTL(q.Get("ttl")); err != nil {
		return badRequest("%v", err)
	}
	if !n.TTL.IsZero() {
		n.Flags |= needle.FlagTTL
	}
	in.params, in.manifest = q, web.IsYes(q.Get("cm"))
	return nil
}

// FormParams returns the query together with the parameters that came before the file in a
// form; nil if the form adds none. Otherwise the caller checks them, and calls UseFormParams
// before Next.
func (in *Incoming) FormParams() url.Values {
	if fm := in.f.form; fm != nil && fm.params.added {
		return fm.params.values
	}
	return nil
}

// UseFormParams applies FormParams to the file. limit replaces Options.Limit, which may
// depend on them.
func (in *Incoming) UseFormParams(limit int64) error {
	in.o.Limit = limit
	return in.applyParams(in.FormParams())
}

// Next reads the next Options.Limit bytes of the content, or all if there are
// fewer; last says that no more follow. Every piece is in memory of its own.
func (in *Incoming) Next() (data []byte, last bool, err error) {
	if in.f.from == nil {
		return in.f.data, true, nil
	}
	from := in.f.from
	if in.ahead != nil {
		from = io.MultiReader(bytes.NewReader(in.ahead), from)
		in.ahead = nil
	}
	in.o.Charge.Restart()
	data, in.frame, err = readUpTo(io.LimitReader(from, in.o.Limit), in.f.expectedSize-in.read, in.o.Limit, in.o.Charge)
	if err != nil {
		return nil, false, bodyError(err)
	}
	in.read += int64(len(data))
	if int64(len(data)) < in.o.Limit {
		return data, true, nil
	}
	var one [1]byte
	switch _, err := io.ReadFull(in.f.from, one[:]); err {
	case nil:
		in.ahead = []byte{one[0]}
		return data, false, nil
	case io.EOF:
		return data, true, nil
	default:
		return nil, false, bodyError(err)
	}
}

// IsGzip reports whether the client says that the content is gzip.
func (in *Incoming) IsGzip() bool { return in.f.isGzip }

// Decompress is for content that the client compressed and that is longer than
// Options.Limit. It takes the first compressed piece and returns the first piece of the
// decompressed content; Next returns the others. Pieces are half as long from now on, as the
// compressed one stays in memory for a while.
func (in *Incoming) Decompress(first []byte) (data []byte, last bool, err error) {
	in.o.Charge.Retain(int64(len(first)))
	from := io.MultiReader(bytes.NewReader(first), bytes.NewReader(in.ahead), in.f.from)
	in.wantedHash = in.wantedDigest.New()
	if in.wantedHash != nil {
		from = io.TeeReader(from, in.wantedHash)
	}
	if in.f.from, err = newGunzipReader(from); err != nil {
		return nil, false, bodyError(err)
	}
	in.decompressing, in.ahead, in.read = true, nil, 0
	in.o.Limit = max(in.o.Limit/2, 1)
	in.f.expectedSize = math.MaxInt64 - 1 // buffers are made for whole pieces
	return in.Next()
}

// ChunkNeedle makes a separate file of data, the next piece of the content. It may overwrite data.
func (in *Incoming) ChunkNeedle(data []byte) *needle.Needle {
	if in.sha256 == nil {
		in.sha256 = web.SHA256.New()
		if !in.decompressing {
			in.wantedHash = in.wantedDigest.New()
		}
	}
	in.sha256.Write(data)
	if in.wantedHash != nil && !in.decompressing {
		in.wantedHash.Write(data)
	}
	in.f.plainChecks.Write(data)
	n := &needle.Needle{Data: data, Frame: in.frame, Modified: in.template.Modified, TTL: in.template.TTL, Flags: in.template.Flags &^ needle.FlagPairs}
	compress(n, in.f.compressionType(), in.o.Charge)
	return n
}

// FinishChunked makes the manifest of a content, once all its pieces were read and stored as
// chunks. It checks the digests first.
func (in *Incoming) FinishChunked(chunks []chunked.Chunk) (*File, error) {
	if err := in.f.finish(); err != nil {
		return nil, err
	}
	if err := in.f.plainChecks.Verify(); err != nil {
		return nil, err
	}
	m := chunked.Manifest{Name: in.f.name, Mime: in.f.mime, Size: in.read, Chunks: chunks, SHA256: in.sha256.Sum(nil)}
	data, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode chunk manifest: %w", err)
	}
	if len(data) > chunked.MaxManifest {
		return nil, fmt.Errorf("%w: %d chunks do not fit in a manifest; raise the chunk size with maxMB", volume.ErrTooLarge, len(chunks))
	}
	up := &File{Needle: in.template, Size: in.read, MD5: in.f.md5, Params: in.params}
	n := &up.Needle
	n.Data = data
	n.Flags |= needle.FlagManifest
	n.Name, n.Mime = labelBytes(n, needle.FlagName, in.f.name), labelBytes(n, needle.FlagMime, "")
	compress(n, "", in.o.Charge)
	if in.wantedDigest != "" {
		up.Digest = in.wantedDigest.Format(in.wantedHash.Sum(nil))
	}
	return up, nil
}

// FinishWhole makes the upload of data, which is all of the content.
func (in *Incoming) FinishWhole(data []byte) (*File, error) {
	f := in.f
	f.data = data
	if err := f.finish(); err != nil {
		return nil, err
	}
	up := &File{Needle: in.template, Params: in.params}
	n := &up.Needle
	n.Data, n.Frame = data, in.frame
	if in.manifest {
		n.Flags |= needle.FlagManifest
		if err := checkManifest(f, in.o.Charge); err != nil {
			return nil, err
		}
		if f.inForm {
			f.mime = "" // it would be the type of the manifest, not of the file
		}
	}
	n.Name, n.Mime = labelBytes(n, needle.FlagName, f.name), labelBytes(n, needle.FlagMime, f.mime)
	if in.wantedDigest != "" {
		sum := in.wantedDigest.New()
		sum.Write(data)
		up.Digest = in.wantedDigest.Format(sum.Sum(nil))
	}
	return up, up.verifyAndCompress(f, in.o.Limit, in.o.Charge)
}

// labelBytes returns text as the name or type of n, and sets the flag that says n has it. If text is too long for a
// record, it returns nil and sets nothing. An empty text is kept, as SeaweedFS does.
func labelBytes(n *needle.Needle, flag needle.Flags, text string) []byte {
	if len(text) > needle.MaxName {
		return nil
	}
	n.Flags |= flag
	return []byte(text)
}

// verifyAndCompress finds the plain size, checks the digest of the plain content, and compresses
// what is worth it.
func (u *File) verifyAndCompress(f bodyFile, limit int64, charge *membudget.UploadCharge) error {
	n := &u.Needle
	u.Size, u.MD5 = int64(len(f.data)), f.md5
	if f.isGzip {
		size, err := plainSize(f.data, limit, f.plainChecks)
		if errors.Is(err, volume.ErrTooLarge) {
			return err
		}
		if err == nil {
			u.Size = size
			n.Flags |= needle.FlagGzip
			return f.plainChecks.Verify()
		}
		f.plainChecks.Reset() // the client said gzip and was wrong, so the bytes count as plain
	}
	f.plainChecks.Write(f.data)
	if err := f.plainChecks.Verify(); err != nil {
		return err
	}
	compress(n, f.compressionType(), charge)
	return nil
}

// plainSize decompresses data, without keeping it, to see that it is whole and how
// long. Its plain bytes go into digest.
func plainSize(data []byte, limit int64, digest io.Writer) (int64, error) {
	zr, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(digest, io.LimitReader(zr, limit+1))
	if err != nil {
		return 0, err
	}
	if size > limit {
		return 0, fmt.Errorf("%w: the content exceeds %d bytes when decompressed", volume.ErrTooLarge, limit)
	}
	return size, nil
}

// parseModified returns the date of the file, from the parameter ts. If that is missing, no number of seconds, or
// too large for a record, the date is now, and stamped is true.
func parseModified(q url.Values, now time.Time) (_ uint64, stamped bool) {
	if ts := q.Get("ts"); ts != "" {
		if n, err := strconv.ParseUint(ts, 10, 64); err == nil && n > 0 && n <= maxModified {
			return n, false
		}
	}
	if now.IsZero() {
		now = time.Now()
	}
	return uint64(now.Unix()), true
}

// encodePairs returns the headers that are stored with the file and sent with it, as a JSON
// object without the prefix, its members sorted; nil for none or too many. The coding of
// the content is one of them, as SeaweedFS sends it, too.
func encodePairs(h http.Header, coding string) []byte {
	var stored map[string]string
	if coding != "" {
		stored = map[string]string{headerEncoding: coding}
	}
	for name, values := range h {
		if len(name) > len(pairPrefix) && strings.HasPrefix(name, pairPrefix) {
			if stored == nil {
				stored = make(map[string]string)
			}
			name = name[len(pairPrefix):]
			if name != headerEncoding || coding == "" {
				stored[name] = values[0] // net/http has spelled it canonically
			}
		}
	}
	if stored == nil {
		return nil
	}
	b, err := json.Marshal(stored)
	if err != nil || len(b) > maxPairs {
		return nil
	}
	return b
}

// Response is the response to an upload. Members that are empty or 0 are left out.
type Response struct {
	Name string `json:"name,omitempty"`
	Size int64  `json:"size,omitempty"` // bytes as uploaded, before compression
	ETag string `json:"eTag,omitempty"` // without quotes
	Mime string `json:"mime,omitempty"`
	MD5  string `json:"contentMd5,omitempty"` // base64, if the client sent one

	Digest string `json:"digest,omitempty"` // of the content as it was sent, as in Content-Digest, if the client wants one; not in SeaweedFS
}

// checkManifest checks that the content of f, decompressed if it is gzip, is a valid chunk manifest. It borrows the
// memory for parsing from charge.
func checkManifest(f bodyFile, charge *membudget.UploadCharge) error {
	data, size := f.data, int64(len(f.data))
	var zr *gzip.Reader
	if f.isGzip {
		zr, _ = gzip.NewReader(bytes.NewReader(data)) // nil if the writer said gzip and was wrong
	}
	var err error
	if zr != nil {
		if size, err = plainSize(data, chunked.MaxManifest, io.Discard); err != nil {
			return badRequest("chunk manifest: %v", err)
		}
	}
	done, err := charge.Borrow(chunked.ManifestMemory(min(size, chunked.MaxManifest)))
	if err != nil {
		return err
	}
	defer done()
	if zr != nil {
		data = make([]byte, size)
		if _, err := io.ReadFull(zr, data); err != nil {
			return badRequest("chunk manifest: %v", err)
		}
	}
	m, err := chunked.ParseManifest(data)
	if err != nil {
		return err
	}
	return m.Check()
}
