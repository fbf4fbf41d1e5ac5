package masterhttp

import (
	"net/http"

	"weedd/volume"
	"weedd/volume/web/nodestatus"
	"weedd/volume/web/respond"
)

// clusterStatus is the response of /cluster/status. It has only what this master itself knows, so it
// works with and without a leader.
func (a *API) clusterStatus(w http.ResponseWriter, r *http.Request) error {
	leader, self, peers, maxVolume := a.opts.Group.Status()
	respond.JSON(w, r, http.StatusOK, struct {
		IsLeader    bool      `json:",omitempty"`
		Leader      string    `json:",omitempty"`
		Peers       []string  `json:",omitempty"`
		MaxVolumeId volume.ID `json:",omitempty"` //nolint:stylecheck // the name is part of the API
	}{self, leader, peers, maxVolume})
	return nil
}

func (a *API) hasLeader(w http.ResponseWriter, _ *http.Request) error {
	if leader, _, _, _ := a.opts.Group.Status(); leader == "" {
		respond.RetryLater(w.Header(), http.StatusServiceUnavailable)
		respond.Empty(w, http.StatusServiceUnavailable)
		return nil
	}
	respond.Empty(w, http.StatusOK)
	return nil
}

func (a *API) healthz(w http.ResponseWriter, _ *http.Request) error {
	respond.Empty(w, http.StatusOK)
	return nil
}

func (a *API) readyz(w http.ResponseWriter, r *http.Request) error {
	var disks []volume.DiskReport
	if a.opts.Disks != nil {
		disks = a.opts.Disks()
	}
	var strangers []string
	if a.opts.Strangers != nil {
		strangers = a.opts.Strangers()
	}
	status, answer := nodestatus.Readiness(a.opts.Ready(), disks, strangers)
	respond.RetryLater(w.Header(), status)
	respond.JSON(w, r, status, answer)
	return nil
}

func (a *API) raftStats(w http.ResponseWriter, r *http.Request) error {
	respond.JSON(w, r, http.StatusOK, a.opts.Group.Stats())
	return nil
}

// view returns everything that the leader knows, for `weedd status`.
func (a *API) view(w http.ResponseWriter, r *http.Request) error {
	v, err := a.opts.Master.View(r.Context())
	if err != nil {
		return err
	}
	respond.JSON(w, r, http.StatusOK, v)
	return nil
}

// known returns what this master itself knows, for `weedd status` while no master leads.
func (a *API) known(w http.ResponseWriter, r *http.Request) error {
	if a.opts.Known == nil {
		return volume.ErrNotFound
	}
	respond.JSON(w, r, http.StatusOK, a.opts.Known())
	return nil
}
