package s3admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
	"weedd/volume"
	"weedd/volume/web"
)

// TrashPath is the path of the routes for the trash.
const TrashPath = "/cluster/s3/trash"

func (s server) trashRoutes() []web.Route {
	return []web.Route{
		{Method: http.MethodGet, Path: TrashPath, Handle: withoutBody(s.listTrash)},
		{Method: http.MethodPost, Path: TrashPath, Handle: withBody(s.walkTrash)},
	}
}

// TrashList is the response to a GET of TrashPath.
type TrashList struct {
	KeepSeconds int64         `json:"keep_seconds"`     // 0 while the store's trash is off
	Buckets     []BucketTrash `json:"buckets,omitzero"` // that have trash, or have turned theirs off
}

// BucketTrash is the trash under the name of a bucket.
type BucketTrash struct {
	Name    string    `json:"name"`
	Objects int64     `json:"objects"`
	Bytes   int64     `json:"bytes"`
	Oldest  time.Time `json:"oldest,omitzero"` // removal
	Newest  time.Time `json:"newest,omitzero"`

	Deleted     bool      `json:"deleted,omitempty"` // no bucket has this name
	Off         bool      `json:"off,omitempty"`
	BrakedUntil time.Time `json:"braked_until,omitzero"`
}

func (s server) listTrash(ctx context.Context) (TrashList, error) {
	list := TrashList{Buckets: []BucketTrash{}}
	a, err := s.ask(ctx, metadata.Query{Summary: &struct{}{}})
	if err != nil || !a.Summary.Trash.IsChosen { // an older master would not understand the questions below
		return list, err
	}
	list.KeepSeconds = int64(a.Summary.Trash.For / time.Second)
	buckets, err := s.allBuckets(ctx)
	if err != nil {
		return list, err
	}
	isOff := map[string]bool{} // has all buckets
	for _, b := range buckets {
		isOff[b.Name] = b.NoTrash
	}
	trashes, _, err := metadata.AllTrashes(ctx, s.ask)
	for _, t := range trashes {
		off, exists := isOff[t.Bucket]
		listed := BucketTrash{Name: t.Bucket, Objects: t.Usage.Objects, Bytes: t.Usage.Bytes, Oldest: t.Oldest, Newest: t.Newest, Deleted: !exists, Off: off}
		if t.Brake.Until.After(s.Now()) && t.Usage.Objects > 0 {
			listed.BrakedUntil = t.Brake.Until
		}
		list.Buckets = append(list.Buckets, listed)
	}
	list.Buckets = slices.DeleteFunc(list.Buckets, func(t BucketTrash) bool { return t.Objects == 0 && !t.Off })
	return list, err
}

// TrashWalk asks for one step of listing, or of emptying, the trash of a bucket, a prefix or an object.
type TrashWalk struct {
	Bucket string `json:"bucket"`
	Prefix string `json:"prefix,omitempty"`
	Exact  bool   `json:"exact,omitempty"` // Prefix is the key of one object
	Empty  bool   `json:"empty,omitempty"`
	From   []byte `json:"from,omitempty"` // the Next of the step before
}

// TrashStep is the answer to a TrashWalk.
type TrashStep struct {
	Objects int64           `json:"objects"` // that it has listed or erased
	Bytes   int64           `json:"bytes"`
	Listed  []TrashedObject `json:"listed,omitempty"`
	Next    []byte          `json:"next,omitempty"` // empty after the last step
}

// TrashedObject is a version that can come back.
type TrashedObject struct {
	Key      string    `json:"key"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"`
	Removed  time.Time `json:"removed"`
}

// trashPlace is where a TrashWalk goes on.
type trashPlace struct {
	Key string
	Ref metadata.TrashRef
}

func (s server) walkTrash(ctx context.Context, walk TrashWalk) (step TrashStep, err error) {
	var from trashPlace
	if len(walk.From) > 0 && positional.Decode(walk.From, &from) != nil {
		return step, fmt.Errorf("%w: from is not the next of an earlier step", volume.ErrBadRequest)
	}
	if err := metadata.CheckBucketName(walk.Bucket); err != nil {
		return step, err
	}
	a, err := s.ask(ctx, metadata.Query{Summary: &struct{}{}})
	if err != nil || !a.Summary.Trash.IsChosen { // a store that never had a trash keeps its option to downgrade
		return step, err
	}
	bucket := metadata.BucketRef{Name: walk.Bucket}
	page := metadata.TrashPage{TrashScope: metadata.TrashScope{Prefix: walk.Prefix, Exact: walk.Exact}, AfterKey: from.Key, After: from.Ref}
	if walk.Empty {
		return s.emptyTrashPage(ctx, bucket, page)
	}
	return s.listTrashPage(ctx, bucket, page)
}

func (s server) emptyTrashPage(ctx context.Context, bucket metadata.BucketRef, page metadata.EmptyTrash) (TrashStep, error) {
	c := metadata.Command{Caller: callerOf(ctx), Bucket: bucket, ChangeTrash: &metadata.ChangeTrash{Empty: &page}}
	result, err := s.store.Do(ctx, c)
	step := TrashStep{Objects: result.Released.Objects, Bytes: result.Released.Bytes}
	if result.More {
		step.Next = positional.Append(nil, &trashPlace{result.NextKey, result.NextRef})
	}
	return step, err
}

func (s server) listTrashPage(ctx context.Context, bucket metadata.BucketRef, page metadata.TrashPage) (step TrashStep, _ error) {
	a, err := s.ask(ctx, metadata.Query{Bucket: bucket, ListTrash: &page})
	for _, t := range a.Trashed {
		if t.Usage.Objects > 0 {
			step.Objects++
			step.Bytes += t.Usage.Bytes
			step.Listed = append(step.Listed, TrashedObject{Key: t.Key, Size: t.Usage.Bytes, Modified: t.Modified, Removed: t.Ref.Removed})
		}
	}
	if a.More {
		last := a.Trashed[len(a.Trashed)-1]
		step.Next = positional.Append(nil, &trashPlace{last.Key, last.Ref})
	}
	return step, err
}
