package s3import

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// LockTopic is that of the notes about object lock.
const LockTopic = "object lock"

const newIDsOfLocked = "Versions get new ids. " +
	"A program that stores them, as backup programs with locks may, will not find its versions by them. " +
	"Try it with weedd, including a restore, before you remove the old server."

// noteHabits notes how the source behaves differently from weedd, apart from the bucket's settings. A source that
// refuses these requests gets no note.
func (s *settings) noteHabits(ctx context.Context, source *Source) {
	if s.Lock != nil {
		s.topic = LockTopic
		s.note(newIDsOfLocked)
	} else if s.Versioning != metadata.Unversioned {
		s.topic = "versioning"
		s.note("Versions get new ids. An application that has stored ids will not find its versions by them.")
	}
	if s.isMinIO {
		s.NamedOriginsOnly = !source.allowsEveryOrigin(ctx)
	} else if len(s.CORS) == 0 && source.allowsEveryOrigin(ctx) {
		s.topic = "CORS"
		s.note("The source allows every origin, and that does not come. " +
			"If web pages use the bucket, give it rules after the import: weedd s3 bucket set BUCKET --cors FILE")
	}
	var open struct{ Upload []struct{} }
	if source.Get(ctx, "", url.Values{"uploads": {""}}, &open) == nil && len(open.Upload) > 0 {
		s.topic = "uploads"
		// MinIO lists those of all buckets.
		s.note("The source has uploads that are not completed, in this bucket or another. These do not come.")
	}
}

// allowsEveryOrigin reports whether the source would let the page of a stranger use the bucket.
func (s *Source) allowsEveryOrigin(ctx context.Context) bool {
	request := s3client.Request{
		Method: http.MethodGet,
		Query:  url.Values{"location": {""}},
		Header: http.Header{"Origin": {"https://origin.invalid"}},
	}
	header, err := fetch(ctx, func() (http.Header, error) {
		header, err := s.client.Do(ctx, request, nil)
		return header, s.outcome(err)
	})
	if err != nil { // a refusal has the headers of CORS too
		header = refusalOf(err).Header
	}
	return header.Get("Access-Control-Allow-Origin") != ""
}

// noteQuota tells the operator if the bucket has a quota at MinIO. It asks MinIO's admin API, since S3 has no quotas.
func (s *settings) noteQuota(ctx context.Context, server s3client.Options) {
	server.Bucket, server.VirtualHost = "minio", false
	api, err := OpenSource(server)
	if err != nil { // the same options have opened the bucket
		return
	}
	defer api.Close()
	s.topic = "quota"
	if size, err := api.quotaOf(ctx, s.Name); err != nil {
		s.note("Quotas do not come, and the source does not show whether there is one.")
	} else if size > 0 {
		s.note("The quota does not come. "+
			"Set it after the import: weedd s3 bucket set %s --quota-bytes %dB", s.Name, size)
	}
}

func (s *Source) quotaOf(ctx context.Context, bucket string) (bytes int64, _ error) {
	var document []byte
	if err := s.Get(ctx, "admin/v3/get-bucket-quota", url.Values{"bucket": {bucket}}, &document); err != nil {
		return 0, err
	}
	var limit struct{ Quota, Size int64 } // older releases have only the first
	err := json.Unmarshal(document, &limit)
	return cmp.Or(limit.Size, limit.Quota), err
}
