//go:build e2e

package drill

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"weedd/daemon/backup/backuprun"
	"weedd/volume/base/vnet/faultnet"
)

// This file restores each backup into a new cluster, and holds it to its promise.

// check makes a last backup of the whole cluster while its clients write, and then restores all.
func (b *backups) check() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.disk == nil {
		return
	}
	w, quick := b.w, b.unhurried()
	last, stderr := b.saveLocked(quick)
	w.clients.pause()
	if strings.Contains(stderr, backuprun.ErrOtherCluster.Error()) && w.chapter.ever&(stateLost|restored) != 0 { // no host may know the old id (limit 3)
		b.checkAllLocked()
		b.disk, b.runs = nil, nil
		last, stderr = b.saveLocked(quick)
	}
	if last == nil || !last.IsComplete {
		w.fail(checkBackup, "the cluster is whole, and its backup is not:\n%s", stderr)
	}
	last.isFinal = true
	b.checkAllLocked()
}

// unhurried returns the conditions under which a backup of a whole cluster must end. A low repair rate gets more time (limit 22).
func (b *backups) unhurried() attempt {
	a := attempt{limit: commandLimit, delay: time.Millisecond}
	if slices.ContainsFunc(b.w.present(), (*host).hasLowRepairRate) {
		a.limit *= 5
	}
	return a
}

// checkAllLocked restores the newest run after a prune, and the others before it.
func (b *backups) checkAllLocked() {
	b.mustRunLocked("backup", "check", backupDir)
	for _, run := range b.runs[:len(b.runs)-1] {
		b.checkRunLocked(run, shape{hosts: "mv", replication: "000"})
	}
	b.mustRunLocked("backup", "prune", backupDir, "--keep-last", "1")
	other := shape{hosts: "mv", replication: "000", guards: !b.w.shape.guards}
	if strings.Count(b.w.shape.hosts, "v") < 3 {
		other.hosts, other.replication = "m,v,v", "001"
	}
	b.checkRunLocked(b.runs[len(b.runs)-1], other)
}

func (b *backups) mustRunLocked(args ...string) {
	if stdout, stderr, code := b.execLocked(attempt{limit: commandLimit}, args...); code != 0 {
		b.w.fail(checkBackup, "weedd %s fails:\n%s%s", strings.Join(args, " "), stdout, stderr)
	}
}

// smallShape completes the shape of another cluster than the story's own.
func smallShape(seed uint64, s shape) shape {
	s.seed, s.disks, s.racks, s.volumeMiB, s.slots, s.writable, s.shards, s.repairAfter = seed, 1, 1, 4, 200, 1, "auto", 24*time.Hour
	return s
}

// foundAnother starts an empty cluster on a network of its own, with the hosts, replication and guards of s.
func (w *world) foundAnother(name string, s shape) *world {
	dir, err := os.MkdirTemp(w.dir, name)
	w.must(err)
	other := newWorld(smallShape(w.shape.seed, s), dir, w.journal, faultnet.New(w.shape.seed))
	other.prefix = name + "-"
	other.skipped.Store(w.skipped.Load())
	other.found()
	return other
}

func (b *backups) checkRunLocked(run *savedRun, s shape) {
	s.s3, s.secrets, s.trash = run.Metadata != nil, b.w.shape.secrets, b.w.shape.trash
	s.sealed = s.s3 && len(run.Metadata.EncryptionKeys) > 0
	w, other := b.w, b.w.foundAnother("backup"+run.number(), s)
	defer other.killAll()
	if w.shape.tried && run.isFinal && run.s3.hasBucket {
		b.restoreAfterTrialLocked(run, other)
	} else {
		b.restoreIntoLocked(run, other, map[bool]int{true: 0, false: exitIncomplete}[run.IsComplete])
	}
	listed, servers := other.list(checkBackup, !run.IsComplete), other.addresses.Load().servers
	for i, f := range w.files.list() {
		states, timed := run.statesOf(f), f.ttl > 0 && w.chapter.ever&(wrongClock|restored) == 0 // limit 7
		if f.ttl > 0 && (!timed || time.Since(f.firstSent) > f.ttl-ttlSlack) {
			states = append(slices.Clone(states), gone)
		}
		r := other.readRestored(choose(i, servers...), f, states)
		switch l, isListed := listed[f.id]; {
		case !r.answered() && mayLackChunks(f, states):
		case r.status == http.StatusGone && run.admitsLack(f): // a restore keeps the mark of a lost file
		case !r.answered() || !slices.Contains(states, r.content):
			w.fail(checkBackup, "%s is wrong in backup %d: %s, and it must be one of %v", f.id, run.Number, r, states)
		case isListed && (f.ttl == 0 || timed) && !f.expiresAt(l.Expires):
			w.fail(checkBackup, "%s was stored at %v to live for %v, and in backup %d it expires at %v", f.id, f.firstSent, f.ttl, run.Number, l.Expires)
		}
	}
	w.checkRestoredS3(run, other)
	for _, name := range collections {
		if err := w.checkNewID(other, name, run); err != nil {
			w.fail(checkBackup, "after the restore of backup %d: %v", run.Number, err)
		}
	}
}

// restoreIntoLocked restores a run into another cluster, and fails unless the command exits with want.
func (b *backups) restoreIntoLocked(run *savedRun, other *world, want int, more ...string) {
	args := append([]string{"restore", backupDir, "--at", run.number()}, more...)
	stdout, stderr, code := other.operator.exec(b.disk, other.operator.withMasters(args...)...)
	b.w.journal.note("$ weedd %s, into %s\n%s%sexit code %d", strings.Join(args, " "), other.shape.hosts, stdout, stderr, code)
	isCompleted := !run.IsComplete && code == 0 && bytes.Contains(stdout, []byte("bytes that this backup lacks are from"))
	lacksOnlyGarbage := !run.IsComplete && code == 0 && run.lacksOnlyVolumesOfS3() // checkRestoredS3 reads the objects
	if code != want && !isCompleted && !lacksOnlyGarbage {
		b.w.fail(checkBackup, "weedd %s exits with %d instead of %d:\n%s%s", strings.Join(args, " "), code, want, stdout, stderr)
	}
}

// restoreAfterTrialLocked restores a run into a cluster that somebody has tried out, with an object and with a key of the
// application's name. The restore must say that the key is another, and the object must outlive it.
func (b *backups) restoreAfterTrialLocked(run *savedRun, other *world) {
	const body = "does it work?"
	namesake := credentials{appKey.name, "DRILLTRIAL", "the-secret-of-the-trial"}
	other.s3.addKey(namesake, "--create-buckets")
	p := place{other.s3, other.addresses.Load().gateways[0], "trial"}
	p.mustSend(s3Request{method: http.MethodPut, as: namesake})
	p.mustSend(s3Request{method: http.MethodPut, path: "first", body: []byte(body), as: namesake})
	b.restoreIntoLocked(run, other, exitIncomplete)
	if r := p.mustSend(s3Request{method: http.MethodGet, path: "first", as: namesake}); string(r.body) != body {
		b.w.fail(checkBackup, "after the restore, an object of the new cluster has the bytes %.20q", r.body)
	}
	p.mustSend(s3Request{method: http.MethodDelete, path: "first", as: namesake})
	p.mustSend(s3Request{method: http.MethodDelete, as: namesake})
	b.restoreIntoLocked(run, other, 0, "s3://", "--keys", "--replace-key", appKey.name)
}

// mayLackChunks reports whether a file was stored or deleted chunk by chunk during a run (limit 16).
func mayLackChunks(f *file, states []content) bool { return f.chunks != nil && len(states) > 1 }

func (w *world) readRestored(server string, f *file, states []content) reading {
	if mayLackChunks(f, states) {
		defer w.journal.log.Expect("response interrupted", "request failed")()
	}
	return w.clients.read(server, f)
}

// checkNewID stores a file in a restored cluster. Its key must be above all of the old cluster, unless
// that has lost its masters and skipped ahead since the run.
func (w *world) checkNewID(other *world, collection string, run *savedRun) error {
	fresh := &file{collection: collection}
	if err := other.clients.submit(other.addresses.Load().masters[0], "collection="+collection, fresh, []byte("after the restore")); err != nil {
		return err
	}
	for _, f := range w.files.list() {
		// limits 2 and 3
		if _, known := run.promised[f]; f.id.Key >= fresh.id.Key && (w.chapter.ever&(stateLost|restored) == 0 || known && !slices.Contains(run.statesOf(f), gone)) {
			return fmt.Errorf("the new id %s is not above %s", fresh.id, f.id)
		}
	}
	return nil
}
