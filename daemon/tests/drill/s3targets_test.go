//go:build e2e

package drill

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/daemon/tests/warnings"
)

// This file has what the webhook, the mirror and the replica have in common.

// addTargets gives half of the stories with S3 a webhook, and a few a second site. Their steps have random numbers of
// their own, need no time, and are no faults of the cluster.
func addTargets(seed uint64, s story) story {
	if !s.shape.s3 || s.shape.small {
		return s
	}
	r := rand.New(rand.NewPCG(seed, 10))
	insert := func(verbs ...string) {
		for range 1 + r.IntN(3) {
			next := step{verb: oneOf(r, verbs...), pick: r.IntN(1000), lasts: oneOf(r, time.Second, 8*time.Second, 20*time.Second, time.Hour)}
			s.steps = insertStep(r, s.steps, r.IntN(len(s.steps)+1), next)
		}
	}
	if r.IntN(2) == 0 {
		s.shape.events = true
		insert("upset-receiver", "upset-receiver", "reject-key")
	}
	isWrongClock := func(s step) bool { return s.verb == "wrong-clock" } // a replica refuses versions from the future
	if r.IntN(5) == 0 && !slices.ContainsFunc(s.steps, isWrongClock) {
		s.shape.site = "mv"
		insert("cut-site", "slow-site", "freeze-site", "kill-site")
	}
	return s
}

func (s shape) hasTargets() bool { return s.events || s.site != "" }

// upsetTarget notes a fault of a target. That is no excuse for the cluster's service.
func (w *world) upsetTarget() {
	w.chapter.upsets++
	w.journal.explained = append(w.journal.explained, w.journal.log.Expect(warnings.TargetAway...))
}

func (w *world) writeSecret(name, text string) (path string) {
	path = filepath.Join(w.dir, name+".secret")
	w.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// targets returns the targets as the metadata has them.
func (w *world) targets() (all []metadata.Target) {
	w.readRows(w.masters()[0], func(rows metagroup.Snapshot) error {
		answer, err := metadata.Ask(rows, metadata.Query{Caller: metadata.Caller{Admin: true}, Targets: new(struct{})})
		all = answer.Targets
		return err
	})
	return all
}

func (w *world) hasTarget(name string) bool {
	return slices.ContainsFunc(w.targets(), func(t metadata.Target) bool { return t.Name == name })
}

// mustRun is for a whole cluster.
func (w *world) mustRun(args ...string) {
	if !w.operator.run(args...) {
		w.fail(checkAdvice, "the cluster is whole, and this fails: weedd %s", strings.Join(args, " "))
	}
}

// addTarget adds a target, unless the metadata has it.
func (w *world) addTarget(name string, flags ...string) {
	if !w.hasTarget(name) {
		w.mustRun(append([]string{"s3", "target", "add", name}, flags...)...)
	}
}

// prepareTargets adds those that the metadata lacks. The cluster is whole, and has its buckets.
func (w *world) prepareTargets() {
	if w.events != nil {
		w.events.prepare()
	}
	if w.site != nil {
		w.site.prepare()
	}
}

// longestKeyPause is how long the mirror may pause the largest object of a story, after many failures (limit 22).
const longestKeyPause = 25 * time.Minute

// awaitDelivery waits until the metadata says that no target lacks anything. The checks that follow hold it to that.
func (w *world) awaitDelivery() {
	var behind []metadata.Target
	caughtUp := func(int) bool {
		behind = slices.DeleteFunc(w.targets(), func(t metadata.Target) bool { return t.Feed.Backlog == 0 && !t.Feed.NeedsComparison() })
		return len(behind) == 0
	}
	done := w.persist(recoveryLimit, caughtUp, 0)
	if !done && w.hasRejectingTarget() { // a slow site rejects a version only after the operator has last read the status
		w.followAdvice()
		done = w.persist(recoveryLimit, caughtUp, 0)
	}
	if !done && len(behind) == 1 && behind[0].Name == mirrorName && behind[0].Feed.Backlog > 0 {
		done = w.persist(longestKeyPause, caughtUp, 0)
	}
	if !done {
		w.operator.status()
		w.fail(checkAdvice, "the cluster is healthy, and %s does not catch up: %+v", behind[0].Name, behind[0].Feed)
	}
}

func (w *world) hasRejectingTarget() bool {
	view, _ := w.operator.status()
	return slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Type == "target-rejects" })
}

// checkTargets is called on a whole cluster, while no client runs.
func (w *world) checkTargets() {
	if !w.shape.hasTargets() {
		return
	}
	if w.site != nil { // it may reject a version that only a first copy brings
		w.site.followAdvice()
		w.followAdvice()
	}
	w.awaitDelivery()
	if w.events != nil {
		w.events.check()
	}
	if w.site != nil {
		w.site.check()
	}
}

// removeTargets ends the story of the targets. The cluster must then release all that they have needed.
func (w *world) removeTargets() {
	if !w.shape.hasTargets() {
		return
	}
	w.checkTargets()
	if w.events != nil && !w.objects.hasEverForgotten() {
		w.events.checkReplay()
	}
	for _, t := range w.targets() {
		w.mustRun("s3", "target", "remove", t.Name, "--yes")
	}
	if w.events != nil {
		w.events.receiver.stop()
	}
	if w.site != nil {
		w.site.killAll()
	}
}

// checkRestoredTargets fails if a cluster that a backup was restored into would deliver, or has announced the restore.
func (w *world) checkRestoredTargets(run *savedRun, other *world) {
	restored := other.targets()
	for _, t := range restored {
		if t.Feed.Paused != metadata.PausedAfterRestore || t.Kind == metadata.Webhook && t.Feed.Backlog > 0 {
			w.fail(checkBackup, "backup %d restores the target %s with this feed: %+v", run.Number, t.Name, t.Feed)
		}
	}
	if want := len(w.targets()); run.isFinal && len(restored) != want {
		w.fail(checkBackup, "backup %d restores %d targets instead of %d", run.Number, len(restored), want)
	}
}

// versionsByBucket returns all versions and markers, with their metadata.
func (w *world) versionsByBucket() map[string][]metadata.Object {
	all, bucket := map[string][]metadata.Object{}, ""
	for _, item := range w.exportAll() {
		if item.Bucket != nil {
			bucket = item.Bucket.Name
		} else if item.Object != nil {
			all[bucket] = append(all[bucket], *w.unseal(item).Object)
		}
	}
	return all
}

// lagLimit is how long the status may be silent about a target that takes nothing: its patience, and the time in which
// an attempt fails.
const lagLimit = 3 * time.Minute

// awaitProblem fails unless the status comes to have a problem of a type that names a target.
func (w *world) awaitProblem(kind, target string) (found cluster.ViewProblem) {
	if !w.persist(lagLimit, func(int) bool {
		view, _ := w.operator.status()
		i := slices.IndexFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Type == kind && strings.Contains(p.What, " "+target+" ") })
		if i >= 0 {
			found = view.Problems[i]
		}
		return i >= 0
	}, 0) {
		w.fail(checkStatus, "after %v the status has no %s for %s", lagLimit, kind, target)
	}
	return found
}

// noticeLag comes after a lasting fault of the target that the pick names. The status must tell of it, and the command
// that it advises must fail until the fault ends. Clients add little to that, so they rest meanwhile.
func noticeLag(w *world, _ *host, s step) {
	name := choose(s.pick, webhookName, replicaName, mirrorName)
	w.clients.pause()
	defer w.clients.start()
	p, command := w.awaitProblem("target-behind", name), []string{"s3", "target", "test", name}
	view, _ := w.operator.status()
	isShown := slices.ContainsFunc(view.S3.Targets, func(t cluster.S3Target) bool {
		return t.Name == name && t.Backlog > 0 && t.OldestSeconds >= 60 && t.LastError != ""
	})
	if !isShown || !strings.Contains(p.First, strings.Join(command, " ")) {
		w.fail(checkStatus, "%s is down, and the status hides that: %s\n%+v", name, describe(p), view.S3.Targets)
	}
	if _, stderr, code := w.operator.exec(nil, w.operator.withMasters(command...)...); code == 0 || !strings.Contains(stderr, "does not work") {
		w.fail(checkAdvice, "%s is down, and its test exits with %d: %s", name, code, stderr)
	}
	w.endFaults()
	w.mustRun(command...)
}

var comparePattern = regexp.MustCompile(`weedd s3 target compare \w+`)

// mendTarget follows the advice for a target.
func (a advice) mendTarget() bool {
	switch a.Type {
	case "target-paused":
		hasLoss := slices.ContainsFunc(a.view.Problems, func(p cluster.ViewProblem) bool { return slices.Contains(metadataLossTypes, p.Type) })
		if hasLoss || !a.sure() {
			return false
		}
		if a.site != nil && strings.Contains(a.What, " "+mirrorName+" ") {
			a.site.releaseMirror()
		}
		return a.typeIn(a.Command + " --yes")
	case "target-bucket-gone":
		return a.typeIn(a.Command + " --yes")
	case "target-extra":
		return a.typeIn(comparePattern.FindString(a.First) + " --remove-extra --yes")
	case "target-behind", "target-rejects", "target-incomplete":
		return a.site != nil && a.hasWholeMetadata() && a.site.removeCause(a)
	}
	return a.Command != "" && a.typeIn(a.Command)
}

// targetDelay is how long a request may take while only targets have faults.
const targetDelay = time.Second

// checkUndelayed is called for each response.
func (w *world) checkUndelayed(q s3Request, r s3Response) {
	if w.shape.hasTargets() && !w.chapter.has(^cause(0)) && r.took > targetDelay {
		w.fail(checkServed, "the cluster has no fault, and %s %s is slow: %s", q.method, q.path, r)
	}
}
