package masterhttp

import (
	"net/http"

	"github.com/julienschmidt/httprouter"

	"weedd/cluster"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

// handleBulk passes a bulk call of an admin on to a node. Only a refusal is counted as a request: the
// calls would pass for the traffic and the errors of clients.
func (a *API) handleBulk(w http.ResponseWriter, r *http.Request, p httprouter.Params) {
	if err := a.opts.Access.CheckAdmin(r); err != nil {
		a.wrap(web.Other, func(http.ResponseWriter, *http.Request) error { return err })(w, r, p)
		return
	}
	node := a.opts.Bulk(cluster.NodeID(p.ByName("node")))
	bulkhttp.Handler{Log: a.opts.Log, Stopping: a.opts.Stopping}.Serve(w, r, node, p.ByName("volume"), p.ByName("call"))
}

// handleSelf tells an admin's command which master it has reached. The command checks an address that
// it has learned with that, and finds the master on a node.
func (a *API) handleSelf(w http.ResponseWriter, r *http.Request) error {
	self := a.opts.Self()
	return writeOK(w, r, struct {
		Node    cluster.NodeID `json:"node"`
		Cluster string         `json:"cluster"`
	}{self.ID, self.ClusterID})
}
