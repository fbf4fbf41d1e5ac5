package masterpeer

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"weedd/cluster"
	"weedd/volume/peercall"
)

// Notes asks another master for its notes about events in the cluster. The error is
// rpcwire.ErrUnknownCall if its build has none.
func (c *Client) Notes(ctx context.Context, m cluster.Node, ask cluster.NotesAsk) (cluster.Notes, error) {
	var out cluster.Notes
	err := c.call(ctx, LeaderInfo{m.ID, m.Internal}, attemptTime, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		a, err := peercall.Call[cluster.Notes](ctx, conn, ServiceName, "Notes", &ask)
		if err == nil {
			out = *a
		}
		return err
	})
	if err != nil {
		return out, fmt.Errorf("ask master %s for its events: %w", m.ID, err)
	}
	return out, nil
}

// askedByKey is the metadata key for the address of the client that asked for something.
const askedByKey = "weedd-asked-by"

// withAsker adds that address to outgoing calls.
func withAsker(ctx context.Context) context.Context {
	if by := cluster.CausesIn(ctx)[0].By; by != "" {
		return metadata.AppendToOutgoingContext(ctx, askedByKey, by)
	}
	return ctx
}

// askedBy takes it from an incoming call, for everything done because of that call.
func askedBy(ctx context.Context) context.Context {
	if by := metadata.ValueFromIncomingContext(ctx, askedByKey); len(by) > 0 {
		return cluster.AskedBy(ctx, by[0])
	}
	return ctx
}
