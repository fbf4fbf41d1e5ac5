package secondsite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
	"weedd/daemon/s3/targets/s3client"
)

var errNotWeedd = errors.New("the server is no weedd that has replicas; upgrade it, or use --mirror")

var errTooOldForCustomerKey = feed.Reject(errors.New("it is encrypted with a key of its client (SSE-C), and waits until all masters of the replica have 0.6.0 or later"))

func (s *Sender) call(ctx context.Context, req request) (response, error) {
	resp, err := s.callWith(ctx, req, s3client.Request{})
	if err == nil || req.Change != nil || !strings.Contains(err.Error(), "is the replica of store") {
		return resp, err
	}
	// 0.4.0 says so even after a promotion, with advice that stops its clients. Only its refusal of a change tells.
	if _, refusal := s.offer(ctx, metadata.Object{}); errors.Is(refusal, feed.ErrPromoted) {
		return resp, fmt.Errorf("%w, and answers only the store of its former source until it is upgraded", refusal)
	}
	return resp, err
}

// callWith sends a request, followed by the body of content.
func (s *Sender) callWith(ctx context.Context, req request, content s3client.Request) (resp response, err error) {
	if req.Source, err = s.storeID(ctx); err != nil {
		return resp, err
	}
	head, digest := req.frame()
	r := s3client.Request{Method: http.MethodPost, Query: url.Values{digestParameter: {digest}}, Size: int64(len(head)) + content.Size}
	r.Body = func() io.ReadCloser {
		rest := io.ReadCloser(http.NoBody)
		if content.Size > 0 {
			rest = content.Body()
		}
		return readCloser{io.MultiReader(bytes.NewReader(head), rest), rest}
	}
	if s.proves {
		r.Header = http.Header{proofHeader: {"1"}}
	}
	if req.Change != nil {
		r.Query.Set(KeyParameter, req.Change.Object.Key)
	}
	answer, err := s.client.Send(ctx, r)
	if req.Change != nil && req.Change.Object.NeedsCustomerKey() && s3client.HasCode(err, string(s3error.NotImplemented)) {
		return resp, errTooOldForCustomerKey
	}
	if err != nil {
		return resp, s.explain(err, req.Change != nil)
	}
	defer answer.Body.Close()
	if answer.Header.Get("Content-Type") != contentType {
		return resp, errNotWeedd
	}
	message, err := io.ReadAll(io.LimitReader(answer.Body, maxResponse))
	if err == nil {
		err = positional.Decode(message, &resp)
	}
	return resp, err
}

type readCloser struct {
	io.Reader
	io.Closer
}

func (s *Sender) storeID(ctx context.Context) (string, error) {
	if known := s.store.Load(); known != nil {
		return *known, nil
	}
	answer, err := s.Metadata.Ask(ctx, metadata.Query{Caller: admin, Summary: new(struct{})})
	if err != nil {
		return "", err
	}
	s.store.Store(&answer.Summary.Store)
	return answer.Summary.Store, nil
}

// explain puts the error of a request in the operator's words, and tells the courier what kind it is.
func (s *Sender) explain(err error, isChange bool) error {
	var refusal s3client.Refusal
	if e, refused := errors.AsType[*s3client.Refusal](err); refused {
		refusal = *e
	}
	says := fmt.Errorf("the replica says %.400q", refusal.Message)
	switch code := s3error.Code(refusal.Code); {
	case code == "" && isChange:
		return mirror.WithOutcome(s.client.Explain(err))
	case code == "":
	case code == s3error.ReplicaPromoted:
		return feed.ErrPromoted
	case code == s3error.AccessDenied && strings.Contains(says.Error(), "replica accept"): // the bucket may be one in use
		return fmt.Errorf("%w; that makes the bucket read-only, so not while it has clients", says)
	case code == s3error.AccessDenied:
		return says
	case !isChange && slices.Contains([]int{http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented}, refusal.Status):
		return fmt.Errorf("%w (%v)", errNotWeedd, err)
	case refusal.Status == http.StatusBadRequest, code == s3error.ReplicaConflict, code == s3error.QuotaExceeded, code == s3error.NoSuchUpload:
		return feed.Reject(says)
	}
	return s.client.Explain(err)
}
