//go:build e2e

package drill

import (
	"cmp"
	"encoding/xml"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vnet/faultnet"
)

// This file is the bucket that has a replica at the second site.

const (
	// checkReplica fails if the replica lacks a version, has it otherwise, or has lost one.
	checkReplica = "replica"

	replicaName   = "standby"
	replicaBucket = "replicated" // at both sites
	// mostReplicated bounds the versions of a story, since the replica keeps them all.
	mostReplicated = 200
)

var (
	sourceKey      = newCredentials("source") // it has no right
	replicatedKeys = []string{"plain", "a b+c%2F", "dir//../ü", "hot"}
)

type versionKey struct {
	key string
	id  metadata.VersionID
}

// replicaFeature writes versions, markers, tags and locks. Each key keeps a version, and locks only grow. So the replica
// must come to have the same, and besides that only the deleted versions. Safe for concurrent use.
type replicaFeature struct {
	w *world

	mu      sync.Mutex
	written int
	known   []version
	hasLoss bool
}

func (f *replicaFeature) bucket() string                 { return replicaBucket }
func (f *replicaFeature) at(gateway string) place        { return place{f.w.s3, gateway, replicaBucket} }
func (f *replicaFeature) endHistory()                    {}
func (f *replicaFeature) noteLoss(string)                { f.hasLoss = true }
func (f *replicaFeature) checkWhole(string, time.Time)   {} // site.check does
func (f *replicaFeature) checkRestored(*savedRun, place) {}

// prepare gives a new bucket null versions. After a loss of all metadata, the replica has other bytes under those ids.
func (f *replicaFeature) prepare(gateway string) {
	p := f.at(gateway)
	p.create(false)
	state := p.observe(false)
	for _, key := range replicatedKeys {
		if state.versioning == "" {
			body := randomData(f.w.team.random, 100)
			f.w.team.remember(body)
			p.mustSend(s3Request{method: http.MethodPut, path: escape(key), body: body})
		}
	}
	p.mustSend(versioningRequest(metadata.VersioningEnabled))
	p.mustSend(withDocument(http.MethodPut, "?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"))
}

func (f *replicaFeature) act(r *rand.Rand, gateway string) {
	f.mu.Lock()
	n, v, mayWrite := r.IntN(100), version{}, f.written < mostReplicated && f.w.skipped.Load() == 0 // see site
	if len(f.known) > 0 {
		v = f.known[max(0, len(f.known)-1-r.IntN(oneOf(r, 2, 20)))] // often one that is still on its way
	}
	f.mu.Unlock()
	p, refusals := f.at(gateway), []s3error.Code{s3error.NoSuchVersion, s3error.AccessDenied}
	switch {
	case n < 40 && mayWrite:
		f.write(r, p, oneOf(r, replicatedKeys...))
	case v.id == "":
	case n < 55 || v.etag == "":
		p.send(s3Request{method: http.MethodDelete, path: versionPath(v)}, refusals...)
	case n < 70:
		p.send(withDocument(http.MethodPut, versionPath(v)+"&tagging", "<Tagging><TagSet><Tag><Key>n</Key><Value>%d</Value></Tag></TagSet></Tagging>", r.Int()), refusals...)
	case n < 75:
		p.send(s3Request{method: http.MethodDelete, path: versionPath(v) + "&tagging"}, refusals...)
	case n < 85:
		p.send(retentionRequest(v, f.w.team.locks.retention(metadata.Governance, longRetention)), refusals...)
	case n < 88:
		p.send(holdRequest(v, true), refusals...)
	}
}

func (f *replicaFeature) write(r *rand.Rand, p place, key string) {
	v, q := version{key: key}, s3Request{method: http.MethodPut, path: escape(key), body: drawBody(r), header: map[string]string{}}
	v.etag = f.w.team.remember(q.body)
	switch r.IntN(8) {
	case 0, 1:
		v.etag, q = "", s3Request{method: http.MethodDelete, path: q.path}
	case 2:
		q.header = f.w.team.locks.retention(metadata.Governance, time.Hour).headers()
	case 3:
		q.header = map[string]string{"Content-Type": "text/plain", "x-amz-meta-story": "drill", "x-amz-tagging": "kind=kept"}
	case 4:
		v.etag, q = f.uploadPart(p, q)
	}
	if q.method == "" {
		return
	}
	if response := p.send(q); response.ok() {
		v.id = response.versionID()
		f.mu.Lock()
		defer f.mu.Unlock()
		f.written, f.known = f.written+1, append(f.known, v)
	}
}

// uploadPart sends the body of q as a part. It returns the request that completes the upload, or none.
func (f *replicaFeature) uploadPart(p place, q s3Request) (etag string, complete s3Request) {
	id := uploadID.FindSubmatch(p.send(s3Request{method: http.MethodPost, path: q.path + "?uploads"}).body)
	if id == nil {
		return "", s3Request{}
	}
	path := q.path + "?uploadId=" + string(id[1])
	etag = f.w.objects.remember(etagOfParts([][]byte{q.body}), q.body)
	f.w.team.sent.LoadOrStore(etag, time.Now())
	if !p.send(s3Request{method: http.MethodPut, path: path + "&partNumber=1", body: q.body}).ok() {
		return "", s3Request{}
	}
	return etag, withDocument(http.MethodPost, path, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>", etagOf(q.body))
}

// abortUploads removes those that faults have left open.
func (p place) abortUploads() {
	var l listing
	p.c.w.must(xml.Unmarshal(p.mustSend(s3Request{method: http.MethodGet, path: "?uploads"}).body, &l))
	for _, u := range l.Upload {
		p.mustSend(s3Request{method: http.MethodDelete, path: escape(u.Key) + "?uploadId=" + u.UploadId})
	}
}

func (w *world) accept() {
	w.mustRun("s3", "replica", "accept", replicaBucket, "--key", sourceKey.name, "--lock")
}

func (w *world) replicated() map[versionKey]metadata.Object {
	all := map[versionKey]metadata.Object{}
	for _, o := range w.versionsByBucket()[replicaBucket] {
		all[versionKey{o.Key, cmp.Or(o.Version, metadata.NullVersion)}] = o
	}
	return all
}

// noteVersions fails if the replica has lost a version with bytes, and returns all that it has.
func (s *site) noteVersions() map[versionKey]metadata.Object {
	have := s.replicated()
	for v, etag := range s.kept {
		if have[v].ETag != etag {
			s.fail(checkReplica, "the replica had %v with the ETag %s, and now has %q", v, etag, have[v].ETag)
		}
	}
	for v, o := range have {
		if !o.DeleteMarker {
			s.kept[v] = s.objects.remember(o.ETag, s.source.objects.body(o.ETag))
		}
	}
	return have
}

// checkReplica compares the rows of both sites, and reads the bytes. A source that has forgotten a lock or a marker cannot
// take it back (limit 4).
func (s *site) checkReplica() {
	w := s.source
	have, want, hasForgotten := s.noteVersions(), w.replicated(), w.objects.hasEverForgotten()
	if hasForgotten && differInTags(have, want) { // only a comparison takes lost tags back (limit 4)
		w.operator.run("s3", "target", "compare", replicaName, "--heal")
		w.persist(recoveryLimit, func(int) bool { have = s.noteVersions(); return !differInTags(have, want) }, 0)
	}
	for v, o := range want {
		a, b := whatTravels(have[v]), whatTravels(o)
		if hasForgotten && a.Meta.Lock.Grown(b.Meta.Lock, w.now()).Equal(a.Meta.Lock) || a.Meta.Lock.Equal(b.Meta.Lock) {
			a.Meta.Lock = b.Meta.Lock
		}
		if !reflect.DeepEqual(a, b) {
			w.fail(checkReplica, "the source has no backlog, and the replica has\n%+v instead of\n%+v", a, b)
		}
	}
	for v, o := range have {
		if _, exists := want[v]; o.DeleteMarker && !exists && !hasForgotten && !w.team.replica.hasLoss && !s.mayMissRemovals {
			w.fail(checkReplica, "the marker %v is removed, and the replica has it", v)
		}
	}
	p := s.at(replicaBucket)
	p.readAll(checkReplica, w.objects)
	if r := p.mustSend(s3Request{method: http.MethodPut, path: "stranger"}, s3error.AccessDenied); r.ok() {
		w.fail(checkReplica, "the replica takes an object of its owner")
	}
	w.mustRun("s3", "target", "compare", replicaName)
}

func differInTags(have, want map[versionKey]metadata.Object) bool {
	for v, o := range want {
		if !slices.Equal(have[v].Meta.Tags, o.Meta.Tags) {
			return true
		}
	}
	return false
}

// whatTravels returns a version without what each site keeps for itself.
func whatTravels(o metadata.Object) metadata.Object {
	o.Owner, o.Replaced, o.Meta.ACL = "", time.Time{}, rights.Private
	o.Parts = slices.Clone(o.Parts)
	for i := range o.Parts {
		o.Parts[i].Modified = time.Time{}
	}
	return o
}

// removeCause does what the last error of the replica or the mirror asks for. It reports whether it did anything.
func (s *site) removeCause(a advice) bool {
	w := s.source
	switch report, _ := w.runS3Check(); {
	case strings.Contains(a.First, "weedd s3 replica accept"):
		s.accept()
	case strings.Contains(a.First, "never replaces"):
		s.removeConflicts()
	case len(report.MissingBlobs) > 0 && report.MissingBlobs[0].Accepted:
		w.clients.pause()
		w.deleteLostObjects()
	default:
		return false
	}
	return true
}

// removeConflicts gives new ids to the null versions of the source for which the replica has other bytes.
func (s *site) removeConflicts() {
	w := s.source
	have, p := s.noteVersions(), w.team.at(replicaBucket)
	for v, o := range w.replicated() {
		if old, exists := have[v]; exists && old.ETag != o.ETag && v.id == metadata.NullVersion {
			p.mustSend(s3Request{method: http.MethodPut, path: escape(v.key), body: w.objects.body(o.ETag)})
			w.team.delete(p, &o)
		}
	}
}

// failOver promotes the replica while the link is cut, and both sites write. Then it fails back.
func failOver(w *world, _ *host, _ step) {
	s, first := w.site, w.team.at(replicaBucket)
	w.clients.pause()
	defer w.clients.start()
	w.awaitDelivery()
	w.linkSites(faultnet.Link{Cut: true}, time.Hour, false)
	acked := map[versionKey]string{}
	put := func(p place, key string) {
		body := drawBody(w.team.random)
		etag := w.team.remember(body)
		acked[versionKey{key, metadata.VersionID(p.mustSend(s3Request{method: http.MethodPut, path: key, body: body}).versionID())}] = etag
	}
	put(first, "at-both")
	put(first, "at-first")
	s.mustRun("s3", "replica", "promote", replicaBucket)
	put(s.at(replicaBucket), "at-both")
	put(s.at(replicaBucket), "at-second")
	w.endFaults()
	w.awaitProblem("target-promoted", replicaName)
	s.failBack(first)
	w.awaitDelivery()
	for _, have := range []map[versionKey]metadata.Object{w.replicated(), s.noteVersions()} {
		for v, etag := range acked {
			if have[v].ETag != etag {
				w.fail(checkReplica, "%v was acknowledged, and after failing back a site lacks it", v)
			}
		}
	}
}

// failBack follows SECOND-SITE.md.
func (s *site) failBack(first place) {
	w := s.source
	w.s3.addKey(sourceKey)
	w.accept()
	w.mustRun("s3", "target", "pause", replicaName)
	stdout, stderr, _ := w.operator.exec(nil, w.operator.withMasters("s3", "replica", "conflicts", replicaName)...)
	if text := string(stdout); !strings.Contains(text, "at-both") || strings.Contains(text, "at-first") || strings.Contains(text, "at-second") {
		w.fail(checkReplica, "both sites have changed only at-both, and weedd s3 replica conflicts says:\n%s%s", stdout, stderr)
	}
	s.addTarget("back", s.targetFlags("replica", replicaBucket, first, sourceKey)...)
	s.awaitDelivery()
	s.accept()
	s.mustRun("s3", "target", "compare", "back")
	s.mustRun("s3", "target", "remove", "back", "--yes") // the leader may have begun a comparison of its own
	w.mustRun("s3", "replica", "promote", replicaBucket)
	w.mustRun("s3", "target", "resume", replicaName)
}
