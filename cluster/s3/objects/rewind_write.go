package objects

import (
	"cmp"
	"context"
	"encoding/hex"
	"reflect"

	"weedd/cluster/names"
	"weedd/cluster/names/checksum"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/rights"
	"weedd/cluster/names/s3error"
	"weedd/cluster/s3/blobs"
	"weedd/volume/web"
)

// readVersion returns a listed version with its metadata and its parts. It needs the rights that the source of a copy does.
func (w *rewinder) readVersion(listed *names.Object, only *names.Span) (names.Answer, error) {
	return w.ask(w.r, names.Query{GetObject: &names.GetObject{Key: listed.Key, Version: listed.Version, Blobs: true, Action: policy.GetObjectTagging, Only: only}})
}

// metaOf returns the metadata with which a version comes back. Its lock stays behind, since it could keep the copy
// for years. So does an ACL that the bucket no longer accepts.
func (w *rewinder) metaOf(version *names.Object) names.Meta {
	meta, block := version.Meta, w.bucket.PublicAccess
	meta.Lock = names.Lock{}
	if w.bucket.Ownership == rights.BucketOwnerEnforced || block != nil && block.BlockPublicACLs {
		meta.ACL = rights.Private
	}
	return meta
}

// isCopyOf reports whether two versions have the same bytes and metadata. This is how a repeated rewind knows
// what it has done already.
func (w *rewinder) isCopyOf(a, b *names.Object) (bool, error) {
	if a.ETag != b.ETag || a.Size != b.Size {
		return false, nil
	}
	first, firstErr := w.readVersion(a, noParts())
	second, secondErr := w.readVersion(b, noParts())
	if err := cmp.Or(firstErr, secondErr); err != nil {
		return false, err
	}
	return reflect.DeepEqual(w.metaOf(first.Object), w.metaOf(second.Object)), nil
}

// whileUnchanged returns the condition that the key is still as it was listed.
func (k keyHistory) whileUnchanged() names.Condition {
	if k.latest.DeleteMarker {
		return names.Condition{IfNoneMatch: "*"}
	}
	return names.Condition{IfMatch: k.latest.ETag}
}

// send sends a command that has no blobs.
func (w *rewinder) send(c names.Command) (names.Result, error) {
	c.UndoableTo = w.began
	return w.do(w.r, exactBucket(w.bucket), c)
}

// sendContent sends the command that hands over the blobs of a content.
func (w *rewinder) sendContent(bucket *names.Bucket, origin blobs.Origin, content names.Content, command func(names.Content) names.Command) error {
	_, err := w.commit(w.r, bucket, origin, content, func(content names.Content) names.Command {
		c := command(content)
		c.UndoableTo = w.began
		return c
	})
	return err
}

func (w *rewinder) addMarker(k keyHistory) error {
	deletion := names.Deletion{Key: k.latest.Key, Condition: k.whileUnchanged()}
	result, err := w.send(names.Command{DeleteObjects: &names.DeleteObjects{Objects: []names.Deletion{deletion}}})
	if len(result.Refused) > 0 {
		return s3error.New(s3error.Code(result.Refused[0].Code), "%s", result.Refused[0].Message)
	}
	return err
}

// bringBack makes a copy of the version of that time the current one.
func (w *rewinder) bringBack(k keyHistory) error {
	var allParts *names.Span
	source, err := w.readVersion(k.then, allParts)
	if err != nil {
		return err
	}
	old := source.Object
	if err := w.checkRoom(w.r, source.Bucket, names.Room{Key: old.Key, Size: old.Size}); err != nil {
		return err
	}
	bucket := new(*w.bucket) // a copy for each key, since commit may change it
	bucket.ActiveKey = w.activeKey
	if old.PartCount > 0 {
		return w.copyInParts(bucket, source, k.whileUnchanged())
	}
	origin := originIn(bucket, old.Key)
	content, err := w.copyRange(source, origin, web.Range{Length: old.Size})
	if err != nil {
		return err
	}
	put := putRequest{PutObject: names.PutObject{Key: old.Key, Meta: w.metaOf(old), Condition: k.whileUnchanged()}, via: names.ViaCopy}
	return w.sendContent(bucket, origin, content, put.command)
}

func (w *rewinder) copyRange(source names.Answer, origin blobs.Origin, want web.Range) (names.Content, error) {
	return w.storeCopy(w.r.Context(), origin, source, want, cmp.Or(checksum.Algorithm(source.Object.Checksum.Algorithm), defaultAlgorithm))
}

// copyInParts copies a version as an upload with the same parts. So it may have any size, and keeps its ETag.
func (w *rewinder) copyInParts(bucket *names.Bucket, source names.Answer, condition names.Condition) (err error) {
	old := source.Object
	kind := names.Checksum{Algorithm: old.Checksum.Algorithm, Composite: old.Checksum.Composite}
	created, err := w.send(names.Command{CreateUpload: &names.CreateUpload{Key: old.Key, Meta: w.metaOf(old), Checksum: kind}})
	if err != nil {
		return err
	}
	complete := names.CompleteUpload{Upload: names.UploadRef{Key: old.Key, ID: created.UploadID}, Condition: condition}
	defer func() {
		if err != nil { // also after the client has gone; if this fails too, the upload stays open like any other
			abort := names.Command{Caller: w.r.Caller, Bucket: exactBucket(w.bucket), AbortUpload: &complete.Upload}
			_, _ = w.metadata.Do(context.WithoutCancel(w.r.Context()), abort)
		}
	}()
	var offset int64
	for _, part := range old.Parts {
		target := partTarget{bucket: bucket, upload: complete.Upload, number: part.Number}
		content, err := w.copyRange(source, target.origin(), web.Range{Start: offset, Length: part.Size})
		if err != nil {
			return err
		}
		if err := w.sendContent(bucket, target.origin(), content, target.command); err != nil {
			return err
		}
		// The completion names the MD5 that was stored, so it fails if the bytes have changed.
		complete.Parts = append(complete.Parts, names.ChosenPart{Number: part.Number, ETag: hex.EncodeToString(part.MD5[:]), Checksum: content.Checksum})
		offset += part.Size
	}
	_, err = w.send(names.Command{CompleteUpload: &complete})
	return err
}
