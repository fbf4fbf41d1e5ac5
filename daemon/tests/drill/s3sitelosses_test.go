//go:build e2e

package drill

import (
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"weedd/cluster"
)

// This file has the steps in which the second site loses what it has got. They need a whole source, and end with the
// check of what its status claims.

// The times of "What the status knows" in SECOND-SITE.md (limit 8).
const (
	lossNoticed    = 2 * time.Minute
	refusalNoticed = 5 * time.Minute
	routineEnded   = 5 * time.Minute // after the day, for the few pages of a story
)

// addSiteLosses begins most stories that have a second site with a loss there. No other step may be put before that.
func addSiteLosses(seed uint64, s story) story {
	r := rand.New(rand.NewPCG(seed, 67))
	if seed <= fixedSeeds || s.shape.site == "" || r.IntN(4) == 0 {
		return s
	}
	const withoutADay = 4 // the picks of restore-site that leave the clocks alone
	loss := step{verb: oneOf(r, "restore-site", "wipe-site", "remove-mirror"), after: time.Second, pick: r.IntN(withoutADay), lasts: oneOf(r, time.Second, 3*time.Second)}
	i := slices.IndexFunc(s.steps, func(s step) bool { return s.verb == "fill-bucket" })
	s.steps = slices.Concat([]step{s.steps[i], loss}, s.steps[:i], s.steps[i+1:])
	return s
}

// restoreSite takes the second site back to a snapshot. With an odd pick, the leader of the source's metadata is down meanwhile.
// Only the routine finds all that the mirror then lacks. So the operator heals it, or from pick 4 on a day passes.
func restoreSite(w *world, _ *host, st step) {
	s := w.site
	if s == nil {
		return
	}
	for _, h := range s.present() {
		takeSnapshot(s.world, h, st)
	}
	w.sleep(st.lasts)
	w.clients.pause() // a delivery that the restore hits would cause a comparison anyway
	defer w.clients.start()
	w.awaitDelivery()
	if st.pick%2 == 1 {
		w.blame(died)
		kill(w, w.host(-1), step{lasts: time.Hour})
	}
	s.forget(stopped | died | partitioned | powerLost | restored)
	for _, h := range s.present() {
		h.stop() // a request on a dead connection would also cause a comparison
		restoreHost(s.world, h, step{pick: 1})
		h.start()
	}
	s.followAdvice()
	if st.pick%2 == 1 {
		awaitWhole(w, nil, st)
	}
	w.clients.start() // so the replica has the newest versions again
	w.sleep(st.lasts)
	w.clients.pause()
	s.checkClaim(replicaName, lossNoticed)
	if st.pick < 4 {
		w.operator.run("s3", "target", "compare", mirrorName, "--heal")
	} else {
		w.skip(day)
	}
	s.checkClaim(mirrorName, routineEnded)
	w.checkTargets()
}

// wipeSite gives the second site new hosts. With an odd pick, its operator waits until the source has noticed.
func wipeSite(w *world, _ *host, st step) {
	s := w.site
	if s == nil {
		return
	}
	w.clients.pause()
	defer w.clients.start()
	s.forget(died | partitioned | stateLost)
	for _, h := range s.present() {
		h.powerOff()
		h.install()
	}
	s.handOutKeys() // the new cluster gets them once it is founded
	s.awaitFounding()
	if st.pick%2 == 1 {
		s.awaitDoubt(replicaName)
		s.awaitDoubt(mirrorName)
	}
	s.furnish()
	s.accept()
	s.checkClaim(replicaName, lossNoticed)
	s.checkClaim(mirrorName, lossNoticed)
	w.checkTargets()
}

// removeMirror deletes the mirror's bucket, and makes it again. With an odd pick, clients write in between.
func removeMirror(w *world, _ *host, st step) {
	s := w.site
	if s == nil {
		return
	}
	w.clients.pause()
	defer w.clients.start()
	w.awaitDelivery()
	w.upsetTarget()
	p := s.at(mirrorBucket)
	for key := range s.mirrored() {
		p.mustSend(s3Request{method: http.MethodDelete, path: escape(key)})
	}
	var l listing
	w.must(xml.Unmarshal(p.mustSend(s3Request{method: http.MethodGet, path: "?uploads"}).body, &l))
	for _, u := range l.Upload {
		p.mustSend(s3Request{method: http.MethodDelete, path: escape(u.Key) + "?uploadId=" + u.UploadId})
	}
	p.mustSend(s3Request{method: http.MethodDelete})
	if st.pick%2 == 1 {
		w.clients.start()
		w.sleep(st.lasts)
		w.clients.pause()
	}
	p.create(false)
	s.mustRun("s3", "key", "set", mirrorKey.name, "--write", mirrorBucket)
	s.checkClaim(mirrorName, lossNoticed)
	w.checkTargets()
}

// forget is called before the site loses versions by a fault of its own.
func (s *site) forget(causes cause) {
	s.source.upsetTarget()
	s.blame(causes)
	s.s3.sender.http.CloseIdleConnections()
	clear(s.kept)
	s.mayMissRemovals = true
}

// isCalledGood reports whether the status of the source gives no reason to hold back a failover to a target.
func (s *site) isCalledGood(name string) bool {
	view, _ := s.source.operator.status()
	return view.S3 != nil && slices.ContainsFunc(view.S3.Targets, func(t cluster.S3Target) bool {
		return t.Name == name && t.Backlog == 0 && !t.Incomplete && t.Paused == "" && t.LastError == ""
	})
}

var checkOf = map[string]string{replicaName: checkReplica, mirrorName: checkMirror}

// awaitDoubt is for a target that refuses the source.
func (s *site) awaitDoubt(name string) {
	if !s.source.persist(refusalNoticed, func(int) bool { return !s.isCalledGood(name) }, 0) {
		s.source.fail(checkOf[name], "%s has been gone for %v, and the status calls it good", name, refusalNoticed)
	}
}

// checkClaim waits until a target has all again. After the limit, the status must not call it good meanwhile. No client runs.
func (s *site) checkClaim(name string, limit time.Duration) {
	w := s.source
	for began := time.Now(); ; w.sleep(5 * time.Second) {
		isGood, err := s.isCalledGood(name), s.findWant(name)
		switch since := time.Since(began); {
		case err == nil:
			return
		case isGood && since > limit:
			w.fail(checkOf[name], "%v after its loss the status calls %s good, and %v", limit, name, err)
		case since > limit+recoveryLimit:
			w.fail(checkAdvice, "both sites are whole, and %v", err)
		}
	}
}

// findWant returns something that a failover to a target would miss.
func (s *site) findWant(name string) error {
	if name == mirrorName {
		return s.compareMirror(byKey(s.source.versionsByBucket()[bucketName]))
	}
	have := s.replicated()
	for v, o := range s.source.replicated() {
		if has, exists := have[v]; !exists || has.ETag != o.ETag || !slices.Equal(has.Meta.Tags, o.Meta.Tags) || !has.Meta.Lock.Equal(o.Meta.Lock) {
			return fmt.Errorf("the replica has\n%+v instead of\n%+v", has, o)
		}
	}
	return nil
}
