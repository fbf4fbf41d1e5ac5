package masterhttp

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// defaultEvents is the number of events in a response if the request sets no limit.
const defaultEvents = 1000

// handleEvents returns what the cluster did, as this master knows it, newest last.
func (a *API) handleEvents(w http.ResponseWriter, r *http.Request) error {
	q, err := parseEventQuery(r)
	if err != nil {
		return err
	}
	return writeOK(w, r, struct {
		Events []cluster.Event `json:"events"`
	}{a.opts.Events(q)})
}

// withRequester wraps handlers that change the cluster, so that the events show who asked for the change.
// It also notes whether the client wants a downgrade to stay possible.
func withRequester(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		host, _, err := net.SplitHostPort(r.RemoteAddr)
		if err != nil {
			host = r.RemoteAddr
		}
		ctx := cluster.WithRequester(r.Context(), host)
		if r.Header.Get(cluster.HeaderKeepWayBack) != "" {
			ctx = cluster.KeepWayBack(ctx)
		}
		return h(w, r.WithContext(ctx))
	}
}

// parseEventQuery reads the parameters of /cluster/events. since is a time, or a duration that counts back
// from now.
func parseEventQuery(r *http.Request) (q cluster.EventQuery, err error) {
	form := r.URL.Query()
	q.After, q.Limit = form.Get("after"), defaultEvents
	if s := form.Get("since"); s != "" {
		ago, durationErr := time.ParseDuration(s)
		at, timeErr := time.Parse(time.RFC3339, s)
		switch {
		case timeErr == nil:
			q.Since = at
		case durationErr == nil && ago >= 0:
			q.Since = time.Now().Add(-ago)
		default:
			return q, fmt.Errorf("%w: since=%q is neither a duration, such as 2h, nor a time, such as 2006-01-02T15:04:05Z", volume.ErrBadRequest, s)
		}
	}
	if s := form.Get("limit"); s != "" {
		q.Limit, err = strconv.Atoi(s)
		if err != nil || q.Limit < 1 {
			return q, fmt.Errorf("%w: limit=%q is not a positive integer", volume.ErrBadRequest, s)
		}
	}
	if s := form.Get("volume"); s != "" {
		if q.Volume, err = volume.ParseID(s); err != nil {
			return q, err
		}
	}
	return q, nil
}
