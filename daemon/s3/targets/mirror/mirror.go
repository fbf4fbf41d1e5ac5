package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume"
)

// Mirror is the feed.Sender, the feed.Comparer and the Remote of one mirror. Safe for concurrent use.
type Mirror struct {
	Comparison
	source Source
	client *s3client.Client
	habits habits
	pauses pauses
}

// New returns the mirror of a target, which has its plain secret. It sends nothing yet.
func New(source Source, t metadata.Target) (*Mirror, error) {
	client, err := source.Connect(t)
	m := &Mirror{source: source, client: client}
	m.Comparison = Comparison{Metadata: source.Metadata, Target: t, Remote: m}
	return m, err
}

// Close implements feed.Sender.
func (m *Mirror) Close() { m.client.Close() }

// Send implements feed.Sender. It gives the target the present state of the key, whatever the change was.
func (m *Mirror) Send(ctx context.Context, c metadata.Change) error {
	var cost atomic.Int64
	err := m.send(ctx, c, &cost)
	return m.pauses.after(c.Key, err, cost.Load())
}

// send adds the bytes that it moves to cost.
func (m *Mirror) send(ctx context.Context, c metadata.Change, cost *atomic.Int64) error {
	source, err := m.source.Ask(ctx, m.Target, metadata.Query{GetObject: &metadata.GetObject{Key: c.Key, Blobs: true}})
	switch {
	case err == nil:
		if err := m.update(ctx, source, c.Event, cost); err != nil {
			return m.classify(ctx, err)
		}
		return m.checkListed(ctx, c.Key)
	case s3error.CodeOf(err) != s3error.NoSuchKey:
		return err
	case c.Event == metadata.Unwanted, m.Target.Deletes && c.Event != metadata.Requeued:
		return m.remove(ctx, c.Key)
	}
	return nil
}

// update sends what the target lacks of an object. So a repeat is cheap, and adds no version there.
func (m *Mirror) update(ctx context.Context, source metadata.Answer, event metadata.Event, cost *atomic.Int64) error {
	o := source.Object
	if o.NeedsCustomerKey() {
		return errCustomerKey
	}
	if err := m.checkKey(ctx, o.Key); err != nil {
		return err
	}
	verdict, has, err := m.compareHead(ctx, o, mayReplace(event))
	if _, refused := errors.AsType[*s3client.Refusal](err); err != nil && !refused { // HEAD gives no reason, but the upload will
		return err
	}
	if err == nil && !verdict.IsLacking() {
		return m.updateTags(ctx, o, has)
	}
	return m.store(ctx, source, cost)
}

// mayReplace reports whether the key may have another object after the event.
func mayReplace(e metadata.Event) bool {
	return e != metadata.Requeued && e != metadata.TagsPut && e != metadata.TagsDeleted && e != metadata.LockChanged
}

func (m *Mirror) updateTags(ctx context.Context, o *metadata.Object, has http.Header) error {
	if verdict, err := m.compareTags(ctx, o, has); err != nil || verdict != OtherMeta {
		return err
	}
	r := s3client.Request{Method: http.MethodDelete, Key: o.Key, Query: url.Values{"tagging": {""}}}
	if len(o.Meta.Tags) > 0 {
		r = withDocument(r, http.MethodPut, s3request.TagsDocument(o.Meta.Tags))
	}
	return m.write(ctx, r)
}

func (m *Mirror) remove(ctx context.Context, key string) error {
	err := m.checkKey(ctx, key)
	if err == nil {
		err = m.write(ctx, s3client.Request{Method: http.MethodDelete, Key: key})
	}
	if err == errOtherKey || s3client.HasCode(err, "NoSuchKey") {
		return nil
	}
	err = m.classify(ctx, err)
	if feed.IsRejection(err) { // a key that the server cannot hold needs no deletion
		if verdict, _, _ := m.compareHead(ctx, &metadata.Object{Key: key}, false); verdict == Missing {
			return nil
		}
	}
	return err
}

var errCustomerKey = feed.Reject(errors.New("it is encrypted with a key of its client (SSE-C), so no mirror can get it; a replica or a backup can"))

var errOtherKey = feed.Reject(errors.New("the server would store it under another key, without the slash at its start"))

// checkKey refuses a key that would overwrite or delete another. MinIO and Garage take /a for a, and only the
// answer that begins an upload tells.
func (m *Mirror) checkKey(ctx context.Context, key string) error {
	if !strings.HasPrefix(key, "/") {
		return nil
	}
	return m.tryUpload(ctx, key, nil)
}

// write sends a request that changes an object, and whose answer has no body.
func (m *Mirror) write(ctx context.Context, r s3client.Request) error {
	resp, err := m.client.Send(ctx, r)
	if err != nil {
		return WithOutcome(err)
	}
	defer resp.Body.Close()
	if n, _ := resp.Body.Read(make([]byte, 1)); n > 0 { // the page of a proxy
		return s3client.ErrNotS3
	}
	return nil
}

// WithOutcome marks the error of a write that the server may still carry out.
func WithOutcome(err error) error {
	refusal, refused := errors.AsType[*s3client.Refusal](err)
	op, _ := errors.AsType[*net.OpError](err)
	isFinal := refused && (refusal.Code != "" || refusal.Status < http.StatusInternalServerError) // a proxy's 504 is not
	if err == nil || isFinal || op != nil && op.Op == "dial" || feed.IsRejection(err) {
		return err
	}
	return fmt.Errorf("%w: %w", volume.ErrOutcomeUnknown, err)
}

// classify marks a refusal that concerns only its key. Servers share no codes for that. So a refusal counts as one
// if it does not ask for a pause, and the server still lists the bucket.
func (m *Mirror) classify(ctx context.Context, err error) error {
	refusal, refused := errors.AsType[*s3client.Refusal](err)
	if refused && refusal.Status <= http.StatusNotImplemented && refusal.Status != http.StatusTooManyRequests && m.checkBucket(ctx) == nil {
		return feed.Reject(err)
	}
	return m.client.Explain(err)
}

// checkBucket lists the bucket. Unlike a HEAD, that gets the reason for a refusal, and teaches the client the region.
func (m *Mirror) checkBucket(ctx context.Context) error {
	_, err := m.client.List(ctx, url.Values{"max-keys": {"1"}, "encoding-type": {"url"}}, "")
	return m.client.Explain(err)
}

// sourceHeader names the store and the bucket of the source, in the test of a mirror.
const sourceHeader = "Weedd-Mirror-Of"

// sourceName returns the value of sourceHeader for a bucket.
func sourceName(ctx context.Context, store metadata.Store, bucket string) (string, error) {
	answer, err := store.Ask(ctx, metadata.Query{Caller: admin, Summary: new(struct{})})
	if err != nil {
		return "", err
	}
	return answer.Summary.Store + "/" + bucket, nil
}

// Test implements feed.Sender. It leaves nothing in the bucket.
func (m *Mirror) Test(ctx context.Context) error {
	source, err := sourceName(ctx, m.Metadata, m.Target.Bucket.Name)
	if err != nil {
		return err
	}
	if err := m.checkBucket(ctx); err != nil {
		return err
	}
	return m.client.Explain(m.tryUpload(ctx, "weedd-test", http.Header{sourceHeader: {source}}))
}

// RefuseLoop refuses the test of a mirror into the bucket of r, if changes could come back from there. They
// would overwrite newer ones. Any address may lead to this cluster, so only it can tell.
func RefuseLoop(r *s3request.Request, store metadata.Store) error {
	source := r.Header(sourceHeader)
	if source == "" {
		return nil
	}
	mayWrite := &metadata.Precheck{Action: policy.PutObject, Key: r.Key}
	if _, err := store.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: mayWrite}); err != nil {
		return err
	}
	here, nameErr := sourceName(r.Context(), store, r.Bucket)
	targets, listErr := metadata.ListTargets(r.Context(), store)
	if err := cmp.Or(nameErr, listErr); err != nil {
		return err
	}
	if source == here {
		return s3error.New(s3error.InvalidRequest, "A bucket cannot be its own mirror.")
	}
	for _, t := range targets {
		if t.Kind.IsCopy() && t.Bucket.Name == r.Bucket && !t.Feed.BucketGone {
			return s3error.New(s3error.InvalidRequest, "This bucket feeds the %s %s, so a mirror into it could form a loop. Remove that target first.", t.Kind, t.Name)
		}
	}
	return nil
}
