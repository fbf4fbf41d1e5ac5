package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"weedd/cluster/names"
)

// HealthPath is where balancers check a gateway. No name of a bucket begins with an underscore.
const HealthPath = "/_health"

func (a address) isHealth() bool { return !a.inHost && a.key == "" && a.bucket == HealthPath[1:] }

// healthWait is how long a check waits for the leader of the names. An election is shorter, so it
// does not take all gateways out of a balancer at once.
const healthWait = 3 * time.Second

// health tells a balancer whether to send requests here. It needs no key.
type health struct {
	names    names.Store
	stopping <-chan struct{}
}

// ServeHTTP implements http.Handler.
func (h health) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions { // HAProxy's default is OPTIONS
		w.Header().Set("Allow", "GET, HEAD, OPTIONS")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
		return
	}
	if err := h.check(r.Context()); err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "ready")
}

func (h health) check(ctx context.Context) error {
	select {
	case <-h.stopping:
		return errors.New("stopping")
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, healthWait)
	defer cancel()
	if _, err := h.names.Ask(ctx, names.Query{Caller: names.Caller{Admin: true}, Summary: &struct{}{}}); err != nil {
		return errors.New(`the names cannot be read; "weedd status" says why`) // the cause may name nodes, and anybody may ask
	}
	return nil
}
