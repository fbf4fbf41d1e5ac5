package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
)

// request is one HTTP request.
type request struct {
	method, url string
	header      http.Header
	body        *requestBody // nil if there is none

	again func() (io.ReadCloser, error) // returns the body once more; nil if it cannot
}

const (
	maxErrorText = 4 << 10
	maxJSON      = 256 << 20 // the view of a cluster with many volumes is long
)

// do sends one request and passes a successful response (2xx) to read. A failure on the way
// is a *RequestError or a *SourceError. Errors of read are returned unchanged, unless
// reading the response itself failed.
//
// The request ends if no byte moves in either direction for Options.Stall, unless the server reports
// that it makes progress. There is no time limit for all of it, because files may be large.
func (c *Client) do(ctx context.Context, r request, read func(*http.Response) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(c.opt.Stall, func() { cancel(fmt.Errorf("no response in %s", c.opt.Stall)) })
	defer stall.Stop()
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
	maps.Copy(req.Header, r.header)
	inquiry := progress.Inquire(req, c.http.Do, c.opt.Stall/4, func() { stall.Reset(c.opt.Stall) })
	defer inquiry.Stop()
	bytesMoved := func() {
		if ctx.Err() == nil { // the transport may read the body after the request has ended
			stall.Reset(c.opt.Stall)
			inquiry.Restart()
		}
	}
	if r.body != nil {
		req.ContentLength, req.GetBody = r.body.size, r.again
		r.body.onProgress = bytesMoved
	}
	failed := &RequestError{Method: r.method, URL: r.url}
	resp, err := c.http.Do(req)
	if err != nil {
		return c.noResponseError(ctx, r, failed, err)
	}
	defer resp.Body.Close()
	c.health.Record(failed.baseURL(), false)
	bytesMoved()
	in := &responseBody{ReadCloser: resp.Body, onProgress: bytesMoved}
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
		failed.Err = contextCauseOr(ctx, in.err)
		return failed
	}
	return err
}

// noResponseError finds out why no response came: because of the request's body, or of the
// server.
func (c *Client) noResponseError(ctx context.Context, r request, failed *RequestError, err error) error {
	if r.body != nil {
		if _, _, sourceErr := r.body.result(); sourceErr != nil {
			return sourceErr
		}
	}
	if ue, ok := errors.AsType[*url.Error](err); ok { // it would repeat the method and URL
		err = ue.Err
	}
	failed.Err = contextCauseOr(ctx, cmp.Or(CheckTLS(r.url, "", err), err))
	c.health.Record(failed.baseURL(), true)
	return failed
}

// contextCauseOr returns the reason why ctx ended, if it did, in place of the error that this
// caused.
func contextCauseOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// responseBody records read errors, to tell them from processing errors.
type responseBody struct {
	io.ReadCloser
	onProgress func()
	err        error
}

func (a *responseBody) Read(p []byte) (int, error) {
	n, err := a.ReadCloser.Read(p)
	if n > 0 {
		a.onProgress()
	}
	if err != nil && err != io.EOF {
		a.err = err
	}
	return n, err
}

// errorText extracts the error message of a response, from JSON or plain text.
func errorText(resp *http.Response) string {
	b, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorText)) // use whatever arrived
	var body struct {
		Error          string
		Reasons, Notes []string // of /readyz
	}
	if json.Unmarshal(b, &body) == nil {
		if text := cmp.Or(body.Error, strings.Join(slices.Concat(body.Reasons, body.Notes), "; ")); text != "" {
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

// readJSON decodes a response into v. Anything but JSON counts as no response: the address
// may belong to some other server.
func readJSON(v any) func(*http.Response) error {
	return func(resp *http.Response) error {
		err := json.NewDecoder(io.LimitReader(resp.Body, maxJSON)).Decode(v)
		if err != nil {
			return &RequestError{Method: resp.Request.Method, URL: resp.Request.URL.String(), Status: resp.StatusCode,
				Err: fmt.Errorf("response is not the expected JSON: %w", err)}
		}
		return nil
	}
}

// getJSON sends a GET and decodes the JSON response.
func (c *Client) getJSON(ctx context.Context, target string, v any) (http.Header, error) {
	var header http.Header
	err := c.do(ctx, request{method: http.MethodGet, url: target}, func(resp *http.Response) error {
		header = resp.Header
		return readJSON(v)(resp)
	})
	return header, err
}
