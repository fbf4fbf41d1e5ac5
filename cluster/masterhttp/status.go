package masterhttp

import (
	"context"
	"net/http"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/web"
)

// handleClusterStatus is the response of /cluster/status. It has only what this master itself knows, so it
// works with and without a leader.
func (a *API) handleClusterStatus(w http.ResponseWriter, r *http.Request) error {
	leader, self, peers, maxVolume := a.opts.Group.Status()
	return writeOK(w, r, struct {
		IsLeader    bool      `json:",omitempty"`
		Leader      string    `json:",omitempty"`
		Peers       []string  `json:",omitempty"`
		MaxVolumeId volume.ID `json:",omitempty"` //nolint:stylecheck // the name is part of the API
	}{self, leader, peers, maxVolume})
}

func (a *API) handleClusterHealthz(w http.ResponseWriter, _ *http.Request) error {
	if leader, _, _, _ := a.opts.Group.Status(); leader == "" {
		web.RetryLater(w.Header(), http.StatusServiceUnavailable)
		web.WriteEmpty(w, http.StatusServiceUnavailable)
		return nil
	}
	web.WriteEmpty(w, http.StatusOK)
	return nil
}

// handleHealthy serves /cluster/healthy, for uptime monitors. Anybody may ask, so the response has no body, and
// requests that overlap share one call to the leader.
func (a *API) handleHealthy(w http.ResponseWriter, r *http.Request) error {
	passes, _, _ := a.verdicts.Do("", func() (any, error) {
		v, err := a.opts.Master.Summary(context.WithoutCancel(r.Context()), cluster.ViewQuery{})
		return err == nil && v.PassesAsHealthy(), nil
	})
	status := http.StatusServiceUnavailable
	if passes.(bool) {
		status = http.StatusOK
	}
	w.Header().Set("Cache-Control", "no-store")
	web.RetryLater(w.Header(), status)
	web.WriteEmpty(w, status)
	return nil
}

func (a *API) handleHealthz(w http.ResponseWriter, _ *http.Request) error {
	web.WriteEmpty(w, http.StatusOK)
	return nil
}

// handleReadyz serves /readyz: whether this node should get requests, with notes on its disks and on hosts
// with another cluster key.
func (a *API) handleReadyz(w http.ResponseWriter, r *http.Request) error {
	status, resp := web.Readiness(a.opts.Ready(), a.opts.Disks(), a.opts.WrongKeyHosts())
	web.RetryLater(w.Header(), status)
	web.WriteJSON(w, r, status, resp)
	return nil
}

func (a *API) handleRaftStats(w http.ResponseWriter, r *http.Request) error {
	return writeOK(w, r, a.opts.Group.Stats())
}

// handleKnown returns what this master itself knows, for `weedd status` while no master leads.
func (a *API) handleKnown(w http.ResponseWriter, r *http.Request) error {
	return writeOK(w, r, a.opts.Known())
}
