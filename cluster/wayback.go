package cluster

import (
	"context"
	"fmt"

	"weedd/volume"
)

// HeaderKeepWayBack, with any value, makes a master serve an admin's request with a context from KeepWayBack.
const HeaderKeepWayBack = "Weedd-Keep-Way-Back"

type keepWayBackKey struct{}

// KeepWayBack returns a context for a request that must not rule out a downgrade. If the request would be the first to
// use a protocol version, the masters refuse it with volume.ErrWayBack. Masters before 0.5.0 ignore this.
func KeepWayBack(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepWayBackKey{}, true)
}

// KeepsWayBack reports whether ctx comes from KeepWayBack.
func KeepsWayBack(ctx context.Context) bool { return ctx.Value(keepWayBackKey{}) != nil }

// CheckWayBack refuses a request whose context comes from KeepWayBack, if it needs a later version than the cluster has used.
func CheckWayBack(ctx context.Context, used, needed uint8) error {
	if needed <= max(used, 1) || !KeepsWayBack(ctx) {
		return nil
	}
	return fmt.Errorf("%w to releases before %s", volume.ErrWayBack, FirstRelease(needed).Number)
}
