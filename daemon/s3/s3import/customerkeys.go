package s3import

import (
	"context"
	"crypto/cipher"
	"crypto/md5"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// This file copies the versions that the source has encrypted with a key of their client (SSE-C). They are encrypted
// anew here, so no master gets a key, a plain byte or a digest of plain bytes (rule N28).

var (
	errNoCustomerKey = &sourceError{error: errors.New("it is encrypted with a key of its application, " +
		"and --customer-key gives none for its bucket")}
	errWrongCustomerKey = &sourceError{error: errors.New("it is encrypted with another key than those that " +
		"--customer-key gives for its bucket, or the source denies reading it")}
)

// errKeysForgotten keeps a finish from leaving out, for good, what an earlier run could have brought.
var errKeysForgotten = errors.New("an earlier run had --customer-key for this bucket, and some versions need it; " +
	"give it again")

// asksForKey reports whether the source may have refused a read because it brought no key. S3 has no code for that, and
// the answer to a HEAD has no words.
func asksForKey(method string, err error) bool {
	refusal := refusalOf(err)
	if refusal.Status != http.StatusBadRequest {
		return false
	}
	return method == http.MethodHead || strings.Contains(strings.ToLower(refusal.Message), "encrypt")
}

// sendWithKeys makes one attempt to read an object. It asks without a customer key (SSE-C) first, and tries each of the
// operator's keys only if the object needs one. So the key in a successful request is the object's; see keyOf.
func (s *Source) sendWithKeys(ctx context.Context, request s3client.Request) (*http.Response, error) {
	resp, keylessErr := s.client.Send(ctx, request)
	// MinIO serves a folder's marker without its key.
	isServedThoughEncrypted := keylessErr == nil && resp.Header[customerkey.OfObject.Algorithm] != nil
	needsKey := isServedThoughEncrypted || asksForKey(request.Method, keylessErr)
	if !needsKey {
		return resp, s.outcome(keylessErr)
	}
	if isServedThoughEncrypted {
		resp.Body.Close()
	}
	for _, key := range s.customerKeys {
		resp, err := s.client.Send(ctx, withKey(request, key))
		if !mayRefuseKey(err) {
			return resp, s.outcome(err)
		}
	}
	// No key fits. But a refused HEAD does not say that it wanted a key, so that refusal makes the caller try a GET.
	switch {
	case request.Method == http.MethodHead && keylessErr != nil:
		return nil, s.outcome(keylessErr)
	case len(s.customerKeys) == 0:
		return nil, errNoCustomerKey
	}
	return nil, errWrongCustomerKey
}

func withKey(request s3client.Request, key *customerkey.Key) s3client.Request {
	header := http.Header{}
	maps.Copy(header, request.Header)
	key.Send(header)
	request.Header = header
	return request
}

// mayRefuseKey reports whether a refusal may mean that the key is the wrong one, so that the next is worth trying.
func mayRefuseKey(err error) bool {
	status := refusalOf(err).Status
	return status == http.StatusForbidden || status == http.StatusBadRequest
}

// keyOf returns the key with which the source has given an answer, or nil.
func (s *Source) keyOf(resp *http.Response) *customerkey.Key {
	sent := resp.Request.Header.Get(customerkey.OfObject.MD5)
	if i := slices.IndexFunc(s.customerKeys, func(key *customerkey.Key) bool { return key.MD5() == sent }); i >= 0 {
		return s.customerKeys[i]
	}
	return nil
}

// etagOf returns the ETag of an answer in the form that the source's listing has. The two forms differ for a folder's
// marker with a customer key: MinIO answers with a long encrypted ETag, and lists only the end of that.
func (s *Source) etagOf(resp *http.Response) string {
	const encryptedLength, listedLength = 96, 32
	etag := unquoted(resp.Header.Get("Etag"))
	if len(etag) == encryptedLength && s.keyOf(resp) != nil {
		return etag[encryptedLength-listedLength:]
	}
	return etag
}

// disguised returns the ETag that weedd keeps in place of one that may be a digest of the plain bytes.
func disguised(key *customerkey.Key, etag string) string {
	if _, parts, hasParts := strings.Cut(etag, "-"); hasParts {
		return key.Disguise(etag) + "-" + parts
	}
	return key.Disguise(etag)
}

// hasETag reports whether weedd's version has the source's ETag, or its disguise: a digest made with a customer key.
// If this run does not know that key, hasETag reports true, so the caller must compare time and size too.
func (s *Source) hasETag(stored *metadata.Object, etag string) bool {
	if stored.ETag == etag {
		return true
	}
	if !stored.NeedsCustomerKey() {
		return false
	}
	i := slices.IndexFunc(s.customerKeys, func(key *customerkey.Key) bool { return key.Passes(stored.KeyCheck) })
	isKeyUnknown := i < 0 || stored.Size == 0 // an empty version does not show its key, since all keys pass
	return isKeyUnknown || stored.ETag == disguised(s.customerKeys[i], etag)
}

// findKey asks the source which customer key the version needs, and sets t.customerKey to that key or nil. It returns
// the headers of the answer, and fails if no key fits. If the operator has given no keys, it asks nothing.
func (t *transfer) findKey(ctx context.Context) (http.Header, error) {
	if len(t.Source.customerKeys) == 0 && t.needsCustomerKey {
		return nil, errNoCustomerKey
	}
	if len(t.Source.customerKeys) == 0 {
		return nil, nil
	}
	resp, err := t.Source.head(ctx, http.MethodHead, &t.Object)
	if err != nil {
		return nil, err
	}
	t.customerKey = t.Source.keyOf(resp)
	return resp.Header, nil
}

// isItsKey reports whether a read has used the customer key that findKey has found. Either key may be nil.
func (t *transfer) isItsKey(key *customerkey.Key) bool {
	// MinIO admits a GET of an empty version with any key, although it checks the key of a HEAD.
	anyKeyFits := t.Size == 0 && key != nil && t.customerKey != nil
	return key == t.customerKey || anyKeyFits
}

// copyEncrypted copies a version that has a customer key. It reads the bytes twice: first to learn their MD5, which the
// ETag need not be, and then to encrypt and store them. No master may get a digest of the plain bytes, so an ETag that
// may be one is disguised. header is the source's answer about the version.
func (t *transfer) copyEncrypted(ctx context.Context, header http.Header) (err error) {
	if err := t.takeHeader(ctx, header); err != nil {
		return err
	}
	md5InETag, partCount := parseETag(t.ETag)
	isOnePiece := partCount == 0 && t.Size <= metadata.MaxPutSize
	var parts []part
	var isRecut bool // the source's own parts are unknown, so these are others
	if isOnePiece {
		parts = []part{{size: t.Size}}
	} else if parts, isRecut, err = t.planParts(ctx, partCount); err != nil {
		return err
	}
	if err := t.digestEach(ctx, parts); err != nil {
		return err
	}
	target := t.encryptedTarget()
	// Only the source's own parts can show that the ETag is no digest of them.
	if isRecut || isDigestOfPlainBytes(md5InETag, parts) {
		target.ETag = disguised(t.customerKey, t.ETag)
	}
	if isOnePiece {
		err = t.writeEncryptedWhole(ctx, target, &parts[0])
	} else {
		err = t.writeEncryptedParts(ctx, target, parts)
	}
	if err == nil && target.ETag != t.ETag {
		t.note(DisguisedETag, &t.Object, "")
	}
	return err
}

// digestEach makes the first read of each part, and notes the MD5 of its plain bytes in the part.
func (t *transfer) digestEach(ctx context.Context, parts []part) error {
	const noChecksum = "" // weedd keeps none of plain bytes
	return forEachPart(ctx, parts, func(ctx context.Context, _ int, p *part) (err error) {
		p.read, err = t.Source.digest(ctx, &t.Object, p.span, noChecksum)
		return err
	})
}

// encryptedTarget returns the version with a check of its customer key, and without its checksum of the plain bytes.
func (t *transfer) encryptedTarget() admincall.ImportedVersion {
	target := t.target()
	target.Checksum, target.KeyCheck = metadata.Checksum{}, t.customerKey.NewCheck()
	if t.Size == 0 { // the source may accept any key for an empty version, so this one may be wrong
		target.KeyCheck = customerkey.AnyKey()
	}
	return target
}

// isDigestOfPlainBytes reports whether an ETag would tell something of the bytes, so that it must be disguised. That is
// so if it is the MD5 of the only part, or is made from those of all parts.
func isDigestOfPlainBytes(ofETag *[md5.Size]byte, parts []part) bool {
	return ofETag != nil && (*ofETag == parts[0].read.md5 || giveETag(parts, ofETag))
}

func (t *transfer) writeEncryptedWhole(ctx context.Context, target admincall.ImportedVersion, whole *part) error {
	write := func(stamp customerkey.Stamp, body io.Reader) ([md5.Size]byte, error) {
		return t.Bucket.Write(ctx, target, metadata.Content{Customer: stamp}, body)
	}
	err := t.sendEncrypted(ctx, target.KeyCheck, whole, write)
	if errors.Is(err, errDamagedOnTheWay) {
		return errors.Join(err, Repeat(ctx, func() error { return t.Bucket.Remove(ctx, target.Object) }))
	}
	return err
}

// writeEncryptedParts stores the version as an upload in parts. It drops an upload that an earlier pass has left, since
// nothing shows which plain bytes the parts of that one have.
func (t *transfer) writeEncryptedParts(ctx context.Context, target admincall.ImportedVersion, parts []part) error {
	target.PartCount = len(parts)
	u, err := fetch(ctx, func() (*admincall.ImportedUpload, error) {
		u, err := t.Bucket.Upload(ctx, target)
		if err != nil || u.KeyCheck == target.KeyCheck { // each transfer makes a new check, so this upload is its own
			return u, err
		}
		if err := u.Abort(ctx); err != nil {
			return nil, err
		}
		return t.Bucket.Upload(ctx, target)
	})
	if err != nil {
		return err
	}
	err = forEachPart(ctx, parts, func(ctx context.Context, number int, p *part) error {
		write := func(stamp customerkey.Stamp, body io.Reader) ([md5.Size]byte, error) {
			return u.WritePart(ctx, number, p.size, metadata.Content{Customer: stamp}, body)
		}
		return t.sendEncrypted(ctx, target.KeyCheck, p, write)
	})
	if err == nil {
		return Repeat(ctx, func() error { return u.Complete(ctx) })
	}
	_ = u.Abort(ctx) // if this fails, the next pass or the end of the import drops the upload
	return err
}

var errDamagedOnTheWay = s3error.New(s3error.BadDigest,
	"The bytes that have arrived at the master are not those that were sent.")

// cipherWriter stores cipher text, and returns the MD5 of what has arrived.
type cipherWriter func(customerkey.Stamp, io.Reader) (arrived [md5.Size]byte, _ error)

// sendEncrypted reads a part from the source a second time, encrypts it, and gives the cipher text to write. It fails
// if the plain bytes are not those of the first read, or if the master has got other cipher text than was sent.
func (t *transfer) sendEncrypted(ctx context.Context, check customerkey.Check, p *part, write cipherWriter) error {
	return t.send(ctx, p.span, func(plain *download) error {
		plain.hash, plain.wantedSum = md5.New(), p.read.md5[:]
		stamp, stream := t.customerKey.NewPart(check) // each attempt needs a new stamp
		sent := md5.New()
		arrived, err := write(stamp, io.TeeReader(cipher.StreamReader{S: stream, R: plain}, sent))
		switch {
		case errors.Is(err, errChecksum):
			return errReadsDiffer
		case err == nil && arrived != [md5.Size]byte(sent.Sum(nil)):
			return errDamagedOnTheWay
		}
		return err
	})
}
