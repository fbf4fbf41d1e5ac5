package volumehttp

import (
	"errors"
	"net/http"

	"weedd/volume"
)

// handleStartScrub starts a pass over the volumes that the query names, or over all.
func (a *API) handleStartScrub(x *exchange) error {
	if err := a.opts.Access.CheckAdmin(x.r); err != nil {
		return err
	}
	var ids []volume.ID
	for _, s := range x.r.URL.Query()["volume"] {
		id, err := volume.ParseID(s)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	n, err := a.opts.Scrub.Scrub(ids...)
	if errors.Is(err, volume.ErrNoVolume) {
		x.sendError(http.StatusNotFound, err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	x.sendJSON(http.StatusAccepted, map[string]int{"volumes": n})
	return nil
}

// DisksHeader names the disks of a host, since its own port leads to only one of them. Its value has the form of a query:
// each disk's path, with the address of its node, or with nothing while that is down.
const DisksHeader = "Weedd-Disks"

// handleScrubProgress returns the scrub progress of each volume.
func (a *API) handleScrubProgress(x *exchange) error {
	if err := a.opts.Access.CheckAdminView(x.r); err != nil {
		return err
	}
	if disks := a.opts.Scrub.HostDisks(); disks != "" {
		x.Header().Set(DisksHeader, disks)
	}
	x.sendJSON(http.StatusOK, a.opts.Scrub.ScrubProgress())
	return nil
}
