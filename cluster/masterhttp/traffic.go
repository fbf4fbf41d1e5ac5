package masterhttp

import (
	"fmt"
	"net/http"
	"time"

	"weedd/volume"
	"weedd/volume/web"
)

// handleTraffic returns the requests of clients to all nodes, for the period in the parameter last.
func (a *API) handleTraffic(w http.ResponseWriter, r *http.Request) error {
	q, err := web.Query(r)
	if err != nil {
		return err
	}
	last := time.Hour
	if s := q.Get("last"); s != "" {
		last, err = time.ParseDuration(s)
		if err != nil || last <= 0 {
			return fmt.Errorf("%w: last=%q is not a positive duration, such as 10m or 12h", volume.ErrBadRequest, volume.Clip(s))
		}
	}
	return writeOK(w, r, a.opts.Traffic(r.Context(), last))
}
