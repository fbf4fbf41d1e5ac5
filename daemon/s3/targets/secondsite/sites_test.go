package secondsite_test

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/s3/api"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/targets/mirror"
	"weedd/daemon/s3/targets/secondsite"
)

var (
	admin  = metadata.Caller{Admin: true}
	photos = metadata.BucketRef{Name: "photos"}
)

// site is a store in memory with the bucket "photos".
type site struct {
	t        *testing.T
	metadata *metatest.Store
	blobs    *blobstest.Store
}

func newSite(t *testing.T) site {
	s := site{t, metatest.New(), &blobstest.Store{}}
	s.do(metadata.Command{CreateBucket: &metadata.CreateBucket{}})
	t.Cleanup(func() { s.check(metadata.Verify(s.metadata.Snapshot())) })
	return s
}

func (s site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s site) do(c metadata.Command) metadata.Result {
	s.t.Helper()
	c.Caller, c.Bucket = admin, photos
	result, err := s.metadata.Do(s.t.Context(), c)
	s.check(err)
	return result
}

func (s site) ask(q metadata.Query) metadata.Answer {
	s.t.Helper()
	q.Caller, q.Bucket = admin, photos
	answer, err := s.metadata.Ask(s.t.Context(), q)
	s.check(err)
	return answer
}

func (s site) update(u metadata.UpdateBucket) { s.do(metadata.Command{UpdateBucket: &u}) }

func (s site) content(text string) metadata.Content {
	stored, err := s.blobs.Write(s.t.Context(), blobs.Origin{}, strings.NewReader(text), int64(len(text)))
	s.check(err)
	crc := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(text)))
	return metadata.Content{Blobs: stored, MD5: md5.Sum([]byte(text)), Checksum: metadata.Checksum{Algorithm: "CRC32", Sum: crc}}
}

func (s site) put(key, text string) metadata.VersionID {
	return s.do(metadata.Command{PutObject: &metadata.PutObject{Key: key, Content: s.content(text)}}).Object.Version
}

// putInParts stores two parts, with a gap between their numbers.
func (s site) putInParts(key string) {
	create := &metadata.CreateUpload{Key: key, Checksum: metadata.Checksum{Algorithm: "CRC32", Composite: true}}
	complete := &metadata.CompleteUpload{Upload: metadata.UploadRef{Key: key, ID: s.do(metadata.Command{CreateUpload: create}).UploadID}}
	for i, text := range []string{strings.Repeat("p", metadata.MinPartSize), "the end"} {
		content, number := s.content(text), 2+5*i
		s.do(metadata.Command{PutPart: &metadata.PutPart{Upload: complete.Upload, Number: number, Content: content}})
		complete.Parts = append(complete.Parts, metadata.ChosenPart{Number: number, ETag: hex.EncodeToString(content.MD5[:]), Checksum: content.Checksum})
	}
	s.do(metadata.Command{CompleteUpload: complete})
}

// delete removes a version, or for "" adds a marker.
func (s site) delete(key string, id metadata.VersionID) metadata.VersionID {
	return s.do(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: key, Version: id}}}}).Deleted[0].Version
}

func (s site) latest(key string) metadata.Object {
	return s.ask(metadata.Query{FindVersions: &[]metadata.VersionRef{{Key: key}}}).Objects[0]
}

// version is all that must be equal at both sites.
type version struct {
	metadata.Object
	md5 [md5.Size]byte // of the stored bytes
}

func (s site) versions() (all []version) {
	s.check(metadata.Export(s.metadata.Snapshot(), func(item metadata.Item) error {
		if item.Object == nil {
			return nil
		}
		var stored bytes.Buffer
		for i := range item.Object.Parts {
			part := &item.Object.Parts[i]
			part.Content, part.Modified = 0, time.Time{}
			s.check(s.blobs.Read(s.t.Context(), &stored, item.Blobs[i], 0, part.Size))
		}
		item.Object.Replaced = time.Time{}
		all = append(all, version{*item.Object, md5.Sum(stored.Bytes())})
		return nil
	}))
	return all
}

// pair is a source and its replica.
type pair struct {
	source, replica site
	target          metadata.Target
	sender          *secondsite.Sender
	isOld           atomic.Bool // the replica proves nothing, like 0.4.0

	mu       sync.Mutex
	requests int
	received int
	// meddle sees the body of each request, and may change it. The request is refused if it returns false.
	meddle func(body []byte) bool
}

// newPair calls before while the source has neither versioning nor a target.
func newPair(t *testing.T, before ...func(site)) *pair {
	p := &pair{source: newSite(t), replica: newSite(t)}
	for _, f := range before {
		f(p.source)
	}
	key, _ := p.replica.metadata.AddKey("source")
	p.source.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
	p.replica.update(metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Replica: &metadata.ReplicaRole{Key: "source"}})

	o := api.Options{Metadata: p.replica.metadata, Blobs: p.replica.blobs, Log: slog.New(slog.DiscardHandler)}
	gateways := map[bool]*api.Gateway{true: api.New(o)}
	o.Site = p.replica
	gateways[false] = api.New(o)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.admit(r) {
			gateways[p.isOld.Load()].ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	t.Cleanup(server.Close)
	p.source.do(metadata.Command{PutTarget: &metadata.PutTarget{Target: metadata.Target{
		Name: "paris", Kind: metadata.Replica, URL: server.URL, Bucket: photos, RemoteBucket: photos.Name, AccessKey: key.AccessKey, Secret: key.Secret,
	}}})
	p.target = *p.source.ask(metadata.Query{TargetSecret: &metadata.TargetRef{Name: "paris"}}).Target
	p.sender = p.connect(p.target)
	return p
}

func (p *pair) connect(t metadata.Target) *secondsite.Sender {
	sender, err := secondsite.NewSender(mirror.Source{Metadata: p.source.metadata, Blobs: p.source.blobs, Dial: new(net.Dialer).DialContext}, t)
	p.source.check(err)
	p.source.t.Cleanup(sender.Close)
	return sender
}

func (p *pair) admit(r *http.Request) bool {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.mu.Lock()
	p.requests++
	p.received += len(body)
	meddle := p.meddle
	p.mu.Unlock()
	return meddle == nil || meddle(body)
}

// watch sets meddle, and returns how many requests and bytes have arrived since it was last called.
func (p *pair) watch(meddle func([]byte) bool) (requests, received int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests, received = p.requests, p.received
	p.requests, p.received, p.meddle = 0, 0, meddle
	return requests, received
}

// deliver sends the backlog, up to the first change that fails.
func (p *pair) deliver() error {
	for _, c := range p.source.ask(metadata.Query{Changes: &metadata.ChangePage{Target: p.target.Ref()}}).Changes {
		if err := p.sender.Send(p.source.t.Context(), c); err != nil {
			return err
		}
		p.source.do(metadata.Command{Delivered: &metadata.Delivered{Target: p.target.Ref(), Changes: []metadata.Sequencer{c.Sequencer}}})
	}
	return nil
}

func (p *pair) mustDeliver() {
	p.source.t.Helper()
	p.source.check(p.deliver())
}

// compare runs a comparison, and returns how many changes it has queued.
func (p *pair) compare() int64 {
	p.source.check(p.sender.Compare(p.source.t.Context(), p.target))
	return p.source.ask(metadata.Query{Targets: new(struct{})}).Targets[0].Feed.Compared.Lacking
}

func (p *pair) promote() {
	now := p.replica.ask(metadata.Query{Summary: new(struct{})}).Summary.Now
	p.replica.update(metadata.UpdateBucket{Replica: &metadata.ReplicaRole{Key: "source", Promoted: now}})
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %+v\nwant %+v", got, want)
	}
}
