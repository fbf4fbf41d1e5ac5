package volumehttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/web"
)

// openTries is how often a chunk is opened if its volume moves meanwhile.
const openTries = 3

var errNested = fmt.Errorf("%w: it is itself a chunk manifest", volume.ErrCorrupt)

// chunkSource opens chunks on this node, or at the holders of their volumes.
type chunkSource struct {
	api  *API
	slot *readSlot // for the chunk that is open

	// These are set if the only chunk is the stored bytes of a long file: see resumingReader.
	originalTag  string // of the file that the response began with
	originalGzip bool   // that file is stored with gzip
}

// resumingReader returns a reader of the long file n on this node. Reading may fail partway, because the volume was
// compacted or moved meanwhile, or a disk fails. The reader then opens the rest as if the file were its own only
// chunk, at its new location or on another node.
func (a *API) resumingReader(s *readSlot, id volume.FileID, n *needle.Needle) *chunked.Reader {
	all := chunked.Chunk{FileID: id.String(), Size: n.Len()}
	first := &localPiece{
		body:   content{long: n.Long, size: all.Size},
		needle: &needle.Needle{Long: n.Long}, // the caller releases n
	}
	source := &chunkSource{api: a, slot: s, originalTag: web.QuotedETag(n.Checksum), originalGzip: n.Has(needle.FlagGzip)}
	return chunked.NewResumingReader(source, all, first)
}

func (s *chunkSource) isResuming() bool { return s.originalTag != "" }

// Open implements chunked.Source.
func (s *chunkSource) Open(c chunked.Chunk, off, n int64) (chunked.Piece, error) {
	for try := 1; ; try++ {
		p, err := s.openOnce(c, off, n)
		switch {
		case err == nil:
			return p, nil
		case try < openTries && volume.IsAny(err, volume.ErrStale, volume.ErrClosed): // it moved while it was measured
			continue
		case volume.IsAny(err, volume.ErrNotFound, volume.ErrCookie, volume.ErrNoVolume, volume.ErrBadRequest, volume.ErrReserved):
			err = errChunkMissing
		}
		return nil, err
	}
}

// openOnce opens length bytes of the chunk c from off on. It reads the chunk on this node if it can, and otherwise
// requests that range from a holder of its volume.
func (s *chunkSource) openOnce(c chunked.Chunk, off, length int64) (chunked.Piece, error) {
	id, err := volume.ParseFileID(c.FileID)
	if err != nil {
		return nil, err
	}
	// That is enough for most chunks, so a response that has begun rarely waits.
	if err := s.slot.Reserve(s.slot, needle.LongPiece); err != nil {
		return nil, err
	}
	n, err := s.api.blobs.Get(s.slot, id, false)
	if e, ok := errors.AsType[*volume.ElsewhereError](err); ok {
		var resp *http.Response
		n, resp, err = s.api.fetchFromHolders(s.slot, id, false, e, func(host string) (*http.Request, error) {
			return s.newPieceRequest(s.slot, host, id, off, length)
		})
		if resp != nil {
			return s.remotePiece(c, resp, off, length)
		}
	}
	if err != nil {
		return nil, err
	}
	p := &localPiece{needle: n}
	if err := s.loadLocal(c, p); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// localPiece is a whole chunk on this node.
type localPiece struct {
	needle *needle.Needle
	body   content // of needle
}

func (p *localPiece) Has(_, _ int64) bool                    { return true }
func (p *localPiece) CopyTo(w io.Writer, off, n int64) error { return p.body.copyTo(w, off, n) }
func (p *localPiece) Close()                                 { p.needle.Release() }

// loadLocal sets the body of p from its needle, and checks that it is the chunk c.
func (s *chunkSource) loadLocal(c chunked.Chunk, p *localPiece) error {
	n := p.needle
	if err := p.body.load(n, n.Long); err != nil {
		return err
	}
	if !s.isResuming() {
		if err := s.slot.Reserve(s.slot, n.Memory()+p.body.gunzipMemory()); err != nil {
			return err
		}
		if err := p.body.gunzipIfCompressed(s.slot); err != nil {
			return err
		}
	}
	return s.checkChunk(c, p.body.size, n.Has(needle.FlagManifest), web.QuotedETag(n.Checksum))
}

// newPieceRequest makes a request to another node for n bytes of a chunk from off on. The rest
// of a compressed file is requested whole, because there are no ranges of compressed bytes.
func (s *chunkSource) newPieceRequest(ctx context.Context, host string, id volume.FileID, off, n int64) (*http.Request, error) {
	req, err := newStoredFileRequest(ctx, http.MethodGet, host, id)
	if err != nil {
		return nil, err
	}
	if s.originalGzip {
		req.Header["Accept-Encoding"] = encodingGzip
		return req, nil
	}
	req.Header["Range"] = []string{"bytes=" + strconv.FormatInt(off, 10) + "-" + strconv.FormatInt(off+n-1, 10)}
	return req, nil
}

// remotePiece turns the response to newPieceRequest into a piece, once it is checked.
func (s *chunkSource) remotePiece(c chunked.Chunk, resp *http.Response, off, n int64) (chunked.Piece, error) {
	if resp.StatusCode == http.StatusOK { // the whole chunk
		off, n = 0, resp.ContentLength
	}
	if err := s.checkResponse(c, resp); err != nil {
		resp.Body.Close()
		return nil, err
	}
	return chunked.NewStream(resp.Body, off, n), nil
}

// checkResponse checks that another node sends what newPieceRequest wants of the chunk c.
func (s *chunkSource) checkResponse(c chunked.Chunk, resp *http.Response) error {
	h := resp.Header
	switch status := resp.StatusCode; {
	case status == http.StatusOK && s.originalGzip:
		return s.checkChunk(c, resp.ContentLength, false, strings.Replace(h.Get("Etag"), web.GzipSuffix, "", 1))
	case status == http.StatusPartialContent:
		_, total, _ := strings.Cut(h.Get("Content-Range"), "/")
		size, err := strconv.ParseInt(total, 10, 64)
		if err != nil {
			return fmt.Errorf("%w: another node did not report its length: %v", volume.ErrUnavailable, err)
		}
		return s.checkChunk(c, size, h.Get(headerFileStore) != "", h.Get("Etag"))
	case status == http.StatusNotFound, status == http.StatusUnauthorized: // the latter for a blob of S3
		return volume.ErrNotFound
	}
	return fmt.Errorf("%w: status %d", volume.ErrCorrupt, resp.StatusCode)
}

// checkChunk checks that the file which was found can be the chunk c, and has its size. A real chunk must not be a
// manifest itself. A long file that is resumed must still have the tag with which the response began.
func (s *chunkSource) checkChunk(c chunked.Chunk, size int64, isManifest bool, tag string) error {
	if !s.isResuming() && isManifest {
		return errNested
	}
	if s.isResuming() && s.originalTag != tag {
		return errReplaced
	}
	if size != c.Size {
		return fmt.Errorf("%w: it has %d bytes, but the manifest says %d", volume.ErrCorrupt, size, c.Size)
	}
	return nil
}
