package metarole

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vfs"
)

const (
	// listedAccidents is how many accidents the status describes.
	listedAccidents = 10
	// suggestionFile is in the directory of a founding. It says until when the status suggests a trash, if the store
	// has never chosen one. The metadata cannot, since that would rule out a downgrade.
	suggestionFile = "trash-suggested"
	suggestFor     = 7 * 24 * time.Hour
)

// trashMonitor describes the trash of one store. Like a surveyor, it reads no row while nothing is written. It is
// safe for concurrent use.
type trashMonitor struct {
	mu           sync.Mutex
	trashes      []metadata.BucketTrash
	index        uint64    // of the last entry, when they were read
	expires      time.Time // they serve until then, whatever is written
	dueSince     time.Time // since when some garbage has been due without a break
	suggestUntil time.Time
}

// complete adds to c what the summary does not say about the trash.
func (m *trashMonitor) complete(c *cluster.S3Contents, rows metadata.Reader, s *metadata.Summary, now time.Time) {
	trashes := m.read(rows, s)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !s.Trash.IsChosen {
		c.Trash.IsSuggested = now.Before(m.suggestUntil)
		return
	}
	if c.GarbageOverdueSeconds == 0 || m.dueSince.IsZero() {
		m.dueSince = now
	}
	// Released trash is dated at its removal, but is due only since its release.
	c.GarbageOverdueSeconds = min(c.GarbageOverdueSeconds, wholeSeconds(now.Sub(m.dueSince)))

	isFree := func(t metadata.BucketTrash) bool { return t.Usage.Bytes > 0 && !s.HoldsAll(t) }
	c.Trash.Held = s.Holds > 0 && c.Trash.Bytes > 0 && !slices.ContainsFunc(trashes, isFree)
	var accidents []cluster.S3Accident
	for _, t := range trashes {
		if t.Brake.Keeps(t.Newest, now) {
			c.Trash.BrakedBytes += t.Usage.Bytes
		}
		if t.Brake.Warns(now) {
			accidents = append(accidents, accidentOf(t))
		}
	}
	slices.SortStableFunc(accidents, func(a, b cluster.S3Accident) int { return cmp.Compare(b.LostBytes, a.LostBytes) })
	c.Trash.Accidents, c.Trash.Largest = int64(len(accidents)), accidents[:min(len(accidents), listedAccidents)]
}

// read returns the descriptions of the buckets' trashes.
func (m *trashMonitor) read(rows metadata.Reader, s *metadata.Summary) []metadata.BucketTrash {
	m.mu.Lock()
	last, isRecent := m.trashes, m.index == s.Index || time.Now().Before(m.expires)
	m.mu.Unlock()
	if isRecent || !s.Trash.IsChosen {
		return last
	}
	all, err := metadata.ReadTrashes(rows)
	if err != nil {
		return last // the error stops the member
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trashes, m.index, m.expires = all, s.Index, time.Now().Add(time.Duration(len(all))*surveyPause)
	return all
}

func accidentOf(t metadata.BucketTrash) cluster.S3Accident {
	a := t.Brake.Accident
	by := "an anonymous client"
	switch {
	case a.By.Rule != "":
		by = "its lifecycle rule " + a.By.Rule
	case a.By.Key != "":
		by = "key " + a.By.Key
	case a.By.Admin:
		by = "an admin with the cluster's token"
	}
	return cluster.S3Accident{
		Bucket: t.Bucket, Began: a.Began, By: by, KeptUntil: t.Brake.Until, Incomplete: !t.CompleteAfter.Before(a.Began),
		LostObjects: a.Lost.Objects, LostBytes: a.Lost.Bytes, OfObjects: a.Of.Objects, OfBytes: a.Of.Bytes,
	}
}

// beginSuggestion finds out until when the status suggests a trash. That ends a week after this master first ran
// this founding with a build that has the trash.
func (r *runner) beginSuggestion() {
	path := filepath.Join(r.role.dirs.path(dirOf(r.founding)), suggestionFile)
	var until time.Time
	if text, _ := os.ReadFile(path); until.UnmarshalText(text) != nil {
		cat, _ := r.role.opts.Catalog.Catalog()
		if cat.Metadata().Opened || r.role.peers.checkVersions(metadata.TrashVersion) != nil { // otherwise it chooses now
			until = r.role.opts.Clock.Now().Add(suggestFor)
		}
		if err := vfs.Replace(vfs.OS{}, path, []byte(until.Format(time.RFC3339))); err != nil {
			r.role.opts.Log.Debug("the trash will be suggested again after the next start", "err", err)
		}
	}
	r.trash.mu.Lock()
	defer r.trash.mu.Unlock()
	r.trash.suggestUntil = until
}
