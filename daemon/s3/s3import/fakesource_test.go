package s3import

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"html"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// sourceVersion is a version or a delete marker in a fakeSource.
type sourceVersion struct {
	calledLatest bool // by listings, even if it is not

	id       string
	marker   bool
	modified time.Time
	body     []byte
	parts    []int // sizes; nil if it was stored whole
	etag     string
	color    string // its metadata
	tag      string
	lock     metadata.Lock

	kms         bool
	class       string
	listedSize  int64  // in place of the true one
	refusal     string // the code with which reads fail
	customerKey *customerkey.Key
	crc         string // in place of the true one, also for its parts
	more        http.Header
}

// habits are the ways in which servers differ.
type habits struct {
	pageSize     int
	describes    bool // as MinIO: the listing has metadata, and a page restarts its key if the marked version is gone
	likeSeaweed  bool // folders come before their siblings, markers are NoSuchKey, and only GET heeds a part's number
	noPartSizes  bool
	likeRclone   bool // it sends the object for any query that it does not know
	likeGarage   bool // it has no tags, and no listing of versions
	timesInSteps time.Duration
	plainMarker  bool // it encodes keys, but not the marker of the next page
	latency      time.Duration
}

// fakeSource is one bucket of an S3.
type fakeSource struct {
	t *testing.T
	habits

	mu         sync.Mutex
	versioning metadata.Versioning
	keys       map[string][]*sourceVersion // the newest first
	bodies     map[string][]byte           // of all versions that it ever had, by ETag
	now        time.Time
	serial     int
	requests   []string

	// These may be nil, and are called with mu held.
	before func(*http.Request)
	spoil  func(*http.Request, *httptest.ResponseRecorder)
	hides  func(key string, v *sourceVersion) bool           // from listings
	garble func(query url.Values, entries []string) []string // a page

	server  s3client.Options
	created time.Time
	usage   string // makes it a MinIO, which answers so when it is asked for its counts
}

func newFakeSource(t *testing.T, h habits, versioning metadata.Versioning) *fakeSource {
	h.pageSize = cmp.Or(h.pageSize, 1000)
	return &fakeSource{
		t: t, habits: h, versioning: versioning, keys: map[string][]*sourceVersion{}, bodies: map[string][]byte{},
		now: time.Date(1999, 5, 1, 0, 0, 0, 0, time.UTC),
	}
}

// put adds a version, and fills in its id, time and ETag.
func (f *fakeSource) put(key string, v sourceVersion) *sourceVersion {
	f.serial++
	v.id, v.modified = fmt.Sprintf("v+%d/=", f.serial), cmp.Or(v.modified, f.now).Truncate(f.timesInSteps)
	if f.versioning != metadata.VersioningEnabled {
		v.id = "null"
		f.remove(key, v.id)
	}
	sum, suffix := md5.Sum(v.body), ""
	if v.parts != nil {
		var sums []byte
		for i := range v.parts {
			part := md5.Sum(v.part(i))
			sums = append(sums, part[:]...)
		}
		sum, suffix = md5.Sum(sums), fmt.Sprint("-", len(v.parts))
	}
	if v.kms {
		sum = md5.Sum(fmt.Append(nil, "salt", f.serial))
	}
	if !v.marker {
		v.etag = cmp.Or(v.etag, fmt.Sprintf("%x%s", sum, suffix))
		f.bodies[v.etag] = v.body
	}
	if !v.marker || f.versioning != metadata.Unversioned {
		f.keys[key] = slices.Insert(f.keys[key], 0, &v)
	}
	return &v
}

func (f *fakeSource) remove(key, id string) {
	f.keys[key] = slices.DeleteFunc(f.keys[key], func(v *sourceVersion) bool { return v.id == id })
}

func (f *fakeSource) version(key, id string) *sourceVersion {
	for _, v := range f.keys[key] {
		if id == "" || v.id == id {
			return v
		}
	}
	return nil
}

func (v *sourceVersion) start(part int) (start int) {
	for _, size := range v.parts[:part] {
		start += size
	}
	return start
}

func (v *sourceVersion) part(i int) []byte { return v.body[v.start(i):v.start(i+1)] }

// open serves f in memory.
func (f *fakeSource) open() *Source {
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: f}
	go server.Serve(l)
	f.server = s3client.Options{Endpoint: "http://source", Dial: l.dial}
	source, err := OpenSource(s3client.Options{Endpoint: "http://source", Bucket: "photos", Dial: l.dial})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { source.Close(); server.Close() })
	return source
}

func (f *fakeSource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(f.latency)
	answer := f.answer(r)
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	w.Write(answer.Body.Bytes())
}

func (f *fakeSource) answer(r *http.Request) *httptest.ResponseRecorder {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		f.t.Errorf("the source got %s %s", r.Method, r.URL)
	}
	f.requests = append(f.requests, r.Method+" "+r.URL.String()+" "+r.Header.Get("Range"))
	if f.before != nil {
		f.before(r)
	}
	w := httptest.NewRecorder()
	switch query := r.URL.Query(); {
	case r.URL.Path == "/":
		fmt.Fprintf(w, "<ListAllMyBucketsResult><Owner><DisplayName>%s</DisplayName></Owner>", map[bool]string{true: "minio"}[f.usage != ""])
		fmt.Fprintf(w, "<Buckets><Bucket><Name>photos</Name><CreationDate>%s</CreationDate></Bucket></Buckets></ListAllMyBucketsResult>", f.created.Format(time.RFC3339Nano))
	case r.URL.Path == "/minio/admin/v3/datausageinfo":
		fmt.Fprint(w, f.usage)
	case query.Has("versioning") && f.versioning != metadata.Unversioned:
		fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", f.versioning)
	case query.Has("versions"), query.Has("list-type"):
		f.list(w, query)
	case isListing(r): // a setting that it lacks
	default:
		f.read(w, r)
	}
	if f.spoil != nil {
		f.spoil(r, w)
	}
	return w
}

func isListing(r *http.Request) bool { return r.URL.Path == "/photos/" }

// refuse replaces an answer by a refusal.
func refuse(w *httptest.ResponseRecorder, status int, code, message string) {
	*w = *httptest.NewRecorder()
	w.Code = status
	fmt.Fprintf(w.Body, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func (f *fakeSource) read(w *httptest.ResponseRecorder, r *http.Request) {
	query := r.URL.Query()
	v := f.version(strings.TrimPrefix(r.URL.Path, "/photos/"), query.Get("versionId"))
	switch {
	case query.Has("tagging") && f.likeGarage:
		refuse(w, 501, "NotImplemented", "")
	case v == nil && query.Has("versionId") && !f.likeSeaweed:
		refuse(w, 404, "NoSuchVersion", "")
	case v == nil, v.marker && f.likeSeaweed:
		refuse(w, 404, "NoSuchKey", "")
	case v.marker && !query.Has("versionId"):
		refuse(w, 404, "NoSuchKey", "")
		w.Header().Set("X-Amz-Delete-Marker", "true")
		w.Header().Set("X-Amz-Version-Id", v.id)
	case v.marker:
		refuse(w, 405, "MethodNotAllowed", "")
	case query.Has("tagging") && !f.likeRclone:
		fmt.Fprint(w, "<Tagging><TagSet>")
		for _, tag := range v.tags() {
			fmt.Fprintf(w, "<Tag><Key>%s</Key><Value>%s</Value></Tag>", tag.Name, tag.Value)
		}
		fmt.Fprint(w, "</TagSet></Tagging>")
	case query.Has("retention"), query.Has("legal-hold"):
		refuse(w, 404, "NoSuchObjectLockConfiguration", "")
	case (v.customerKey == nil) != (r.Header.Get(customerkey.OfObject.Key) == ""):
		refuse(w, 400, "InvalidRequest", "The object was stored using another form of Server Side Encryption.")
	case v.customerKey != nil && v.customerKey.MD5() != r.Header.Get(customerkey.OfObject.MD5) && (len(v.body) > 0 || r.Method == http.MethodHead): // as MinIO
		refuse(w, 403, "AccessDenied", "")
	case v.refusal != "":
		refuse(w, 403, v.refusal, "")
	default:
		f.serveBytes(w, r, v)
	}
}

func (f *fakeSource) serveBytes(w *httptest.ResponseRecorder, r *http.Request, v *sourceVersion) {
	maps.Copy(w.Header(), v.header())
	w.Header().Set("Etag", strconv.Quote(v.etag))
	w.Header().Set("X-Amz-Tagging-Count", strconv.Itoa(len(v.tags())))
	w.Header().Set("X-Amz-Version-Id", v.id)
	body := v.body
	if number, _ := strconv.Atoi(r.URL.Query().Get("partNumber")); number > len(v.parts) {
		refuse(w, 416, "InvalidPartNumber", "")
		return
	} else if number > 0 && !f.noPartSizes && !(f.likeSeaweed && r.Method == http.MethodHead) {
		body = v.part(number - 1)
	}
	if r.Header.Get("X-Amz-Checksum-Mode") == "ENABLED" {
		w.Header().Set("X-Amz-Checksum-Crc32", cmp.Or(v.crc, base64.StdEncoding.EncodeToString(crcOf(body))))
	}
	http.ServeContent(w, r, "", v.modified, bytes.NewReader(body))
	if w.Code == 416 {
		refuse(w, 416, "InvalidRange", "")
	}
}

func crcOf(b []byte) []byte {
	sum := crc32.NewIEEE()
	sum.Write(b)
	return sum.Sum(nil)
}

func (v *sourceVersion) tags() []metadata.Pair {
	if v.tag == "" {
		return nil
	}
	return []metadata.Pair{{Name: "a", Value: v.tag}, {Name: "b", Value: "x y"}}
}

func (v *sourceVersion) header() http.Header {
	header := http.Header{"Content-Type": {"image/png"}, "X-Amz-Meta-Color": {v.color}}
	maps.Copy(header, v.more)
	s3request.SetLock(header, v.lock)
	if v.kms {
		header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
	}
	if v.customerKey != nil {
		header.Set("X-Amz-Server-Side-Encryption-Customer-Algorithm", "AES256")
	}
	return header
}

func (f *fakeSource) compareKeys(a, b string) int {
	if f.likeSeaweed {
		return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
	}
	return cmp.Compare(a, b)
}

func (f *fakeSource) list(w *httptest.ResponseRecorder, query url.Values) {
	withVersions := query.Has("versions")
	if withVersions && f.likeGarage {
		refuse(w, 501, "NotImplemented", "")
		return
	}
	after, _ := strings.CutSuffix(query.Get("key-marker"), "[cache]")
	if token, err := base64.StdEncoding.DecodeString(query.Get("continuation-token")); err == nil && !withVersions {
		after = string(token)
	}
	var entries []string
	var lastKey, lastID string
	truncated := false
	for _, key := range slices.SortedFunc(maps.Keys(f.keys), f.compareKeys) {
		versions := f.keys[key]
		if key == after && withVersions {
			i := slices.Index(versions, f.version(key, query.Get("version-id-marker")))
			if i < 0 && !f.describes {
				refuse(w, 400, "InvalidArgument", "Invalid version id specified")
				return
			}
			versions = versions[i+1:]
		} else if f.compareKeys(key, after) <= 0 || !strings.HasPrefix(key, query.Get("prefix")) {
			continue
		}
		for _, v := range versions {
			if !withVersions && (v.marker || v != versions[0]) || f.hides != nil && f.hides(key, v) {
				continue
			}
			truncated = len(entries) == f.pageSize
			if truncated {
				break
			}
			entries = append(entries, f.entry(key, v, query))
			lastKey, lastID = key, v.id
		}
	}
	if f.garble != nil {
		entries = f.garble(query, entries)
	}
	marker := url.QueryEscape(lastKey + "[cache]")
	if f.plainMarker {
		marker = html.EscapeString(lastKey)
	}
	root, next := "ListBucketResult", "<NextContinuationToken>"+base64.StdEncoding.EncodeToString([]byte(lastKey))+"</NextContinuationToken>"
	if withVersions {
		root = "ListVersionsResult"
		next = fmt.Sprintf("<NextKeyMarker>%s</NextKeyMarker><NextVersionIdMarker>%s</NextVersionIdMarker>", marker, lastID)
	}
	fmt.Fprintf(w, "<%s><Name>photos</Name><IsTruncated>%t</IsTruncated>%s%s<EncodingType>url</EncodingType></%[1]s>", root, truncated, next, strings.Join(entries, ""))
}

func (f *fakeSource) entry(key string, v *sourceVersion, query url.Values) string {
	element := "Contents"
	fields := fmt.Sprintf("<Key>%s</Key><LastModified>%s</LastModified><ETag>%q</ETag><Size>%d</Size><StorageClass>%s</StorageClass>",
		url.QueryEscape(key), v.modified.Format(time.RFC3339Nano), v.etag, cmp.Or(v.listedSize, int64(len(v.body))), cmp.Or(v.class, "STANDARD"))
	if query.Has("versions") {
		element = map[bool]string{false: "Version", true: "DeleteMarker"}[v.marker]
		fields += fmt.Sprintf("<VersionId>%s</VersionId><IsLatest>%t</IsLatest>", v.id, v == f.keys[key][0] || v.calledLatest || f.likeSeaweed && v.id == "null")
	}
	if f.describes && query.Has("metadata") {
		tags := url.Values{}
		for _, tag := range v.tags() {
			tags.Set(tag.Name, tag.Value)
		}
		fields += "<Internal><K>1</K></Internal><UserTags>" + html.EscapeString(tags.Encode()) + "</UserTags><UserMetadata>"
		for name, values := range v.header() {
			fields += fmt.Sprintf("<%s>%s</%[1]s>", strings.ToLower(name), values[0])
		}
		fields += "</UserMetadata>"
	}
	return fmt.Sprintf("<%s>%s</%[1]s>", element, fields)
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { close(l.closed); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
