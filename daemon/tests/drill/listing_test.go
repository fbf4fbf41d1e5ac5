//go:build e2e

package drill

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/volume"
	"weedd/volume/bulk"
)

var onlyLostChunks = regexp.MustCompile(`^(chunk \S+ of a file is lost\n)+weedd: the listing is incomplete`)

// list returns the files that weedd ls shows in all collections of a whole cluster. Only the restore of an
// incomplete backup may have lost ones.
func (w *world) list(check string, mayHaveLost bool) map[volume.FileID]bulk.File {
	all := map[volume.FileID]bulk.File{}
	for _, name := range collections {
		stdout, stderr, code := w.operator.exec(nil, w.operator.withMasters("ls", name, "--json")...)
		// The backup has said that it lacks these files (limit 5).
		isExcused := strings.Contains(stderr, "there is no collection") || mayHaveLost && (strings.Contains(stderr, "damaged or lost") || onlyLostChunks.MatchString(stderr))
		if code != 0 && !isExcused {
			w.fail(check, "weedd ls %s fails:\n%s%s", name, stdout, stderr)
		}
		for line := range bytes.Lines(stdout) {
			var f bulk.File
			w.must(json.Unmarshal(line, &f))
			id, err := volume.ParseFileID(f.ID)
			if _, twice := all[id]; err != nil || twice {
				w.fail(check, "weedd ls %s has this line twice, or its id is wrong: %s", name, line)
			}
			all[id] = f
		}
	}
	return all
}

// checkListing holds weedd ls against the model. No client runs.
func (w *world) checkListing() {
	listed := w.list(checkList, false)
	for _, f := range w.files.list() {
		l, isListed := listed[f.id]
		delete(listed, f.id)
		switch {
		case !isListed && f.ttl > 0 && time.Since(f.firstSent) > f.ttl-ttlSlack: // a restore does not begin its life anew
		case !slices.ContainsFunc(f.valid(), func(c content) bool { return isListed == (c != gone) && int64(c.size) == l.Size }):
			w.fail(checkList, "%s must be one of %v, and is listed as %+v", f.id, f.valid(), l)
		case isListed && (l.Chunks != len(f.chunks) || !f.expiresAt(l.Expires) && w.chapter.ever&(wrongClock|restored) == 0): // limit 7
			w.fail(checkList, "%s has %d chunks and was stored at %v to live for %v, and is listed as %+v", f.id, len(f.chunks), f.firstSent, f.ttl, l)
		}
	}
	for id, l := range listed {
		if r := w.readUnknown(id, l); !w.files.mayBeLeftOver(l, r) {
			w.fail(checkList, "no client knows of this file: %+v, with %s", l, r)
		}
	}
}

// readUnknown reads a file that no client knows. A manifest that was stored twice loses its chunks when the other is deleted (limit 16).
func (w *world) readUnknown(id volume.FileID, listed bulk.File) reading {
	if listed.Chunks > 0 {
		defer w.journal.log.Expect("response interrupted", "request failed")()
	}
	return w.clients.read(w.addresses.Load().servers[0], &file{id: id})
}

// mayBeLeftOver reports whether a fault explains a file that no client knows. It may be of a request that has
// failed, an attempt that /submit has repeated in another volume, or a chunk of a file that was taken apart (limits 15 and 16).
func (m *files) mayBeLeftOver(l bulk.File, r reading) bool {
	isIt := func(c content) bool { return int64(c.size) == l.Size && (c == r.content || r.content == gone) } // it may have expired since
	if slices.ContainsFunc(m.unanswered, isIt) {
		return true
	}
	return m.w.chapter.ever != 0 && slices.ContainsFunc(m.list(), func(f *file) bool {
		return len(f.past) > 0 && isIt(f.past[0]) ||
			slices.ContainsFunc(f.chunks, isIt) && (slices.Contains(f.valid(), gone) || m.w.readDisks().countKeys(r.content) > 1)
	})
}

// countKeys returns under how many keys the disks have some content.
func (s stored) countKeys(want content) int {
	keys := map[volume.Key]bool{}
	for _, copies := range s {
		for _, c := range copies {
			for _, latest := range c.latest {
				for key, found := range latest {
					if found == want {
						keys[key] = true
					}
				}
			}
		}
	}
	return len(keys)
}
