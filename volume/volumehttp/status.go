package volumehttp

import (
	"net/http"

	"weedd/volume/web/nodestatus"
	"weedd/volume/web/respond"
)

// statusResponse is the response of /status.
type statusResponse struct {
	DiskStatuses []nodestatus.Disk
	Version      string
	Volumes      []nodestatus.Volume // null for none
}

func (a *API) handleStatus(x *exchange) error {
	st := a.blobs.Status()
	resp := statusResponse{DiskStatuses: []nodestatus.Disk{}, Version: a.opts.Version, Volumes: nodestatus.Volumes(st.Copies)}
	for _, d := range st.Disks {
		resp.DiskStatuses = append(resp.DiskStatuses, nodestatus.NewDisk(d))
	}
	x.sendJSON(http.StatusOK, resp)
	return nil
}

// handleHealthz says that the process answers, and nothing more.
func (a *API) handleHealthz(x *exchange) error {
	x.sendEmpty(http.StatusOK)
	return nil
}

func (a *API) handleReadyz(x *exchange) error {
	status, resp := nodestatus.Readiness(a.blobs.Ready(), a.blobs.Status().Disks, a.opts.wrongKeyHosts())
	respond.RetryLater(x.Header(), status)
	x.sendJSON(status, resp)
	return nil
}
