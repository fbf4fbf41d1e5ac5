//go:build e2e

package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// The checks, as a verdict names them.
const (
	checkFiles  = "files"  // every acknowledged file is right at every node
	checkStatus = "status" // the status is true
	checkAdvice = "advice" // following it makes the cluster healthy
	checkRest   = "rest"   // the cluster comes to rest
	checkLog    = "log"    // no warning without a fault that explains it
	checkBackup = "backup" // each backup keeps its promise
	checkSpace  = "space"  // small disks get their space back
	checkList   = "ls"     // the listing has exactly the files

	checkObjects = "objects" // S3 is linearizable, and each object has its bytes
	checkServed  = "served"  // S3 loses a host without failing a request

	checkVersions  = "versions"  // versions and delete markers are linearizable
	checkLocks     = "locks"     // a locked version stays until its lock ends
	checkLifecycle = "lifecycle" // rules delete what is due, and nothing else
	checkQuota     = "quota"     // quotas and usage are exact
	checkPolicy    = "policy"    // a policy holds from the next request on
)

// noticeTime is how long the status may take to show a fault.
const noticeTime = 10 * time.Second

// recoverAndCheck ends the faults, follows the advice, and checks all that must hold then.
func (w *world) recoverAndCheck(pick int) {
	w.journal.note("the faults end")
	w.checkNothingIsPlain() // before the wait for a healthy cluster, in which compactions remove the traces
	w.endFaults()
	w.operator.running.Wait()
	if pick%2 == 0 {
		w.followAdvice() // while the clients go on
	}
	w.clients.pause()
	w.sleep(noticeTime / 2)
	view := w.followAdvice()
	if w.backups.finish() {
		view = w.followAdvice()
	}
	if w.scrub() {
		view = w.followAdvice()
	}
	w.journal.note("the cluster is healthy")
	if w.machine != nil {
		w.machine.judge()
		w.machine.checkWhole(view)
	}
	w.checkFiles()
	w.checkRedundancy(view)
	w.checkS3(view)
	w.stopOneHost(view, pick/2)
	clear(w.files.doubted)
	clear(w.files.broken)
	w.newChapter()
	w.promiseService()
	w.clients.start()
}

// scrub stands for the week in which the scrub finds damaged data, and for the restart that
// finds damage in the small files. It reports whether there was any to find.
func (w *world) scrub() bool {
	if !w.files.latent {
		return false
	}
	for _, h := range w.present() {
		if slices.ContainsFunc(h.disks, func(d *disk) bool { return len(d.broken) > 0 }) {
			w.blame(stopped)
			h.stop()
			h.start()
			w.followAdvice()
		}
		for _, d := range h.disks {
			clear(d.broken)
		}
		if h.server && h.responsive() {
			w.operator.runOn(nil, "volume", "check", "--server", h.serverAddr())
		}
	}
	w.sleep(3 * time.Second) // for the next reports
	return true
}

// checkFiles reads every file at every node of a healthy cluster, and ends all doubts.
func (w *world) checkFiles() {
	servers := w.addresses.Load().servers
	places := w.readDisks().contents()
	w.files.assessTails()
	for _, f := range w.files.list() {
		if f.chunks != nil && (f.doomed || len(f.doubts) > 0) { // a deletion that failed halfway has to be repeated (limit 16)
			w.clients.delete(servers[0], f)
			f.doubts = append(f.doubts, f.acked)
		}
		var first reading
		for i, server := range servers {
			r := w.clients.read(server, f)
			if i == 0 {
				first = r
			}
			switch valid := f.valid(); {
			case !r.answered():
				w.fail(checkStatus, "the cluster is healthy, and %s cannot be read: %s", f.id, r)
			case r.content != gone && !slices.Contains(f.past, r.content):
				w.fail(checkFiles, "%s has bytes that were never stored there: %s", f.id, r)
			case r.content != first.content && f.ttl == 0:
				w.fail(checkFiles, "the nodes disagree about %s: %s, and %s", f.id, first, r)
			case f.ttl > 0 && w.chapter.has(wrongClock|restored): // limit 7
			case f.ttl > 0 && r.content != gone && time.Since(f.ackedAt) > f.ttl+ttlSlack:
				w.fail(checkFiles, "%s has outlived its time to live: %s", f.id, r)
			case slices.Contains(valid, r.content):
			case !f.doomed:
				w.fail(checkFiles, "%s is wrong, though a disk had it after every fault: %s, and %s was acknowledged", f.id, r, f.acked)
			case !w.operator.told(f) && !w.chapter.has(restored|stateLost): // nothing knows what a lost master or a snapshot lacks (limits 1 and 3)
				w.fail(checkFiles, "%s is lost, and the status never named it or its volume: %s, and %s was acknowledged", f.id, r, f.acked)
			}
		}
		if f.ttl > 0 && w.chapter.has(wrongClock|restored) { // limit 7
			w.clients.delete(servers[0], f)
			first.content = gone
		}
		f.acked, f.doubts, f.doomed = first.content, nil, false
		for _, chunk := range f.chunks {
			f.places = append(f.places, places[chunk])
		}
	}
	w.files.latent = false
}

func entries(view cluster.View) map[volume.ID]volume.Entry {
	all := map[volume.ID]volume.Entry{}
	for _, v := range view.Volumes {
		all[v.Entry.Volume] = v.Entry
	}
	return all
}

// checkRedundancy holds a status that passes --whole against the disks.
func (w *world) checkRedundancy(view cluster.View) {
	disks, entries := w.readDisks(), entries(view)
	for _, f := range w.files.list() {
		if e, ok := entries[f.id.Volume]; ok && f.chunks == nil && f.acked != gone && len(f.valid()) == 1 && !f.doomed {
			if err := disks.redundancy(f.id, f.acked, e); err != nil {
				w.fail(checkStatus, "the cluster is whole, and %s is not safe: %v", f.id, err)
			}
		}
	}
}

// stopOneHost proves what --whole promises: the others serve every file with two copies or more.
func (w *world) stopOneHost(view cluster.View, pick int) {
	h, entries := choose(pick, w.present()...), entries(view)
	if h.master && len(w.addresses.Load().masters) < 3 {
		return
	}
	w.journal.note("stop %s to prove that the cluster is whole", h)
	w.blame(stopped)
	h.stop()
	singles := slices.ContainsFunc(view.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Spec.Placement.Copies() == 1 })
	servers := slices.DeleteFunc(slices.Clone(w.addresses.Load().servers), func(s string) bool { return s == h.serverAddr() })
	for i, f := range w.files.list() {
		if f.acked == gone || entries[f.id.Volume].Spec.Placement.Copies() == 1 || singles && f.chunks != nil || len(servers) == 0 {
			continue
		}
		if r := w.clients.read(choose(i, servers...), f); !r.answered() || !slices.Contains(f.valid(), r.content) {
			w.fail(checkStatus, "the cluster was whole, and without %s the file %s is wrong: %s", h, f.id, r)
		}
	}
	if !singles {
		w.readObjectsWithout(h)
	}
	h.start()
	w.followAdvice()
}

// inspect holds the faults as they are, and checks that a healthy status is true, and that objects are readable.
func inspect(w *world, _ *host, _ step) {
	held := w.endings
	w.endings = nil
	w.clients.pause()
	w.operator.running.Wait()
	w.sleep(noticeTime)
	if view, healthy := w.operator.status(); healthy && !w.files.latent && !w.chapter.has(restored|stateLost) { // limits 1 and 3
		err := w.readAnywhere(held)
		if _, still := w.operator.status(); still && err != nil {
			w.fail(checkStatus, "the cluster is healthy, and %v", err)
		}
		w.inspectObjects(view)
		if view, whole := w.operator.status("--whole"); whole && !w.usesMountPoint() {
			w.checkRedundancy(view)
		}
	}
	w.checkLivingCopies(held)
	w.endings = held
	w.clients.start()
}

// readAnywhere returns an error for the first file that no node serves.
func (w *world) readAnywhere(held []ending) error {
	servers := w.addresses.Load().servers
	for i, f := range w.files.list() {
		if f.acked == gone || len(f.valid()) > 1 || f.chunks != nil && w.isCutFromServer(f.id.Volume, held) {
			continue
		}
		var failures error
		if !slices.ContainsFunc(slices.Concat(servers[i%len(servers):], servers[:i%len(servers)]), func(server string) bool {
			r := w.clients.read(server, f)
			w.files.judge(f, r)
			failures = errors.Join(failures, errors.New(r.String()))
			return r.answered()
		}) {
			return fmt.Errorf("no node serves %s:\n%w", f.id, failures)
		}
	}
	return nil
}

// isCutFromServer reports whether each host with a copy of a volume has a bad link to some volume server (limit 16).
func (w *world) isCutFromServer(id volume.ID, held []ending) bool {
	if !slices.ContainsFunc(held, func(e ending) bool { return strings.HasPrefix(e.what, "the link") }) {
		return false
	}
	copies := w.readDisks()[id]
	reachesAll := func(c *storedCopy) bool {
		return !slices.ContainsFunc(w.present(), func(h *host) bool { return len(h.disks) > 0 && hasLinkFault(held, c.host, h) })
	}
	return len(copies) > 0 && !slices.ContainsFunc(copies, reachesAll)
}

func (w *world) checkLog() {
	if lines := w.journal.log.Unexplained(); len(lines) > 0 {
		w.fail(checkLog, "no fault explains these lines:\n%s", strings.Join(lines, "\n"))
	}
}
