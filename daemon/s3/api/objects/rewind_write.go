package objects

import (
	"cmp"
	"context"
	"encoding/hex"
	"reflect"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

// readVersion returns a listed version with its Meta and its parts. It needs the rights that the source of a copy does.
func (w *rewinder) readVersion(listed *metadata.Object, only *metadata.Span) (metadata.Answer, error) {
	return w.ask(w.r, metadata.Query{GetObject: &metadata.GetObject{Key: listed.Key, Version: listed.Version, Blobs: true, Action: policy.GetObjectTagging, Only: only}})
}

// metaOf returns the Meta with which a version comes back. Its lock stays behind, since it could keep the copy
// for years. So does an ACL that the bucket no longer accepts.
func (w *rewinder) metaOf(version *metadata.Object) metadata.Meta {
	meta := version.Meta
	meta.Lock, meta.ACL = metadata.Lock{}, w.bucket.ReturningACL(meta.ACL)
	return meta
}

// isCopyOf reports whether two versions have the same bytes and metadata. This is how a repeated rewind knows
// what it has done already.
func (w *rewinder) isCopyOf(a, b *metadata.Object) (bool, error) {
	// The copy of an imported version with a client's key gets another ETag. But it keeps the check, which no other upload has.
	sharesCheck := a.NeedsCustomerKey() && a.KeyCheck == b.KeyCheck
	if a.ETag != b.ETag && !sharesCheck || a.Size != b.Size {
		return false, nil
	}
	first, firstErr := w.readVersion(a, noParts())
	second, secondErr := w.readVersion(b, noParts())
	if err := cmp.Or(firstErr, secondErr); err != nil {
		return false, err
	}
	if first.Object.KeyCheck != second.Object.KeyCheck { // empty objects have one ETag, whatever their key
		return false, nil
	}
	return reflect.DeepEqual(w.metaOf(first.Object), w.metaOf(second.Object)), nil
}

// whileUnchanged returns the condition that the key is still as it was listed.
func whileUnchanged(k metadata.History) metadata.Condition {
	if isDeletedNow(k) {
		return metadata.Condition{IfNoneMatch: "*"}
	}
	return metadata.Condition{IfMatch: k.Latest.ETag}
}

// send sends a command that has no blobs.
func (w *rewinder) send(c metadata.Command) (metadata.Result, error) {
	c.UndoableTo = w.began
	return w.do(w.r, exactBucket(w.bucket), c)
}

// sendContent sends the command that hands over the blobs of a content.
func (w *rewinder) sendContent(bucket *metadata.Bucket, origin blobs.Origin, content metadata.Content, command func(metadata.Content) metadata.Command) error {
	_, err := w.commit(w.r, bucket, origin, content, func(content metadata.Content) metadata.Command {
		c := command(content)
		c.UndoableTo = w.began
		return c
	})
	return err
}

// sendInBatches carries out the changes that copy no bytes, with many keys in a command.
func (w *rewinder) sendInBatches(changes []RewindChange) {
	var returns, deletions []*RewindChange
	for i, c := range changes {
		if c.FromTrash {
			returns = append(returns, &changes[i])
		} else if c.deletes() {
			deletions = append(deletions, &changes[i])
		}
	}
	for batch := range slices.Chunk(returns, metadata.MaxReturns) {
		command := &metadata.ReturnVersions{}
		for _, c := range batch {
			command.Items = append(command.Items, metadata.Return{Key: c.Key, From: c.history.From, Condition: whileUnchanged(c.history)})
		}
		w.sendBatch(metadata.Command{ReturnVersions: command}, batch)
	}
	for batch := range slices.Chunk(deletions, metadata.MaxReturns) {
		command := &metadata.DeleteObjects{}
		for _, c := range batch {
			command.Objects = append(command.Objects, metadata.Deletion{Key: c.Key, Condition: whileUnchanged(c.history)})
		}
		w.sendBatch(metadata.Command{DeleteObjects: command}, batch)
	}
}

// sendBatch sends a command that has one key for each change, and gives each change its error.
func (w *rewinder) sendBatch(command metadata.Command, batch []*RewindChange) {
	result, err := w.send(command)
	for _, c := range batch {
		c.err = err
	}
	for _, refused := range result.Refused {
		batch[refused.Index].err = s3error.New(s3error.Code(refused.Code), "%s", refused.Message)
	}
}

// answerBrake ends the warning of the bucket's brake. A brake that is due is set first, for what has not come back.
func (w *rewinder) answerBrake() error {
	if w.dueBrake != nil {
		set := metadata.Command{ChangeTrash: &metadata.ChangeTrash{SetBrake: w.dueBrake}}
		if _, err := w.do(w.r, exactBucket(w.bucket), set); err != nil {
			return err
		}
	}
	_, err := w.do(w.r, exactBucket(w.bucket), metadata.Command{ChangeTrash: &metadata.ChangeTrash{AnswerBrake: &struct{}{}}})
	return err
}

// bringBack makes a copy of the version of that time the current one.
func (w *rewinder) bringBack(k metadata.History) error {
	var allParts *metadata.Span
	source, err := w.readVersion(k.Then, allParts)
	if err != nil {
		return err
	}
	old := source.Object
	if err := w.checkRoom(w.r, source.Bucket, metadata.Room{Key: old.Key, Size: old.Size}); err != nil {
		return err
	}
	bucket := new(*w.bucket) // a copy for each key, since commit may change it
	bucket.ActiveKey = w.activeKey
	if old.PartCount > 0 {
		return w.copyInParts(bucket, source, whileUnchanged(k))
	}
	origin := originIn(bucket, old.Key)
	origin.Customer = old.Parts[0].Customer
	content, err := w.copyRange(source, origin, web.Range{Length: old.Size})
	if err != nil {
		return err
	}
	put := putRequest{Key: old.Key, Meta: w.metaOf(old), Condition: whileUnchanged(k), via: metadata.ViaCopy}
	return w.sendContent(bucket, origin, content, put.command)
}

func (w *rewinder) copyRange(source metadata.Answer, origin blobs.Origin, want web.Range) (metadata.Content, error) {
	algorithm := cmp.Or(checksum.Algorithm(source.Object.Checksum.Algorithm), defaultAlgorithm)
	return w.storeCopy(w.r.Context(), origin, copying{source: source, want: want, algorithm: algorithm})
}

// copyInParts copies a version as an upload with the same parts. So it may have any size, and keeps its ETag.
func (w *rewinder) copyInParts(bucket *metadata.Bucket, source metadata.Answer, condition metadata.Condition) (err error) {
	old := source.Object
	kind := metadata.Checksum{Algorithm: old.Checksum.Algorithm, Composite: old.Checksum.Composite}
	created, err := w.send(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: old.Key, Meta: w.metaOf(old), Checksum: kind, KeyCheck: old.KeyCheck}})
	if err != nil {
		return err
	}
	complete := metadata.CompleteUpload{Upload: metadata.UploadRef{Key: old.Key, ID: created.UploadID}, Condition: condition}
	defer func() {
		if err != nil { // also after the client has gone; if this fails too, the upload stays open like any other
			abort := metadata.Command{Caller: w.r.Caller, Bucket: exactBucket(w.bucket), AbortUpload: &complete.Upload}
			_, _ = w.metadata.Do(context.WithoutCancel(w.r.Context()), abort)
		}
	}()
	var offset int64
	for _, part := range old.Parts {
		target := partTarget{bucket: bucket, upload: complete.Upload, number: part.Number}
		origin := target.origin()
		origin.Customer = part.Customer
		content, err := w.copyRange(source, origin, web.Range{Start: offset, Length: part.Size})
		if err != nil {
			return err
		}
		if err := w.sendContent(bucket, origin, content, target.command); err != nil {
			return err
		}
		// The completion names the MD5 that was stored, so it fails if the bytes have changed.
		complete.Parts = append(complete.Parts, metadata.ChosenPart{Number: part.Number, ETag: hex.EncodeToString(part.MD5[:]), Checksum: content.Checksum})
		offset += part.Size
	}
	_, err = w.send(metadata.Command{CompleteUpload: &complete})
	return err
}
