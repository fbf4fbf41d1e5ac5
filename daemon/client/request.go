package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/progress"
)

// request is one HTTP request.
type request struct {
	method, url string
	header      http.Header
	body        *meter // nil if there is none
	stall       *stall
}

const (
	mostErrorText = 4 << 10
	mostJSON      = 256 << 20 // the view of a cluster with many volumes is long
)

var errStalled = errors.New("no response")

// stall ends an attempt in which no byte moves in either direction for too long, unless the
// server reports that it makes progress. There is no time limit for the whole attempt, because
// files may be large.
type stall struct {
	after   time.Duration
	timer   *time.Timer
	inquiry atomic.Pointer[progress.Inquiry] // of the request under way
	stop    func()
}

// watch returns a context that ends when no byte has moved for the client's Stall.
func (c *Client) watch(ctx context.Context) (context.Context, *stall) {
	ctx, cancel := context.WithCancelCause(ctx)
	s := &stall{after: c.opt.Stall}
	s.timer = time.AfterFunc(s.after, func() { cancel(fmt.Errorf("%w in %s", errStalled, s.after)) })
	s.stop = func() { s.timer.Stop(); cancel(nil) }
	return ctx, s
}

// moved records that bytes have moved.
func (s *stall) moved() {
	s.timer.Reset(s.after)
	if q := s.inquiry.Load(); q != nil {
		q.Restart()
	}
}

// do sends one request and passes a successful answer (2xx) to read. A failure on the way
// is a *RequestError or a *SourceError. Errors of read are returned unchanged, unless
// reading the answer itself failed.
func (c *Client) do(ctx context.Context, r request, read func(*http.Response) error) error {
	var body io.Reader
	if r.body != nil {
		body = r.body
		if r.body.size == 0 {
			body = http.NoBody // otherwise the length would be unknown
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", r.method, r.url, err)
	}
	for k, v := range r.header {
		req.Header[k] = v
	}
	if r.body != nil {
		req.ContentLength = r.body.size
		req.GetBody = nil
	}
	inquiry := progress.Inquire(req, c.http.Do, r.stall.after/4, func() { r.stall.timer.Reset(r.stall.after) })
	defer inquiry.Stop()
	r.stall.inquiry.Store(inquiry)
	defer r.stall.inquiry.Store(nil)
	failed := &RequestError{Method: r.method, URL: r.url}
	resp, err := c.http.Do(req)
	if err != nil {
		return c.unanswered(ctx, r, failed, err)
	}
	defer resp.Body.Close()
	c.note(failed.base(), true)
	r.stall.moved()
	in := &answer{r: resp.Body, moved: r.stall.moved}
	resp.Body = in
	failed.Status = resp.StatusCode
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		failed.Text = errorText(resp)
		failed.ReadOnly = resp.Header.Get(volume.HeaderCode) == volume.Code(volume.ErrReadOnly)
		failed.RetryAfter = retryAfter(resp.Header.Get("Retry-After"))
		if err := CheckTLS(r.url, failed.Text, nil); err != nil {
			failed.Status, failed.Text, failed.Err = 0, "", err
		}
		return failed
	}
	err = read(resp)
	if in.err != nil { // otherwise err is not about the connection
		failed.Err = cause(ctx, in.err)
		return failed
	}
	return err
}

// unanswered finds out why no answer came: because of the request's body, or of the
// server.
func (c *Client) unanswered(ctx context.Context, r request, failed *RequestError, err error) error {
	if r.body != nil {
		if _, _, sourceErr := r.body.result(); sourceErr != nil {
			return sourceErr
		}
	}
	var ue *url.Error // url.Error would repeat the method and URL
	if errors.As(err, &ue) {
		err = ue.Err
	}
	failed.Err = cause(ctx, cmp.Or(CheckTLS(r.url, "", err), err))
	c.note(failed.base(), false)
	return failed
}

// cause returns the reason why ctx ended, if it did, in place of the error that this
// caused.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// answer is a response body that records read errors, to tell them from processing errors.
type answer struct {
	r     io.ReadCloser
	moved func()
	err   error
}

func (a *answer) Read(p []byte) (int, error) {
	n, err := a.r.Read(p)
	if n > 0 {
		a.moved()
	}
	if err != nil && err != io.EOF {
		a.err = err
	}
	return n, err
}

func (a *answer) Close() error { return a.r.Close() }

// errorText extracts the error message of an answer, from JSON or plain text.
func errorText(resp *http.Response) string {
	b, _ := io.ReadAll(io.LimitReader(resp.Body, mostErrorText)) // use whatever arrived
	var said struct {
		Error          string
		Reasons, Notes []string // of /readyz
	}
	if json.Unmarshal(b, &said) == nil {
		if text := cmp.Or(said.Error, strings.Join(slices.Concat(said.Reasons, said.Notes), "; ")); text != "" {
			return text
		}
	}
	text, _, _ := strings.Cut(string(bytes.TrimSpace(b)), "\n")
	if len(text) > 200 || strings.HasPrefix(text, "<") {
		return ""
	}
	return strings.ToValidUTF8(text, "?")
}

// retryAfter parses both forms of the header; 0 if there is none.
func retryAfter(s string) time.Duration {
	if n, err := strconv.Atoi(s); err == nil && n > 0 {
		return time.Duration(n) * time.Second
	}
	if at, err := http.ParseTime(s); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}

// readJSON decodes an answer into v. Anything but JSON counts as no answer: the address
// may belong to some other server.
func readJSON(v any) func(*http.Response) error {
	return func(resp *http.Response) error {
		err := json.NewDecoder(io.LimitReader(resp.Body, mostJSON)).Decode(v)
		if err != nil {
			return &RequestError{Method: resp.Request.Method, URL: resp.Request.URL.String(), Status: resp.StatusCode,
				Err: fmt.Errorf("response is not the expected JSON: %w", err)}
		}
		return nil
	}
}

// getJSON sends a GET and decodes the JSON answer.
func (c *Client) getJSON(ctx context.Context, where string, v any) (http.Header, error) {
	ctx, stall := c.watch(ctx)
	defer stall.stop()
	var header http.Header
	err := c.do(ctx, request{method: http.MethodGet, url: where, stall: stall}, func(resp *http.Response) error {
		header = resp.Header
		return readJSON(v)(resp)
	})
	return header, err
}
