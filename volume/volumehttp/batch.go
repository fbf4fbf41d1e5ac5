package volumehttp

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/web/access"
	"weedd/volume/web/httpparam"
	"weedd/volume/web/respond"
)

const (
	// batchMost bounds the files of one request, and batchForm its body.
	batchMost = 1000
	batchForm = 64 << 10
	// batchAtOnce is how many files in chunks are deleted in parallel.
	batchAtOnce = 16
	// batchEach is the memory for one file: its id, its way to the primary, and its outcome.
	batchEach = 1 << 10
)

// batched is the outcome for one file of a batch. Status and error are those of DELETE.
type batched struct {
	FileID string `json:"fid"`
	Status int    `json:"status"`
	Size   int64  `json:"size"`
	Error  string `json:"error,omitempty"`
}

// deleteBatch deletes the files that the parameters fid name, in the query or a form, and
// answers with the outcomes in the same order. If one of them is not a file id, nothing is
// deleted.
func (a *API) deleteBatch(x *exchange) error {
	if err := a.mayStore(x); err != nil {
		return err
	}
	q, err := batchQuery(x)
	if err != nil {
		return err
	}
	fids := q["fid"]
	if len(fids) == 0 || len(fids) > batchMost {
		return fmt.Errorf("%w: %d file ids to delete; send 1 to %d, each as a fid parameter", volume.ErrBadRequest, len(fids), batchMost)
	}
	room := a.checks.NewCharge()
	defer room.End()
	if err := room.Add(x.r.Context(), int64(len(fids))*batchEach); err != nil {
		return err
	}
	targets := make([]target, len(fids))
	for i, fid := range fids {
		if targets[i], err = parseFileID(fid); err != nil {
			return fmt.Errorf("fid %q: %w", fid, err)
		}
	}
	out := make([]batched, len(fids))
	rights := a.opts.Access.Rights(x.r, true)
	var ids []volume.FileID
	var at []int // places of ids in out
	for i, t := range targets {
		// Each file needs its own token, unless the request has one for the file id *.
		if rights.Cover(t.text) || rights.Cover(access.AdminFileID) {
			ids, at = append(ids, t.id), append(at, i)
		} else {
			out[i] = a.outcome(x.r, fids[i], volume.Deleted{Err: access.ErrWrongToken})
		}
	}
	g, ctx := errgroup.WithContext(x.r.Context())
	g.SetLimit(batchAtOnce)
	for n, d := range a.blobs.DeleteMany(ctx, ids, volume.DeletePlain) {
		g.Go(func() error {
			// A file in chunks is deleted on its own. So is a file whose primary runs an older
			// release and cannot tell whether it is in chunks.
			if _, known := respond.StatusOf(d.Err); errors.Is(d.Err, volume.ErrManifest) || d.Err != nil && !known {
				d.Size, d.Err = a.remove(ctx, room.Part(), ids[n], a.modifiedBy(q))
			}
			out[at[n]] = a.outcome(x.r, fids[at[n]], d)
			return nil
		})
	}
	_ = g.Wait() // each file has its own outcome
	x.json(http.StatusAccepted, out)
	return nil
}

// batchQuery reads the query, and a form after it.
func batchQuery(x *exchange) (url.Values, error) {
	if _, err := httpparam.Query(x.r); err != nil {
		return nil, err
	}
	x.r.Body = http.MaxBytesReader(x.ResponseWriter, x.r.Body, batchForm)
	err := httpparam.ParseForm(x.r, batchForm)
	if tooLong := new(http.MaxBytesError); errors.As(err, &tooLong) {
		return nil, fmt.Errorf("%w: the form exceeds %d bytes", volume.ErrTooLarge, batchForm)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: form: %w", volume.ErrBadRequest, err)
	}
	return x.r.Form, nil
}

// outcome returns the outcome for one file of a batch.
func (a *API) outcome(r *http.Request, fid string, d volume.Deleted) batched {
	if d.Err == nil {
		return batched{FileID: fid, Status: http.StatusAccepted, Size: d.Size}
	}
	status, text := a.refusal(http.MethodDelete, r, d.Err)
	if status == http.StatusNotFound {
		text = ""
	}
	return batched{FileID: fid, Status: status, Error: text}
}
