package masterhttp

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"

	"weedd/cluster"
	"weedd/volume"
)

// maxAdminOperation is the most bytes of an admin's operation. That of a restore has the settings of
// all collections.
const maxAdminOperation = 1 << 20

// handleOperation reads a cluster.Operation in JSON and returns a cluster.Outcome. It insists on the
// content type, because a web page in a browser on this host could send any other type here
// without the user's intent.
func (a *API) handleOperation(w http.ResponseWriter, r *http.Request) error {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return fmt.Errorf("%w: an operation must have Content-Type application/json", volume.ErrBadRequest)
	}
	limit := int64(maxForm)
	if a.opts.Access.CheckAdmin(r) == nil {
		limit = maxAdminOperation
	}
	var op cluster.Operation
	dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&op); err != nil {
		if tooLong := new(http.MaxBytesError); errors.As(err, &tooLong) {
			return fmt.Errorf("%w: the operation exceeds %d bytes", volume.ErrTooLarge, limit)
		}
		return fmt.Errorf("%w: operation: %w", volume.ErrBadRequest, err)
	}
	if err := op.Check(); err != nil {
		return err
	}
	checkAccess := a.opts.Access.CheckAdmin
	if op.Tells() {
		checkAccess = a.opts.Access.CheckMonitor
	}
	if err := checkAccess(r); err != nil {
		return err
	}
	if change := op.Replication; change != nil && change.Placement != nil {
		if err := a.checkCopies(*change.Placement); err != nil {
			return err
		}
	}
	out, err := a.opts.Master.Operate(r.Context(), op)
	if err != nil {
		return err
	}
	return writeOK(w, r, out)
}
