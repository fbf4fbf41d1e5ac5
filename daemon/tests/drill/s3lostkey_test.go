//go:build e2e

package drill

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
)

// This file takes a key from all masters, and holds the status and the prunes to what a restore finds.

// addKeyLoss ends half of the further stories that have encryption with the loss of a key, unless they may lack room to reseal.
func addKeyLoss(seed uint64, s story) story {
	r, hasKeys := rand.New(rand.NewPCG(seed, 6702)), slices.ContainsFunc(s.steps, func(s step) bool { return s.verb == "rotate-key" })
	if seed > fixedSeeds && hasKeys && !s.shape.mayLackRoom() && r.IntN(2) == 0 {
		s.steps = append(s.steps, step{verb: "lose-key", after: 3 * time.Second, host: 1, pick: r.IntN(1000)})
	}
	return s
}

// mayLackRoom reports whether a new volume may find no place (limit 21).
func (s shape) mayLackRoom() bool { return s.small || s.tight || s.slots < 30 }

// A keyLoss has a directory of backups of its own, so that the other checks keep theirs.
type keyLoss struct {
	*backups
	left []string // the lines of the keys that the operator still has
}

// loseKey ends the faults, makes a backup, and rotates to a key that it then loses. The timer goes on making backups
// and pruning them. The pick chooses whether all was resealed, whether a backup came before the loss, and whether the
// operator has to do without the key. Its line is back when the step ends.
func loseKey(w *world, _ *host, s step) {
	w.recoverAndCheck(s.pick)
	left := slices.Clone(w.encryption.lines)
	if !w.s3.ready.Load() || len(left) == 0 || len(left)+2 > mostKeys {
		return
	}
	w.clients.pause()
	defer w.clients.start()
	l := keyLoss{&backups{w: w}, left}
	l.mu.Lock()
	defer l.mu.Unlock()
	if first := l.backUpLocked(); !first.IsComplete || len(first.Losses) > 0 {
		return
	}
	lost, next, isResealed := keyLine(len(left)), keyLine(len(left)+1), s.pick%3 != 0
	l.use(slices.Concat(left, []string{lost}))
	if isResealed {
		w.reseal()
	} else {
		w.s3.put(w.addresses.Load().gateways[0], w.objects.newFolder(), access{}, s3Request{body: drawBody(w.s3.newRandom())})
	}
	if s.pick/3%2 == 0 {
		l.backUpLocked()
	}
	l.lose()
	for range 2 {
		l.checkStatusLocked()
		l.backUpLocked()
		l.pruneLocked()
	}
	l.checkStatusLocked()
	hasOtherSecrets := w.shape.team || w.shape.events || w.shape.site != "" || w.s3.hasChangedSecret.Load()
	if isResealed && !hasOtherSecrets && s.pick/6%4 != 0 {
		l.left = append(l.left, next)
		l.followGuideLocked()
		w.handOutKeys(slices.Concat(left, []string{lost, next})...)
	} else {
		w.handOutKeys(slices.Concat(left, []string{lost})...)
	}
	w.followAdvice()
	w.s3.sender.http.CloseIdleConnections()
}

func (l keyLoss) backUpLocked() *savedRun {
	l.w.sleep(time.Second) // the status tells backups apart by their times
	run, stderr := l.saveLocked(l.unhurried())
	if run == nil {
		l.w.fail(checkBackup, "all hosts run, and no backup is written:\n%s", stderr)
	}
	return run
}

func (l keyLoss) use(lines []string) {
	l.w.handOutKeys(lines...)
	if !l.w.useKey() {
		l.w.fail(checkSealed, "all masters have a new key, and do not use it")
	}
}

// lose puts back the files from before the rotation, and restarts the masters against the advice of the status.
func (l keyLoss) lose() {
	w := l.w
	w.blame(stopped | lacksKey)
	w.handOutKeys(l.left...)
	l.awaitProblem("encryption-key-unsaved")
	for _, h := range w.masters() {
		h.stop()
		h.start()
	}
	l.awaitProblem("encryption-key-missing")
}

// awaitProblem waits until all masters have the metadata, and a problem that must hold up restarts.
func (l keyLoss) awaitProblem(name string) {
	w := l.w
	var passes bool
	hasProblem := func(int) bool {
		var view cluster.View
		view, passes = w.operator.status("--whole")
		isOther := func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError && p.Type != name }
		isIt := func(p cluster.ViewProblem) bool { return p.Type == name }
		return slices.ContainsFunc(view.Problems, isIt) && !slices.ContainsFunc(view.Problems, isOther)
	}
	if !w.persist(recoveryLimit, hasProblem, 0) || passes {
		w.fail(checkStatus, "no master has the active key in its file, and weedd status --whole says:\n%s", w.operator.lastStatus())
	}
}

// restoreLocked restores S3 with the keys that are left.
func (l keyLoss) restoreLocked(flags ...string) (stderr string, code int) {
	w, file := l.w, filepath.Join(l.w.dir, "left.keys")
	w.must(os.WriteFile(file, []byte(keyLine(strangeKey)+strings.Join(l.left, "")), 0o600))
	args := append([]string{"restore", backupDir, "s3://", "--encryption-key", file}, flags...)
	_, stderr, code = l.execLocked(l.unhurried(), w.operator.withMasters(args...)...)
	return stderr, code
}

func (l keyLoss) lacksKeyLocked(run *savedRun) bool {
	stderr, _ := l.restoreLocked("--at", run.number(), "--repair", "--dry-run")
	return strings.Contains(stderr, "the backup needs the encryption key")
}

// checkStatusLocked fails if the status calls a backup good that a restore refuses.
func (l keyLoss) checkStatusLocked() {
	view, _ := l.w.operator.status()
	for _, run := range l.runs {
		if b := view.Backup; b != nil && b.Last.Equal(run.Began) && b.LostKey == "" && l.lacksKeyLocked(run) {
			l.w.fail(checkBackup, "backup %d needs a lost key, and the status calls it good: %s", run.Number, b)
		}
	}
}

// pruneLocked keeps as little as it can. That must include a backup that can be restored, and no other is good.
func (l keyLoss) pruneLocked() {
	var result struct {
		Backups []struct{ Good, Keep bool }
	}
	stdout, _, _ := l.execLocked(attempt{limit: commandLimit}, "backup", "prune", backupDir, "--keep-last", "1", "--json")
	l.w.must(json.Unmarshal(stdout, &result))
	var kept []*savedRun
	hasWay := false
	for i, decision := range result.Backups {
		if !decision.Keep {
			continue
		}
		run := l.runs[i]
		lacksKey := l.lacksKeyLocked(run)
		if lacksKey && decision.Good {
			l.w.fail(checkBackup, "backup %d needs a lost key, and a prune calls it good", run.Number)
		}
		kept, hasWay = append(kept, run), hasWay || !lacksKey && run.Metadata != nil
	}
	if !hasWay {
		l.w.fail(checkBackup, "a prune has removed the last backup that needs no lost key")
	}
	l.runs = kept
}

// followGuideLocked follows "A lost encryption key" of EMERGENCIES.md. The first backup has all objects.
func (l keyLoss) followGuideLocked() {
	w := l.w
	l.use(l.left)
	w.reseal()
	w.operator.run("s3", "key", "set", appKey.name, "--access-key", appKey.accessKey, "--secret-file", w.writeSecret(appKey.name, appKey.secret))
	if stderr, code := l.restoreLocked("--repair", "--skip-missing-keys"); code != 0 {
		w.fail(checkAdvice, "a backup has all objects without the lost key, and the repair exits with %d:\n%s", code, stderr)
	}
	w.s3.sender.http.CloseIdleConnections()
	w.readAllObjects(w.addresses.Load().gateways)
	l.checkStatusLocked()
	l.backUpLocked()
	l.checkStatusLocked()
}
