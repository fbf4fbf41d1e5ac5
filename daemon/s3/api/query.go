package api

import (
	"cmp"
	"fmt"
	"net"

	"weedd/cluster"
	"weedd/daemon/s3/access/iam"
	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/api/s3request"
)

// serveQuery answers a request to STS or IAM. Its signature covers its body, so it can be verified only after the body is read.
func (g *Gateway) serveQuery(w *response, r *s3request.Request, _ address) error {
	if err := g.admit(w, r.HTTP); err != nil {
		return err
	}
	call, err := queryapi.Read(r.HTTP)
	if err != nil {
		return err
	}
	w.api = call.API
	r.HTTP = r.HTTP.WithContext(&w.calls)
	if call.API == queryapi.IAM {
		return g.serveIAM(w, r, call)
	}
	if err := sts.CheckAction(call.Action); err != nil {
		return err
	}
	w.operation = call.Action
	return g.sts.Answer(w, r, call)
}

// serveIAM answers a request to IAM. A change also becomes an event of the cluster, as it does at the routes for admins.
func (g *Gateway) serveIAM(w *response, r *s3request.Request, call *queryapi.Call) error {
	if err := iam.CheckAction(call.Action); err != nil {
		return err
	}
	w.operation = call.Action
	err := iam.Answer(w, r, g.metadata, call)
	if change := w.calls.change; change.made && g.opts.Note != nil {
		address, _, _ := net.SplitHostPort(r.HTTP.RemoteAddr)
		g.opts.Note(cluster.WithRequester(r.Context(), address), fmt.Sprintf("%s (through IAM, with admin key %q)", change.event, r.CallerName))
	}
	return err
}

func sendQueryError(w *response, r *s3request.Request, err error) {
	refusal, status := prepareError(w, r, err)
	_ = cmp.Or(w.api, queryapi.STS).ErrorDocument(refusal, r.ID).Send(w, status) // if that fails, nobody is left to tell
}
