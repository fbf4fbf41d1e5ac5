package cluster

import (
	"context"
	"fmt"

	"weedd/volume"
)

// HeaderKeepWayBack, with any value, has a master serve an admin's request as for KeepWayBack.
const HeaderKeepWayBack = "Weedd-Keep-Way-Back"

type keepWayBackKey struct{}

// KeepWayBack returns a context for a request that must not be the first to use a protocol version. The
// masters refuse such a request with volume.ErrWayBack. Those before 0.5.0 ignore this.
func KeepWayBack(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepWayBackKey{}, true)
}

// KeepsWayBack reports whether ctx comes from KeepWayBack.
func KeepsWayBack(ctx context.Context) bool { return ctx.Value(keepWayBackKey{}) != nil }

// CheckWayBack refuses a request that keeps the way back, if it needs a later version than the cluster has used.
func CheckWayBack(ctx context.Context, used, needed uint8) error {
	if needed <= max(used, 1) || !KeepsWayBack(ctx) {
		return nil
	}
	return fmt.Errorf("%w to releases before %s", volume.ErrWayBack, FirstRelease(needed).Number)
}
