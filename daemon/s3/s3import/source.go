package s3import

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// maxSetting bounds a document that is returned as it is.
const maxSetting = 16 << 20

// Source is a bucket of the S3 that is imported, or its server. It can only be read. Safe for concurrent use.
type Source struct {
	client   *s3client.Client
	answered atomic.Bool // the source has answered once, so its address is right, and a later silence is transient
	// hasDamage says that a version has stayed unreadable while the source worked. Then others get little patience.
	hasDamage atomic.Bool
	usual     http.Header // of its answer about the bucket, so none of these belongs to an object

	customerKeys []*customerkey.Key // with which its objects may be encrypted
}

// OpenSource sends no request yet. If o names no bucket, the source is the whole server. The caller must call Close.
func OpenSource(o s3client.Options) (*Source, error) {
	o.ReadOnly = true
	client, err := s3client.New(o)
	if err != nil {
		return nil, err
	}
	return &Source{client: client}, nil
}

// Close closes the connections.
func (s *Source) Close() { s.client.Close() }

// Explain puts an error of the source in the operator's words. It returns any other as it is.
func (s *Source) Explain(err error) error {
	if _, ok := errors.AsType[*sourceError](err); ok {
		return s.client.Explain(err)
	}
	return err
}

// Get reads a document about an object, or about the bucket if key is "". It decodes the answer as XML into document,
// but a *[]byte gets the bytes as they are. It retries after transient failures.
func (s *Source) Get(ctx context.Context, key string, query url.Values, document any) error {
	return Repeat(ctx, func() error {
		err := s.getOnce(ctx, key, query, document)
		if key != "" {
			return s.ofVersion(err)
		}
		return err
	})
}

func (s *Source) getOnce(ctx context.Context, key string, query url.Values, document any) error {
	request := s3client.Request{Method: http.MethodGet, Key: key, Query: query}
	raw, wantsBytes := document.(*[]byte)
	if !wantsBytes {
		_, err := s.client.Do(ctx, request, document)
		return s.outcome(err)
	}
	resp, err := s.client.Send(ctx, request)
	if err == nil {
		defer resp.Body.Close()
		*raw, err = io.ReadAll(io.LimitReader(resp.Body, maxSetting))
	}
	return s.outcome(err)
}

// Send sends a GET or a HEAD, and retries after transient failures. An answer that is no success is an error that wraps
// a *s3client.Refusal. The caller closes the body.
func (s *Source) Send(ctx context.Context, request s3client.Request) (*http.Response, error) {
	return fetch(ctx, func() (*http.Response, error) {
		resp, err := s.client.Send(ctx, request)
		return resp, s.outcome(err)
	})
}

// AskAdmin returns the answer to a GET of MinIO's admin API. A call is a name such as "export-iam".
func AskAdmin(ctx context.Context, server s3client.Options, call string, query url.Values) (answer []byte, _ error) {
	server.Bucket, server.VirtualHost = "minio", false
	api, err := OpenSource(server)
	if err != nil {
		return nil, err
	}
	defer api.Close()
	err = api.Get(ctx, "admin/v3/"+call, query, &answer)
	return answer, err
}

// identify fails if the source's address leads to weedd's own copy of the bucket, which weedd marks with a header. It
// sets s.usual to the bucket's headers, even from a refusal. finished is when weedd's copy was finished, or zero.
func (s *Source) identify(ctx context.Context, finished time.Time) error {
	if _, err := s.document(ctx, "versioning"); err != nil { // the client learns the region only from a GET
		return fmt.Errorf("read its versioning: %w", s.Explain(err))
	}
	resp, err := s.Send(ctx, s3client.Request{Method: http.MethodHead})
	if isTransient(err) {
		return err
	}
	s.usual = refusalOf(err).Header
	if err == nil {
		resp.Body.Close()
		s.usual = resp.Header
	}
	switch {
	case s.usual.Get("X-Weedd-Importing") != "":
		return errors.New("the source's bucket is itself being imported, " +
			"so its address probably leads to this weedd; " +
			"let it lead to the old server until the import is finished")
	case s.usual.Get("X-Weedd-Imported") == finished.UTC().Format(time.RFC3339Nano):
		return errors.New("the source's address now leads to this weedd; give --compare an address of the old server")
	}
	return nil
}

// checkAlive is called after a version could not be read, and returns an error if the whole source is down. If the
// source answers, that version must be damaged, which checkAlive notes in s.hasDamage.
func (s *Source) checkAlive(ctx context.Context) error {
	err := s.Get(ctx, "", url.Values{"list-type": {"2"}, "max-keys": {"1"}}, nil)
	s.hasDamage.Store(err == nil)
	return err
}

// ofVersion returns an error from reading a version, prepared for Repeat. If the source is known to have damaged
// versions, it marks a transient error as likelyDamage, so that Repeat soon gives up.
func (s *Source) ofVersion(err error) error {
	if isTransient(err) && s.hasDamage.Load() {
		return likelyDamage{err}
	}
	return err
}

// versionQuery returns the query that selects a version at the source. pairs are the names and values of further
// parameters.
func versionQuery(o *metadata.Object, pairs ...string) url.Values {
	query := url.Values{}
	if o.SourceID != "" {
		query.Set("versionId", o.SourceID)
	}
	for i := 0; i < len(pairs); i += 2 {
		query.Set(pairs[i], pairs[i+1])
	}
	return query
}

// sourceError is an error of the source, and not of the store.
type sourceError struct {
	error
	isTransient bool
}

func (e *sourceError) Unwrap() error { return e.error }

var errChanged = &sourceError{error: errors.New("the source now has another object than it has listed")}

// outcome wraps the error of a request in a *sourceError, which says whether a retry may help. After a success it notes
// that the source has answered, and returns nil.
func (s *Source) outcome(err error) error {
	if err == nil {
		s.answered.Store(true)
		return nil
	}
	if refusal, ok := errors.AsType[*s3client.Refusal](err); ok {
		return &sourceError{error: err, isTransient: refusal.MayPass()}
	}
	// There was no proper answer. A retry may help only if the address is known to lead to an S3.
	isRightAddress := s.answered.Load() && !errors.Is(err, s3client.ErrNotS3)
	return &sourceError{error: err, isTransient: isRightAddress}
}

// refusalOf returns the source's refusal, or an empty one for any other error.
func refusalOf(err error) *s3client.Refusal {
	if refusal, ok := errors.AsType[*s3client.Refusal](err); ok {
		return refusal
	}
	return &s3client.Refusal{}
}

// isMissing reports whether the source itself, and no proxy, says that it lacks a version.
func isMissing(err error) bool {
	return s3client.HasCode(err, "NoSuchKey") || s3client.HasCode(err, "NoSuchVersion")
}

// isMarker reports whether the source has refused to read a version because that is a delete marker.
func isMarker(err error) bool {
	refusal := refusalOf(err)
	return refusal.Header.Get("X-Amz-Delete-Marker") == "true" || refusal.Code == "MethodNotAllowed"
}

// kind returns the finding for a version that could not be read. It returns "" if the error concerns all versions.
func (e *sourceError) kind() Kind {
	refusal := refusalOf(e)
	switch refusal.Code {
	case "NoSuchBucket", "InvalidAccessKeyId", "ExpiredToken":
		return ""
	case "InvalidObjectState":
		return Archived
	case "InvalidRange", "InvalidPartNumber": // it was replaced by a shorter one
		return Changed
	}
	switch {
	case e == errChanged, isMissing(e), isMarker(e):
		return Changed
	case e == errNoCustomerKey, e == errWrongCustomerKey, asksForKey(http.MethodGet, e):
		return CustomerKey
	}
	return Failed
}
