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

// serveIAM answers a request to IAM.
func (g *Gateway) serveIAM(w *response, r *s3request.Request, call *queryapi.Call) error {
	if err := iam.CheckAction(call.Action); err != nil {
		return err
	}
	w.operation = call.Action
	defer g.noteChanges(w, r, "IAM")
	return iam.Answer(w, r, g.metadata, call)
}

// noteChanges makes an event of the cluster of each change that an admin key has made, as the routes for admins do.
func (g *Gateway) noteChanges(w *response, r *s3request.Request, api string) {
	if g.opts.Note == nil {
		return
	}
	address, _, _ := net.SplitHostPort(r.HTTP.RemoteAddr)
	for _, event := range w.calls.made {
		g.opts.Note(cluster.WithRequester(r.Context(), address), fmt.Sprintf("%s (through %s, with admin key %q)", event, api, r.CallerName))
	}
}

func sendQueryError(w *response, r *s3request.Request, err error) {
	refusal, status := prepareError(w, r, err)
	_ = cmp.Or(w.api, queryapi.STS).ErrorDocument(refusal, r.ID).Send(w, status) // if that fails, nobody is left to tell
}
