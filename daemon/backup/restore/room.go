package restore

import (
	"context"
	"fmt"
	"math"

	"weedd/cluster"
)

// usableSpace returns how many bytes of new data fit by the status. It sets no limit if that is not known.
func usableSpace(ctx context.Context, c Cluster) (int64, error) {
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	if !view.KnowsUsableSpace() {
		return math.MaxInt64, err
	}
	return view.Space.Usable, err
}

func describeLackOfRoom(needed, usable int64) string {
	return fmt.Sprintf("there are %s to restore, and the cluster has only %s of usable space", cluster.Bytes(needed), cluster.Bytes(usable))
}
