package masterpeer

import (
	"context"

	"google.golang.org/grpc/metadata"

	"weedd/cluster"
)

// The keys of metadata.
const (
	requesterKey   = "weedd-asked-by" // the address of the client that asked for something
	keepWayBackKey = "weedd-keep-way-back"
)

// withRequester makes outgoing calls carry the address of the client that has caused them, and
// whether that client wants a downgrade to stay possible.
func withRequester(ctx context.Context) context.Context {
	if cluster.KeepsWayBack(ctx) {
		ctx = metadata.AppendToOutgoingContext(ctx, keepWayBackKey, "1")
	}
	if by := cluster.CausesFrom(ctx)[0].By; by != "" {
		return metadata.AppendToOutgoingContext(ctx, requesterKey, by)
	}
	return ctx
}

// requesterFrom notes in the context what withRequester has sent. The client's address becomes the
// cause of everything that the call does.
func requesterFrom(ctx context.Context) context.Context {
	if len(metadata.ValueFromIncomingContext(ctx, keepWayBackKey)) > 0 {
		ctx = cluster.KeepWayBack(ctx)
	}
	if by := metadata.ValueFromIncomingContext(ctx, requesterKey); len(by) > 0 {
		return cluster.WithRequester(ctx, by[0])
	}
	return ctx
}
