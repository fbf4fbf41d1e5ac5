//go:build e2e

package drill

import (
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

const (
	lockBucket = "locks"
	// shortRetention ends among the faults, and outlasts the request that brings it.
	shortRetention = 21 * time.Second
	// longRetention outlasts a story, but not the clock that is furthest ahead.
	longRetention = 300 * day
	// storeTimeLag is how far the store's time may be behind on a whole cluster.
	storeTimeLag = 10 * time.Second
	// storeTimeLead is how far it may be ahead, since clocks are read over slow links.
	storeTimeLead = 2 * time.Second
)

// A versionLock is a retention and a legal hold.
type versionLock struct {
	mode   metadata.LockMode
	until  int64 // in seconds since 1970
	isHeld bool
}

// retains reports whether the retention is in force at a time.
func (l versionLock) retains(at time.Time, bypass bool) bool {
	return at.Before(time.Unix(l.until, 0)) && (l.mode == metadata.Compliance || !bypass)
}

func (l versionLock) keeps(at time.Time, bypass bool) bool { return l.isHeld || l.retains(at, bypass) }

func (l versionLock) date() string { return time.Unix(l.until, 0).UTC().Format(time.RFC3339) }

func (l versionLock) String() string {
	return map[bool]string{true: fmt.Sprintf("%s until %s", l.mode, l.date())}[l.mode != ""] + map[bool]string{true: " held"}[l.isHeld]
}

func (l versionLock) headers() map[string]string {
	h := map[string]string{}
	if l.mode != "" {
		h["X-Amz-Object-Lock-Mode"], h["X-Amz-Object-Lock-Retain-Until-Date"] = string(l.mode), l.date()
	}
	if l.isHeld {
		h["X-Amz-Object-Lock-Legal-Hold"] = "ON"
	}
	return h
}

func lockOfHeaders(h http.Header) versionLock {
	l := versionLock{mode: metadata.LockMode(h.Get("X-Amz-Object-Lock-Mode")), isHeld: h.Get("X-Amz-Object-Lock-Legal-Hold") == "ON"}
	if until, err := time.Parse(time.RFC3339, h.Get("X-Amz-Object-Lock-Retain-Until-Date")); err == nil {
		l.until = until.Unix()
	}
	return l
}

// readLock needs no bytes of the version.
func (p place) readLock(v version) (l versionLock) {
	var lock struct {
		Mode            metadata.LockMode
		RetainUntilDate time.Time
		Status          string
	}
	for _, part := range []string{"&retention", "&legal-hold"} {
		if r := p.mustSend(s3Request{method: http.MethodGet, path: versionPath(v) + part}, s3error.NoSuchObjectLockConfiguration); r.ok() {
			p.c.w.must(xml.Unmarshal(r.body, &lock))
		}
	}
	l = (versionLock{mode: lock.Mode, isHeld: lock.Status == "ON"})
	if l.mode != "" {
		l.until = lock.RetainUntilDate.Unix()
	}
	return l
}

func holdRequest(v version, isHeld bool) s3Request {
	return withDocument(http.MethodPut, versionPath(v)+"&legal-hold", "<LegalHold><Status>%s</Status></LegalHold>", map[bool]string{true: "ON", false: "OFF"}[isHeld])
}

func retentionRequest(v version, l versionLock) s3Request {
	return withDocument(http.MethodPut, versionPath(v)+"&retention", "<Retention><Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>", l.mode, l.date())
}

// lockFeature stores locked versions, and tries to delete them or to shorten their retention.
type lockFeature struct{ modelBucket }

func newLockFeature(w *world) *lockFeature {
	return &lockFeature{modelBucket{w: w, name: lockBucket, check: checkLocks, withLocks: true}}
}

func (f *lockFeature) retention(mode metadata.LockMode, d time.Duration) versionLock {
	return versionLock{mode: mode, until: f.w.now().Add(d).Unix()}
}

// keptKey has no bytes that a fault could destroy, and the bucket's default retention. So the bucket is never empty.
const keptKey = "always"

func (f *lockFeature) prepare(gateway string) {
	p := f.at(gateway)
	p.create(true)
	p.mustSend(withDocument(http.MethodPut, "?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"+
		"<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>%d</Days></DefaultRetention></Rule></ObjectLockConfiguration>", longRetention/day))
	if len(p.versions(keptKey)) == 0 {
		p.mustSend(s3Request{method: http.MethodPut, path: keptKey})
	}
	f.deleteUnlocked(gateway)
	f.beginHistory(gateway)
}

func (f *lockFeature) act(r *rand.Rand, gateway string) {
	switch n, v := r.IntN(100), f.someVersion(r); {
	case n < 25 && !f.isCrowded():
		lock := oneOf(r, f.retention(metadata.Compliance, shortRetention), f.retention(metadata.Compliance, 2*shortRetention),
			f.retention(metadata.Governance, shortRetention), f.retention(metadata.Governance, time.Hour), f.retention(metadata.Governance, longRetention))
		lock.isHeld = r.IntN(5) == 0
		f.put(gateway, drawKey(r), drawBody(r), lock)
	case n < 30 && !f.isCrowded():
		f.put(gateway, drawKey(r), nil, versionLock{})
	case n < 60 || v.etag == "":
		f.remove(r, gateway, v, r.IntN(3) == 0)
	case n < 68:
		f.hold(gateway, v, r.IntN(3) == 0)
	case n < 76:
		f.retain(gateway, v, f.retention(v.lock.mode, shortRetention), r.IntN(3) == 0)
	case n < 80:
		q := oneOf(r, s3Request{method: http.MethodDelete}, versioningRequest(metadata.VersioningSuspended))
		f.record(gateway, q, func(s bucketState, o reply) (bool, bucketState) { return o.isLost || !o.ok(), s }, s3error.BucketNotEmpty, s3error.InvalidBucketState)
	default:
		f.read(gateway, v)
	}
}

func (f *lockFeature) hold(gateway string, target version, isHeld bool) {
	f.record(gateway, holdRequest(target, isHeld), func(s bucketState, o reply) (bool, bucketState) {
		v, exists := s.find(target.key, target.id)
		if !exists {
			return o.is(s3error.NoSuchVersion), s
		}
		v.lock.isHeld = isHeld
		return o.is(""), s.replacing(v)
	}, s3error.NoSuchVersion)
}

// retain gives a retention another end, in the same mode.
func (f *lockFeature) retain(gateway string, target version, to versionLock, bypass bool) {
	q := retentionRequest(target, to)
	if bypass {
		q.header[bypassHeader] = "true"
	}
	f.record(gateway, q, func(s bucketState, o reply) (bool, bucketState) {
		v, exists := s.find(target.key, target.id)
		switch {
		case !exists:
			return o.is(s3error.NoSuchVersion), s
		case v.lock.retains(time.Unix(to.until, 0), bypass): // it would be shortened
			return o.is(s3error.AccessDenied), s
		}
		v.lock.until = to.until
		return o.is(""), s.replacing(v)
	}, s3error.NoSuchVersion, s3error.AccessDenied)
}

// deleteUnlocked tries to delete each version. Exactly those must go whose lock is over. The cluster is whole.
func (f *lockFeature) deleteUnlocked(gateway string) {
	p := f.at(gateway)
	for _, v := range p.versions("") {
		if v.etag != "" {
			v.lock = p.readLock(v)
		}
		isOver := !v.lock.keeps(f.w.now().Add(-storeTimeLag), false)
		r := p.mustSend(s3Request{method: http.MethodDelete, path: versionPath(v)}, s3error.AccessDenied)
		if r.ok() && (v.lock.keeps(f.w.now().Add(storeTimeLead), false) || v.key == keptKey) || !r.ok() && isOver {
			f.w.fail(checkLocks, "at %s the deletion of %s gets: %s", f.w.now().Format(time.RFC3339), v, r)
		}
	}
}

// deleteLocked types the commands that would delete the locked versions with all others. Later reads show if one has.
func deleteLocked(w *world, _ *host, s step) {
	store := w.metadataState().Store
	isDown := func(h *host) bool { return !h.responsive() } // the commands would only wait for a leader
	if store == "" || !w.team.isActive.Load() || slices.ContainsFunc(w.masters(), isDown) {
		return
	}
	collection, master := volume.ReservedCollection(store), choose(s.pick, w.addresses.Load().masters...)
	w.operator.background("s3", "bucket", "remove", lockBucket)
	w.operator.background("collection", "delete", "--yes", collection)
	w.operator.running.Go(func() { w.operator.request(master, "/col/delete?collection="+collection) })
}

// restoreLocked backs up two versions of a key. It deletes the first, strengthens the lock of the second, adds a third,
// and restores the key. The first must return, and the others must stay as they are.
func restoreLocked(w *world, _ *host, s step) {
	t, b := w.team, w.backups
	if !t.isActive.Load() {
		return
	}
	p, key := t.at(lockBucket), fmt.Sprintf("restored/%08x", t.random.Uint32())
	bodies := [][]byte{drawBody(t.random), drawBody(t.random), drawBody(t.random)}
	put := func(body []byte) (version, bool) {
		v := version{key: key, etag: t.remember(body), size: len(body), lock: t.locks.retention(metadata.Governance, time.Hour)}
		r := p.send(s3Request{method: http.MethodPut, path: key, body: body, header: v.lock.headers()})
		v.id = r.versionID()
		return v, r.ok() && t.isActive.Load()
	}
	w.operator.running.Go(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		first, hasFirst := put(bodies[0])
		second, hasSecond := put(bodies[1])
		if !hasFirst || !hasSecond {
			return
		}
		run, _ := b.saveLocked(attempt{limit: impatience})
		second.lock = t.locks.retention(metadata.Governance, longRetention)
		third, hasThird := put(bodies[2])
		if run == nil || !run.IsComplete || !hasThird || !p.send(retentionRequest(second, second.lock), s3error.NoSuchVersion).ok() ||
			!p.send(s3Request{method: http.MethodDelete, path: versionPath(first), header: map[string]string{bypassHeader: "true"}}).ok() {
			return
		}
		args := slices.Concat([]string{"restore", backupDir, "--at", run.number(), "s3://" + lockBucket + "/" + key}, choose(s.pick, []string{"--overwrite"}, nil))
		stdout, stderr, code := b.execLocked(attempt{limit: impatience}, w.operator.withMasters(args...)...)
		if isLeftAlone := code == exitIncomplete && s.pick%2 == 1; code != 0 && !isLeftAlone && !w.chapter.has(^cause(0)) {
			w.fail(checkBackup, "weedd %s exits with %d, without any fault:\n%s%s", strings.Join(args, " "), code, stdout, stderr)
		}
		t.locks.checkPresent(p, second, third)
		if code == 0 {
			t.locks.checkPresent(p, first)
		}
	})
}

// damageLocked stores a locked version, makes a backup, and damages each copy of its bytes.
func damageLocked(w *world, _ *host, _ step) {
	t, b := w.team, w.backups
	if !t.isActive.Load() {
		return
	}
	body, lock := randomData(t.random, 1000), t.locks.retention(metadata.Governance, longRetention)
	lock.isHeld = true
	key := "damaged/" + t.remember(body)
	t.at(lockBucket).send(s3Request{method: http.MethodPut, path: key, body: body, header: lock.headers()})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saveLocked(attempt{limit: impatience})
	w.flipAllCopies(contentOf(body))
}

// checkPresent fails if a gateway says that a version is missing, or has another lock.
func (f *lockFeature) checkPresent(p place, all ...version) {
	for _, v := range all {
		r := p.send(s3Request{method: http.MethodGet, path: versionPath(v)}, s3error.NoSuchVersion)
		isWrong := r.code() == s3error.NoSuchVersion || r.ok() && (r.etag() != v.etag || lockOfHeaders(r.header) != v.lock)
		if isWrong && !f.history().hasEnded() && !f.w.team.doubtsTime() {
			f.w.fail(checkLocks, "after a restore, %s has the lock %q: %s", v, lockOfHeaders(r.header), r)
		}
	}
}
