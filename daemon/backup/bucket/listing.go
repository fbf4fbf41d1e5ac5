package bucket

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"strings"

	"weedd/daemon/s3/targets/s3client"
)

// maxForeign is how many objects and folders beside a backup are listed.
const maxForeign = 10_000

// list returns all that begins with prefix, or an error. With flat it returns folders in place of their objects.
// A folder has only a Key, which ends with a slash.
func (c *client) list(ctx context.Context, prefix string, flat bool) (all []s3client.Listed, err error) {
	query := url.Values{"prefix": {prefix}}
	if flat {
		query.Set("delimiter", "/")
	}
	for token := ""; ; {
		var p s3client.Page
		err := c.retry(ctx, func() (err error) {
			p, err = c.List(ctx, query, token)
			return err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, p.Contents...)
		for _, folder := range p.Folders {
			all = append(all, s3client.Listed{Key: folder})
		}
		switch {
		case !p.IsTruncated:
			return all, nil
		case flat && len(all) >= maxForeign:
			return nil, fmt.Errorf("%s holds thousands of other objects; name a folder of the bucket that is only for backups", c.opts.Name)
		}
		token = p.NextContinuationToken
	}
}

// tree is the listing of one folder at the top of a backup with all below it, or of the top alone. It has
// the entries of each folder by their names. An entry that is a folder is nil.
type tree map[string]map[string]*object

// add adds a file, or a folder if o is nil, with the folders above it.
func (t tree) add(name string, o *object) {
	for ; name != "."; name, o = path.Dir(name), nil {
		folder := path.Dir(name)
		if t[folder] == nil {
			t[folder] = map[string]*object{}
		}
		t[folder][path.Base(name)] = o
	}
}

// topOf returns the folder whose tree has the entries of folder.
func topOf(folder string) string {
	top, _, _ := strings.Cut(folder, "/")
	return top
}

// listTree asks the server for the tree of top.
func (f *FS) listTree(top string) (tree, error) {
	prefix := f.prefix
	if top != "." {
		prefix += top + "/"
	}
	all, err := f.client.list(f.ctx, prefix, top == ".")
	if err != nil {
		return nil, err
	}
	t := tree{}
	for _, l := range all {
		switch name := strings.TrimPrefix(l.Key, f.prefix); {
		case !fs.ValidPath(strings.TrimSuffix(name, "/")), name == tempFolder+"/":
		case strings.HasSuffix(name, "/"):
			t.add(path.Clean(name), nil)
		default:
			t.add(name, &object{fs: f, name: name, size: l.Size})
		}
	}
	return t, nil
}

// entriesLocked returns the entries of a folder, from a listing that is kept.
//
// Under the lock, nobody else changes the bucket. Without it, a backup or a prune may be at work. A reader
// of a backup first looks at the runs, and looks again before it calls anything missing. So with fresh
// the runs are listed again, and if they have changed, so is all else.
func (f *FS) entriesLocked(folder string, fresh bool) (map[string]*object, error) {
	top := topOf(folder)
	kept := f.trees[top]
	if kept != nil && (!fresh || top != runsFolder || f.lock.Load() != nil) {
		return kept[folder], nil
	}
	t, err := f.listTree(top)
	if err != nil {
		return nil, f.fail(err)
	}
	isSame := func(a, b *object) bool { return true } // no file changes once it has its name
	if top == runsFolder && (kept == nil || !maps.EqualFunc(kept[top], t[top], isSame)) {
		clear(f.trees)
	}
	f.trees[top] = t
	return t[folder], nil
}

// forgetListings makes the next calls ask the server.
func (f *FS) forgetListings() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.trees)
}

// checkNothingVanished lists the segments and the files of metadata again, and fails if one is gone that a run may
// be about to name. A lifecycle rule can do that, or a server that loses uploads.
func (f *FS) checkNothingVanished() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, top := range []string{metadataFolder, volumesFolder} {
		if len(f.trees[top]) == 0 {
			continue
		}
		now, err := f.listTree(top)
		if err != nil {
			return err
		}
		for folder, entries := range f.trees[top] {
			for name, o := range entries {
				if found := now[folder][name]; o != nil && (found == nil || found.size != o.size) {
					return fmt.Errorf("%s has vanished from the bucket during the backup; run it again", o.name)
				}
			}
		}
	}
	return nil
}
