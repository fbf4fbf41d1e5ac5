package objects

import (
	"cmp"
	"encoding/hex"
	"net/http"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
)

// ListUploads answers ListMultipartUploads.
func (h *Handlers) ListUploads(w http.ResponseWriter, r *s3request.Request) error {
	encoding, encodingErr := r.KeyEncoding()
	limit, limitErr := r.Int("max-uploads", metadata.MaxPage)
	if err := cmp.Or(encodingErr, limitErr); err != nil {
		return err
	}
	page := metadata.Page{Prefix: r.Query.Get("prefix"), Delimiter: r.Query.Get("delimiter"), After: r.Query.Get("key-marker"), Limit: min(limit, metadata.MaxPage)}
	list := metadata.ListUploads{Page: page}
	if page.After != "" { // S3 ignores an upload's id without its key
		list.AfterID = r.Query.Get("upload-id-marker")
	}
	answer, err := r.List(h.metadata, metadata.Query{ListUploads: &list}, page.Limit)
	if err != nil {
		return err
	}
	nextKey, nextID := lastListed(answer)
	d := s3request.NewDocument("ListMultipartUploadsResult").Text("Bucket", r.Bucket)
	d.Text("KeyMarker", encoding.Encode(page.After)).Text("UploadIdMarker", list.AfterID)
	d.Text("NextKeyMarker", encoding.Encode(nextKey)).Text("NextUploadIdMarker", nextID)
	d.Optional("Delimiter", encoding.Encode(page.Delimiter)).Optional("Prefix", encoding.Encode(page.Prefix))
	d.Int("MaxUploads", int64(page.Limit)).Optional("EncodingType", string(encoding)).Bool("IsTruncated", answer.More)
	for _, upload := range answer.Uploads {
		d.Open("Upload").Text("Key", encoding.Encode(upload.Key)).Time("Initiated", upload.Started)
		addUpload(d, upload, answer.Bucket).Close()
	}
	encoding.WritePrefixes(d, answer.Prefixes)
	return d.Send(w, http.StatusOK)
}

// lastListed returns where a page of uploads ends: at an upload, or at a common prefix.
func lastListed(answer metadata.Answer) (key, id string) {
	if n := len(answer.Uploads); n > 0 {
		key, id = answer.Uploads[n-1].Key, answer.Uploads[n-1].ID
	}
	if n := len(answer.Prefixes); n > 0 && answer.Prefixes[n-1] > key {
		return answer.Prefixes[n-1], ""
	}
	return key, id
}

// addUpload adds what both listings say about an upload.
func addUpload(d *s3request.Document, upload metadata.Upload, bucket *metadata.Bucket) *s3request.Document {
	owner := cmp.Or(upload.Owner, bucket.Owner)
	d.Text("UploadId", upload.ID).Owner("Initiator", owner).Owner("Owner", owner).Text("StorageClass", standardClass)
	return d.Optional("ChecksumAlgorithm", upload.Checksum.Algorithm).Optional("ChecksumType", checksumType(upload.Checksum))
}

// ListParts answers ListParts.
func (h *Handlers) ListParts(w http.ResponseWriter, r *s3request.Request) error {
	encoding, encodingErr := r.KeyEncoding()
	after, afterErr := r.Int("part-number-marker", 0)
	limit, limitErr := r.Int("max-parts", metadata.MaxPage)
	if err := cmp.Or(encodingErr, afterErr, limitErr); err != nil {
		return err
	}
	list := metadata.ListParts{Upload: uploadOf(r), After: after, Limit: min(limit, metadata.MaxPage)}
	answer, err := r.List(h.metadata, metadata.Query{ListParts: &list}, list.Limit)
	if err != nil {
		return err
	}
	lifecycle.SetAbortDate(w.Header(), answer.Upload.Aborts)
	next := after
	if n := len(answer.Parts); n > 0 {
		next = answer.Parts[n-1].Number
	}
	d := s3request.NewDocument("ListPartsResult").Text("Bucket", r.Bucket).Text("Key", encoding.Encode(r.Key)).Optional("EncodingType", string(encoding))
	addUpload(d, *answer.Upload, answer.Bucket)
	d.Int("PartNumberMarker", int64(after)).Int("NextPartNumberMarker", int64(next)).Int("MaxParts", int64(list.Limit)).Bool("IsTruncated", answer.More)
	for _, part := range answer.Parts {
		d.Open("Part").Int("PartNumber", int64(part.Number)).Time("LastModified", part.Modified).ETag(hex.EncodeToString(part.MD5[:])).Int("Size", part.Size)
		addChecksum(d, part.Checksum, 0).Close()
	}
	return d.Send(w, http.StatusOK)
}
