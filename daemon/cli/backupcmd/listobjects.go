package backupcmd

import (
	"context"
	"errors"
	"fmt"

	"weedd/daemon/backup"
	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/filelist"
	"weedd/daemon/s3/metadata"
	"weedd/volume/bulk"
)

// buckets returns the buckets of the newest run, as collections without volumes.
func (l listing) buckets(ctx context.Context) (all []filelist.Collection, problems []string, _ error) {
	s, err := l.source.AllObjects()
	if s == nil || err != nil {
		return nil, nil, err
	}
	defer s.Close()
	err = s.Read(ctx, backup.Visitor{Bucket: func(b *metadata.Bucket) error {
		all = append(all, filelist.Collection{Name: backup.URL(b.Name, ""), Files: uint64(b.Usage.Objects), Bytes: b.Usage.Bytes})
		return nil
	}})
	if errors.Is(err, backup.ErrDamaged) {
		return all, []string{err.Error()}, nil
	}
	return all, nil, err
}

// findBucket reports whether the backup has a bucket that a user may mean by name.
func findBucket(ctx context.Context, source *restore.Source, name string) (command.Bucket, bool) {
	b := command.Bucket{Name: command.BucketName(name)}
	if b.Name == "" {
		return b, false
	}
	s, err := source.SelectObjects(ctx, backup.Scope{Bucket: b.Name})
	if err == nil {
		s.Close()
	}
	return b, err == nil
}

// HasBucket implements filelist.Source.
func (l listing) HasBucket(ctx context.Context, name string) bool {
	_, ok := findBucket(ctx, l.source, name)
	return ok
}

// objects lists the current objects whose URLs begin with url. An object has its URL in place of an id, and
// the filter of names is for its key.
func (l listing) objects(ctx context.Context, url string, filter bulk.Filter, emit func(bulk.Page) error) error {
	scope, err := backup.ParseURL(url)
	if err != nil {
		return command.WithExitCode(command.ExitUsage, err)
	}
	scope.Exact = false
	s, err := l.source.SelectObjects(ctx, scope)
	if err != nil {
		return fmt.Errorf("%s: %v", url, err) // not ErrNotFound, which is for collections
	}
	defer s.Close()
	linePrinter{l.stderr}.linef("from %s", s.Backup)
	var page bulk.Page
	if missing := s.Metadata().Missing; missing.Any() {
		page.Problems = []string{"that backup lacks the bytes of " + listObjects(missing)}
	}
	err = s.Read(ctx, backup.Visitor{Object: func(o *backup.Object) error {
		if o.IsCurrent() && filter.Match(bulk.File{Name: o.Key, Size: o.Size, Time: o.Modified}) {
			page.Files = append(page.Files, bulk.File{ID: o.URL(), Size: o.Size, Time: o.Modified})
		}
		if len(page.Files) < bulk.MaxListed {
			return nil
		}
		full := page
		page = bulk.Page{}
		return emit(full)
	}})
	if errors.Is(err, backup.ErrDamaged) {
		page.Problems = append(page.Problems, err.Error())
	} else if err != nil {
		return err
	}
	return emit(page)
}
