package objects

import (
	"cmp"
	"io"
	"net/http"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

// Put answers PutObject.
func (h *Handlers) Put(w http.ResponseWriter, r *s3request.Request) error {
	put, err := parsePut(r.Key, r.HTTP.Header)
	if err := cmp.Or(err, checkUnpacking(r)); err != nil {
		return err
	}
	bucket, err := h.bucketFor(r, put)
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
}

func parsePut(key string, header http.Header) (putRequest, error) {
	meta, metaErr := parseMeta(header)
	condition, conditionErr := parseWriteCondition(header)
	algorithm, algorithmErr := parseAlgorithm(header)
	put := putRequest{PutObject: metadata.PutObject{Key: key, Meta: meta, Condition: condition}, algorithm: algorithm, header: header}
	return put, cmp.Or(metaErr, conditionErr, algorithmErr)
}

func (p putRequest) command(content metadata.Content) metadata.Command {
	p.Content = content
	return metadata.Command{PutObject: &p.PutObject, Via: p.via}
}

// putBody stores a body as blobs, commits them as an object, and sets the headers that describe that object.
func (h *Handlers) putBody(w http.ResponseWriter, r *s3request.Request, bucket *metadata.Bucket, put putRequest, body *signature.Body) (*metadata.Object, error) {
	origin := originIn(bucket, put.Key)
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
	setEncryption(w.Header(), bucket, result.Object)
	setChecksumHeader(w.Header(), content.Checksum, 0)
	setChecksumType(w.Header(), content.Checksum)
	return result.Object, nil
}

// storeBody stores a body as blobs. The body fails at its end unless its digests are right, so a
// content is both durable and checked (rule N1). fallback is the checksum to compute if the client
// has named none.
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
	fallbackHash := fallback.New()
	if named == "" {
		source = io.TeeReader(source, fallbackHash)
	}
	stored, err := h.blobs.Write(r.Context(), origin, source, body.Size())
	if err != nil {
		return metadata.Content{}, err
	}
	algorithm, sum := body.Checksum()
	if named == "" {
		algorithm, sum = fallback, fallbackHash.Sum(nil)
	}
	return metadata.Content{Blobs: stored, MD5: [16]byte(body.MD5()), Checksum: metadata.Checksum{Algorithm: string(algorithm), Sum: sum}}, nil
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
