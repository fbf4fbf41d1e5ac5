package web

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"weedd/volume"
)

// statuses is the one table from errors to HTTP statuses. Existing clients take 4xx as
// final, except 429, and retry after 5xx with a new file id. So an error is 5xx if a new
// id or some time can cure it. The first row that matches counts.
var statuses = []struct {
	err    error
	status int
}{
	{volume.ErrBadRequest, http.StatusBadRequest},
	{volume.ErrDigest, http.StatusBadRequest},
	{volume.ErrTooLarge, http.StatusRequestEntityTooLarge},
	{volume.ErrBusy, http.StatusTooManyRequests},
	{volume.ErrUnauthorized, http.StatusUnauthorized},
	{volume.ErrExists, http.StatusConflict},
	{volume.ErrWayBack, http.StatusPreconditionRequired},
	{volume.ErrBadSpec, http.StatusNotAcceptable},
	{volume.ErrManifest, http.StatusNotAcceptable},
	{volume.ErrUnsatisfiable, http.StatusNotAcceptable},
	{volume.ErrNoSpace, http.StatusInsufficientStorage},
	{volume.ErrOutcomeUnknown, http.StatusInternalServerError},
	{volume.ErrNotFound, http.StatusNotFound},
	{volume.ErrNoVolume, http.StatusNotFound},
	{volume.ErrCookie, http.StatusInternalServerError},
	{volume.ErrReadOnly, http.StatusInternalServerError},
	{volume.ErrLost, http.StatusGone},
	{volume.ErrCorrupt, http.StatusInternalServerError},
	{volume.ErrNotLeader, http.StatusServiceUnavailable},
	{volume.ErrNotPrimary, http.StatusServiceUnavailable},
	{volume.ErrStale, http.StatusServiceUnavailable},
	{volume.ErrUnavailable, http.StatusServiceUnavailable},
	{volume.ErrClosed, http.StatusServiceUnavailable},
	{context.DeadlineExceeded, http.StatusServiceUnavailable},
	{context.Canceled, StatusClientGone},
}

// StatusClientGone is for a client that hung up before its response. Nobody reads
// it; it keeps such requests apart from failures in metrics and logs.
const StatusClientGone = 499

// retryAfter is what 429 and 503 tell clients, in seconds.
var retryAfter = []string{"1"}

// ErrorBody is the JSON form of an error.
type ErrorBody struct {
	Error string `json:"error"`
}

// StatusOf returns the HTTP status of err and whether its text may be shown. An error that
// is not in the table is 500, and its text is not shown.
func StatusOf(err error) (status int, known bool) {
	for _, s := range statuses {
		if errors.Is(err, s.err) {
			return s.status, true
		}
	}
	return http.StatusInternalServerError, false
}

// WriteError sends err as JSON with its status from the table, and returns that status. An
// error that is not in the table is logged, since its text is not sent.
func WriteError(w http.ResponseWriter, r *http.Request, log *slog.Logger, err error) int {
	status, known := StatusOf(err)
	text := err.Error()
	if !known {
		log.Error("request failed", "method", r.Method, "path", r.URL.Path, "err", err)
		text = "internal error"
	}
	WriteErrorStatus(w, r, status, text)
	return status
}

// WriteErrorStatus sends a status and a text that the caller chose.
func WriteErrorStatus(w http.ResponseWriter, r *http.Request, status int, text string) {
	RetryLater(w.Header(), status)
	WriteJSON(w, r, status, ErrorBody{text})
}

// RetryLater puts Retry-After into h if status is one that is worth a retry of
// the same request.
func RetryLater(h http.Header, status int) {
	if status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests {
		h[headerRetryAfter] = retryAfter
	}
}
