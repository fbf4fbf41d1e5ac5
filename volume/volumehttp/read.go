package volumehttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
	"weedd/volume/web"
)

// Header values that are the same in every response; nobody changes them in place.
var (
	acceptRanges   = []string{"bytes"}
	encodingGzip   = []string{"gzip"}
	varyOnEncoding = []string{"Accept-Encoding"} // no spare capacity, so append copies it
)

// proxiedHold is how long a read forwarded by another node may wait here.
const proxiedHold = time.Second

// handleRead is GET and HEAD.
func (a *API) handleRead(x *exchange) error {
	t, err := parseTarget(x.r.URL.Path)
	if err != nil {
		return err
	}
	if err := a.authorizeRead(x, t); err != nil {
		return err
	}
	if err := a.checkServiceWorker(x.r); err != nil {
		return err
	}
	q, err := a.parseReadQuery(x)
	if err != nil {
		return err
	}
	trace.From(x.r.Context()).File(t.id)
	x.charge = a.readMemory.NewCharge()
	defer x.charge.End()
	x.fileSlot = readSlot{Context: x.r.Context(), charge: &x.charge}
	n, err := a.getNeedle(&x.fileSlot, t.id, wantsDeleted(q), isProxied(q))
	if err != nil {
		if e, ok := errors.AsType[*volume.ElsewhereError](err); ok {
			return a.readRemote(x, t, e, q)
		}
		if errors.Is(err, volume.ErrNoVolume) && isProxied(q) {
			return fmt.Errorf("%w: %v", volume.ErrUnavailable, err) // the node that forwarded it knows that there is such a volume
		}
		return err
	}
	defer n.Release()
	return a.serveNeedle(x, n, t, q)
}

// getNeedle waits until there is memory for the file, and returns the needle. A forwarded read
// waits only briefly: the node that forwarded it can ask other holders.
func (a *API) getNeedle(ctx context.Context, id volume.FileID, deleted, proxied bool) (*needle.Needle, error) {
	if proxied {
		var cancel context.CancelFunc
		ctx, cancel = progress.Limit(ctx, proxiedHold)
		defer cancel()
	}
	return a.blobs.Get(ctx, id, deleted)
}

// serveNeedle answers a read with the file n from this node. If n is a chunk manifest, the response is the file
// that its chunks make.
func (a *API) serveNeedle(x *exchange, n *needle.Needle, t target, q url.Values) error {
	body, long := &x.body, n.Long
	if long != nil {
		rest := a.resumingReader(&x.fileSlot, t.id, n)
		defer rest.Close()
		long = rest
	}
	fail := func(err error) error {
		x.clearHeaders()
		return a.explainMissingChunk(x, t.id, n.Checksum, err)
	}
	if err := x.loadBody(n, long, q); err != nil {
		return fail(err)
	}
	if n.Has(needle.FlagManifest) {
		if err := a.expandManifest(x, q); err != nil {
			return fail(err)
		}
		if chunks := body.chunks; chunks != nil {
			defer chunks.Close()
		}
	}
	if err := a.respondWithBody(x, n, t, q); err != nil {
		return fail(err)
	}
	return nil
}

// loadBody makes n the body of x, and charges the memory that it takes.
func (x *exchange) loadBody(n *needle.Needle, long needle.Long, q url.Values) error {
	body := &x.body
	if err := x.fileSlot.Reserve(x.fileSlot.Context, n.Memory()); err != nil { // it may have grown since Get reserved
		return err
	}
	if err := body.load(n, long); err != nil {
		return err
	}
	body.chooseEncoding(x.r, n.Checksum)
	if !body.mustGunzip && long == nil && q == nil && !n.Has(needle.FlagManifest) {
		return nil // nothing will decompress it
	}
	return x.charge.Add(x.fileSlot.Context, body.gunzipMemory())
}

// respondWithBody checks the preconditions of the request, sets the headers, and sends all or some
// of the content.
func (a *API) respondWithBody(x *exchange, n *needle.Needle, t target, q url.Values) error {
	if err := a.editImage(x, n, t, q); err != nil {
		return err
	}
	body := &x.body
	h := x.Header()
	if n.Has(needle.FlagPairs) {
		putPairs(h, n.Pairs)
	}
	if body.variesByEncoding {
		h["Vary"] = append(varyOnEncoding, h["Vary"]...)
	}
	name := x.fileName(n, t)
	typ := x.statedType(n, t, name)
	a.putSandboxHeaders(h, cmp.Or(q.Get("response-content-type"), typ))
	v := x.putValidators(n, body, a.opts.Access.Now)
	if status := v.Check(x.r.Header); status != 0 {
		x.sendEmpty(status)
		return nil
	}
	if body.mustGunzip { // only now is it certain that the content will be sent
		if err := body.gunzipIfCompressed(x.r.Context()); err != nil {
			return err
		}
	}
	ranges, err := web.RequestedRanges(x.r, v, body.size)
	if err != nil {
		x.refuseRange(body.size, err)
		return nil
	}
	h["Accept-Ranges"] = acceptRanges
	if body.isGzip {
		h["Content-Encoding"] = encodingGzip
	}
	x.putTypeAndName(name, typ, q, body)
	if q != nil {
		putHeaderOverrides(x, q)
		if web.IsYes(q.Get("stat")) {
			a.opts.About.putHeaders(h, t.id.Volume, n)
		}
	}
	return a.sendContent(x, body, ranges)
}

// putValidators sets Etag and Last-Modified and returns what they are made of.
func (x *exchange) putValidators(n *needle.Needle, body *content, now func() time.Time) (v web.Validators) {
	var buf [64]byte
	b := append(buf[:0], '"')
	b = web.AppendETag(b, n.Checksum)
	if body.isGzip && !body.mustGunzip {
		b = append(b, web.GzipSuffix...)
	}
	if body.editSuffix != "" {
		b = append(append(b, '-'), body.editSuffix...)
	}
	v.Tag = x.Text(append(b, '"'))
	x.Put("Etag", v.Tag)
	if n.Has(needle.FlagModified) && n.Modified > 0 {
		v.Modified = time.Unix(int64(n.Modified), 0)
		x.Put("Last-Modified", x.Text(web.AppendTime(buf[:0], time.Unix(int64(n.ShownDate(now)), 0))))
	}
	return v
}

// fileName returns the name in the path, or else the one that the file's writer gave it.
func (x *exchange) fileName(n *needle.Needle, t target) string {
	switch {
	case t.name != "":
		return t.name
	case x.body.name != "":
		return x.body.name
	}
	return x.Text(n.Name)
}

// statedType returns the type given by the writer or by the file name; "" if it must
// be guessed.
func (x *exchange) statedType(n *needle.Needle, t target, name string) string {
	typ := x.body.mime
	if typ == "" && x.body.chunks == nil {
		typ = x.Text(n.Mime)
	}
	typ = web.MediaTypeOf(typ, name)
	// Many clients say octet-stream for everything that they send without a name. SeaweedFS
	// names such a file by its id.
	if typ == web.OctetStream && (name == "" || name == t.id.String()) {
		return ""
	}
	return typ
}

// putTypeAndName sets Content-Type and Content-Disposition. If typ is empty, the type is guessed from the first
// bytes of the body.
func (x *exchange) putTypeAndName(name, typ string, q url.Values, body *content) {
	if typ == "" && body.size > 0 {
		typ = web.GuessMediaType(body.firstBytes()) // never one that runs scripts
	}
	if typ != "" {
		x.Put("Content-Type", typ)
	}
	if name != "" {
		kind := "inline"
		if web.IsYes(q.Get("dl")) {
			kind = "attachment"
		}
		x.Put("Content-Disposition", x.formatDisposition(kind, name))
	}
}

// formatDisposition returns a Content-Disposition of this kind, "inline" or "attachment", with a file name. The
// name is quoted only if it must be, and encoded by RFC 5987 if it is not ASCII.
func (x *exchange) formatDisposition(kind, name string) string {
	for i := range len(name) {
		if !isTokenByte(name[i]) {
			if s := mime.FormatMediaType(kind, map[string]string{"filename": name}); s != "" {
				return s
			}
			return kind
		}
	}
	var buf [96]byte
	return x.Text(append(append(append(buf[:0], kind...), "; filename="...), name...))
}

func isTokenByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '-' || c == '_'
}

// putHeaderOverrides sets the response headers that the query asks for.
func putHeaderOverrides(x *exchange, q url.Values) {
	for _, name := range [...]string{"Content-Type", "Cache-Control", "Content-Disposition", "Content-Language", "Content-Encoding", "Expires"} {
		if v := q.Get("response-" + strings.ToLower(name)); v != "" {
			x.Header()[name] = []string{v}
		}
	}
}

// refuseRange answers with 416, for a Range header that is malformed or lies beyond a content of this size.
func (x *exchange) refuseRange(size int64, err error) {
	if err == web.ErrUnsatisfiable {
		x.Put("Content-Range", "bytes */"+strconv.FormatInt(size, 10))
	}
	const text = "invalid range\n"
	x.Header()["Accept-Ranges"] = acceptRanges
	x.Put("Content-Type", "text/plain; charset=utf-8")
	x.Put("X-Content-Type-Options", "nosniff")
	x.Put("Content-Length", strconv.Itoa(len(text)))
	x.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
	_, _ = x.Write([]byte(text)) // the client is gone: there is nobody left to tell
}
