package api

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/buckets"
	"weedd/volume/web"
)

// response is the writer that handlers get. No response of the S3 port leaves it without the headers
// that keep a page from acting for other buckets.
type response struct {
	web.FrameWriter
	operation string // for metrics
	status    int    // 0 until the response has begun
	limited   bool   // the request's key is over its limit
	calls     callRecord
	api       queryapi.API // whose form an error has, once a call of STS or IAM is read

	pageAccess buckets.PageAccess // of the request's origin

	isWebsite   bool
	inPlaceOfOK int // the status of the error that a web site's error document stands for; 0 for none

	// For the audit log.
	claimedKey string // an access key, whatever the signature is worth
	failure    string // the code of the error that the client was told
}

func newResponse(ctx context.Context, w http.ResponseWriter) *response {
	return &response{ResponseWriter: w, operation: "none", calls: callRecord{Context: ctx}}
}

// hasBegun reports whether the status has been sent, so that no error document can follow.
func (w *response) hasBegun() bool { return w.status != 0 }

// WriteHeader implements http.ResponseWriter. It adds the sandbox headers, and ignores a second call.
func (w *response) WriteHeader(status int) {
	if w.hasBegun() {
		return
	}
	if status == http.StatusOK {
		status = cmp.Or(w.inPlaceOfOK, status)
	}
	w.status = status
	contentType := strings.Join(w.Header()["Content-Type"], ",")
	// Without a type, net/http would guess one, so the response is sandboxed like a page. A 304 is
	// not, because a cache would add these headers to the response that it has stored.
	if status != http.StatusNotModified {
		contentType = cmp.Or(contentType, "text/html")
	}
	if !w.isWebsite {
		web.PutSandboxHeaders(w.Header(), contentType)
	}
	w.FrameWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *response) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.FrameWriter.Write(b)
}

// FlushError is for http.ResponseController.
func (w *response) FlushError() error {
	w.WriteHeader(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}
