//go:build e2e

package drill

import (
	"context"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/cli/fix"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/daemon/tests/warnings"
)

// This file follows the advice after S3 has lost bytes or metadata. The operator accepts only the loss that neither a
// backup nor the disks can undo.

// metadataLossTypes are the problems that tell of lost metadata.
var metadataLossTypes = []string{"sweep-spares", "names-dropped", "s3-left-over"}

// hasWholeMetadata reports whether all masters have the metadata, and no error comes first.
func (a advice) hasWholeMetadata() bool {
	isError := func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }
	return a.view.S3 != nil && a.view.S3.IsWhole() && !slices.ContainsFunc(a.view.Problems, isError)
}

func saysHealthy(v cluster.View) bool { return strings.HasPrefix(v.Health(), "healthy") }

func (a advice) checkNotHealthy() {
	if saysHealthy(a.view) {
		a.fail(checkStatus, "the cluster is healthy, and has a loss: %s", describe(a.ViewProblem))
	}
}

// repairObjects runs weedd fix for objects that lack bytes.
func (a advice) repairObjects() bool {
	f := a.fix()
	if f == nil || a.view.S3 == nil || !a.view.S3.IsWhole() {
		return false
	}
	b := a.backups
	a.clients.pause()
	b.mu.Lock()
	defer b.mu.Unlock()
	f.holdsBackups = true
	a.checkNotHealthy()
	a.files.assessTails()
	report, _ := a.runS3Check()
	a.checkLosses(report.MissingBlobs)
	saved := b.readObjectsLocked(b.runs...)
	b.passNightLocked()
	a.journal.log.Expect(warnings.RecordDamaged...) // a damaged blob stays on the disk until it is collected
	f.onQuestion = func(q fix.Question) (string, bool) {
		return "", q.Topic == fix.MayLose && !f.mayAcceptLoss(saved)
	}
	f.run()
	f.makeRoom()
	return true
}

// mayAcceptLoss reports whether no backup has had any of the objects that still lack bytes.
func (f *fixing) mayAcceptLoss(saved []backup.Object) bool {
	report, _ := f.runS3Check()
	m, found := f.findSaved(report.MissingBlobs, saved)
	if !found {
		f.objects.acceptedLosses += len(report.MissingBlobs)
		return true
	}
	if _, kept := f.findSaved([]collector.Missing{m}, f.backups.readObjectsLocked(f.backups.runs...)); !kept {
		f.fail(checkBackup, "%s/%s lacks the blob %s, and a prune has removed the last backup that had it", m.Bucket, m.Key, m.Blob)
	}
	if f.codes["restore "+backupDir] == 0 {
		f.fail(checkAdvice, "weedd fix asks to accept the loss of %s/%s, whose blob %s a backup has:\n%s", m.Bucket, m.Key, m.Blob, &f.output)
	}
	f.journal.note("a backup had %s/%s, so its loss is not accepted", m.Bucket, m.Key)
	return false
}

// enlargeDisks makes room for live data, or for a restore beside the blobs that no object refers to any more.
func (w *world) enlargeDisks() {
	w.journal.note("enlarge the disks")
	for _, h := range w.present() {
		for _, d := range h.disks {
			d.capacity += smallDisk
			d.size += smallDisk
			d.apply()
		}
	}
}

// passNightLocked stands for the timer that makes a backup and prunes the others, before the operator has seen a loss.
func (b *backups) passNightLocked() {
	if !b.w.shape.nightly || len(b.runs) == 0 {
		return
	}
	b.saveLocked(attempt{limit: commandLimit})
	b.mustRunLocked("backup", "prune", backupDir, "--keep-last", "1")
	var list struct{ Backups []backup.Run }
	stdout, _, _ := b.w.operator.exec(b.disk, "backup", "list", backupDir, "--json")
	b.w.must(json.Unmarshal(stdout, &list))
	b.runs = slices.DeleteFunc(b.runs, func(r *savedRun) bool {
		return !slices.ContainsFunc(list.Backups, func(kept backup.Run) bool { return kept.Number == r.Number })
	})
	if b.unfinished != nil && !slices.Contains(b.runs, b.unfinished.run) {
		b.w.journal.note("the restore of %s is given up, because its backup is pruned", b.unfinished.collection)
		b.unfinished = nil // a prune cannot know that the operator meant to repeat a restore of that run (limit 19)
	}
}

// readObjectsLocked returns the versions that some runs have with all their bytes.
func (b *backups) readObjectsLocked(runs ...*savedRun) (all []backup.Object) {
	for _, run := range runs {
		if run.Metadata == nil || run.Metadata.Missing.Count > len(run.Metadata.Missing.Files) {
			continue
		}
		dir, err := backup.Open(b.disk, backupDir)
		b.w.must(err)
		b.w.must(backup.VisitMetadata(context.Background(), dir, run.Metadata, backup.Scope{}, backup.Visitor{Object: func(o *backup.Object) error {
			if !slices.Contains(run.Metadata.Missing.Files, o.URL()) {
				all = append(all, *o)
			}
			return nil
		}}))
	}
	return all
}

// findSaved returns a missing blob of a version that is among the saved ones.
func (w *world) findSaved(missing []collector.Missing, saved []backup.Object) (_ collector.Missing, found bool) {
	owners := w.blobOwners()
	for _, m := range missing {
		o := owners[m.Blob]
		if o != nil && slices.ContainsFunc(saved, func(s backup.Object) bool {
			return s.Bucket == m.Bucket && s.Key == o.Key && s.Version == o.Version && s.ETag == o.ETag && s.Modified.Equal(o.Modified)
		}) {
			return m, true
		}
	}
	return collector.Missing{}, false
}

// recoverObjects runs weedd fix after a loss of metadata: it restores, then salvages, and only then gives up the blobs.
func (a advice) recoverObjects() bool {
	f := a.fix()
	if f == nil || !a.hasWholeMetadata() {
		return false
	}
	b := a.backups
	a.clients.pause()
	a.operator.running.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	f.holdsBackups = true
	a.checkNotHealthy()
	a.checkKeptMetadata()
	owed := b.owedAfterLossLocked()
	b.passNightLocked()
	if i := slices.IndexFunc(b.runs, func(r *savedRun) bool { return r.Metadata != nil }); i >= 0 { // deleted objects will return
		a.allowForgetting(b.runs[i].s3.sureBefore)
		a.team.hasLoss = true
	}
	var salvageable map[string]string // nil until weedd fix has dealt with the backup
	f.onCommand = func(args []string) {
		if slices.Contains(args, "salvage") && salvageable == nil {
			f.checkRestored(owed)
			salvageable = a.salvageable()
		}
	}
	f.onQuestion = func(q fix.Question) (string, bool) {
		if q.Topic == fix.IsNoSalvageOn && len(f.codes) > 0 {
			a.fail(checkAdvice, "weedd fix has brought objects back, and offers to delete:\n%s", &f.output)
		}
		return "", q.Topic == fix.IsNoSalvageOn
	}
	f.run()
	f.makeRoom()
	if salvageable != nil && f.checkSalvage(salvageable) {
		a.deleteRest()
	}
	return true
}

func (f *fixing) checkRestored(owed []backup.Object) {
	present := f.etagsByFolder()
	for _, o := range owed {
		if folder, key := f.objects.findKey(o.Key); present[folder][key] == "" {
			f.fail(checkAdvice, "%s was in the last backup before the loss, and weedd fix has not brought it back:\n%s", o.Key, &f.output)
		}
	}
}

// deleteRest runs weedd fix again, and declines what the first run has done.
func (a advice) deleteRest() {
	if f := a.fix(); f != nil {
		f.holdsBackups = true
		f.onQuestion = func(q fix.Question) (string, bool) { return "", q.Topic == fix.MayRestore || q.Topic == fix.MaySalvage }
		f.run()
	}
}

// checkKeptMetadata holds the metadata to what it had to keep, before a restore hides what it has lost.
func (w *world) checkKeptMetadata() {
	present := w.etagsByFolder()
	for _, f := range w.objects.list() {
		w.checkStates(f, present[f], time.Now())
	}
}

// etagsByFolder returns the objects of bucketName. It needs no access key.
func (w *world) etagsByFolder() map[*folder]etags {
	all := map[*folder]etags{}
	for _, item := range w.export() {
		if o := item.Object; o != nil {
			f, key := w.objects.findKey(o.Key)
			seen := all[f]
			seen[key] = o.ETag
			all[f] = seen
		}
	}
	return all
}

// owedAfterLossLocked returns the objects of the last backup before the metadata could forget, as far as no client has
// written them since.
func (b *backups) owedAfterLossLocked() []backup.Object {
	m := b.w.objects
	for _, run := range slices.Backward(b.runs) {
		if run.Metadata != nil && run.s3.hasBucket {
			return slices.DeleteFunc(b.readObjectsLocked(run), func(o backup.Object) bool {
				return o.Bucket != bucketName || m.wasWrittenSince(o.Key, run.s3.began)
			})
		}
	}
	return nil
}

// checkSalvage checks what a run has salvaged, and removes its bucket. It reports whether the operator may now give up
// the blobs.
func (f *fixing) checkSalvage(owed map[string]string) bool {
	const bucket = "salvaged"
	a, output := f.advice, f.output.String()
	if strings.Contains(output, "lacks the encryption key") { // the status knows only the encryption keys of blobs that an object refers to
		a.handOutKeys(a.encryption.lines...)
		return false
	}
	code, hasRun := f.codes["s3 salvage"]
	succeeded := hasRun && code == 0 || strings.Contains(output, "No forgotten object was found.") && !strings.Contains(output, "not searched")
	if !succeeded && strings.Contains(output, "with --dir") {
		succeeded = a.salvageIntoDirectory(owed)
	}
	var copies []metadata.Deletion
	in := ""
	for _, item := range a.exportAll() {
		if item.Bucket != nil {
			in = item.Bucket.Name
		} else if item.Object != nil && in == bucket {
			copies = append(copies, metadata.Deletion{Key: item.Object.Key})
			delete(owed, etagOf(a.objects.body(item.Object.ETag))) // an object in parts has another ETag
			delete(owed, item.Object.ETag)
		}
	}
	for _, path := range owed {
		if succeeded {
			a.fail(checkAdvice, "%s has lost its metadata, the disks have its bytes, and weedd s3 salvage has not found it", path)
		}
		a.journal.note("%s is not salvaged yet", path)
	}
	for page := range slices.Chunk(copies, metadata.MaxPage) {
		_, err := a.masters()[0].process.Daemon().Store().Do(context.Background(), metadata.Command{
			Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: bucket}, DeleteObjects: &metadata.DeleteObjects{Objects: page},
		})
		a.must(err)
	}
	a.operator.run("s3", "bucket", "remove", bucket)
	return len(owed) == 0
}

// salvageIntoDirectory follows the advice for a cluster without room, and deletes from owed what it finds.
func (w *world) salvageIntoDirectory(owed map[string]string) (succeeded bool) {
	dir, err := os.MkdirTemp(w.dir, "salvaged")
	w.must(err)
	succeeded = w.operator.run("s3", "salvage", "--dir", dir)
	w.must(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		body, err := os.ReadFile(path)
		delete(owed, etagOf(body))
		return err
	}))
	return succeeded
}

// salvageable returns the paths of the acknowledged objects of one blob that have lost their metadata and kept their
// bytes, by the MD5 of these. A disk that was rolled back may have bytes that its volume no longer has.
func (w *world) salvageable() map[string]string {
	all := map[string]string{}
	if w.chapter.has(restored) && slices.ContainsFunc(w.hosts, func(h *host) bool { return h.server && h.snapshot != nil }) { // limit 1
		return all
	}
	named := map[string]bool{}
	for _, seen := range w.etagsByFolder() {
		for _, etag := range seen {
			named[etagOf(w.objects.body(etag))] = true
		}
	}
	stored, now := w.readDisks().contents(), time.Now().Add(time.Millisecond)
	for _, f := range w.objects.list() {
		for key := range folderKeys {
			states := f.statesBetween(key, now, now)
			if body := w.objects.body(states[0]); len(states) == 1 && body != nil && stored[contentOf(body)] != 0 && !named[etagOf(body)] {
				all[etagOf(body)] = f.path(key)
			}
		}
	}
	return all
}

// restoreBehindLaggard restores a master from a snapshot while a second one has missed some objects, and the third is
// down. The first two then elect a leader that lacks these objects. Only the third can know of them, and must tell.
func restoreBehindLaggard(w *world, h *host, s step) {
	c := w.s3
	h = w.master(h)
	others := slices.DeleteFunc(w.masters(), func(o *host) bool { return o == h })
	if len(others) != 2 || !c.ready.Load() {
		return
	}
	laggard, witness, f := choose(s.pick, others...), choose(s.pick+1, others...), w.objects.newFolder()
	takeSnapshot(w, h, s)
	laggard.kill()
	w.sleep(faultDelay)
	isStored := c.put(witness.gatewayAddr(), f, access{}, s3Request{body: randomData(c.random, 100)})
	w.sleep(replicationLag)
	if w.shape.nightly {
		w.backups.mu.Lock()
		w.backups.saveLocked(attempt{limit: commandLimit})
		w.backups.mu.Unlock()
	}
	witness.kill()
	restoreHost(w, h, step{pick: 1})
	laggard.start()
	w.sleep(noticeTime)
	witness.start()
	w.sleep(noticeTime)
	_, r := c.get(witness.gatewayAddr(), f, 0, byteRange{})
	isReported := func(int) bool { view, _ := w.operator.status(); return len(view.S3.Losses()) > 0 }
	// The witness learns of the fork only when the leader calls it, which may have waited since it was down.
	if isStored && r.code() == s3error.NoSuchKey && !w.persist(3*noticeTime, isReported, 0) {
		w.fail(checkStatus, "%s was acknowledged and has vanished, and the status tells of no lost metadata", f.path(0))
	}
	if isReported(0) {
		w.site.holdMirror(true)
	}
}
