//go:build e2e

package drill

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"weedd/daemon/backup/restore"
	"weedd/volume/base/vfs/faultfs"
)

// This file has the steps that undo a mistake, by a restore into the story's own cluster.

// impatience is when the operator interrupts such a restore, to repeat it.
const impatience = 15 * time.Second

// A collectionRestore brings a deleted collection back to the states of a run.
type collectionRestore struct {
	run        *savedRun
	collection string
	began      change
	past       map[*file]int // the length of past at its beginning; nil if the deletion may have failed
}

// undoMistake calls undo beside the next steps, with the newest complete run. With an even pick, or if
// there is none, the operator makes a backup first.
func (b *backups) undoMistake(pick int, undo func(*savedRun)) {
	b.w.operator.running.Go(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if pick%2 == 0 || b.newestCompleteLocked() == nil {
			b.saveLocked(attempt{limit: impatience})
		}
		if run := b.newestCompleteLocked(); run != nil && b.unfinished == nil {
			undo(run)
		}
	})
}

func (b *backups) newestCompleteLocked() *savedRun {
	for _, run := range slices.Backward(b.runs) {
		if run.IsComplete {
			return run
		}
	}
	return nil
}

// restoreCollection deletes a collection and restores it. The operator repeats a command that fails.
func restoreCollection(w *world, _ *host, s step) {
	b := w.backups
	b.undoMistake(s.pick, func(run *savedRun) {
		b.deleteCollectionLocked(run, choose(s.pick/2, collections...))
		a := attempt{limit: impatience, delay: drawDelay(s.pick / 4), killAt: choose(s.pick/12, 0, 0, 2, 5), isStep: readsSegment}
		for range 3 {
			b.continueRestoreLocked(a)
			a.killAt = 0
		}
	})
}

// abandonRestore is restoreCollection with a command that dies. Only the status reminds the operator of it.
func abandonRestore(w *world, _ *host, s step) {
	b := w.backups
	b.undoMistake(s.pick, func(run *savedRun) {
		b.deleteCollectionLocked(run, choose(s.pick/2, collections...))
		b.continueRestoreLocked(attempt{limit: impatience, delay: drawDelay(s.pick / 4), killAt: 1 + s.pick/12%4, isStep: readsSegment})
	})
}

func readsSegment(op faultfs.Op) bool {
	return op.Kind == faultfs.Read && strings.HasSuffix(op.Path, ".seg")
}

func (b *backups) deleteCollectionLocked(run *savedRun, name string) {
	m, deleted := b.w.files, false
	m.dropCollection(name, func() bool {
		deleted = b.w.operator.request(b.w.addresses.Load().masters[0], "/col/delete?collection="+name) == http.StatusNoContent
		return deleted
	})
	b.unfinished = &collectionRestore{run: run, collection: name, began: m.begin(gone)}
	if past := m.doubtRestore(run, name); deleted {
		b.unfinished.past = past
	}
}

// continueRestoreLocked types the command of the unfinished restore, if there is one.
func (b *backups) continueRestoreLocked(a attempt) (output string) {
	r := b.unfinished
	if r == nil {
		return ""
	}
	stdout, stderr, code := b.execLocked(a, b.w.operator.withMasters("restore", backupDir, "--at", r.run.number(), "--collection", r.collection)...)
	if code == 0 || strings.Contains(stderr, "the backup has no collection") {
		b.unfinished = nil
		b.w.files.acknowledgeRestore(r)
	}
	return string(stdout) + stderr
}

// repeatRestore follows the advice for a restore that stands still. Masters that were rolled back may
// wait for one that has ended; the operator gives that up, and also one whose slots other volumes have taken (limit 19).
func (b *backups) repeatRestore() (mayHelp bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	isKnown := b.unfinished != nil
	output := b.continueRestoreLocked(attempt{limit: commandLimit})
	return isKnown && !strings.Contains(output, "has no slot left")
}

// finish waits for the backups, and repeats a restore that has failed before the cluster knew of it. The
// cluster is healthy. It reports whether that took time, in which the cluster may have changed.
func (b *backups) finish() bool {
	began := time.Now()
	b.running.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unfinished == nil {
		return time.Since(began) > 0
	}
	output := b.continueRestoreLocked(attempt{limit: commandLimit})
	mayRefuse := b.w.chapter.ever&(stateLost|restored) != 0 || b.w.shape.slots < 30 // the numbers, or the slots, went to other volumes (limit 19)
	mayLackMark := b.w.chapter.ever&stateLost != 0 || b.w.catalogRestored           // only the catalog knows of an unfinished restore (R27, limit 19)
	isUsedUnfinished := mayLackMark && strings.Contains(output, "it is in use, but has")
	if r := b.unfinished; r != nil && r.past == nil && !mayLackMark && strings.Contains(output, "it is in use, but has") {
		b.deleteCollectionLocked(r.run, r.collection) // the first deletion has failed, and a volume has lost files since
		output = b.continueRestoreLocked(attempt{limit: commandLimit})
	}
	if b.unfinished != nil && !isUsedUnfinished && !(mayRefuse && strings.Contains(output, "the cluster refuses")) {
		b.w.fail(checkBackup, "a healthy cluster does not restore a collection:\n%s", output)
	}
	b.unfinished = nil
	return true
}

// doubtRestore records that the files of a collection may have the states of a run from now on. It returns the
// length of past of each.
func (m *files) doubtRestore(run *savedRun, collection string) map[*file]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	past := map[*file]int{}
	for _, f := range m.all {
		if f.collection == collection && f.dropped {
			states := run.statesOf(f)
			f.doubts, f.past = append(f.doubts, states...), append(f.past, states...)
			past[f] = len(f.past)
		}
	}
	return past
}

// acknowledgeRestore sets the files back to the run. Those that were changed meanwhile stay in doubt.
func (m *files) acknowledgeRestore(r *collectionRestore) {
	for _, f := range m.list() {
		for r.past[f] > 0 && !f.retired && !m.setBack(f, r) {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// setBack reports false if a client uses f.
func (m *files) setBack(f *file, r *collectionRestore) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	states := r.run.statesOf(f)
	switch {
	case f.busy:
		return false
	case len(f.past) != r.past[f] || f.acked != gone:
		f.doomed = f.doomed || r.began.damages != m.damages
		return true
	}
	f.doubts = without(f.doubts, gone) // of the collection's deletion
	if len(f.doubts) == 1 {
		f.doubts = nil
	}
	f.acked, f.ackedAt, f.dropped = states[0], f.firstSent, false
	f.doomed = f.doomed || r.began.damages != m.damages || len(m.broken) > 0
	return true
}

// restoreFiles deletes some files of a run, overwrites one, and names all in a restore. That must bring back
// the deleted ones, and leave the newer one alone.
func restoreFiles(w *world, _ *host, s step) {
	b, m := w.backups, w.files
	data := randomData(w.clients.random, 100)
	b.undoMistake(s.pick, func(run *savedRun) {
		named, args := map[string]*file{}, []string{"restore", backupDir, "--at", run.number(), "--json"}
		for i := range 6 {
			f := m.claim(s.pick*(i+1), func(f *file) bool {
				states := run.statesOf(f)
				return len(states) == 1 && states[0] != gone && f.ttl == 0 && !f.dropped && (i != 1 || f.chunks != nil)
			})
			if f == nil {
				continue
			}
			defer m.release(f)
			named[f.id.String()], args = f, append(args, f.id.String())
			if server := choose(s.pick+i, w.addresses.Load().servers...); i == 0 && f.chunks == nil {
				w.clients.write(server, f, data)
			} else {
				w.clients.delete(server, f)
			}
		}
		if len(named) > 0 {
			b.restoreNamedLocked(run, named, attempt{limit: impatience, delay: drawDelay(s.pick / 2)}, args)
		}
	})
}

func (b *backups) restoreNamedLocked(run *savedRun, named map[string]*file, a attempt, args []string) {
	w, m, changes := b.w, b.w.files, map[*file]change{}
	for _, f := range named {
		if slices.Contains(f.valid(), gone) || f.doomed || w.chapter.has(restored|stateLost) { // limits 1 and 3
			changes[f] = m.begin(run.statesOf(f)[0])
			m.doubt(f, changes[f])
		}
	}
	stdout, stderr, _ := b.execLocked(a, w.operator.withMasters(args...)...)
	results := map[string]restore.FileState{}
	for line := range bytes.Lines(stdout) {
		var r restore.FileResult
		w.must(json.Unmarshal(line, &r))
		results[r.ID] = r.State
	}
	for id, f := range named {
		c, mayReturn := changes[f]
		switch state := results[id]; {
		case mayReturn && (state == restore.FileRestored || state == restore.FileUnchanged):
			if w.chapter.has(partitioned | died) { // an attempt that the command has repeated may still be under way
				m.doubt(f, c)
			}
			m.acknowledge(f, c)
		case state == restore.FileRestored && !f.doomed && !slices.Contains(f.valid(), gone):
			w.fail(checkBackup, "%s was not deleted, and the restore has replaced it", id)
		case (state == "" || state == restore.FileFailed || state == restore.FileNotInBackup) && !w.chapter.has(^operated) && !f.dropped && a.delay < 100*time.Millisecond:
			w.fail(checkBackup, "%s is not restored, without any fault:\n%s%s", id, stdout, stderr)
		}
	}
}
