package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// HealthPath is where balancers check a gateway. No name of a bucket begins with an underscore.
const HealthPath = "/_health"

func (a address) isHealth() bool { return !a.inHost && a.key == "" && a.bucket == HealthPath[1:] }

// minioBucket and minioKeys make up the paths at which MinIO is checked.
const minioBucket = "minio"

var minioKeys = []string{"health/live", "health/ready", "health/cluster", "health/cluster/read"}

// isMinIOCheck reports whether r is what is sent to check MinIO. Such a request has no signature.
func isMinIOCheck(r *http.Request, at address) bool {
	if at.inHost || at.bucket != minioBucket || !slices.Contains(minioKeys, at.key) {
		return false
	}
	return r.URL.RawQuery == "" && r.Header.Get("Authorization") == "" && isRead(r)
}

// healthCheck returns the handler for a health check, or nil if r is a request of S3. The paths at
// which MinIO is checked count as health checks, unless this store has a bucket named minio.
func (g *Gateway) healthCheck(r *http.Request, at address) http.Handler {
	if at.isHealth() {
		return health{metadata: g.opts.Metadata, checkKeys: g.opts.CheckKeys, stopping: g.opts.Stopping}
	}
	if !isMinIOCheck(r, at) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), healthWait)
	defer cancel()
	_, err := g.opts.Metadata.Ask(ctx, metadata.Query{Bucket: metadata.BucketRef{Name: minioBucket}, CORS: &struct{}{}}) // anybody may ask that
	if err == nil {                                                                                                      // the bucket exists
		return nil
	}
	return health{metadata: g.opts.Metadata, checkKeys: g.opts.CheckKeys, stopping: g.opts.Stopping, unreadable: s3error.CodeOf(err) != s3error.NoSuchBucket}
}

// healthWait is how long a check waits for the leader of the metadata. An election is shorter, so it
// does not take all gateways out of a balancer at once.
const healthWait = 3 * time.Second

// health tells a balancer whether to send requests here. It needs no key.
type health struct {
	metadata   metadata.Store
	checkKeys  func(*metadata.Summary) error // may be nil
	stopping   <-chan struct{}
	unreadable bool // the metadata has just failed, so a check does not wait for it again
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

// errUnreadable has no cause: that may name nodes, and anybody may ask.
var errUnreadable = errors.New(`the metadata cannot be read; "weedd status" says why`)

func (h health) check(ctx context.Context) error {
	select {
	case <-h.stopping:
		return errors.New("stopping")
	default:
	}
	if h.unreadable {
		return errUnreadable
	}
	ctx, cancel := context.WithTimeout(ctx, healthWait)
	defer cancel()
	answer, err := h.metadata.Ask(ctx, metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: &struct{}{}})
	if err != nil {
		return errUnreadable
	}
	if h.checkKeys != nil {
		return h.checkKeys(answer.Summary)
	}
	return nil
}
