//go:build e2e

package drill

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// s3Clients are the applications that use S3. Each keeps to one gateway, so that a frozen host does
// not stop them all. They meet on few keys, and send each request once.
type s3Clients struct {
	w      *world
	model  *objects
	sender s3Sender
	random *rand.Rand  // for the goroutine of the steps
	ready  atomic.Bool // the key and the bucket were added

	hasChangedSecret atomic.Bool // the store may have a key of changeSecret
}

func newS3Clients(w *world) *s3Clients {
	return &s3Clients{w: w, model: w.objects, sender: newS3Sender(w), random: rand.New(rand.NewPCG(w.shape.seed, 5))}
}

func (c *s3Clients) newRandom() *rand.Rand { return rand.New(rand.NewPCG(c.random.Uint64(), 0)) }

// start starts a client for each master. They wait until S3 is on, and the first prepares it.
func (c *s3Clients) start(ctx context.Context, running *sync.WaitGroup) {
	for i := range max(clientCount, len(c.w.addresses.Load().masters)) {
		r := c.newRandom()
		running.Go(func() {
			keepActing(ctx, r, 2500, func(r *rand.Rand) {
				if gateways := c.w.addresses.Load().gateways; c.ready.Load() {
					c.act(r, choose(i, gateways...))
				} else if i == 0 && len(gateways) > 0 {
					c.prepare()
				}
			})
		})
	}
}

// prepare adds the key and the bucket, unless they exist. It reports whether they do.
func (c *s3Clients) prepare() bool {
	ok := c.addKey(appKey) && c.w.operator.run("s3", "bucket", "add", bucketName, "--owner", appKey.name)
	if ok {
		c.ready.Store(true)
	}
	return ok
}

func (c *s3Clients) addKey(key credentials, flags ...string) bool {
	file := c.w.writeSecret(key.name, key.secret)
	return c.w.operator.run(append([]string{"s3", "key", "add", key.name, "--access-key", key.accessKey, "--secret-file", file}, flags...)...)
}

func (c *s3Clients) act(r *rand.Rand, gateway string) {
	f, key := c.model.toWrite(r), r.IntN(folderKeys)
	switch n := r.IntN(100); {
	case n < 22:
		c.put(gateway, f, drawCondition(r, f, key), s3Request{body: drawBody(r)})
	case n < 24:
		c.put(gateway, f, access{key: key}, s3Request{body: largeBody(r), pause: time.Duration(1+r.IntN(3000)) * time.Millisecond})
	case n < 27:
		c.putInVain(r, gateway, f.path(key))
	case n < 32:
		c.race(r, f, key)
	case n < 42:
		c.delete(gateway, f, access{key: key, ifMatch: oneOf(r, "", f.guess(key))})
	case n < 48:
		c.copy(gateway, f, (key+1)%folderKeys, drawCondition(r, f, key))
	case n < 54:
		c.uploadParts(gateway, f, drawCondition(r, f, key), oneOf(r, completed, completed, completed, aborted, leftOpen), drawBody(r))
	case n < 82:
		c.get(gateway, c.model.toRead(r), key, drawRange(r))
	default:
		c.list(gateway, c.model.toRead(r), oneOf(r, "", "&list-type=2", "&list-type=2&delimiter=/"))
	}
}

func drawBody(r *rand.Rand) []byte {
	if r.IntN(25) == 0 {
		return largeBody(r)
	}
	return randomData(r, 16+r.IntN(oneOf(r, 200, 4000)))
}

// largeBody returns the bytes of two blobs.
func largeBody(r *rand.Rand) []byte { return randomData(r, chunkSize+16+r.IntN(4000)) }

// drawCondition returns a write that in half of the cases depends on what was last seen.
func drawCondition(r *rand.Rand, f *folder, key int) access {
	if r.IntN(2) == 0 {
		return access{key: key}
	}
	return ifUnchanged(f, key)
}

func ifUnchanged(f *folder, key int) access {
	seen := f.guess(key)
	return access{key: key, ifMatch: seen, ifAbsent: seen == ""}
}

// A byteRange begins at a share of an object. The zero value is all of it.
type byteRange struct{ percent, length int }

func drawRange(r *rand.Rand) byteRange {
	return oneOf(r, byteRange{}, byteRange{r.IntN(100), 1 + r.IntN(oneOf(r, 100, 10_000))})
}

// send sends a request. It holds the response against the promise of availability, unless it is a
// success or one of the expected refusals.
func (c *s3Clients) send(gateway string, q s3Request, expected ...s3error.Code) s3Response {
	began := time.Now()
	r := c.sender.send(gateway, q)
	c.w.journal.detail("%s %s/%s %v: %s", q.method, q.bucket, q.path, q.header, r)
	if c.w.events != nil {
		c.w.events.record(q, r, began)
	}
	promised := c.w.chapter.promiseSince(began, gateway)
	switch code := r.code(); {
	case r.ok() || slices.Contains(expected, code) || q.breaksOff && errors.Is(r.err, errBrokenOff):
	case code != "" && code.Status() < http.StatusInternalServerError && !c.explainsRefusal(code):
		c.w.fail(checkObjects, "%s %s is refused: %s", q.method, q.path, r)
	case promised == allServed || promised == readsServed && q.method == http.MethodGet:
		c.w.fail(checkServed, "%s %s fails: %s", q.method, q.path, r)
	}
	if promised == allServed && r.took > c.w.chapter.delaySince(began) {
		c.w.fail(checkServed, "%s %s is too slow: %s", q.method, q.path, r)
	}
	if promised == allServed && c.w.chapter.delaySince(began) == faultDelay {
		c.w.checkUndelayed(q, r)
	}
	return r
}

// explainsRefusal reports whether a fault explains why a gateway blames the client.
func (c *s3Clients) explainsRefusal(code s3error.Code) bool {
	switch code {
	case s3error.InvalidAccessKeyID, s3error.NoSuchBucket, s3error.AccessDenied, s3error.NoSuchUpload, s3error.InvalidPart:
		return c.model.isForgetful()
	case s3error.InvalidArgument: // a retention that is over by the store's time
		return c.w.team.doubtsTime()
	case s3error.RequestTimeTooSkewed:
		return c.w.chapter.has(wrongClock) // limit 7
	case s3error.RequestTimeout, s3error.IncompleteBody:
		return c.w.chapter.has(partitioned)
	}
	return false
}

// write sends the request of a write, and records it.
func (c *s3Clients) write(gateway string, f *folder, a access, q s3Request) s3Response {
	a.isWrite, q.header = true, conditionHeaders(a, q.header)
	begun := f.begin(a)
	r := c.send(gateway, q, s3error.PreconditionFailed, s3error.NoSuchKey)
	f.end(begun, resultOf(r), etags{})
	return r
}

func conditionHeaders(a access, header map[string]string) map[string]string {
	if header == nil {
		header = map[string]string{}
	}
	if a.ifMatch != "" {
		header["If-Match"] = strconv.Quote(a.ifMatch)
	}
	if a.ifAbsent {
		header["If-None-Match"] = "*"
	}
	return header
}

func resultOf(r s3Response) result {
	switch {
	case r.ok():
		return succeeded
	case r.code() == s3error.PreconditionFailed:
		return condFailed
	case r.code() == s3error.NoSuchKey:
		return keyMissing
	}
	return r.failure()
}

// put stores the body of q.
func (c *s3Clients) put(gateway string, f *folder, a access, q s3Request) bool {
	a.etag, q.method, q.path = c.model.remember(etagOf(q.body), q.body), http.MethodPut, f.path(a.key)
	began := time.Now()
	r := c.write(gateway, f, a, q)
	if r.ok() {
		c.w.checkUpload(gateway, began, q.body, true)
	}
	if r.ok() && r.etag() != a.etag {
		c.w.fail(checkObjects, "%s was stored with the ETag %s instead of %s", q.path, r.etag(), a.etag)
	}
	return r.ok()
}

// putInVain sends a body that breaks off, or has a wrong digest. No history knows it, so it must never show.
func (c *s3Clients) putInVain(r *rand.Rand, gateway, path string) {
	q := s3Request{method: http.MethodPut, path: path, body: oneOf(r, drawBody, largeBody)(r), breaksOff: true, pause: 20 * time.Millisecond}
	if r.IntN(3) == 0 {
		q.breaksOff, q.header = false, map[string]string{"Content-MD5": base64.StdEncoding.EncodeToString(make([]byte, md5.Size))}
	}
	if response := c.send(gateway, q, s3error.BadDigest); response.ok() {
		c.w.fail(checkObjects, "a body that is not whole was stored as %s: %s", path, response)
	}
}

// race sends writes with one condition through three gateways at once.
func (c *s3Clients) race(r *rand.Rand, f *folder, key int) {
	a, gateways, first := ifUnchanged(f, key), c.w.addresses.Load().gateways, r.IntN(100)
	for i := range 3 {
		q := s3Request{body: randomData(r, 16)}
		c.w.clients.running.Go(func() { c.put(choose(first+i, gateways...), f, a, q) })
	}
}

// crowd starts requests at all gateways, and returns while they are under way. So the next fault hits each at
// another point.
func (c *s3Clients) crowd() {
	const writeTime = 4 * time.Millisecond
	if !c.ready.Load() {
		return
	}
	for i := range 6 {
		r, gateway := c.newRandom(), choose(i, c.w.addresses.Load().gateways...)
		c.w.clients.running.Go(func() {
			time.Sleep(time.Duration(r.Int64N(int64(writeTime))))
			f, key := c.model.toWrite(r), r.IntN(folderKeys)
			c.put(gateway, f, drawCondition(r, f, key), s3Request{body: randomData(r, 16)})
			c.list(gateway, f, "")
		})
	}
	c.w.team.crowd(writeTime)
	if c.w.shape.large {
		c.uploadLongBlobs(writeTime)
	}
	time.Sleep(writeTime)
}

// uploadLongBlobs starts uploads of a long blob and a half. They begin together at one gateway, so their second blobs share its lanes.
func (c *s3Clients) uploadLongBlobs(within time.Duration) {
	gateway := oneOf(c.random, c.w.addresses.Load().gateways...)
	delay := time.Duration(c.random.Int64N(int64(within)))
	for range 5 {
		r := c.newRandom()
		c.w.clients.running.Go(func() {
			time.Sleep(delay)
			body := randomData(r, c.model.blobSize*3/2+r.IntN(4000))
			c.put(gateway, c.model.toWrite(r), access{key: r.IntN(folderKeys)}, s3Request{body: body})
		})
	}
}

func (c *s3Clients) delete(gateway string, f *folder, a access) bool {
	r := c.write(gateway, f, a, s3Request{method: http.MethodDelete, path: f.path(a.key)})
	return r.ok() || r.code() == s3error.NoSuchKey
}

// copy copies what a key was last seen to have. That is a read of the source, and then a write.
func (c *s3Clients) copy(gateway string, f *folder, from int, to access) {
	const sourceCondition = "x-amz-copy-source-if-match"
	source := f.guess(from)
	data := c.model.body(source)
	if source == "" || len(data) > 2*chunkSize {
		return
	}
	to.isWrite, to.etag = true, c.model.remember(etagOf(data), data)
	to.ifMatch = "" // NoSuchKey would not say which key is missing
	read, write := f.begin(access{key: from, ifMatch: source}), f.begin(to)
	r := c.send(gateway, s3Request{method: http.MethodPut, path: f.path(to.key), header: conditionHeaders(to, map[string]string{
		"x-amz-copy-source": bucketName + "/" + f.path(from), sourceCondition: source,
	})}, s3error.PreconditionFailed, s3error.NoSuchKey)
	var seen etags
	seen[from] = source
	switch result := resultOf(r); {
	case result == keyMissing, result == condFailed && strings.Contains(strings.ToLower(r.refusal.Message), sourceCondition):
		f.end(read, result, etags{})
		f.end(write, hadNoEffect, etags{})
	case result == succeeded, result == condFailed:
		f.end(read, succeeded, seen)
		fallthrough
	default:
		f.end(write, result, etags{})
	}
}

// An uploadEnd is what becomes of a multipart upload.
type uploadEnd int

const (
	completed uploadEnd = iota
	aborted
	leftOpen
)

func (c *s3Clients) uploadParts(gateway string, f *folder, a access, end uploadEnd, parts ...[]byte) {
	var created struct{ UploadId string }
	if r := c.send(gateway, s3Request{method: http.MethodPost, path: f.path(a.key) + "?uploads"}); !r.ok() || xml.Unmarshal(r.body, &created) != nil {
		return
	}
	path, document := f.path(a.key)+"?uploadId="+created.UploadId, "<CompleteMultipartUpload>"
	for i, part := range parts {
		if !c.send(gateway, s3Request{method: http.MethodPut, path: fmt.Sprint(path, "&partNumber=", i+1), body: part}).ok() {
			return
		}
		document += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etagOf(part))
	}
	complete := s3Request{method: http.MethodPost, path: path, body: []byte(document + "</CompleteMultipartUpload>")}
	switch {
	case end == completed:
		a.etag = c.model.remember(etagOfParts(parts), slices.Concat(parts...))
		c.write(gateway, f, a, complete)
	case end == aborted && c.send(gateway, s3Request{method: http.MethodDelete, path: path}).ok() && !c.model.isForgetful():
		if r := c.send(gateway, complete, s3error.NoSuchUpload); r.ok() {
			c.w.fail(checkObjects, "the aborted upload %s was completed: %s", path, r)
		}
	}
}

// get reads an object, and checks all bytes that arrive. It returns what the key has, if the response is whole.
func (c *s3Clients) get(gateway string, f *folder, key int, part byteRange) (etag string, r s3Response) {
	q := s3Request{method: http.MethodGet, path: f.path(key)}
	first := part.percent * len(c.model.body(f.guess(key))) / 100
	if part.length > 0 {
		q.header = map[string]string{"Range": fmt.Sprintf("bytes=%d-%d", first, first+part.length-1)}
	}
	a, seen := f.begin(access{key: key}), etags{}
	r = c.send(gateway, q, s3error.NoSuchKey, s3error.InvalidRange)
	switch {
	case r.status/100 == 2:
		seen[key] = r.etag()
		c.checkSent(f, key, r.etag(), r)
		want := c.model.body(r.etag())
		if part.length > 0 {
			want = want[min(first, len(want)):min(first+part.length, len(want))]
		}
		if !bytes.HasPrefix(want, r.body) || r.err == nil && len(r.body) != len(want) {
			c.w.fail(checkObjects, "%s %v has %d bytes that are not those of its ETag %s: %s", q.path, q.header, len(r.body), r.etag(), r)
		}
	case r.code() != s3error.NoSuchKey:
		return "", r
	}
	f.end(a, succeeded, seen)
	return seen[key], r
}

// checkSent holds whatever the faults were.
func (c *s3Clients) checkSent(f *folder, key int, etag string, r s3Response) {
	if f.firstSent(key, etag).IsZero() {
		c.w.fail(checkObjects, "%s has the ETag %s, which was never stored there: %s", f.path(key), etag, r)
	}
}

// listing is the document of a listing of objects or uploads.
type listing struct {
	IsTruncated bool
	Contents    []struct {
		Key, ETag string
		Size      int
	}
	Upload []struct{ Key, UploadId string }
}

func (c *s3Clients) list(gateway string, f *folder, query string) (seen etags, r s3Response) {
	a := f.begin(access{isList: true})
	r = c.send(gateway, s3Request{method: http.MethodGet, path: "?prefix=" + f.prefix + query})
	if !r.ok() {
		return seen, r
	}
	var l listing
	c.w.must(xml.Unmarshal(r.body, &l))
	for _, o := range l.Contents {
		key, err := strconv.Atoi(strings.TrimPrefix(o.Key, f.prefix))
		etag := strings.Trim(o.ETag, `"`)
		if err != nil || key >= folderKeys || strings.Join(seen[key:], "") != "" || o.Size != len(c.model.body(etag)) || l.IsTruncated {
			c.w.fail(checkObjects, "the listing of %s has a wrong key, order or size: %s\n%s", f.prefix, r, r.body)
		}
		seen[key] = etag
		c.checkSent(f, key, etag, r)
	}
	f.end(a, succeeded, seen)
	return seen, r
}
