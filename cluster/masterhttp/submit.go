package masterhttp

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"weedd/cluster/master"
	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/web"
	"weedd/volume/web/upload"
)

// submitResponse is the response of /submit. Its members are always present, except the digest.
type submitResponse struct {
	ETag     string `json:"eTag"`
	FileID   string `json:"fid"`
	FileName string `json:"fileName"`
	FileURL  string `json:"fileUrl"`
	Size     int64  `json:"size"`
	Digest   string `json:"digest,omitempty"` // of the content as it was received, if the client asks for one; not in SeaweedFS
}

const (
	chunkSize = 32 << 20  // default size of a chunk, without maxMB
	maxChunks = 100_000   // of one file
	maxMaxMB  = 1<<43 - 1 // more MiB would overflow
)

// handleSubmit serves /submit: it stores the uploaded file under a new id. With an Idempotency-Key, a repeat
// gets the response of the first upload.
func (a *API) handleSubmit(w http.ResponseWriter, r *http.Request) error {
	if r.Method != http.MethodPost && r.Method != http.MethodPut {
		web.WriteErrorStatus(w, r, http.StatusMethodNotAllowed, "Only submit via POST!")
		return nil
	}
	key, err := idempotencyKey(r)
	if err != nil {
		return err
	}
	if err := a.hold(); err != nil {
		return err
	}
	defer a.release()
	if key == "" {
		out, err := a.storeUpload(r)
		if err != nil {
			return err
		}
		respondToUpload(w, r, out)
		return nil
	}
	return a.storeOnce(w, r, key)
}

// storeOnce stores an upload, or answers a repeat like the first upload with its key.
func (a *API) storeOnce(w http.ResponseWriter, r *http.Request, key string) error {
	out, end, err := a.claimKey(r.Context(), key, uploadFingerprint(r))
	switch {
	case errors.Is(err, ErrKeyReused):
		web.WriteErrorStatus(w, r, http.StatusUnprocessableEntity, err.Error())
		return nil
	case err != nil:
		return err
	case out == nil: // this is the first upload with the key
		defer func() { end(out) }() // also after a panic
		if out, err = a.storeUpload(r); err != nil {
			return err
		}
	case r.Header.Get("Expect") == "": // simple clients send the whole body before they read the response
		_, _ = io.Copy(io.Discard, r.Body) // a client that hung up gets no response anyway
	}
	respondToUpload(w, r, out)
	return nil
}

// respondToUpload answers an upload. After an upload by the form on the page, the browser is sent to the
// page with that file.
func respondToUpload(w http.ResponseWriter, r *http.Request, out *submitResponse) {
	if r.URL.RawQuery != "" && r.URL.Query().Get("show") == "page" {
		http.Redirect(w, r, "/ui/index.html?fid="+url.QueryEscape(out.FileID)+"#files", http.StatusSeeOther)
		return
	}
	web.WriteJSON(w, r, http.StatusCreated, out)
}

// storeUpload stores the file in the body of r, in chunks if it is large.
func (a *API) storeUpload(r *http.Request) (*submitResponse, error) {
	q, err := web.Query(r)
	if err != nil {
		return nil, err
	}
	req, chunk, err := a.parseSubmitParams(q)
	if err != nil {
		return nil, err
	}
	o := upload.Options{Limit: chunk, Total: maxChunks * chunk, Params: submitParams, Now: a.opts.Access.Now()}
	if err := upload.CheckLength(r, o.Total); err != nil {
		return nil, err
	}
	charge, err := a.opts.Uploads.Admit(r, chunk, &a.frame.Metrics.UploadBytes)
	if err != nil {
		return nil, err
	}
	defer charge.End()
	o.Charge = charge
	in, err := upload.Open(r, o)
	if err != nil {
		return nil, err
	}
	if q := in.FormParams(); q != nil {
		if req, chunk, err = a.parseSubmitParams(q); err != nil {
			return nil, err
		}
		if err := in.UseFormParams(chunk); err != nil {
			return nil, err
		}
	}
	data, last, err := in.Next()
	if err != nil {
		return nil, err
	}
	if !last {
		return a.storeChunks(r, req, in, data)
	}
	up, err := in.FinishWhole(data)
	if err != nil {
		return nil, err
	}
	return a.storeOne(r, req, up)
}

// submitParams are the parameters that submission uses.
var submitParams = []string{"collection", "replication", "ttl", "disk", "dataCenter", "rack", "dataNode", "count", "maxMB"}

// parseSubmitParams parses the parameters of an upload: where it goes, and the bytes of a chunk.
func (a *API) parseSubmitParams(q url.Values) (req master.Request, chunk int64, err error) {
	if _, err := parseCount(q); err != nil { // 400 here, but 406 at /dir/assign
		return req, 0, fmt.Errorf("%w: %v", volume.ErrBadRequest, err)
	}
	if req, err = a.parsePlacementParams(q); err != nil {
		return req, 0, err
	}
	chunk, err = parseChunkSize(q, a.fileLimit.Load())
	return req, chunk, err
}

func parseChunkSize(q url.Values, limit int64) (int64, error) {
	s := q.Get("maxMB")
	if s == "" {
		return min(chunkSize, limit), nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 1 || n > maxMaxMB {
		return 0, fmt.Errorf("%w: maxMB %q is not a positive number of MiB", volume.ErrBadRequest, volume.Clip(s))
	}
	return min(n<<20, limit), nil
}

// storeOne stores up as one file, which may be the manifest of chunks, and returns the response for it.
func (a *API) storeOne(r *http.Request, req master.Request, up *upload.File) (*submitResponse, error) {
	as, res, err := a.opts.Master.Submit(r.Context(), req, &up.Needle)
	if err != nil {
		return nil, err
	}
	fid := as.ID.String()
	return &submitResponse{
		ETag: web.ETag(res.Checksum), FileID: fid, FileName: string(up.Needle.Name),
		FileURL: as.Node.PublicURL + "/" + fid, Size: up.Size, Digest: up.Digest,
	}, nil
}

// storeChunks stores a file, of which data is the first piece, in chunks, and then its manifest.
// If it fails, it deletes the chunks stored so far.
func (a *API) storeChunks(r *http.Request, req master.Request, in *upload.Incoming, data []byte) (out *submitResponse, err error) {
	last := false
	if in.IsGzip() {
		if data, last, err = in.Decompress(data); err != nil {
			return nil, err
		}
	}
	var stored []master.Assignment
	defer func() {
		if out == nil {
			a.opts.Master.Discard(stored)
		}
	}()
	one := req
	one.Count = 1
	var chunks []chunked.Chunk
	var offset int64
	for {
		as, _, err := a.opts.Master.Submit(r.Context(), one, in.ChunkNeedle(data))
		if err != nil {
			return nil, fmt.Errorf("chunk at %d: %w", offset, err)
		}
		stored = append(stored, as)
		chunks = append(chunks, chunked.Chunk{FileID: as.ID.String(), Offset: offset, Size: int64(len(data))})
		offset += int64(len(data))
		if last {
			break
		}
		if len(chunks) == maxChunks {
			return nil, fmt.Errorf("%w: more than %d chunks; raise the chunk size with maxMB", volume.ErrTooLarge, maxChunks)
		}
		if data, last, err = in.Next(); err != nil {
			return nil, err
		}
	}
	up, err := in.FinishChunked(chunks)
	if err != nil {
		return nil, err
	}
	return a.storeOne(r, req, up)
}
