//go:build e2e

package drill

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// This file is the requests that the team sends to any of its buckets.

const (
	versionHeader = "X-Amz-Version-Id"
	bypassHeader  = "X-Amz-Bypass-Governance-Retention"
	// modelPrefix begins the keys that a history knows.
	modelPrefix = "k"
)

func (r s3Response) versionID() string { return cmp.Or(r.header.Get(versionHeader), nullID) }

func versionPath(v version) string { return escape(v.key) + "?versionId=" + url.QueryEscape(v.id) }

func escape(key string) string { return (&url.URL{Path: key}).EscapedPath() }

// withDocument returns a request with the digest that S3 wants for settings.
func withDocument(method, path, format string, args ...any) s3Request {
	body := fmt.Appendf(nil, format, args...)
	sum := md5.Sum(body)
	return s3Request{method: method, path: path, body: body, header: map[string]string{"Content-MD5": base64.StdEncoding.EncodeToString(sum[:])}}
}

// A place is a bucket at one gateway.
type place struct {
	c               *s3Clients
	gateway, bucket string
}

func (p place) send(q s3Request, expected ...s3error.Code) s3Response {
	q.bucket, q.as = p.bucket, cmp.Or(q.as, teamKey)
	return p.c.send(p.gateway, q, expected...)
}

// mustSend is for a whole cluster.
func (p place) mustSend(q s3Request, expected ...s3error.Code) s3Response {
	r := p.send(q, expected...)
	if !r.ok() && !slices.Contains(expected, r.code()) {
		p.c.w.fail(checkStatus, "the cluster is whole, and %s %s/%s fails: %s", q.method, p.bucket, q.path, r)
	}
	return r
}

func (p place) create(withLock bool) {
	if w := p.c.w; w.objects.hasEverForgotten() { // a restore without --keys may have brought it back without its owner
		w.operator.run("s3", "bucket", "set", p.bucket, "--owner", teamKey.name)
	}
	p.mustSend(s3Request{method: http.MethodPut, header: map[string]string{"X-Amz-Bucket-Object-Lock-Enabled": fmt.Sprint(withLock)}}, s3error.BucketAlreadyOwnedByYou)
}

func listVersions(prefix string) s3Request {
	return s3Request{method: http.MethodGet, path: "?versions&prefix=" + prefix}
}

// parseVersions returns the versions of a listing, in its order.
func (p place) parseVersions(r s3Response) (all []version) {
	var l struct {
		IsTruncated bool
		Entries     []struct {
			XMLName              xml.Name
			Key, VersionId, ETag string
			Size                 int
			IsLatest             bool
		} `xml:",any"`
	}
	p.c.w.must(xml.Unmarshal(r.body, &l))
	for _, e := range l.Entries {
		if kind := e.XMLName.Local; kind != "Version" && kind != "DeleteMarker" {
			continue
		}
		if isFirst := len(all) == 0 || all[len(all)-1].key != e.Key; e.IsLatest != isFirst || l.IsTruncated {
			p.c.w.fail(checkVersions, "the listing of %s is cut short, or wrong about the latest version of %s:\n%s", p.bucket, e.Key, r.body)
		}
		all = append(all, version{key: e.Key, id: e.VersionId, etag: strings.Trim(e.ETag, `"`), size: e.Size})
	}
	return all
}

func (p place) versions(prefix string) []version {
	return p.parseVersions(p.mustSend(listVersions(prefix)))
}

// observe returns the state of a bucket that nobody changes.
func (p place) observe(withLocks bool) (s bucketState) {
	var versioning struct{ Status metadata.Versioning }
	p.c.w.must(xml.Unmarshal(p.mustSend(s3Request{method: http.MethodGet, path: "?versioning"}).body, &versioning))
	if r := p.mustSend(s3Request{method: http.MethodGet, path: "?policy"}, s3error.NoSuchBucketPolicy); r.ok() {
		s.policy = string(r.body)
	}
	s.versioning, s.versions = versioning.Status, p.versions(modelPrefix)
	for i, v := range s.versions {
		if withLocks && v.etag != "" {
			s.versions[i].lock = p.readLock(v)
		}
	}
	return s
}

// readAll checks the bytes of all versions. A lifecycle rule may delete one meanwhile.
func (p place) readAll(check string, bodies *objects) {
	for _, v := range p.versions("") {
		if v.etag == "" {
			continue
		}
		r := p.send(s3Request{method: http.MethodGet, path: versionPath(v)}, s3error.NoSuchVersion)
		if isExpired := p.bucket == lifecycleBucket && r.code() == s3error.NoSuchVersion; !isExpired && (!r.ok() || !bytes.Equal(r.body, bodies.plainBytes(p.bucket, v.key, v.etag))) {
			p.c.w.fail(check, "%s of %s has %d wrong bytes: %s", v, p.bucket, len(r.body), r)
		}
	}
}

// A modelBucket is a bucket whose requests must be linearizable. Safe for concurrent use.
type modelBucket struct {
	w         *world
	name      string
	check     string
	withLocks bool
	quota     metadata.Quota

	mu        sync.Mutex
	histories []*history
	known     []version // whose ids the present history knows; the deleted ones too, for a while
}

func (b *modelBucket) bucket() string          { return b.name }
func (b *modelBucket) at(gateway string) place { return place{b.w.s3, gateway, b.name} }

// history returns the present one; nil if there is none.
func (b *modelBucket) history() *history {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.histories) == 0 {
		return nil
	}
	return b.histories[len(b.histories)-1]
}

func (b *modelBucket) beginHistory(gateway string) {
	h := &history{first: b.at(gateway).observe(b.withLocks), began: time.Now()}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.histories, b.known = append(b.histories, h), slices.Clone(h.first.versions)
}

// endHistory is called before the bucket changes in a way that the model does not know.
func (b *modelBucket) endHistory() {
	if h := b.history(); h != nil {
		h.end()
	}
}

func (b *modelBucket) noteLoss(string) { b.endHistory() }

// checkWhole ends the history with what the bucket has now.
func (b *modelBucket) checkWhole(gateway string, keptUntil time.Time) {
	h, w := b.history(), b.w
	if h == nil {
		return
	}
	hadEnded := h.hasEnded()
	if !hadEnded {
		seen := b.at(gateway).observe(b.withLocks)
		h.addRead(fmt.Sprint("find ", seen), func(s bucketState, _ reply) (bool, bucketState) { return s.is(seen), s }, time.Now())
		time.Sleep(time.Millisecond)
		h.end()
	}
	if err := h.check(w.now(), w.journal.began); err != nil {
		w.fail(b.check, "the history of %s: %v", b.name, err)
	}
	if hadEnded && h.began.Before(keptUntil) && !h.hasLateWrite() {
		w.journal.note("compare %s with what the metadata had to keep", b.name)
		if err := h.checkMoment(b.at(gateway).observe(b.withLocks), keptUntil, time.Now(), w.now()); err != nil {
			w.fail(b.check, "%s has lost more than its last changes: %v", b.name, err)
		}
	}
}

// checkRestored checks that the bucket is as it was at one moment of a run.
func (b *modelBucket) checkRestored(run *savedRun, restored place) {
	for _, h := range b.histories {
		if h.covers(run.s3.sureBefore, run.ended) {
			if err := h.checkMoment(restored.observe(b.withLocks), run.s3.sureBefore, run.ended, b.w.now()); err != nil {
				b.w.fail(checkBackup, "%s is wrong in backup %d: %v", b.name, run.Number, err)
			}
		}
	}
}

// record sends a request, and adds it to the history. The expected refusals are for the rule to judge.
func (b *modelBucket) record(gateway string, q s3Request, judge rule, expected ...s3error.Code) (r s3Response) {
	h, isWrite := b.history(), q.method != http.MethodGet
	if h.hasEnded() || isWrite && !h.takesWrites() {
		return s3Response{err: errNotSent}
	}
	e := h.begin(event{what: fmt.Sprintf("%s %s %.300v", q.method, q.path, describeRequest(q)), rule: judge, isWrite: isWrite})
	r = b.at(gateway).send(q, expected...)
	known := map[bool]result{true: r.failure(), false: hadNoEffect}[isWrite]
	if r.ok() || slices.Contains(expected, r.code()) {
		known = succeeded
	}
	h.finish(e, known, reply{s3Response: r, clock: b.w.now().Add(storeTimeLead)})
	return r
}

func describeRequest(q s3Request) string {
	if _, isDocument := q.header["Content-MD5"]; isDocument {
		return fmt.Sprintf("%s %s", q.header[bypassHeader], q.body)
	}
	return fmt.Sprintf("%.8s, %d bytes %s %v", etagOf(q.body), len(q.body), q.as.name, q.header)
}

// someVersion returns a version that was acknowledged, and may have been deleted since.
func (b *modelBucket) someVersion(r *rand.Rand) version {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.known) == 0 {
		return version{key: modelPrefix + "0", id: nullID}
	}
	return oneOf(r, b.known...)
}

// isCrowded reports whether the bucket has as many versions as the checks can afford.
func (b *modelBucket) isCrowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.known) >= 10
}

func (b *modelBucket) noteVersion(v version, exists bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.known = slices.DeleteFunc(b.known, func(old version) bool { return old.key == v.key && old.id == v.id })
	if exists {
		b.known = append(b.known, v)
	}
}

func drawKey(r *rand.Rand) string { return fmt.Sprint(modelPrefix, r.IntN(folderKeys)) }

// put stores a version, or for a nil body deletes the key.
func (b *modelBucket) put(gateway, key string, body []byte, lock versionLock) {
	v, q := version{key: key}, s3Request{method: http.MethodDelete, path: key}
	if body != nil {
		v.etag, v.size, v.lock = b.w.team.remember(body), len(body), lock
		q.method, q.body, q.header = http.MethodPut, body, lock.headers()
	}
	if r := b.record(gateway, q, writeRule(v, b.quota), s3error.QuotaExceeded); r.ok() {
		v.id = r.versionID()
		b.noteVersion(v, true)
	}
}

func writeRule(v version, quota metadata.Quota) rule {
	return func(s bucketState, o reply) (bool, bucketState) {
		right, next := s.adding(v, o)
		if next.outgrows(s, quota) {
			return o.is(s3error.QuotaExceeded), s
		}
		return right && o.is(""), next
	}
}

// remove deletes a version, in half of the cases as one of many.
func (b *modelBucket) remove(r *rand.Rand, gateway string, v version, bypass bool) {
	q := s3Request{method: http.MethodDelete, path: versionPath(v), header: map[string]string{}}
	if r.IntN(2) == 0 {
		q = withDocument(http.MethodPost, "?delete", "<Delete><Object><Key>%s</Key><VersionId>%s</VersionId></Object></Delete>", v.key, v.id)
	}
	if bypass {
		q.header[bypassHeader] = "true"
	}
	if b.record(gateway, q, removeRule(v.key, v.id, bypass), s3error.AccessDenied).ok() && r.IntN(4) != 0 {
		b.noteVersion(v, false)
	}
}

// removeRule allows a refusal after the end of a retention, since the store's time may be behind.
func removeRule(key, id string, bypass bool) rule {
	return func(s bucketState, o reply) (bool, bucketState) {
		v, _ := s.find(key, id)
		if v.lock.keeps(o.clock, bypass) || o.code() == s3error.AccessDenied {
			return o.is(s3error.AccessDenied) && v.lock.keeps(time.Unix(0, 0), bypass), s
		}
		return true, s.without(key, id)
	}
}

// read reads a version, or with an empty id the current one.
func (b *modelBucket) read(gateway string, v version) {
	q := s3Request{method: http.MethodGet, path: map[bool]string{true: v.key, false: versionPath(v)}[v.id == ""]}
	r := b.record(gateway, q, readRule(v.key, v.id), s3error.NoSuchKey, s3error.NoSuchVersion, s3error.MethodNotAllowed)
	if r.ok() && !bytes.Equal(r.body, b.w.objects.body(r.etag())) {
		b.w.fail(b.check, "%s/%s has %d bytes that are not those of its ETag: %s", b.name, q.path, len(r.body), r)
	}
}

func readRule(key, id string) rule {
	return func(s bucketState, o reply) (bool, bucketState) {
		switch v, exists := s.find(key, id); {
		case v.etag != "":
			return o.is("") && v.is(version{key, o.versionID(), o.etag(), len(o.body), lockOfHeaders(o.header)}), s
		case id == "":
			return o.is(s3error.NoSuchKey), s
		case exists:
			return o.is(s3error.MethodNotAllowed), s
		}
		return o.is(s3error.NoSuchVersion), s
	}
}

func (b *modelBucket) list(gateway string) {
	h, began := b.history(), time.Now()
	if r := b.at(gateway).send(listVersions(modelPrefix)); r.ok() {
		seen := b.at(gateway).parseVersions(r)
		h.addRead(fmt.Sprint("list ", seen), listRule(seen), began)
	}
}

func listRule(seen []version) rule {
	return func(s bucketState, _ reply) (bool, bucketState) {
		return slices.EqualFunc(s.versions, seen, func(v, seen version) bool { seen.lock = v.lock; return v.is(seen) }), s
	}
}
