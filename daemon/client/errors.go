package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"weedd/daemon/internal/failover"
	"weedd/volume"
)

// RequestError is the failure of one request, with its URL and the response. It wraps the
// error of package volume that matches the status: ErrNotFound for 404, ErrUnauthorized for
// 401 and 403, ErrBadSpec for 406, ErrTooLarge for 413, ErrWayBack for 428, ErrBusy for 429,
// ErrUnavailable for 408 and 5xx, and ErrBadRequest for any other refusal.
type RequestError struct {
	Method     string
	URL        string
	Status     int           // 0 if there was no response
	Text       string        // message in the response
	ReadOnly   bool          // a delete was refused because the volume is read-only
	RetryAfter time.Duration // how long the server asked to wait; 0 if it did not
	Err        error         // why there was no response, or why it could not be read
}

func (e *RequestError) Error() string {
	s := fmt.Sprintf("%s %s: ", e.Method, e.URL)
	if e.Status == 0 {
		return s + e.Err.Error()
	}
	s += fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status))
	if e.Text != "" {
		s += ": " + e.Text
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the error that matches the status, and the underlying one.
func (e *RequestError) Unwrap() []error {
	var all []error
	if s := errorForStatus(e.Status); s != nil {
		all = append(all, s)
	}
	if e.ReadOnly {
		all = append(all, volume.ErrReadOnly)
	}
	if e.Err != nil {
		all = append(all, e.Err)
	}
	return all
}

func errorForStatus(status int) error {
	switch {
	case status == 0, status >= 200 && status < 300:
		return nil
	case status == http.StatusNotFound:
		return volume.ErrNotFound
	case status == http.StatusGone:
		return volume.ErrLost
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return volume.ErrUnauthorized
	case status == http.StatusNotAcceptable:
		return volume.ErrBadSpec
	case status == http.StatusRequestEntityTooLarge:
		return volume.ErrTooLarge
	case status == http.StatusPreconditionRequired:
		return volume.ErrWayBack
	case status == http.StatusTooManyRequests:
		return volume.ErrBusy
	case status == http.StatusRequestTimeout, status >= 500:
		return volume.ErrUnavailable
	}
	return volume.ErrBadRequest
}

func (e *RequestError) baseURL() string {
	u, err := url.Parse(e.URL)
	if err != nil {
		return e.URL
	}
	return u.Scheme + "://" + u.Host
}

// OperationError is the failure of a whole call, with all its attempts.
type OperationError struct {
	What     string
	Why      error // why it was not retried; nil if the last response was final
	Attempts int
	Took     time.Duration
	Answers  []error // the last failure at each address, newest first
}

func (e *OperationError) Error() string {
	joined := failover.Join(e.Answers)
	switch {
	case e.Why == nil:
		return e.What + ": " + joined
	case joined == "":
		return fmt.Sprintf("%s: %v", e.What, e.Why)
	}
	return fmt.Sprintf("%s: %v after %s in %s: %s", e.What, e.Why, volume.Count(e.Attempts, "attempt"), e.Took.Round(time.Millisecond), joined)
}

// Unwrap returns Why and all Answers.
func (e *OperationError) Unwrap() []error {
	if e.Why == nil {
		return e.Answers
	}
	return append([]error{e.Why}, e.Answers...)
}

// SourceError says that a body could not be read. A retry does not help.
type SourceError struct{ Err error }

func (e *SourceError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *SourceError) Unwrap() error { return e.Err }

// Temporary reports whether a retry may succeed, at another server or a little later.
// That is the case if there was no response, or its status was 5xx, 408 or 429, unless
// a read-only volume refused a delete.
func Temporary(err error) bool {
	var source *SourceError
	var request *RequestError
	if errors.As(err, &source) || !errors.As(err, &request) || request.ReadOnly {
		return false
	}
	s := request.Status
	return request.Err != nil || s == 0 || s >= 500 || s == http.StatusRequestTimeout || s == http.StatusTooManyRequests
}

// isReadOnlyPort reports whether a write has met a port that only serves reads. A node with such a
// port (volume.public) announces it as its public URL, and takes writes at its other URL.
func isReadOnlyPort(err error) bool {
	var failed *RequestError
	return errors.As(err, &failed) && failed.Status == http.StatusMethodNotAllowed
}
