package objects

import (
	"net/http"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

// defaultAlgorithm is for objects whose writer names none, as at Amazon. It costs a small fraction
// of the MD5 that every object needs.
const defaultAlgorithm = checksum.CRC64NVME

const (
	algorithmHeader    = "X-Amz-Checksum-Algorithm"
	checksumTypeHeader = "X-Amz-Checksum-Type"
	compositeType      = "COMPOSITE"
	fullObjectType     = "FULL_OBJECT"
)

// parseAlgorithm reads the algorithm that the client asks weedd to compute; "" for none.
func parseAlgorithm(header http.Header) (checksum.Algorithm, error) {
	name := header.Get(algorithmHeader)
	algorithm, ok := checksum.Parse(name)
	if !ok && name != "" {
		return "", s3error.New(s3error.InvalidRequest, "The checksum algorithm %.32q is not supported. Use one of %v.", name, checksum.Algorithms())
	}
	return algorithm, nil
}

// parseChecksumType returns compositeType, fullObjectType, or "" if the client names none.
func parseChecksumType(header http.Header) (string, error) {
	kind := strings.ToUpper(header.Get(checksumTypeHeader))
	if kind != "" && kind != compositeType && kind != fullObjectType {
		return "", s3error.New(s3error.InvalidRequest, "x-amz-checksum-type must be %s or %s.", compositeType, fullObjectType)
	}
	return kind, nil
}

// parseUploadChecksum reads which checksum a new multipart upload gets.
func parseUploadChecksum(header http.Header) (metadata.Checksum, error) {
	algorithm, err := parseAlgorithm(header)
	if err != nil {
		return metadata.Checksum{}, err
	}
	switch kind, err := parseChecksumType(header); {
	case err != nil:
		return metadata.Checksum{}, err
	case kind != "" && algorithm == "":
		return metadata.Checksum{}, s3error.New(s3error.InvalidRequest, "x-amz-checksum-type needs x-amz-checksum-algorithm.")
	case kind == compositeType && !algorithm.CanCompose(), kind == fullObjectType && !algorithm.CanCombine():
		return metadata.Checksum{}, s3error.New(s3error.InvalidRequest, "The checksum type %s cannot be used with %s.", kind, algorithm)
	default:
		return metadata.Checksum{Algorithm: string(algorithm), Composite: kind != fullObjectType && algorithm.CanCompose()}, nil
	}
}

// checksumType returns S3's word for the type of c, or "" if there is no checksum.
func checksumType(c metadata.Checksum) string {
	switch {
	case c.Algorithm == "":
		return ""
	case c.Composite:
		return compositeType
	}
	return fullObjectType
}

// formatChecksum returns c as clients see it. A composite checksum ends in the number of its parts, unless parts is 0.
func formatChecksum(c metadata.Checksum, parts int) string {
	if !c.Composite {
		parts = 0
	}
	return checksum.Format(c.Sum, parts)
}

// setChecksumHeader sets the header that carries c, if there is a sum.
func setChecksumHeader(header http.Header, c metadata.Checksum, parts int) {
	if len(c.Sum) > 0 {
		header.Set(checksum.Algorithm(c.Algorithm).Header(), formatChecksum(c, parts))
	}
}

func setChecksumType(header http.Header, c metadata.Checksum) {
	if kind := checksumType(c); kind != "" {
		header.Set(checksumTypeHeader, kind)
	}
}

// addChecksum adds the element that carries c, if there is a sum.
func addChecksum(d *s3request.Document, c metadata.Checksum, parts int) *s3request.Document {
	if len(c.Sum) == 0 {
		return d
	}
	return d.Text(checksum.Algorithm(c.Algorithm).Element(), formatChecksum(c, parts))
}

// addObjectChecksum adds the checksum of an object, with its type.
func addObjectChecksum(d *s3request.Document, object *metadata.Object) *s3request.Document {
	sum := object.Checksum.For(object.PartCount)
	return addChecksum(d, sum, object.PartCount).Optional("ChecksumType", checksumType(sum))
}
