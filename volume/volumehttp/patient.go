package volumehttp

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"weedd/volume/progress"
)

// How long a read at another node may make no progress: before its response begins, and after.
const (
	headStall = 5 * time.Second
	bodyStall = 10 * time.Second
	// inquireEvery is how often a silent node is asked whether the read makes progress there.
	inquireEvery = time.Second
)

// patient sends requests to other nodes, and ends those that make no progress. A holder of shards
// may be silent for long, because it verifies a file before it sends any of it.
type patient struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (p patient) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.Clone(ctx)
	w := &awaited{cancel: cancel, limit: headStall}
	w.stalled = time.AfterFunc(headStall, func() { cancel(fmt.Errorf("%s makes no progress", req.URL.Host)) })
	w.inquiry = progress.Inquire(req, p.Transport.RoundTrip, inquireEvery, func() {
		w.stalled.Reset(w.limit)
		progress.Made(ctx)
	})
	resp, err := p.Transport.RoundTrip(req)
	if w.rest(); err != nil {
		cancel(nil)
		return nil, err
	}
	w.body, w.limit, resp.Body = resp.Body, bodyStall, w
	return resp, nil
}

// awaited is the body of a response of another node.
type awaited struct {
	body    io.ReadCloser
	cancel  context.CancelCauseFunc
	limit   time.Duration // changes only while inquiry is stopped
	stalled *time.Timer
	inquiry *progress.Inquiry
}

// rest stops the clock: the time that this node's client takes is not the other node's.
func (w *awaited) rest() {
	w.inquiry.Stop()
	w.stalled.Stop()
}

func (w *awaited) Read(b []byte) (int, error) {
	w.stalled.Reset(w.limit)
	w.inquiry.Restart()
	defer w.rest()
	return w.body.Read(b)
}

func (w *awaited) Close() error {
	defer w.cancel(nil)
	return w.body.Close()
}
