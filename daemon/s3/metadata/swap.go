package metadata

import "weedd/daemon/s3/api/s3error"

// ReferencedContent is a content with the version, or the open upload, that it belongs to.
type ReferencedContent struct {
	Bucket, Key string
	Version     VersionID // "" for an open upload, and in a bucket without versioning
	Upload      string    // that has brought it; "" unless it is a part
	Part        Part
	Blobs       []Blob
}

// referencedContent returns a content with the version or the open upload that it belongs to. It refuses
// one that has become garbage.
func referencedContent(r *reader, id ContentID) (*ReferencedContent, error) {
	owner, blobs, _ := r.content(id)
	version, named := r.referrerOf(id, owner)
	if !named {
		return nil, s3error.New(s3error.PreconditionFailed, "The object was replaced or deleted meanwhile.")
	}
	c := &ReferencedContent{Bucket: owner.Bucket, Key: owner.Key, Version: version, Blobs: blobs}
	if owner.isPart() {
		c.Upload, c.Part = owner.Upload.String(), need[Part](r, partKey(owner.Upload, owner.Part))
		return c, nil
	}
	b, _ := r.bucket(owner.Bucket)
	if o := r.versionOfRank(b, owner.Key, owner.Version); o != nil { // nil only after a failed read
		c.Part = o.onlyPart()
	}
	return c, nil
}

// swapBlobs gives a version or a part new blobs with the same size and digests, and makes garbage of the old
// ones. It removes no version and changes nothing that a client can see, so no lock stops it (rule N12).
func swapBlobs(w *writer, b *bucket, c *SwapBlobs) error {
	old, err := referencedContent(w.reader, c.Old)
	if err != nil {
		return err
	}
	if old.Bucket != b.name || old.Key != c.Key || old.Version != c.Version {
		return s3error.New(s3error.PreconditionFailed, "The content belongs to another version.")
	}
	if err := checkContent(w, c.New); err != nil {
		return err
	}
	part := old.Part
	if sizeOf(c.New.Blobs) != part.Size || c.New.MD5 != part.MD5 || !c.New.Checksum.sameSum(part.Checksum) {
		return s3error.New(s3error.BadDigest, "The new bytes do not have the size, the MD5 and the checksum of the old ones.")
	}
	owner := ownerOf(w.reader, c.Old)
	w.discardContent(c.Old, part.Size, w.state.Now)
	if owner.isPart() {
		part.Content, part.Sealed = w.addContent(owner, c.New.Blobs), sealedSizeOf(c.New.Blobs) > 0
		put(w, partKey(owner.Upload, part.Number), part)
		countSealed(w, b, owner, part.sealedSize()-old.Part.sealedSize())
		return nil
	}
	s := w.stack(b, c.Key)
	o, err := s.version(c.Version)
	if o == nil { // only after a failed read
		return err
	}
	swapped := objectOf(w, b, c.Key, o.objectHead, c.New)
	o.Content, o.Blobs, o.SealedBytes = swapped.Content, swapped.Blobs, swapped.SealedBytes
	s.rewrite(o)
	return nil
}

// countSealed adds to the sealed bytes of the version that a part belongs to. An open upload counts them
// only when it is completed.
func countSealed(w *writer, b *bucket, owner contentOwner, added int64) {
	completed := w.versionOfUpload(b, owner.Key, owner.Upload)
	if completed == nil || added == 0 {
		return
	}
	s := w.stack(b, owner.Key)
	if o, _ := s.version(completed.versionID()); o != nil { // nil only after a failed read
		o.SealedBytes += added
		s.rewrite(o)
	}
}
