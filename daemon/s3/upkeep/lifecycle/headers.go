package lifecycle

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"weedd/daemon/s3/api/s3rules"
)

// SetExpiration says when the current version of an object expires. due may be nil.
func SetExpiration(h http.Header, due *s3rules.Due) {
	if due != nil {
		h.Set("X-Amz-Expiration", fmt.Sprintf(`expiry-date="%s", rule-id="%s"`, due.At.Format(http.TimeFormat), escapeID(due.Rule)))
	}
}

// SetAbortDate says when an upload is aborted. due may be nil.
func SetAbortDate(h http.Header, due *s3rules.Due) {
	if due != nil {
		h.Set("X-Amz-Abort-Date", due.At.Format(http.TimeFormat))
		h.Set("X-Amz-Abort-Rule-Id", escapeID(due.Rule))
	}
}

// escapeID encodes the id of a rule as in a URL, as Amazon does.
func escapeID(id string) string { return strings.ReplaceAll(url.QueryEscape(id), "+", "%20") }
