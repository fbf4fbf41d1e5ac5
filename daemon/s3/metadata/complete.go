package metadata

import (
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
)

// completeUpload makes an object of the parts that the client names, and turns the upload's other parts into
// garbage. All checks of rights, sizes, checksum and condition come before the first change. If the upload is gone
// because the same completion has succeeded before, it returns that object again.
func completeUpload(w *writer, a *access, c *CompleteUpload) (Result, error) {
	b, key := a.bucket, c.Upload.Key
	u, err := findUpload(w.reader, b, c.Upload)
	if err != nil {
		if o := w.versionOfUpload(b, key, parseUploadID(c.Upload.ID)); o != nil && repeatsCompletion(w.reader, c, o) {
			return Result{Object: new(o.listed(b, key))}, nil
		}
		return Result{}, err
	}
	chosen, omitted, err := chooseParts(w.allParts(u.id(), u.Parts), c.Parts)
	if err != nil {
		return Result{}, err
	}
	o := objectOfParts(objectHead{Modified: w.state.Now, Owner: u.Owner}, u, chosen)
	o.Meta.Lock = b.Lock.withDefault(o.Meta.Lock, w.state.Now)
	versions := w.stack(b, key) // of this key
	err = cmp.Or(a.requireCompletion(key, &u.uploadRow, writeIf(c.Condition, u.Condition)), a.requireConditionOn(key, c.Condition, versions.latest), checkPartSizes(chosen), checkSize(c.Size, o.Size))
	if err != nil {
		return Result{}, err
	}
	if o.Checksum, err = checksumOfParts(u.Checksum, c, chosen); err != nil {
		return Result{}, err
	}
	if err := c.Condition.check(key, versions.latest); err != nil {
		return Result{}, err
	}
	if err := cmp.Or(a.requireConditionOn(key, u.Condition, versions.latest), u.Condition.check(key, versions.latest)); err != nil {
		return Result{}, err
	}
	// makeRoom checks the quota, and removes the version that is overwritten. The usage counts the bytes of all
	// parts already, so it only shrinks by the omitted ones.
	if err := versions.makeRoom(a, Usage{Objects: 1, Uploads: -1, Bytes: o.Size - u.Bytes}); err != nil {
		return Result{}, err
	}
	for _, part := range omitted {
		w.batch.Delete(partKey(u.id(), part.Number))
		w.discardContent(part.Content, part.Size, w.state.Now)
	}
	handOverParts(w, b, u, chosen)
	o.objectHead = versions.newVersion(o.objectHead)
	w.announce(b, CreatedByUpload, key, o)
	return versions.add(o), nil
}

// repeatsCompletion reports whether c names the same parts, size and checksum as the completion that
// made o. It does not check the condition of c again, because that held the first time.
func repeatsCompletion(r *reader, c *CompleteUpload, o *object) bool {
	_, omitted, err := chooseParts(r.allParts(o.Upload, o.PartCount), c.Parts)
	return err == nil && len(omitted) == 0 && checkSize(c.Size, o.Size) == nil &&
		(len(c.Checksum.Sum) == 0 || c.Checksum.sameSum(o.Checksum))
}

// chooseParts divides the stored parts into those that the client names, and the rest.
func chooseParts(stored []Part, named []ChosenPart) (chosen, omitted []Part, err error) {
	if len(named) == 0 {
		return nil, nil, s3error.New(s3error.MalformedXML, "A completion must name at least one part.")
	}
	for i := 1; i < len(named); i++ {
		if named[i].Number <= named[i-1].Number {
			return nil, nil, s3error.New(s3error.InvalidPartOrder, "The parts must be in ascending order, but %d follows %d.", named[i].Number, named[i-1].Number)
		}
	}
	rest := stored
	for _, want := range named {
		i, found := slices.BinarySearchFunc(rest, want.Number, func(p Part, number int) int { return cmp.Compare(p.Number, number) })
		switch {
		case !found:
			return nil, nil, s3error.New(s3error.InvalidPart, "Part %d has not been uploaded.", want.Number)
		case want.ETag != hex.EncodeToString(rest[i].MD5[:]):
			return nil, nil, s3error.New(s3error.InvalidPart, "Part %d has another ETag than %.64q.", want.Number, want.ETag)
		case want.Checksum.Algorithm != "" && !want.Checksum.sameSum(rest[i].Checksum):
			return nil, nil, s3error.New(s3error.InvalidPart, "Part %d was not uploaded with the checksum that the completion names.", want.Number)
		}
		chosen = append(chosen, rest[i])
		omitted = append(omitted, rest[:i]...)
		rest = rest[i+1:]
	}
	return chosen, append(omitted, rest...), nil
}

func checkPartSizes(parts []Part) error {
	for _, part := range parts[:len(parts)-1] {
		if part.Size < MinPartSize {
			return s3error.New(s3error.EntityTooSmall, "Part %d has %d bytes; each part but the last needs %d.", part.Number, part.Size, MinPartSize)
		}
	}
	return nil
}

// objectOfParts returns the version that consists of an upload's parts. Its MD5 is that of the parts'
// MD5s, as S3 defines the ETag. The caller sets its checksum.
func objectOfParts(head objectHead, u *upload, parts []Part) *object {
	head.PartCount, head.SealedBytes = len(parts), sealedSizeOfParts(parts)
	head.Customer.Check = u.KeyCheck
	o := &object{head, objectTail{Meta: u.Meta, Upload: u.id()}}
	sums := make([]byte, 0, md5.Size*len(parts))
	for _, part := range parts {
		o.Size += part.Size
		sums = append(sums, part.MD5[:]...)
	}
	o.MD5 = md5.Sum(sums)
	return o
}

// checksumOfParts computes the checksum of a completed object from those of its parts, and refuses the completion c
// if that expects another kind or value. kind is the algorithm and type that the upload was created with. If it
// names none, the completion's kind is used. If neither names one, the object gets CRC64NVME as at Amazon, or no
// checksum if a part lacks that sum. A composite checksum is a sum of the parts' sums, not of the bytes.
func checksumOfParts(kind Checksum, c *CompleteUpload, parts []Part) (Checksum, error) {
	expected := c.Checksum
	if kind.Composite {
		if i := slices.IndexFunc(c.Parts, func(p ChosenPart) bool { return p.Checksum.Algorithm == "" }); i >= 0 {
			return Checksum{}, s3error.New(s3error.InvalidRequest, "The upload was created with the checksum %s, so the completion must name that of part %d.", kind.Algorithm, c.Parts[i].Number)
		}
	}
	expectsOne := expected.Algorithm != ""
	if kind.Algorithm == "" {
		kind.Algorithm = cmp.Or(expected.Algorithm, string(checksum.CRC64NVME))
		kind.Composite = expectsOne && (expected.Composite || !kind.algorithm().CanCombine()) // a SHA can only be composite
	}
	sum, computed := joinChecksums(kind, parts)
	otherAlgorithm := expectsOne && expected.Algorithm != sum.Algorithm
	otherType := expected.Composite && !sum.Composite
	switch {
	case !computed && !expectsOne:
		return Checksum{}, nil
	case !computed, otherAlgorithm, otherType:
		return Checksum{}, s3error.New(s3error.InvalidRequest, "The upload and its parts do not have the kind of checksum that the completion names.")
	case len(expected.Sum) > 0 && !expected.sameSum(sum):
		return Checksum{}, s3error.New(s3error.BadDigest, "The %s of the object differs from the one that the completion names.", sum.Algorithm)
	}
	return sum, nil
}

// joinChecksums computes a checksum of the given kind from those of the parts. It reports false if
// that kind cannot be computed from parts, or if a part has no sum of its algorithm.
func joinChecksums(kind Checksum, parts []Part) (Checksum, bool) {
	if kind.checkKind() != nil {
		return Checksum{}, false
	}
	sums := make([]checksum.Part, len(parts))
	for i, part := range parts {
		if part.Checksum.Algorithm != kind.Algorithm {
			return Checksum{}, false
		}
		sums[i] = checksum.Part{Sum: part.Checksum.Sum, Size: part.Size}
	}
	if kind.Composite {
		kind.Sum = kind.algorithm().Compose(sums)
	} else {
		kind.Sum = kind.algorithm().Combine(sums)
	}
	return kind, true
}
