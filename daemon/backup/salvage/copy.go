package salvage

import (
	"context"
	"errors"
	"io"
	"strings"

	"weedd/daemon/s3/metadata"
)

// Store is the metadata and the blobs, as admincall.Client documents them. Safe for concurrent use.
type Store interface {
	metadata.Store
	Read(ctx context.Context, w io.Writer, blobs []metadata.Blob) error
	Copy(ctx context.Context, c metadata.Command) error
}

// Target is where objects are copied to. Safe for concurrent use.
type Target interface {
	// look says what is under a name.
	look(ctx context.Context, name string, o *Object) (place, error)
	// write stores o, whole or not at all. The error is errTaken if the name is no longer free.
	write(ctx context.Context, name string, o *Object, progress func(bytes int64)) error
	// Close returns when all copies are durable.
	Close() error
}

// place is what a name of a Target is to an object.
type place int

const (
	free     place = iota
	copied         // the object is there
	unusable       // something else is there, or the name is not possible
)

var errTaken = errors.New("its name is taken")

// Copy stores o under the first of its names that the target can give it, unless it is there already.
func Copy(ctx context.Context, to Target, o *Object, progress func(bytes int64)) (name string, wasThere bool, err error) {
	for _, name := range o.names() {
		at, err := to.look(ctx, name, o)
		if err == nil && at == free {
			err = to.write(ctx, name, o, progress)
			if !errors.Is(err, errTaken) {
				return name, false, err
			}
			at, err = to.look(ctx, name, o) // a repeated call may have met its own first attempt
		}
		if err != nil || at == copied {
			return name, err == nil, err
		}
	}
	return "", false, errors.New("other data has all the names that it could get")
}

// maxFlatName is how many bytes of a key its last name keeps. File systems allow 255 in all.
const maxFlatName = 200

// names returns the names that o may get, the best first. Only the latest complete upload of a key may keep it
// unchanged. The last name is possible everywhere.
func (o *Object) names() []string {
	suffix := ".salvaged-" + o.ID
	if o.Incomplete {
		suffix = ".incomplete-" + o.ID
	}
	flat := strings.Map(func(r rune) rune {
		if r < ' ' || strings.ContainsRune(`/\:*?"<>|`, r) {
			return '_'
		}
		return r
	}, o.Key)
	flat = strings.ToValidUTF8(flat[max(len(flat)-maxFlatName, 0):], "")
	all := []string{o.Name(), o.Name() + suffix, o.Bucket + "/" + flat + suffix}
	if o.Incomplete || o.Older {
		return all[1:]
	}
	return all
}

// Name returns the bucket and the key that o had.
func (o *Object) Name() string { return o.Bucket + "/" + o.Key }
