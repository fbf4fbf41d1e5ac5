package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/filelist"
	"weedd/volume/bulk"
	"weedd/volume/chunked"
	"weedd/volume/lister"
)

// OpenListing is a filelist.OpenBackup. A listing has the files as they were at the time of their run.
func OpenListing(ctx context.Context, dir, at string, flags command.BackupFlags) (filelist.Source, error) {
	source, place, err := openSource(ctx, dir, at, flags)
	if err != nil {
		return nil, err
	}
	return listing{source, place, command.EnvOf(ctx).Stderr}, nil
}

// listing lists a backup. It says on stderr which run that is.
type listing struct {
	source *restore.Source
	place  *place
	stderr io.Writer
}

// Close implements io.Closer.
func (l listing) Close() error {
	l.place.Close()
	return nil
}

// selectRun returns the run that has the collections, and what it is known to lack.
func (l listing) selectRun(collections ...string) (s *restore.Selection, problems []string, err error) {
	if s, err = l.source.Select(collections); err != nil {
		return nil, nil, err
	}
	linePrinter{l.stderr}.linef("from %s", s.Runs[0].RunID)
	problems = slices.Clone(s.Runs[0].Missing)
	for _, v := range s.Volumes() {
		if !v.CarriedFrom.IsZero() {
			problems = append(problems, fmt.Sprintf("volume %d is as of %s", v.ID, formatTime(v.CarriedFrom)))
		}
		if v.Missing.Any() {
			problems = append(problems, fmt.Sprintf("volume %d lacks what the backup could not save: %s", v.ID, describeLoss(v.Missing)))
		}
	}
	return s, problems, nil
}

// Collections implements filelist.Source.
func (l listing) Collections(ctx context.Context) (all []filelist.Collection, problems []string, err error) {
	s, problems, err := l.selectRun()
	if err != nil {
		return nil, nil, err
	}
	byName := map[string]filelist.Collection{}
	for _, v := range s.Volumes() {
		c := byName[v.Spec.Collection]
		byName[v.Spec.Collection] = filelist.Collection{Name: v.Spec.Collection, Volumes: c.Volumes + 1, Files: c.Files + v.Files, Bytes: c.Bytes + v.Bytes}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	buckets, damage, err := l.buckets(ctx)
	return append(all, buckets...), append(problems, damage...), err
}

// Files implements filelist.Source. It reads all manifests first to learn which files are chunks,
// which it hides. A chunk may come before its manifest.
func (l listing) Files(ctx context.Context, collection string, filter bulk.Filter, emit func(bulk.Page) error) error {
	if backup.IsURL(collection) {
		return l.objects(ctx, collection, filter, emit)
	}
	s, problems, err := l.selectRun(collection)
	if err != nil {
		return err
	}
	var hidden bulk.ChunkSet
	err = eachListed(ctx, s, (*backup.Log).Manifests, func(_ bulk.File, chunks []chunked.Chunk) error {
		for _, c := range chunks {
			hidden.Add(c.FileID)
		}
		return nil
	}, func(error) {})
	if err != nil {
		return err
	}
	page := bulk.Page{Problems: problems}
	err = eachListed(ctx, s, (*backup.Log).Files, func(f bulk.File, _ []chunked.Chunk) error {
		if f.Fault != "" || filter.Match(f) && !hidden.Hides(f) {
			page.Files = append(page.Files, f)
		}
		if len(page.Files) < bulk.MaxListed {
			return nil
		}
		full := page
		page = bulk.Page{}
		return emit(full)
	}, func(damage error) { page.Problems = append(page.Problems, damage.Error()) })
	if err != nil {
		return err
	}
	return emit(page)
}

// fileWalk is a method of backup.Log that yields files.
type fileWalk func(*backup.Log, context.Context, time.Time) iter.Seq2[*backup.File, error]

// eachListed calls found for each file of the selection, and damaged for each volume that lacks a part.
func eachListed(ctx context.Context, s *restore.Selection, walk fileWalk, found func(bulk.File, []chunked.Chunk) error, damaged func(error)) error {
	for _, v := range s.Volumes() {
		if err := eachListedOf(ctx, s, v, walk, found); errors.Is(err, backup.ErrDamaged) {
			damaged(err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// eachListedOf calls found for each file that walk yields of one volume. A file that cannot be read
// is passed on with its fault.
func eachListedOf(ctx context.Context, s *restore.Selection, v backup.Volume, walk fileWalk, found func(bulk.File, []chunked.Chunk) error) error {
	log, err := s.OpenLog(v)
	if err != nil {
		return err
	}
	defer log.Close()
	for f, err := range walk(log, ctx, s.Runs[0].Began) {
		if f == nil {
			return err
		}
		var listed bulk.File
		var chunks []chunked.Chunk
		if err == nil {
			listed, chunks, err = lister.Describe(v.ID, &f.Needle, f.Data(), f.Expires)
		}
		if errors.Is(err, backup.ErrLost) {
			listed = bulk.File{ID: f.ID.String(), Fault: bulk.Lost}
		} else if err != nil {
			listed = bulk.File{ID: f.ID.String(), Fault: bulk.Damaged}
		}
		if err := found(listed, chunks); err != nil {
			return err
		}
	}
	return nil
}
