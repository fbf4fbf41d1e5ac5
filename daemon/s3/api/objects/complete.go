package objects

import (
	"cmp"
	"encoding/xml"
	"net/http"
	"net/url"
	"strings"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// maxCompletionSize has room for metadata.MaxParts with their checksums, and for indentation.
const maxCompletionSize = 4 << 20

// CompleteUpload answers CompleteMultipartUpload. No bytes move, so it needs no slowResponse.
func (h *Handlers) CompleteUpload(w http.ResponseWriter, r *s3request.Request) error {
	// The bucket is not looked up with the upload, because that is gone if the client repeats its completion.
	bucket, key, err := h.bucketToUpload(r)
	if err != nil {
		return err
	}
	document, err := r.Document(maxCompletionSize, signature.BodyOptions{IgnoreChecksum: true})
	if err != nil {
		return err
	}
	complete, err := parseCompletion(r.HTTP.Header, document)
	if err != nil {
		return err
	}
	upload, err := h.uploadToComplete(r, key)
	if err != nil {
		return err
	}
	complete.Upload = uploadOf(r)
	result, err := h.complete(r, bucket, upload, complete)
	if err != nil {
		return err
	}
	setNewVersion(w.Header(), result.Object)
	setEncryption(w.Header(), bucket, result.Object, key)
	d := s3request.NewDocument("CompleteMultipartUploadResult").Text("Location", location(r, r.HTTP.URL.Path))
	d.Text("Bucket", r.Bucket).Text("Key", r.Key).ETag(result.Object.ETag)
	return addObjectChecksum(d, result.Object).Send(w, http.StatusOK)
}

// uploadToComplete returns the upload of r, or nil if it is missing, since the completion may be a repetition. It refuses a
// completion that asks for another checksum, ACL or key than its upload began with. key is the client's, or nil.
func (h *Handlers) uploadToComplete(r *s3request.Request, key *customerkey.Key) (*metadata.Upload, error) {
	answer, err := h.ask(r, metadata.Query{GetUpload: new(uploadOf(r))})
	if s3error.CodeOf(err) == s3error.NoSuchUpload {
		return nil, nil
	}
	if err == nil && key != nil {
		err = checkKeyOfUpload(key, answer.Upload)
	}
	if err != nil {
		return nil, err
	}
	return answer.Upload, checkAgreement(r.HTTP.Header, answer.Upload)
}

// complete sends a completion. Its checksums are those of the plain bytes, so they may reach the masters' log only once it is
// certain that the upload had no key of a client. For a missing upload, a first attempt without them finds that out.
func (h *Handlers) complete(r *s3request.Request, b *metadata.Bucket, upload *metadata.Upload, c metadata.CompleteUpload) (metadata.Result, error) {
	if upload == nil || !upload.KeyCheck.IsZero() {
		result, err := h.do(r, exactBucket(b), metadata.Command{CompleteUpload: new(c.WithoutChecksums())})
		if err != nil || result.Object.NeedsCustomerKey() {
			return result, err
		}
	}
	return h.do(r, exactBucket(b), metadata.Command{CompleteUpload: &c})
}

// location returns the URL of a path on the host that r has asked.
func location(r *s3request.Request, path string) string {
	u := url.URL{Scheme: "http", Host: r.HTTP.Host, Path: path}
	if r.HTTPS {
		u.Scheme = "https"
	}
	return u.String()
}

// parseCompletion reads the parts, the expected checksum and size, and the condition of a completion.
// The caller sets its upload.
func parseCompletion(header http.Header, document []byte) (c metadata.CompleteUpload, err error) {
	const size = "x-amz-mp-object-size"
	if c.Parts, err = parseChosenParts(document); err != nil {
		return c, err
	}
	if c.Checksum, err = parseExpectedChecksum(header, len(c.Parts)); err != nil {
		return c, err
	}
	if c.Size, err = parseSize(size, header.Values(size)); err != nil {
		return c, err
	}
	c.Condition, err = parseWriteCondition(header)
	return c, err
}

// chosenPart is the element Part of a completion.
type chosenPart struct {
	PartNumber *int
	ETag       string
	Others     []struct {
		XMLName xml.Name
		Text    string `xml:",chardata"`
	} `xml:",any"`
}

func parseChosenParts(document []byte) ([]metadata.ChosenPart, error) {
	var completion struct {
		XMLName xml.Name `xml:"CompleteMultipartUpload"`
		Part    []chosenPart
	}
	if err := s3request.DecodeXML(document, &completion); err != nil {
		return nil, err
	}
	if n := len(completion.Part); n < 1 || n > metadata.MaxParts {
		return nil, s3error.New(s3error.MalformedXML, "A completion must list between 1 and %d parts, but lists %d.", metadata.MaxParts, n)
	}
	parts := make([]metadata.ChosenPart, len(completion.Part))
	for i, element := range completion.Part {
		var err error
		if parts[i], err = element.parse(); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// parse checks one element Part of a completion. It may have one checksum, in an element such as ChecksumCRC32.
func (p chosenPart) parse() (metadata.ChosenPart, error) {
	if p.PartNumber == nil || p.ETag == "" {
		return metadata.ChosenPart{}, s3error.New(s3error.MalformedXML, "Each Part needs a PartNumber and an ETag.")
	}
	part := metadata.ChosenPart{Number: *p.PartNumber, ETag: unquote(p.ETag)}
	if part.Number < 1 || part.Number > metadata.MaxParts || len(part.ETag) > maxETagLength {
		return part, s3error.New(s3error.InvalidPart, "No upload has a part %d with the ETag %.40q.", part.Number, part.ETag)
	}
	for _, element := range p.Others {
		name, isChecksum := strings.CutPrefix(element.XMLName.Local, "Checksum")
		if !isChecksum || element.Text == "" {
			continue
		}
		algorithm, _ := checksum.Parse(name)
		sum, ok := algorithm.Decode(strings.TrimSpace(element.Text))
		if !ok || part.Checksum.Algorithm != "" {
			return part, s3error.New(s3error.InvalidPart, "Part %d may have one checksum, in base64, of one of %v.", part.Number, checksum.Algorithms())
		}
		part.Checksum = metadata.Checksum{Algorithm: string(algorithm), Sum: sum}
	}
	return part, nil
}

// parseExpectedChecksum reads the checksum that the client expects for an object of so many parts.
func parseExpectedChecksum(header http.Header, parts int) (expected metadata.Checksum, err error) {
	kind, err := parseChecksumType(header)
	if err != nil {
		return expected, err
	}
	for name, values := range header {
		name, isChecksum := strings.CutPrefix(strings.ToLower(name), checksum.HeaderPrefix)
		if !isChecksum || name == "type" || name == "algorithm" || name == "mode" {
			continue
		}
		algorithm, known := checksum.Parse(name)
		if !known || expected.Algorithm != "" {
			return expected, s3error.New(s3error.InvalidRequest, "A completion may have one x-amz-checksum-* header, of one of %v.", checksum.Algorithms())
		}
		sum, count, ok := algorithm.DecodeComposite(strings.Join(values, ","))
		if !ok || cmp.Or(count, parts) != parts { // count is the -N after the sum, or 0 without one
			return expected, s3error.New(s3error.BadDigest, "%s must be %d bytes in base64, which -%d may follow.", algorithm.Header(), algorithm.Size(), parts)
		}
		expected = metadata.Checksum{Algorithm: string(algorithm), Composite: count > 0 || kind == compositeType, Sum: sum}
	}
	return expected, nil
}
