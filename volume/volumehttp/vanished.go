package volumehttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/web"
)

// A file may be deleted, replaced or expire while it is being sent. That is no damage.
var (
	errDeleted  = fmt.Errorf("%w: the file was deleted while it was being sent", volume.ErrNotFound)
	errReplaced = fmt.Errorf("%w: the file was replaced while it was being sent", volume.ErrUnavailable)
)

// errChunkMissing says that a chunk does not exist. Clients get the status of damage.
var errChunkMissing = volume.FromCode(volume.Code(volume.ErrCorrupt), "it is missing; it was deleted, has expired, or its volume is gone")

// manifestDeleteWait is how long a reader that misses a chunk waits for the manifest to go,
// too. A delete removes the manifest last.
const manifestDeleteWait = 500 * time.Millisecond

// explainMissingChunk takes the error of sending the file with this id and checksum. A missing chunk is damage,
// unless the file itself was deleted or replaced meanwhile. So it watches the file for manifestDeleteWait, and
// returns errDeleted or errReplaced if that shows. Otherwise it returns err.
func (a *API) explainMissingChunk(x *exchange, id volume.FileID, sum uint32, err error) error {
	if !errors.Is(err, errChunkMissing) {
		return err
	}
	if x.body.chunks == nil { // the chunk was the file
		return errDeleted
	}
	ctx, cancel := context.WithTimeout(&x.fileSlot, manifestDeleteWait)
	defer cancel()
	for wait := minRoundPause; ; wait = pace.NextPause(wait, minRoundPause, manifestDeleteWait) {
		switch tag, e := a.currentTag(ctx, id); {
		case volume.IsAny(e, volume.ErrNotFound, volume.ErrNoVolume):
			return errDeleted
		case e == nil && tag != web.QuotedETag(sum):
			return errReplaced
		}
		if !pace.Sleep(ctx, wait) {
			return err
		}
	}
}

// currentTag returns the entity tag that a file has now, on this node or another. For a compressed file it is the
// tag of the plain form.
func (a *API) currentTag(ctx context.Context, id volume.FileID) (string, error) {
	var resp *http.Response
	n, err := a.blobs.Get(ctx, id, false)
	if e, ok := errors.AsType[*volume.ElsewhereError](err); ok {
		n, resp, err = a.fetchFromHolders(ctx, id, false, e, func(host string) (*http.Request, error) { return newStoredFileRequest(ctx, http.MethodHead, host, id) })
	}
	if err != nil {
		return "", err
	}
	if n != nil {
		defer n.Release()
		return web.QuotedETag(n.Checksum), nil
	}
	resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return resp.Header.Get("Etag"), nil
	case http.StatusNotFound:
		return "", volume.ErrNotFound
	}
	return "", fmt.Errorf("%w: status %d", volume.ErrUnavailable, resp.StatusCode)
}
