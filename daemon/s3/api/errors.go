package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
	"weedd/volume/web"
)

// translations give the errors of the cluster their codes. The first row that matches counts. A
// missing blob or volume is in none: it must never look like a missing object.
var translations = []struct {
	errs    []error
	code    s3error.Code
	message string
}{
	{[]error{volume.ErrOutcomeUnknown}, s3error.InternalError, "The request may or may not have taken effect"},
	{[]error{volume.ErrBusy}, s3error.SlowDown, "Please reduce your request rate"},
	{[]error{volume.ErrTooLarge}, s3error.EntityTooLarge, "The upload exceeds a limit of this cluster"},
	{[]error{volume.ErrNoSpace}, s3error.InsufficientStorage, "The cluster is full"},
	{[]error{
		volume.ErrUnavailable, volume.ErrNotLeader, volume.ErrNotPrimary, volume.ErrStale, volume.ErrClosed, volume.ErrReadOnly, volume.ErrUnsatisfiable,
		context.DeadlineExceeded, context.Canceled,
	}, s3error.ServiceUnavailable, "Please try again"},
}

// explain turns any error into the S3 error that the client gets. An error of the cluster gets its
// code from translations, and only a signed request or a monitor learns the cause. Any other error is
// logged, and the client learns only that the request has failed.
func (g *Gateway) explain(r *s3request.Request, err error) *s3error.Error {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		return refusal
	}
	if missing, ok := errors.AsType[*seal.MissingKeyError](err); ok { // an id is no secret, so anybody may learn it
		return s3error.New(s3error.ServiceUnavailable, `This node lacks the encryption key %s. The data can be read again once the key is back; "weedd status" says what to do.`, missing.ID)
	}
	for _, t := range translations {
		if !volume.IsAny(err, t.errs...) {
			continue
		}
		if r.Caller.AccessKey == "" && g.opts.Access.CheckMonitor(r.HTTP) != nil { // the cause may name nodes
			return s3error.New(t.code, "%s.", t.message)
		}
		return s3error.New(t.code, "%s: %v.", t.message, err)
	}
	if r.Context().Err() == nil { // a client that has left is no fault
		g.opts.Log.Error("request failed", "method", r.HTTP.Method, "bucket", r.Bucket, "key", r.Key, "id", r.ID, "err", err)
	}
	return s3error.New(s3error.InternalError, "The request has failed. The log of this node has the cause, under the id of the request.")
}

// sendError answers a request with the document of an error.
func sendError(w *response, r *s3request.Request, err error) {
	refusal, status := prepareError(w, r, err)
	_ = r.ErrorDocument(refusal).Send(w, status) // if that fails, nobody is left to tell
}

// prepareError returns what the client is told of an error, and its status. It replaces the headers that
// the handler had set for a success.
func prepareError(w *response, r *s3request.Request, err error) (*s3error.Error, int) {
	refusal := r.Explain(err)
	status := refusal.Code.Status()
	if status == http.StatusNotImplemented || w.limited { // no fault of the cluster, so no alert may count it
		w.Kind = web.Other
	}
	if status >= http.StatusInternalServerError && errors.Is(r.Context().Err(), context.Canceled) {
		status = web.StatusClientGone
	}
	maps.DeleteFunc(w.Header(), func(name string, _ []string) bool { return !belongsToError(name, status) })
	s3request.DescribeRefusal(w.Header(), refusal)
	web.RetryLater(w.Header(), status)
	return refusal, status
}

// belongsToError reports whether a header that was set before an error stays. The others describe a
// response that is not sent.
func belongsToError(name string, status int) bool {
	switch name {
	case web.HeaderRequestID, "Connection", "Vary":
		return true
	case "Content-Range":
		return status == http.StatusRequestedRangeNotSatisfiable
	}
	return strings.HasPrefix(name, "Access-Control-")
}
