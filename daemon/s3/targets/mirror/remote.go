package mirror

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
)

// parallelChecks is how many objects a comparison asks the target for at a time.
const parallelChecks = 32

// clockSlack is how far the server's time of a copy may lie before the object's own.
const clockSlack = time.Minute

// etagHeader keeps the source's ETag at a server whose own are no MD5s, as with Amazon's KMS.
const etagHeader = "X-Amz-Meta-Weedd-Etag"

// headerOf returns the headers that upload an object.
func headerOf(o *metadata.Object, withETag bool) http.Header {
	served, header, tags := http.Header{}, http.Header{}, url.Values{}
	objects.SetMetaHeaders(served, o.Meta)
	for name, values := range served {
		header.Set(name, values[0])
	}
	header.Del(etagHeader)
	if withETag {
		header.Set(etagHeader, o.ETag)
	}
	for _, tag := range o.Meta.Tags {
		tags.Set(tag.Name, tag.Value)
	}
	if len(tags) > 0 {
		header.Set(taggingHeader, strings.ReplaceAll(tags.Encode(), "+", "%20"))
	}
	return header
}

// metaOf returns those headers that describe an object, without what servers spell in their own ways.
func metaOf(header http.Header) map[string]string {
	meta := map[string]string{}
	for name, values := range header {
		if objects.IsMetaHeader(name) && name != etagHeader {
			meta[name], _ = new(mime.WordDecoder).DecodeHeader(values[0])
		}
	}
	if expires, err := http.ParseTime(meta["Expires"]); err == nil {
		meta["Expires"] = expires.String()
	} else { // MinIO drops one that is no time
		delete(meta, "Expires")
	}
	maps.DeleteFunc(meta, func(_, value string) bool { return value == "" })
	return meta
}

func isETagOf(o *metadata.Object, etag string) bool {
	return strings.EqualFold(strings.Trim(etag, `"`), o.ETag)
}

// compareHead compares all but the tags, and returns the server's headers. Headers that a server may have added or
// dropped count only if the copy may be that of an earlier object with the same bytes: if the key was just
// written, or the copy is older than the object.
func (m *Mirror) compareHead(ctx context.Context, o *metadata.Object, written bool) (_ Verdict, has http.Header, _ error) {
	wantsMeta := metaOf(headerOf(o, false))
	// A server may unpack an object whose encoding is not accepted, and pack it in another that is.
	accept := http.Header{"Accept-Encoding": {cmp.Or(wantsMeta["Content-Encoding"], "identity")}}
	has, err := m.client.Do(ctx, s3client.Request{Method: http.MethodHead, Key: o.Key, Header: accept}, nil)
	refusal, refused := errors.AsType[*s3client.Refusal](err)
	copied, _ := http.ParseTime(has.Get("Last-Modified"))
	hasMeta := metaOf(has)
	switch {
	case refused && (refusal.Status == http.StatusNotFound || refusal.Status == http.StatusBadRequest): // 400: it can hold no such key
		return Missing, nil, nil
	case err != nil:
		return Same, nil, err
	case has.Get("Content-Length") != strconv.FormatInt(o.Size, 10), !isETagOf(o, has.Get("ETag")) && !isETagOf(o, has.Get(etagHeader)):
		return OtherBytes, has, nil
	case maps.Equal(hasMeta, wantsMeta):
		return Same, has, nil
	case written || copied.Add(clockSlack).Before(o.Modified):
		return OtherMeta, has, nil
	}
	return excuseHabits(hasMeta, wantsMeta), has, nil
}

func (m *Mirror) compareTags(ctx context.Context, o *metadata.Object, head http.Header) (Verdict, error) {
	var document struct {
		XMLName xml.Name                      `xml:"Tagging"`
		Tags    []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	answer, err := m.client.Do(ctx, s3client.Request{Method: http.MethodGet, Key: o.Key, Query: url.Values{"tagging": {""}}}, &document)
	sentObject := err != nil && answer.Get("ETag") != "" && answer.Get("ETag") == head.Get("ETag") // it ignores the query
	keepsNone := sentObject || isUnsupported(err)
	if err != nil && !keepsNone {
		return Same, err
	}
	has, wants := map[string]string{}, map[string]string{}
	for _, tag := range document.Tags {
		has[tag.Key] = tag.Value
	}
	for _, tag := range o.Meta.Tags {
		wants[tag.Name] = tag.Value
	}
	switch {
	case maps.Equal(has, wants):
		return Same, nil
	case keepsNone, len(has) == 0 && m.refusesHeader(ctx, taggingHeader):
		return Untagged, nil
	}
	return OtherMeta, nil
}

// Check implements Remote. A listing would not show headers and tags, so it asks for each object.
func (m *Mirror) Check(ctx context.Context, objects []metadata.Object) ([]Verdict, error) {
	if err := m.checkBucket(ctx); err != nil {
		return nil, err
	}
	verdicts := make([]Verdict, len(objects))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelChecks)
	for i := range objects {
		check := func() (err error) {
			verdicts[i], err = m.compareObject(ctx, &objects[i])
			return err
		}
		g.Go(func() error { return persist(ctx, check) })
	}
	return verdicts, g.Wait()
}

func (m *Mirror) compareObject(ctx context.Context, o *metadata.Object) (Verdict, error) {
	verdict, has, err := m.compareHead(ctx, o, false)
	tagged := has.Get("X-Amz-Tagging-Count") != ""
	if err == nil && !verdict.IsLacking() && (tagged || len(o.Meta.Tags) > 0) {
		var ofTags Verdict
		ofTags, err = m.compareTags(ctx, o, has)
		verdict = cmp.Or(ofTags, verdict)
	}
	if err == nil && !verdict.IsLacking() {
		err = m.checkListed(ctx, o.Key)
	}
	if err == errUnlisted {
		return Unlisted, nil
	}
	if feed.IsRejection(m.classify(ctx, err)) { // one key must not stop the comparison; its delivery will say why
		return Unreadable, nil
	}
	return verdict, err
}

var errUnlisted = feed.Reject(errors.New("the server does not list it, since another object is named like its folder; rename one of them"))

// checkListed refuses a key that nobody would find at the target. MinIO stores a/b beside a, but lists only a.
func (m *Mirror) checkListed(ctx context.Context, key string) error {
	var folders []metadata.Object
	for i, c := range key {
		if c == '/' {
			folders = append(folders, metadata.Object{Key: key[:i]})
		}
	}
	found, err := m.find(ctx, folders)
	found = slices.DeleteFunc(found, m.isAbsent)
	if len(found) == 0 {
		return err
	}
	page, err := m.client.List(ctx, url.Values{"prefix": {found[0].Key + "/"}, "max-keys": {"1"}}, "")
	if err == nil && len(page.Contents) == 0 && !page.IsTruncated {
		return errUnlisted
	}
	return err
}

// List implements Remote.
func (m *Mirror) List(ctx context.Context, cursor string) (objects []metadata.Object, next string, _ error) {
	page, err := m.client.List(ctx, url.Values{"encoding-type": {"url"}}, cursor) // XML has no control characters
	if err != nil {
		return nil, "", m.client.Explain(err)
	}
	for _, listed := range page.Contents {
		key := listed.Key
		if page.EncodingType == "url" {
			if key, err = url.QueryUnescape(key); err != nil {
				return nil, "", fmt.Errorf("the server lists the key %.100q, which is not encoded as it says", listed.Key)
			}
		}
		objects = append(objects, metadata.Object{Key: key, Size: listed.Size})
	}
	return objects, page.NextContinuationToken, nil
}
