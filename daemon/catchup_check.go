package daemon

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/web"
)

// This file tells whether a node has caught up since its start, so that the next one may be
// restarted. That is the readiness of a pod: Kubernetes waits for nothing else in a rolling update.
//
// Kubernetes also sends no requests to a pod that is not ready. So a node waits only for what it can
// get from the nodes that run, and once it has caught up, the others no longer count.

// leaderPatience is how long a check waits for the leader's view.
const leaderPatience = 8 * time.Second

// catchUpCheck answers /readyz?caught_up for one run of a node. It does nothing until it is asked.
// Safe for concurrent use once its fields are set.
type catchUpCheck struct {
	self   cluster.NodeID
	roles  cluster.Role
	copies map[volume.ID]bool // the volumes of which the node had a copy at its start

	nodeReasons func() []string // of /readyz
	ownReasons  func() []string // those of them that no other node can cause
	summary     func(context.Context, cluster.ViewQuery) (cluster.View, error)
	metadata    func() *cluster.ViewS3 // nil for a node that has no part in the metadata

	caughtUp  atomic.Bool
	heardOnce sync.Once
	heardAt   time.Time // when a check first found that the leader has the node's report
}

// Before answers /readyz?caught_up, and passes all other requests to next.
func (c *catchUpCheck) Before(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !asksIfCaughtUp(r) {
			next.ServeHTTP(w, r)
			return
		}
		status, body := web.Readiness(c.reasons(r.Context()), nil, nil)
		web.RetryLater(w.Header(), status)
		web.WriteJSON(w, r, status, body)
	})
}

func asksIfCaughtUp(r *http.Request) bool {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	return r.URL.Path == "/readyz" && reads && r.URL.Query().Has("caught_up")
}

// reasons says why the node has not caught up. Once it has, it remembers that, and from then on
// returns only the reasons that lie with the node itself. Anybody may ask, so the reasons name no
// other node.
func (c *catchUpCheck) reasons(ctx context.Context) []string {
	if c.caughtUp.Load() {
		return c.ownReasons()
	}
	if reasons := c.nodeReasons(); len(reasons) > 0 {
		return reasons
	}
	ctx, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	view, err := c.summary(ctx, cluster.ViewQuery{Problems: true, Limit: cluster.NoLimit})
	if err != nil {
		return []string{"the leading master has not answered"}
	}
	reasons := slices.Concat(c.masterLacks(view), c.metadataLacks(), c.copiesLack(view))
	if len(reasons) == 0 {
		c.caughtUp.Store(true)
	}
	return reasons
}

// masterLacks returns a reason if this node is a master that has no vote yet.
func (c *catchUpCheck) masterLacks(view cluster.View) []string {
	votes := func(m cluster.ViewMaster) bool { return m.ID == c.self && m.Voter }
	if c.roles&cluster.RoleMaster == 0 || slices.ContainsFunc(view.Masters, votes) {
		return nil
	}
	return []string{"this master has no vote yet"}
}

// metadataLacks returns a reason if this master does not have the current metadata of S3 yet, or no vote
// on it.
func (c *catchUpCheck) metadataLacks() []string {
	metadata := c.metadata()
	if metadata == nil {
		return nil
	}
	isCurrent := func(m cluster.NamesMember) bool { return m.ID == c.self && m.Voter && m.Current }
	switch {
	case metadata.WaitsForSections():
		return nil
	case !metadata.IsServed():
		return []string{"the metadata of S3 is not served yet"}
	case !slices.ContainsFunc(metadata.Members, isCurrent):
		return []string{"this master's metadata of S3 is catching up"}
	}
	return nil
}
