package objects

import (
	"cmp"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// PostForm answers PostObject, by which a browser uploads a file.
func (h *Handlers) PostForm(w http.ResponseWriter, r *s3request.Request) error {
	form, err := readForm(r.HTTP, r.Bucket)
	if err != nil {
		return err
	}
	form.Claim.OnlyVersion4 = r.Claim.OnlyVersion4
	if err := r.Authenticate(form.Claim); err != nil {
		return err
	}
	body, err := form.Open(r.Now())
	if err != nil {
		return err
	}
	put, err := h.parseFormPut(r, form.Fields)
	if err != nil {
		return err
	}
	r.Caller.CannedACL = s3request.KnownACL(formACL(form.Fields)) // a form has it in a field instead of a header
	bucket, err := h.bucketFor(r, &put)
	if err != nil {
		return err
	}
	object, err := h.putBody(w, r, bucket, put, body)
	if err != nil {
		return err
	}
	return sendFormResult(w, r, form.Fields, object)
}

// parseFormPut is parsePut for the fields of a form, which name the ACL and the tags in their own way.
func (h *Handlers) parseFormPut(r *s3request.Request, fields http.Header) (putRequest, error) {
	key, keyErr := r.KeyIn(h.metadata, r.Bucket, fields.Get("Key"))
	header, headerErr := h.headersOfForm(r, fields)
	obeyed := slices.Concat(s3request.LockHeaders(), s3request.EncryptionHeaders())
	if err := cmp.Or(keyErr, headerErr, metadata.CheckKey(key), s3request.CheckHeaders(header, obeyed)); err != nil {
		return putRequest{}, err
	}
	put, err := parsePut(key, header)
	put.via = metadata.ViaForm
	if err != nil || fields.Get("Tagging") == "" {
		return put, err
	}
	if put.Meta.Tags, err = s3request.ParseTags([]byte(fields.Get("Tagging"))); err != nil {
		return putRequest{}, err
	}
	return put, s3rules.CheckTags(put.Meta.Tags, s3rules.MaxObjectTags)
}

// headersOfForm returns the headers that the fields stand for. A bucket like MinIO ignores their ACL, and takes a
// missing type from the key's extension.
func (h *Handlers) headersOfForm(r *s3request.Request, fields http.Header) (http.Header, error) {
	header := fields.Clone()
	header.Set("X-Amz-Acl", formACL(fields))
	lacksType := header.Get("Content-Type") == ""
	if !s3request.HasSharingACL(header) && !lacksType {
		return header, nil
	}
	b, err := r.PeekAt(h.metadata, r.Bucket)
	if err != nil || !b.LikeMinIO {
		return header, err
	}
	if lacksType {
		withoutCharset, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(fields.Get("Key"))), ";")
		header.Set("Content-Type", cmp.Or(withoutCharset, "application/octet-stream"))
	}
	return s3request.WithoutACL(header), nil
}

func formACL(fields http.Header) string { return cmp.Or(fields.Get("Acl"), fields.Get("X-Amz-Acl")) }

// sendFormResult answers as the form asks. S3 ignores a redirect or a status that it cannot use.
func sendFormResult(w http.ResponseWriter, r *s3request.Request, fields http.Header, object *metadata.Object) error {
	if target, ok := redirectURL(cmp.Or(fields.Get("success_action_redirect"), fields.Get("redirect")), r.Bucket, object); ok {
		w.Header().Set("Location", target)
		w.WriteHeader(http.StatusSeeOther)
		return nil
	}
	address := location(r, strings.TrimSuffix(r.HTTP.URL.Path, "/")+"/"+object.Key)
	w.Header().Set("Location", address)
	switch fields.Get("success_action_status") {
	case "200":
		w.WriteHeader(http.StatusOK)
	case "201":
		d := new(s3request.Document).Open("PostResponse") // without a namespace, as at Amazon
		return d.Text("Location", address).Text("Bucket", r.Bucket).Text("Key", object.Key).ETag(object.ETag).Send(w, http.StatusCreated)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
	return nil
}

// redirectURL adds the new object to the query of a web page's URL.
func redirectURL(page, bucket string, object *metadata.Object) (string, bool) {
	u, err := url.Parse(page)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", false
	}
	if u.RawQuery != "" {
		u.RawQuery += "&"
	}
	u.RawQuery += "bucket=" + url.QueryEscape(bucket) + "&key=" + url.QueryEscape(object.Key) + "&etag=" + url.QueryEscape(quote(object.ETag))
	return u.String(), true
}
