// Package filelist defines the lists of files that commands print or read.
//
// A list is the manifest of an upload, or a listing of what is stored.
package filelist

import (
	"context"

	"weedd/daemon/cli/command"
	"weedd/volume/bulk"
)

// Source is what weedd ls lists: a cluster, or a backup.
type Source interface {
	// Collections returns the collections, sorted by name, and why the list may be incomplete.
	Collections(ctx context.Context) (all []Collection, problems []string, err error)
	// Files calls page with the files of a collection that pass the filter, until there are no more
	// or page fails. Chunks that belong to a file are left out. What cannot be read goes into the
	// Problems of a page. The error is volume.ErrNotFound if there is no such collection.
	Files(ctx context.Context, collection string, filter bulk.Filter, page func(bulk.Page) error) error
	// HasBucket reports whether a name that no collection has is that of a bucket. Files lists its
	// objects for s3://NAME.
	HasBucket(ctx context.Context, name string) bool
}

// OpenBackup returns the Source for a directory or bucket of backups. at is the value of --at, or "" for the
// newest backup. If the Source is an io.Closer, the caller closes it.
type OpenBackup func(ctx context.Context, dir, at string, flags command.BackupFlags) (Source, error)

// Collection is the size of a collection. It comes from the counters of the volumes, so each chunk
// counts as a file, and Bytes is the space in one copy.
type Collection struct {
	Name    string `json:"name"` // "" for the unnamed one
	Volumes int    `json:"volumes"`
	Files   uint64 `json:"files"`
	Bytes   int64  `json:"bytes"`
}
