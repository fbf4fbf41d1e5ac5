package s3request

import "context"

type signerKey struct{}

// WithSigner tells a route of the master's port that the admin key of r asks, and not the holder of the token.
func WithSigner(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, signerKey{}, r)
}

// SignerOf returns what WithSigner has noted, or nil.
func SignerOf(ctx context.Context) *Request {
	r, _ := ctx.Value(signerKey{}).(*Request)
	return r
}
