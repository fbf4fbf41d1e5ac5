package masterhttp

import (
	"net/http"

	"weedd/volume"
)

// handleGossip returns the address at which other nodes join this one. People know its public port, but
// nodes join by gossip. The address is no secret: the cluster key decides who may join.
func (a *API) handleGossip(w http.ResponseWriter, r *http.Request) error {
	self := a.opts.Self()
	return writeOK(w, r, struct {
		Gossip string        `json:"gossip"`
		Node   volume.NodeID `json:"node"`
	}{self.Gossip, self.ID})
}
