//go:build e2e

package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/cli"
	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs/faultfs"
)

// This file makes backups beside the steps of a story, and notes what each must have.

const (
	backupDir      = "/backup"
	exitIncomplete = 3
)

// backups is the operator's backup disk, with the runs on it.
type backups struct {
	w       *world
	running sync.WaitGroup // backups, which go on while the advice is followed

	mu         iolock.Mutex // held while a command uses the disk
	disk       *faultfs.FS  // nil in a story without backups
	runs       []*savedRun
	unfinished *collectionRestore
	isHarmed   bool // the drill has damaged files on the disk
}

// A savedRun is a backup, as weedd backup list shows it, and what was promised for it.
type savedRun struct {
	backup.Run
	IsComplete bool            `json:"complete"`
	Incomplete []backup.Volume `json:"incomplete"`
	Damaged    bool            `json:"damaged"`

	ended time.Time // by the drill's clock
	// promised has the states that a file may have in it. It lacks the files that came later.
	promised map[*file][]content
	s3       metadataPromise
	isFinal  bool // it was made after the last step
}

// lacksOnlyVolumesOfS3 reports whether the run has gaps in volumes, and only in those of buckets.
func (r *savedRun) lacksOnlyVolumesOfS3() bool {
	hasFileIDs := func(v backup.Volume) bool { return !volume.IsReserved(v.Spec.Collection) }
	return len(r.Incomplete) > 0 && !slices.ContainsFunc(r.Incomplete, hasFileIDs)
}

// statesOf returns the states that f may have in the run.
func (r *savedRun) statesOf(f *file) []content {
	switch states, known := r.promised[f]; {
	case known:
		return states
	case len(f.past) > 0 && !f.firstSent.After(r.ended): // its id was not known yet
		return []content{gone, f.past[0]}
	}
	return []content{gone}
}

// admitsLack reports whether the run says that it may lack f, or its last change.
func (r *savedRun) admitsLack(f *file) bool {
	return slices.ContainsFunc(r.Incomplete, func(v backup.Volume) bool {
		m := v.Missing
		namesAll := m.Count > 0 && m.Count == len(m.Files)
		return f.chunks != nil || v.ID == f.id.Volume && (!namesAll || slices.ContainsFunc(m.Files, func(id string) bool { return hasKey(id, f.id) }))
	})
}

// hasKey compares a printed id without its cookie, which may be damaged.
func hasKey(printed string, id volume.FileID) bool {
	other, err := volume.ParseFileID(printed)
	return err == nil && other.Key == id.Key
}

// An attempt is the conditions under which a command uses the backup disk.
type attempt struct {
	limit time.Duration // until Ctrl-C
	delay time.Duration // of each read and write of the disk
	// killAt counts the operations of the disk that isStep selects. The command dies in that one; 0 is never.
	killAt int
	isStep func(faultfs.Op) bool
	stalls *stalls // nil for none
}

const exitKilled = -1

// execLocked runs a command on the backup disk. Then its host loses power, except after half of the kills.
func (b *backups) execLocked(a attempt, args ...string) (stdout []byte, stderr string, code int) {
	if b.disk == nil {
		b.disk = faultfs.New(b.w.shape.seed)
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.limit)
	defer cancel()
	var steps atomic.Int64
	killed := func() bool { return a.killAt > 0 && steps.Load() >= int64(a.killAt) }
	b.disk.SetFault(func(op faultfs.Op) error {
		if a.killAt > 0 && a.isStep(op) {
			steps.Add(1)
		}
		if killed() {
			cancel()
			return faultfs.ErrCrashed
		}
		return nil
	})
	b.disk.SetDelay(func(op faultfs.Op) time.Duration {
		return map[faultfs.Kind]time.Duration{faultfs.Read: a.delay, faultfs.Write: a.delay}[op.Kind]
	})
	began := b.w.journal.now()
	env := cli.Env{FS: b.disk, Dial: b.w.operator.dial}
	if a.stalls != nil {
		env.Dial = a.stalls.dial
		b.disk.SetHang(a.stalls.hang)
	}
	stdout, stderr, code = b.w.operator.execUntil(ctx, env, args...)
	b.disk.SetHang(nil)
	switch open := b.disk.OpenFiles(); {
	case killed():
		code = exitKilled
	case open > 0:
		b.w.fail(checkBackup, "weedd %s has left %d files open", strings.Join(args, " "), open)
	}
	if killed() && a.killAt%2 == 0 {
		b.disk = b.disk.Kill()
	} else {
		b.disk = b.disk.Crash(uint64(a.killAt))
	}
	b.w.journal.note("$ weedd %s (since %s)\n%s%sexit code %d", strings.Join(args, " "), began, stdout, stderr, code)
	return stdout, stderr, code
}

// saveLocked runs weedd backup. The run is nil if none was written.
func (b *backups) saveLocked(a attempt, flags ...string) (run *savedRun, stderr string) {
	w := b.w
	span, s3 := w.files.beginSpan(), w.beginMetadataPromise()
	wasHeld, holds := w.clients.holdUploads.Load(), w.clients.holds.Load()
	_, stderr, code := b.execLocked(a, w.operator.withMasters(append([]string{"backup", backupDir, "--wait", "10s"}, flags...)...)...)
	wereCopiesOffline := wasHeld || w.clients.holds.Load() > holds // the command may have waited for a master
	promised := span.end()
	run = b.findNewRunLocked()
	switch {
	case code == exitKilled:
	case (run != nil) != (code == 0 || code == exitIncomplete), run != nil && (run.IsComplete || run.Accepted) != (code == 0):
		w.fail(checkBackup, "the exit code is %d, and the directory has this new run: %+v", code, run)
	}
	if run == nil {
		return nil, stderr
	}
	run.ended, run.promised, run.s3 = time.Now(), promised, s3.end(w.objects)
	w.checkObjectsAreSaved(run)
	w.files.allowAnyState(promised, func(f *file) bool {
		switch {
		case w.chapter.has(restored), f.retired, f.ttl > 0 && w.chapter.has(wrongClock): // limits 1, 3 and 7
			return true
		case w.chapter.has(stateLost) && (f.doomed || len(run.Missing) > 0 || wereCopiesOffline && len(w.addresses.Load().masters) == 1): // limit 3
			return true
		case f.doomed && f.chunks != nil && f.places == nil: // no check has seen which volumes have its chunks (limit 5)
			return true
		}
		return run.admitsLack(f) || f.doomed && w.operator.told(f) // then the operator may have given it up (limit 5)
	})
	b.runs = append(b.runs, run)
	return run, stderr
}

type runList struct{ Backups []*savedRun }

// listLocked runs weedd backup list, which may fail only for a damaged file.
func (b *backups) listLocked() (list runList) {
	stdout, stderr, code := b.w.operator.exec(b.disk, "backup", "list", backupDir, "--json")
	if code != 0 && len(b.runs) == 0 && len(stdout) == 0 { // no command has made the directory
		return list
	}
	if err := json.Unmarshal(stdout, &list); err != nil || code != 0 && !b.isHarmed {
		b.w.fail(checkBackup, "weedd backup list says:\n%s%s", stdout, stderr)
	}
	return list
}

// findNewRunLocked returns the run of the directory that the drill does not know yet; nil for none.
func (b *backups) findNewRunLocked() *savedRun {
	list := b.listLocked()
	if len(list.Backups) < len(b.runs) || len(list.Backups) > len(b.runs)+1 {
		b.w.fail(checkBackup, "%d runs were written before the last, and weedd backup list has %d", len(b.runs), len(list.Backups))
	}
	if len(list.Backups) == len(b.runs) {
		return nil
	}
	return list.Backups[len(b.runs)]
}

func (r *savedRun) number() string { return fmt.Sprint(r.Number) }

// drawDelay returns the speed of the backup disk. On a slow one, a command lasts into the next steps.
func drawDelay(pick int) time.Duration {
	return choose(pick, time.Millisecond, 30*time.Millisecond, 200*time.Millisecond)
}

func (b *backups) start(a attempt, flags ...string) {
	b.running.Go(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.saveLocked(a, flags...)
	})
}

func backUp(w *world, _ *host, s step) {
	w.backups.start(attempt{limit: commandLimit, delay: drawDelay(s.pick)}, choose(s.pick/3, nil, nil, nil, []string{"--verify"})...)
}

// killBackup starts a backup that dies while it changes its directory.
func killBackup(w *world, _ *host, s step) {
	w.backups.start(attempt{limit: commandLimit, delay: drawDelay(s.pick), killAt: 1 + s.pick/3%16, isStep: func(op faultfs.Op) bool {
		return op.Kind == faultfs.Write || op.Kind == faultfs.Sync || op.Kind == faultfs.Rename
	}})
}

// A span is the time of one backup.
type span struct {
	m      *files
	states map[*file][]content // at its beginning
	past   map[*file]int       // the length of past then
}

func (m *files) beginSpan() span {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := span{m, map[*file][]content{}, map[*file]int{}}
	for _, f := range m.all {
		s.states[f], s.past[f] = append([]content{f.acked}, f.doubts...), len(f.past)
	}
	return s
}

// end returns the states that each file may have had in the span. Expiry is not among them.
func (s span) end() map[*file][]content {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	for _, f := range s.m.all {
		if s.states[f] == nil {
			s.states[f] = []content{gone}
		}
		s.states[f] = distinct(slices.Concat(s.states[f], f.past[s.past[f]:], f.doubts))
	}
	return s.states
}

// allowAnyState allows some files every state that they ever had.
func (m *files) allowAnyState(states map[*file][]content, some func(*file) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for f := range states {
		if some(f) {
			states[f] = distinct(append([]content{gone}, f.past...))
		}
	}
}

func distinct(all []content) (kept []content) {
	for _, c := range all {
		if !slices.Contains(kept, c) {
			kept = append(kept, c)
		}
	}
	return kept
}
