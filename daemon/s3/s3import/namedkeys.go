package s3import

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
)

// ReadKeys reads lines of the form BUCKET/KEY, and returns the keys by their bucket. A line in double quotes may have
// escapes.
func ReadKeys(r io.Reader) (map[string][]string, error) {
	keys, lines := map[string][]string{}, bufio.NewScanner(r)
	for number := 1; lines.Scan(); number++ {
		line := lines.Text()
		if line == "" {
			continue
		}
		if line[0] == '"' {
			line, _ = strconv.Unquote(line) // "" for a wrong one
		}
		bucket, key, _ := strings.Cut(strings.TrimPrefix(line, "s3://"), "/")
		if metadata.CheckBucketName(bucket) != nil || key == "" {
			return nil, fmt.Errorf("line %d does not have the form BUCKET/KEY", number)
		}
		keys[bucket] = append(keys[bucket], key)
	}
	return keys, lines.Err()
}

// keysOf returns the keys that the operator has named. An application may know them with leading slashes, which MinIO
// drops.
func (m *Import) keysOf(b *Bucket) (keys []string) {
	if !m.isMinIO {
		return m.Keys[b.Name]
	}
	for _, key := range m.Keys[b.Name] {
		key = strings.TrimLeft(key, "/")
		if key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// takeNamed starts the work for the keys that the operator has named, and that the listing has left out.
func (m *merge) takeNamed(ctx context.Context) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(m.named)), metadata.MaxPage) {
		histories := make([][]*version, len(keys))
		for i, key := range keys {
			m.start(ctx, &metadata.Object{Key: key}, func() (err error) {
				histories[i], err = m.historyOf(ctx, key)
				return err
			})
		}
		m.pending.Wait()
		for _, v := range slices.Concat(histories...) {
			if err := m.take(ctx, v); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// historyOf returns the versions of a key, from a listing with that key as its prefix. If even this listing hides the
// key, historyOf returns only the current version.
func (r *run) historyOf(ctx context.Context, key string) (history []*version, _ error) {
	for l := r.Source.list(r.Versioned, key); l.mayHaveMoreOf(key); {
		versions, err := l.next(ctx)
		if err != nil {
			return nil, err
		}
		history = append(history, slices.DeleteFunc(versions, func(v *version) bool { return v.Key != key })...)
	}
	if len(history) > 0 {
		return history, nil
	}
	return r.historyOfHidden(ctx, key)
}

// historyOfHidden returns the current version of a key that no listing shows, as a history of one. If the source lacks
// the key, it notes that, and returns none. In a bucket with versions, it notes that older ones cannot be found.
func (r *run) historyOfHidden(ctx context.Context, key string) ([]*version, error) {
	onlyKey := &metadata.Object{Key: key}
	stored, err := r.find(ctx, onlyKey)
	if err != nil {
		return nil, err
	}
	current, header, err := r.Source.current(ctx, http.MethodHead, key)
	if err != nil {
		return nil, err
	}
	e := entry{Key: key, VersionID: header.Get("X-Amz-Version-Id")}
	switch {
	case current != nil:
		e.ETag, e.Size, e.LastModified = current.ETag, current.Size, current.Modified
	case stored != nil && header.Get("X-Amz-Delete-Marker") == "true":
		e.XMLName.Local, e.LastModified = "DeleteMarker", stored.Modified // the source does not tell the marker's time
	default:
		r.note(NotFound, onlyKey, "")
		return nil, nil
	}
	if r.Versioned {
		r.note(OnlyCurrent, onlyKey, "")
		e.LastModified = e.timeNotBelow(stored)
	}
	// This listing sends no request. It only makes a version of the entry, as it would of a listed one.
	return []*version{r.Source.list(r.Versioned, key).takeEntry(e)}, nil
}

// timeNotBelow returns the entry's time, raised if needed so that the entry does not sort below stored, which is
// weedd's latest version of the key, or nil. A time from a header has only whole seconds, so it may be too early.
func (e entry) timeNotBelow(stored *metadata.Object) time.Time {
	if stored == nil || e.LastModified.After(stored.Modified) {
		return e.LastModified
	}
	isSameVersion := cmp.Or(e.VersionID, "null") == cmp.Or(stored.SourceID, "null")
	if isSameVersion {
		return stored.Modified
	}
	return stored.Modified.Add(time.Millisecond)
}
