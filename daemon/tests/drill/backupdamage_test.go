//go:build e2e

package drill

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/backup/backuprun"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// This file damages backups, and holds the status to what a restore finds.

// addBackupDamage ends a sixth of the stories beyond the fixed seeds with damage to their backups.
func addBackupDamage(seed uint64, s story) story {
	if r := rand.New(rand.NewPCG(seed, 6701)); seed > fixedSeeds && r.IntN(6) == 0 {
		s.steps = append(s.steps, step{verb: "damage-backup", after: 3 * time.Second, host: 1, pick: r.IntN(1000)})
	}
	return s
}

// A harm changes the content of a file. It returns nil to remove the file.
type harm struct {
	name   string
	change func(r *rand.Rand, data []byte) []byte
}

var harms = []harm{
	{"cut", func(r *rand.Rand, data []byte) []byte {
		return data[:oneOf(r, len(data)/2, len(data)-1, r.IntN(len(data)))]
	}},
	{"emptied", func(_ *rand.Rand, data []byte) []byte { return data[:0] }},
	{"missing", func(*rand.Rand, []byte) []byte { return nil }},
	{"flipped", func(r *rand.Rand, data []byte) []byte { data[r.IntN(len(data))] ^= 1; return data }},
}

// damageBackup ends the faults, and damages a copy of the story's backups, so that the other checks keep theirs.
// The next backup must notice what a listing shows, and one a month later a flipped byte.
func damageBackup(w *world, _ *host, s step) {
	w.recoverAndCheck(s.pick)
	b := w.backups.copyOrBegin()
	b.mu.Lock()
	defer b.mu.Unlock()
	h := choose(s.pick, harms...)
	if h.name == "flipped" {
		b.passMonthLocked()
	}
	b.harmLocked(h, rand.New(rand.NewPCG(w.shape.seed, uint64(s.pick))))
	run, stderr := b.saveLocked(b.unhurried())
	if run == nil {
		w.fail(checkBackup, "the cluster is whole, and no backup is written after files were %s:\n%s", h.name, stderr)
	}
	w.clients.pause()
	defer w.clients.start()
	b.checkStatusIsTrueLocked()
	b.checkRunLocked(run, shape{hosts: "mv", replication: "000"})
	b.followDamageAdviceLocked()
}

// copyOrBegin returns a copy of the backups with one more, or new ones if the cluster may not continue them.
func (b *backups) copyOrBegin() *backups {
	other := &backups{w: b.w}
	b.mu.Lock()
	if b.disk != nil {
		other.disk, other.runs = b.disk.Snapshot(0), slices.Clone(b.runs)
	}
	b.mu.Unlock()
	run, stderr := other.saveLocked(b.unhurried())
	if strings.Contains(stderr, backuprun.ErrOtherCluster.Error()) {
		other.disk, other.runs = nil, nil
		run, stderr = other.saveLocked(b.unhurried())
	}
	if run == nil {
		b.w.fail(checkBackup, "the cluster is whole, and no backup is written:\n%s", stderr)
	}
	return other
}

var proofTime = regexp.MustCompile(`"(since|at)":"[^"]+"`)

// passMonthLocked dates the proof of the newest run a month back. Moving the clocks would expire the story's files.
func (b *backups) passMonthLocked() {
	newest := b.runs[len(b.runs)-1]
	file := path.Join(backupDir, newest.File())
	front, last, _ := bytes.Cut(b.disk.Files()[file], []byte(" run {"))
	summary, proof, _ := strings.Cut("run {"+strings.TrimSpace(string(last)), `"proof":`)
	then := newest.Proof.At.AddDate(0, 0, -backup.DefaultProveDays).Format(time.RFC3339Nano)
	line := summary + `"proof":` + proofTime.ReplaceAllString(proof, `"$1":"`+then+`"`)
	const sumDigits = 8
	b.w.must(vfs.Replace(b.disk, file, fmt.Appendf(bytes.Clone(front[:len(front)-sumDigits]), "%08x %s\n", needle.Checksum([]byte(line)), line)))
	b.w.journal.note("a month passes for the backups")
}

// harmLocked harms a third of the segments and files of metadata, and now and then the file of a run before the newest.
func (b *backups) harmLocked(h harm, r *rand.Rand) {
	files, newest := b.disk.Files(), path.Join(backupDir, b.runs[len(b.runs)-1].File())
	for _, file := range slices.Sorted(maps.Keys(files)) {
		oneIn := map[string]int{".seg": 3, ".gz": 3, ".run": 6}[path.Ext(file)]
		if oneIn == 0 || file == newest || r.IntN(oneIn) > 0 {
			continue
		}
		b.w.journal.note("%s is %s", file, h.name)
		if data := h.change(r, bytes.Clone(files[file])); data == nil {
			b.disk.Unlink(file)
		} else {
			b.w.must(vfs.Replace(b.disk, file, data))
		}
	}
	b.isHarmed = true
	b.runs = b.listLocked().Backups
}

// checkStatusIsTrueLocked reads every byte, and fails if the status or the list spares a backup that has lost files.
func (b *backups) checkStatusIsTrueLocked() {
	var report backup.Report
	stdout, _, _ := b.execLocked(attempt{limit: commandLimit}, "backup", "check", backupDir, "--json")
	b.w.must(json.Unmarshal(stdout, &report))
	view, _ := b.w.operator.status()
	if hurt := len(report.HurtRuns); view.Backup == nil || hurt > view.Backup.Proof.Hurt || hurt > 0 && damageAdvice(view) == "" {
		b.w.fail(checkBackup, "the backups %v have lost files, and the status says %+v", report.HurtRuns, view.Backup)
	}
	for _, run := range b.listLocked().Backups {
		isCalledGood := run.Began.Equal(view.Backup.Last) && !view.Backup.Damaged()
		if slices.Contains(report.HurtRuns, run.Number) && (isCalledGood || !run.Damaged) {
			b.w.fail(checkBackup, "backup %d has lost files, and the list or the status calls it good: %v", run.Number, view.Backup)
		}
	}
}

var backupCommand = regexp.MustCompile(`weedd (backup DIR[^,;]*)`)

// damageAdvice returns the command that the status advises for damaged backups; "" for none.
func damageAdvice(view cluster.View) string {
	for _, p := range view.Problems {
		if m := backupCommand.FindStringSubmatch(p.First); p.Type == "backup-damaged" && m != nil {
			return strings.Replace(m[1], "DIR", backupDir, 1)
		}
	}
	return ""
}

// followDamageAdviceLocked gives up the backups that stay damaged, as weedd backup check advises, and types the
// command of the status. That must end its warning.
func (b *backups) followDamageAdviceLocked() {
	view, _ := b.w.operator.status()
	command := damageAdvice(view)
	if command == "" {
		return
	}
	for _, number := range b.runs[len(b.runs)-1].Proof.Hurt {
		for file := range b.disk.Files() {
			if strings.HasPrefix(file, fmt.Sprintf("%s/runs/%08d-", backupDir, number)) {
				b.disk.Unlink(file)
			}
		}
	}
	b.execLocked(b.unhurried(), b.w.operator.withMasters(strings.Fields(command)...)...)
	view, _ = b.w.operator.status()
	if damageAdvice(view) != "" {
		b.w.fail(checkAdvice, "the advice for damaged backups does not end the warning:\n%s", b.w.operator.lastStatus())
	}
}
