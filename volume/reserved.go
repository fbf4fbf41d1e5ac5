package volume

import (
	"context"
	"fmt"
	"strings"
)

const (
	reservedPrefix = "weedd-s3-"
	storeIDLength  = 16 // hex digits
)

// ReservedCollection returns the collection that holds the blobs of the S3 store with this id.
func ReservedCollection(store string) string { return reservedPrefix + store }

// StoreOf returns the id of the S3 store whose blobs a reserved collection holds.
func StoreOf(collection string) string { return strings.TrimPrefix(collection, reservedPrefix) }

// IsReserved reports whether a collection holds the blobs of an S3 store. Only S3 itself reads, writes
// and deletes its files (rule N7). Every node knows it by its name alone.
func IsReserved(collection string) bool {
	store, ok := strings.CutPrefix(collection, reservedPrefix)
	return ok && len(store) == storeIDLength && strings.Trim(store, "0123456789abcdef") == ""
}

// ErrReserved refuses a request for a reserved collection. It is ErrUnauthorized.
var ErrReserved = fmt.Errorf("%w: only S3 may use the collection that holds its objects", ErrUnauthorized)

type reservedAccessKey struct{}

// WithReservedAccess marks work of weedd itself, which may use reserved collections. No request of a
// client may get such a context.
func WithReservedAccess(ctx context.Context) context.Context {
	return context.WithValue(ctx, reservedAccessKey{}, true)
}

// CheckAccess returns ErrReserved if the work of ctx may not use a collection. It costs next to
// nothing for an ordinary one.
func CheckAccess(ctx context.Context, collection string) error {
	if !IsReserved(collection) || ctx.Value(reservedAccessKey{}) != nil {
		return nil
	}
	return fmt.Errorf("%w, %s", ErrReserved, collection)
}
