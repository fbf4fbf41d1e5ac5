//go:build e2e

package drill

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// This file has the objects that are encrypted with a key of their client.

const (
	secretBucket = "secrets"
	// checkSecrets fails if such an object is missing or can be read without its key, or if a disk has its plain bytes.
	checkSecrets = "secrets"

	firstCustomerKeySeed = 67_062_500
)

// addCustomerKeys gives such objects to half of the stories that have S3 from the start, on hosts of this release.
func addCustomerKeys(seed uint64, s story) story {
	s.shape.secrets = seed >= firstCustomerKeySeed && s.shape.s3 && s.shape.protocol == 0 && !s.shape.small && seed/16%2 == 0
	return s
}

// A secret is the name of such an object, in the form SEED-SIZE-KEY. Its bytes and its key follow from that, and not from its
// ETag, which no client can know beforehand.
type secret struct {
	seed uint64
	size int
	key  byte
}

func secretAt(path string) (s secret, ok bool) {
	_, err := fmt.Sscanf(path, "%d-%d-%d", &s.seed, &s.size, &s.key)
	return s, err == nil
}

func (s secret) String() string { return fmt.Sprintf("%d-%d-%d", s.seed, s.size, s.key) }

func (s secret) plain() []byte { return randomData(rand.New(rand.NewPCG(s.seed, 0)), s.size) }

func (s secret) customerKey() *customerkey.Key { return customerkey.New([customerkey.Size]byte{s.key}) }

// bringKey gives a request for a secret the headers of its key, as a proxy with TLS would pass them on.
func bringKey(q s3Request, header http.Header) {
	s, isSecret := secretAt(q.path)
	if q.bucket != secretBucket || !isSecret || q.lacksKey || q.method == http.MethodDelete {
		return
	}
	s.customerKey().Send(header)
	header.Set("X-Forwarded-For", clientIP.String())
	header.Set("X-Forwarded-Proto", "https")
}

// plainBytes returns what a client must get of a version.
func (m *objects) plainBytes(bucket, key, etag string) []byte {
	if s, ok := secretAt(key); ok && bucket == secretBucket {
		return s.plain()
	}
	return m.body(etag)
}

// storedBytes returns what the blobs of a version must have.
func (m *objects) storedBytes(o *metadata.Object) []byte {
	s, ok := secretAt(o.Key)
	if !ok || !o.NeedsCustomerKey() {
		return m.body(o.ETag)
	}
	stored := s.plain()
	s.customerKey().Decrypter(o.Parts[0].Customer, 0).XORKeyStream(stored, stored) // it has one part, and the cipher is its own inverse
	return stored
}

// secretFeature writes, copies and reads secrets. Nothing replaces or deletes one before the end.
type secretFeature struct {
	w *world

	mu    sync.Mutex
	acked map[secret]time.Time // since the metadata last could forget
}

func (f *secretFeature) bucket() string { return secretBucket }

func (f *secretFeature) at(gateway string) place { return place{f.w.s3, gateway, secretBucket} }

func (f *secretFeature) prepare(gateway string) { f.at(gateway).create(false) }

func (f *secretFeature) owed(before time.Time) (all []secret) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s, at := range f.acked {
		if at.Before(before) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b secret) int { return strings.Compare(a.String(), b.String()) })
	return all
}

func (f *secretFeature) act(r *rand.Rand, gateway string) {
	p, owed := f.at(gateway), f.owed(time.Now())
	s := secret{r.Uint64(), len(drawBody(r)), byte(r.IntN(3))}
	switch n := r.IntN(100); {
	case len(owed) == 0 || n < 20 && len(owed) < 30:
		f.write(p, s, s3Request{method: http.MethodPut, path: s.String(), body: s.plain()})
	case n < 30 && len(owed) < 30:
		f.uploadPart(p, s)
	case n < 40 && len(owed) < 30:
		f.copy(p, oneOf(r, owed...), byte(3+r.IntN(250)))
	default:
		f.read(p, oneOf(r, owed...))
	}
}

func (f *secretFeature) write(p place, s secret, q s3Request) {
	if r := p.send(q); r.ok() {
		f.w.team.sent.LoadOrStore(r.etag(), time.Now().Add(-r.took))
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.w.team.isActive.Load() {
			f.acked[s] = time.Now()
		}
	}
}

// uploadPart sends the only part of an upload twice, as after a lost answer.
func (f *secretFeature) uploadPart(p place, s secret) {
	var created struct{ UploadId string }
	if r := p.send(s3Request{method: http.MethodPost, path: s.String() + "?uploads"}); !r.ok() || xml.Unmarshal(r.body, &created) != nil {
		return
	}
	path := s.String() + "?uploadId=" + created.UploadId
	part := s3Request{method: http.MethodPut, path: path + "&partNumber=1", body: s.plain()}
	first := p.send(part)
	if !first.ok() { // it may still arrive, and replace the second
		return
	}
	second := p.send(part)
	if second.ok() && first.etag() == second.etag() {
		f.w.fail(checkSecrets, "a part of %s was encrypted twice with the same stream", s)
	}
	if second.ok() {
		f.write(p, s, withDocument(http.MethodPost, path, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>", second.etag()))
	}
}

func (f *secretFeature) copy(p place, from secret, key byte) {
	to, source := secret{from.seed, from.size, key}, http.Header{}
	from.customerKey().Send(source)
	header := map[string]string{"x-amz-copy-source": secretBucket + "/" + from.String(), "If-None-Match": "*"}
	for i, name := range customerkey.OfSource.Names() {
		header[name] = source.Get(customerkey.OfObject.Names()[i])
	}
	if r := p.send(s3Request{method: http.MethodPut, path: to.String(), header: header}, s3error.PreconditionFailed, s3error.NoSuchKey); r.ok() {
		f.read(p, to)
	}
}

func (f *secretFeature) read(p place, s secret) {
	r := p.send(s3Request{method: http.MethodGet, path: s.String()}, s3error.NoSuchKey)
	if r.status == http.StatusOK && !bytes.HasPrefix(s.plain(), r.body) || r.ok() && len(r.body) != s.size {
		f.w.fail(checkSecrets, "%s has %d wrong bytes: %s", s, len(r.body), r)
	}
}

func (f *secretFeature) endHistory() {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.acked)
}

func (f *secretFeature) noteLoss(key string) {
	s, _ := secretAt(key)
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.acked, s)
}

func (f *secretFeature) checkWhole(gateway string, _ time.Time) {
	if !f.w.team.isActive.Load() { // its bucket or its key may be forgotten
		return
	}
	f.checkPresent(checkSecrets, f.at(gateway), time.Now())
	contents := f.w.readDisks().contents()
	for _, s := range f.owed(time.Now()) {
		if contents[contentOf(s.plain()[:min(s.size, f.w.objects.blobSize)])] != 0 {
			f.w.fail(checkSecrets, "a disk has the plain bytes of %s", s)
		}
	}
}

func (f *secretFeature) checkRestored(run *savedRun, restored place) {
	f.checkPresent(checkBackup, restored, run.s3.began)
}

// checkPresent fails unless a place has each secret that was acknowledged before a time, and refuses it without its key.
func (f *secretFeature) checkPresent(check string, p place, before time.Time) {
	for _, s := range f.owed(before) {
		if r := p.send(s3Request{method: http.MethodGet, path: s.String(), lacksKey: true}, s3error.InvalidRequest); r.code() != s3error.InvalidRequest {
			f.w.fail(check, "%s is missing, or needs no key: %s", s, r)
		}
	}
}
