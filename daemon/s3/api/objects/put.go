package objects

import (
	"cmp"
	"crypto/cipher"
	"errors"
	"io"
	"net/http"

	"weedd/cluster"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// Put answers PutObject.
func (h *Handlers) Put(w http.ResponseWriter, r *s3request.Request) error {
	put, err := parsePut(r.Key, r.HTTP.Header)
	if err := cmp.Or(err, checkUnpacking(r)); err != nil {
		return err
	}
	bucket, err := h.bucketFor(r, &put)
	if err != nil {
		return err
	}
	md5 := h.lanes.NewHash()
	defer md5.Close()
	body, err := r.Body(signature.BodyOptions{MD5: md5})
	if err != nil {
		return err
	}
	if _, err := h.putBody(w, r, bucket, put, body); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// putRequest is what the headers of a put or a copy ask for.
type putRequest struct {
	metadata.PutObject                    // without its content
	algorithm          checksum.Algorithm // to compute; "" if the client leaves that open
	header             http.Header        // or the fields of a form
	via                metadata.Via
	customerKey        *customerkey.Key // nil if it brings none
}

func parsePut(key string, header http.Header) (putRequest, error) {
	meta, metaErr := parseMeta(header)
	condition, conditionErr := parseWriteCondition(header)
	algorithm, algorithmErr := parseAlgorithm(header)
	put := putRequest{Key: key, Meta: meta, Condition: condition, algorithm: algorithm, header: header}
	return put, cmp.Or(metaErr, conditionErr, algorithmErr)
}

func (p putRequest) command(content metadata.Content) metadata.Command {
	p.Content = content
	return metadata.Command{PutObject: &p.PutObject, Via: p.via}
}

// putBody stores a body as blobs, commits them as an object, and sets the headers that describe that object.
func (h *Handlers) putBody(w http.ResponseWriter, r *s3request.Request, bucket *metadata.Bucket, put putRequest, body *signature.Body) (*metadata.Object, error) {
	origin := originIn(bucket, put.Key)
	var stream cipher.Stream
	origin.Customer, stream = put.customerKey.NewPart(put.customerKey.NewCheck())
	body.Encrypt(stream)
	content, err := h.storeBody(r, bucket, origin, body, cmp.Or(put.algorithm, defaultAlgorithm))
	if err != nil {
		return nil, err
	}
	result, err := h.commit(r, bucket, origin, content, put.command)
	if err != nil {
		return nil, err
	}
	setETag(w.Header(), result.Object.ETag)
	setNewVersion(w.Header(), result.Object)
	setEncryption(w.Header(), bucket, result.Object, put.customerKey)
	sum := checksumToAnswer(body, content)
	setChecksumHeader(w.Header(), sum, 0)
	setChecksumType(w.Header(), sum)
	return result.Object, nil
}

// storeBody stores a body as blobs. The body fails at its end unless its digests are right, so a
// content is both durable and checked (rule N1). fallback is the checksum to compute if the client
// has named none. Bytes that are encrypted with a client's key get no checksum.
func (h *Handlers) storeBody(r *s3request.Request, bucket *metadata.Bucket, origin blobs.Origin, body *signature.Body, fallback checksum.Algorithm) (metadata.Content, error) {
	room := metadata.Room{Key: origin.Key, Size: body.Size(), Upload: origin.Upload, Part: origin.Part}
	source, err := h.withinQuota(r, bucket, room, &limitedBody{body: body, left: metadata.MaxPutSize})
	if err != nil {
		return metadata.Content{}, err
	}
	if body.Size() > metadata.MaxPutSize {
		return metadata.Content{}, errTooLarge()
	}
	named, _ := body.Checksum()
	fallbackHash, keepsChecksum := fallback.New(), origin.Customer.IsZero()
	if keepsChecksum && named == "" {
		source = io.TeeReader(source, fallbackHash)
	}
	stored, err := h.blobs.Write(r.Context(), origin, source, body.Size())
	if err != nil {
		return metadata.Content{}, err
	}
	content := metadata.Content{Blobs: stored, MD5: [16]byte(body.MD5()), Customer: origin.Customer}
	switch {
	case keepsChecksum && named == "":
		content.Checksum = metadata.Checksum{Algorithm: string(fallback), Sum: fallbackHash.Sum(nil)}
	case keepsChecksum:
		content.Checksum = checksumOf(body)
	}
	return content, nil
}

// checksumOf returns the checksum that the client has named for a body, after its end.
func checksumOf(body *signature.Body) metadata.Checksum {
	algorithm, sum := body.Checksum()
	return metadata.Checksum{Algorithm: string(algorithm), Sum: sum}
}

// checksumToAnswer returns the checksum of a stored body for the response. The client gets the one that it has named even if
// that is not stored.
func checksumToAnswer(body *signature.Body, content metadata.Content) metadata.Checksum {
	if content.Customer.IsZero() {
		return content.Checksum
	}
	return checksumOf(body)
}

// commit sends the command that hands the blobs of a content to the metadata. If the client has gone
// before that, it discards them instead. Once the command is sent they are never discarded here,
// because even an attempt that seems to have failed may have made an object of them (rule N4).
//
// If encryption was turned on or rotated during the upload, the metadata refuses the blobs. commit then notes the
// new key in bucket and encrypts the bytes with it, so that the client need not send them again.
func (h *Handlers) commit(r *s3request.Request, bucket *metadata.Bucket, origin blobs.Origin, content metadata.Content, command func(metadata.Content) metadata.Command) (metadata.Result, error) {
	for {
		if err := r.Context().Err(); err != nil {
			h.blobs.Discard(content.Blobs)
			return metadata.Result{}, err
		}
		result, refusal := h.do(r, exactBucket(bucket), command(content))
		if _, waits := errors.AsType[*cluster.UpgradeError](refusal); waits { // the command has not left this master
			h.blobs.Discard(content.Blobs)
		}
		active, keyHasChanged := metadata.KeyDemandedBy(refusal)
		if !keyHasChanged {
			return result, refusal
		}
		bucket.ActiveKey, origin.SealWith = active, active
		sealed, err := h.sealAgain(r.Context(), origin, content)
		if err != nil { // the old blobs may be gone already; the refusal makes the client try again
			return result, refusal
		}
		content.Blobs = sealed
	}
}

// limitedBody ends a body that has not told its size when it passes S3's limit.
type limitedBody struct {
	body io.Reader
	left int64
}

func (l *limitedBody) Read(p []byte) (int, error) {
	n, err := l.body.Read(p)
	l.left -= int64(n)
	if l.left < 0 {
		return 0, errTooLarge()
	}
	return n, err
}

func errTooLarge() error {
	return s3error.New(s3error.EntityTooLarge, "One request may bring at most %d bytes (5 GiB). Upload a larger object in parts.", int64(metadata.MaxPutSize))
}
