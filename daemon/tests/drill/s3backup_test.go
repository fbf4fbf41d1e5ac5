//go:build e2e

package drill

import (
	"bytes"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
)

// This file holds backups to their promise for S3.

// metadataPromise is what a run must have of S3, as far as that was known when it began.
type metadataPromise struct {
	began, sureBefore  time.Time
	hasBucket, hasTeam bool
	revoked            []credentials
}

func (w *world) beginMetadataPromise() metadataPromise {
	m := w.objects
	m.mu.Lock()
	defer m.mu.Unlock()
	return metadataPromise{began: time.Now(), hasBucket: w.s3.ready.Load(), hasTeam: w.team.isActive.Load(), revoked: slices.Clone(m.revoked)}
}

// end takes back what the metadata may have forgotten.
func (p metadataPromise) end(m *objects) metadataPromise {
	p.sureBefore = m.sureBefore(p.began)
	if m.isForgetful() {
		p.hasBucket, p.hasTeam, p.revoked = false, false, nil
	}
	return p
}

// lacksObject reports whether the run says that it may lack the bytes of an object.
func (r *savedRun) lacksObject(path string) bool {
	m := r.Metadata.Missing
	return m.Count > len(m.Files) || slices.Contains(m.Files, "s3://"+bucketName+"/"+path)
}

// checkObjectsAreSaved fails if a run lacks the bytes of objects, although all could be read while it ran.
func (w *world) checkObjectsAreSaved(run *savedRun) {
	if run.Metadata != nil && run.Metadata.Missing.Any() && w.chapter.promiseSince(run.s3.began, "the backup") >= readsServed {
		w.fail(checkBackup, "all objects could be read during backup %d, and it lacks these: %v", run.Number, run.Metadata.Missing.Files)
	}
}

// checkRestoredS3 compares the cluster into which a run was restored with the model, and with this one.
func (w *world) checkRestoredS3(run *savedRun, other *world) {
	if run.Metadata == nil {
		if run.s3.hasBucket && run.IsComplete {
			w.fail(checkBackup, "backup %d is complete, and has nothing of S3", run.Number)
		}
		return
	}
	w.team.checkRestored(run, other)
	w.checkRestoredTargets(run, other)
	restored := other.export()
	for _, item := range restored {
		if item.Key != nil && slices.ContainsFunc(run.s3.revoked, func(c credentials) bool { return c.name == item.Key.Name }) {
			w.fail(checkBackup, "the key %s was removed before backup %d, and has returned", item.Key.Name, run.Number)
		}
	}
	w.checkRestoredObjects(run, other, restored)
	if run.isFinal {
		w.compareItems(run, restored)
	}
}

// compareItems compares keys, settings and metadata. Only objects have changed since the run.
func (w *world) compareItems(run *savedRun, restored []metadata.Item) {
	have, want := w.keptItems(restored, run.s3.began), w.keptItems(w.export(), run.s3.began)
	for i := range max(len(have), len(want)) {
		if i >= min(len(have), len(want)) {
			w.fail(checkBackup, "backup %d restores %d keys, buckets and unchanged objects instead of %d", run.Number, len(have), len(want))
		}
		if a, b := have[i], want[i]; !reflect.DeepEqual(a, b) {
			w.fail(checkBackup, "backup %d restores\n%+v %+v %+v\ninstead of\n%+v %+v %+v", run.Number, a.Key, a.Bucket, a.Object, b.Key, b.Bucket, b.Object)
		}
	}
}

// keptItems returns what a restore keeps of the keys, the buckets, and the objects that are unchanged since a time.
func (w *world) keptItems(items []metadata.Item, since time.Time) (kept []metadata.Item) {
	for _, item := range items {
		item = w.unseal(item)
		switch {
		case item.Key != nil:
			item.Key.Serial = 0
			for i := range item.Key.Further {
				item.Key.Further[i].Serial = 0
			}
			if w.shape.tried && item.Key.Name == appKey.name { // the key of the trial has got its secret
				item.Key.Created = time.Time{}
			}
		case item.Bucket != nil:
			item.Bucket.ID, item.Bucket.Usage = 0, metadata.Usage{}
			clearChangingSettings(item.Bucket)
		case w.objects.wasWrittenSince(item.Object.Key, since):
			continue
		default:
			for i := range item.Object.Parts {
				item.Object.Parts[i].Modified = time.Time{}
			}
		}
		kept = append(kept, item)
	}
	return kept
}

// wasWrittenSince reports whether a write of a path may have taken effect after a time.
func (m *objects) wasWrittenSince(path string, t time.Time) bool {
	f, key := m.findKey(path)
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.accesses, func(a *access) bool {
		return a.mayHaveWritten() && a.key == key && !a.ended.Before(t)
	})
}

// checkRestoredObjects reads all objects. Each folder must be as a listing during the run could have shown it.
func (w *world) checkRestoredObjects(run *savedRun, other *world, restored []metadata.Item) {
	found, gateway := map[*folder]etags{}, other.addresses.Load().gateways[0]
	for _, item := range restored {
		if o := item.Object; o != nil {
			f, key := w.objects.findKey(o.Key)
			seen := found[f]
			seen[key] = o.ETag
			found[f] = seen
			r := other.s3.sender.send(gateway, s3Request{method: http.MethodGet, path: o.Key})
			if run.s3.hasBucket && (!r.ok() || !bytes.Equal(r.body, w.objects.body(o.ETag))) {
				w.fail(checkBackup, "%s has %d wrong bytes in backup %d: %s", o.Key, len(r.body), run.Number, r)
			}
		}
	}
	for _, f := range w.objects.list() {
		for key, etag := range found[f] {
			if states := f.statesBetween(key, run.s3.sureBefore, run.ended); !slices.Contains(states, etag) && (etag != "" || !run.lacksObject(f.path(key))) {
				w.fail(checkBackup, "%s has the ETag %q in backup %d, and must have one of %q", f.path(key), etag, run.Number, states)
			}
		}
		if !run.Metadata.Missing.Any() {
			f.insert(access{isList: true, listed: found[f], result: succeeded, began: run.s3.began, ended: run.ended})
			if err := f.checkLinearizable(w.journal.began); err != nil {
				w.fail(checkBackup, "backup %d has no single moment of the metadata: %v", run.Number, err)
			}
		}
	}
}

// restoreObjects stores objects, and makes a backup. Then it deletes one, and restores their prefix. With an
// odd pick it overwrites another before that, which must stay.
func restoreObjects(w *world, _ *host, s step) {
	b, c := w.backups, w.s3
	bodies := [][]byte{largeBody(c.random), drawBody(c.random), drawBody(c.random)}
	w.withS3(s.pick, func(gateway string, f *folder) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if !c.put(gateway, f, access{key: 0}, s3Request{body: bodies[0]}) || !c.put(gateway, f, access{key: 1}, s3Request{body: bodies[1]}) {
			return
		}
		run, _ := b.saveLocked(attempt{limit: impatience})
		if run == nil || !run.IsComplete || !c.delete(gateway, f, access{key: 0}) {
			return
		}
		want := 0
		if s.pick%2 == 1 {
			c.put(gateway, f, access{key: 1}, s3Request{body: bodies[2]})
			want = exitIncomplete
		}
		back := f.begin(access{key: 0, isWrite: true, ifAbsent: true, etag: etagOf(bodies[0])})
		args := w.operator.withMasters("restore", backupDir, "--at", run.number(), "s3://"+bucketName+"/"+f.prefix)
		stdout, stderr, code := b.execLocked(attempt{limit: impatience, delay: drawDelay(s.pick / 2)}, args...)
		switch faultless := !w.chapter.has(^cause(0)); {
		case faultless && code != want:
			w.fail(checkBackup, "weedd %s exits with %d, without any fault:\n%s%s", strings.Join(args, " "), code, stdout, stderr)
		case faultless || code == 0:
			f.end(back, succeeded, etags{})
		default:
			f.end(back, inDoubt, etags{})
		}
	})
}
