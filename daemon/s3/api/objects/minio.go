package objects

import (
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// This file refuses the writes that do more at MinIO than they would here.

// checkPurge refuses the deletion of "mc rm --purge", which at MinIO also takes all versions of the key, and all
// keys below it. It passes where there are none of these, since some programs ask for it in every deletion.
func (h *Handlers) checkPurge(r *s3request.Request) error {
	if !strings.EqualFold(r.Header("X-Minio-Force-Delete"), "true") {
		return nil
	}
	below, err := h.ask(r, metadata.Query{ListObjects: &metadata.Page{Prefix: strings.TrimSuffix(r.Key, "/") + "/", After: r.Key, Limit: 1}})
	if err == nil && (len(below.Objects) > 0 || below.Bucket.Versioning != metadata.Unversioned) {
		return s3error.New(s3error.NotImplemented, "weedd does not support x-minio-force-delete for versions and folders. Use mc rm --versions --force, for a folder with --recursive and a slash after its name.")
	}
	return err
}

// checkUnpacking refuses an archive that MinIO would unpack. Its sender would think that the files are stored.
func checkUnpacking(r *s3request.Request) error {
	if strings.EqualFold(r.Header("X-Amz-Meta-Snowball-Auto-Extract"), "true") {
		return s3error.New(s3error.NotImplemented, "weedd does not unpack archives. Upload the files, or leave out x-amz-meta-snowball-auto-extract.")
	}
	return nil
}
