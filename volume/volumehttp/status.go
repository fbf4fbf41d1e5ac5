package volumehttp

import (
	"net/http"

	"weedd/volume/web"
)

// statusResponse is the response of /status.
type statusResponse struct {
	DiskStatuses []web.DiskRecord
	Version      string
	Volumes      []web.VolumeRecord // null for none
}

func (a *API) handleStatus(x *exchange) error {
	resp := statusResponse{DiskStatuses: []web.DiskRecord{}, Version: a.opts.Version, Volumes: web.VolumeRecords(a.blobs.Copies())}
	for _, d := range a.blobs.Disks() {
		resp.DiskStatuses = append(resp.DiskStatuses, web.NewDiskRecord(d))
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
	status, resp := web.Readiness(a.blobs.Ready(), a.blobs.Disks(), a.opts.wrongKeyHosts())
	web.RetryLater(x.Header(), status)
	x.sendJSON(status, resp)
	return nil
}
