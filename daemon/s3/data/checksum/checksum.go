// Package checksum computes the checksums that S3's clients choose for their objects. It is pure.
// A sum is big-endian bytes here, and base64 on the wire.
package checksum

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"hash"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/minio/crc64nvme"
)

// Algorithm is the name of a checksum in S3, or "" for none.
type Algorithm string

// The algorithms.
const (
	CRC32     Algorithm = "CRC32"
	CRC32C    Algorithm = "CRC32C"
	CRC64NVME Algorithm = "CRC64NVME"
	SHA1      Algorithm = "SHA1"
	SHA256    Algorithm = "SHA256"
)

// HeaderPrefix begins the name of each header that is about checksums.
const HeaderPrefix = "x-amz-checksum-"

// Algorithms returns all algorithms.
func Algorithms() []Algorithm { return []Algorithm{CRC32, CRC32C, CRC64NVME, SHA1, SHA256} }

// Parse returns the algorithm with this name, in either case.
func Parse(name string) (Algorithm, bool) {
	for _, a := range Algorithms() {
		if len(name) == len(a) && strings.EqualFold(name, string(a)) {
			return a, true
		}
	}
	return "", false
}

// Header returns the header that carries a's sum, in lower case: x-amz-checksum-crc32.
func (a Algorithm) Header() string { return HeaderPrefix + strings.ToLower(string(a)) }

// Element returns the XML element that carries a's sum: ChecksumCRC32.
func (a Algorithm) Element() string { return "Checksum" + string(a) }

// New returns a hash, or nil if a is no algorithm.
func (a Algorithm) New() hash.Hash {
	switch a {
	case CRC32:
		return crc32.NewIEEE()
	case CRC32C:
		return crc32.New(crc32.MakeTable(crc32.Castagnoli))
	case CRC64NVME:
		return crc64nvme.New()
	case SHA1:
		return sha1.New()
	case SHA256:
		return sha256.New()
	}
	return nil
}

// Size returns the length of a sum in bytes, or 0 if a is no algorithm.
func (a Algorithm) Size() int {
	switch a {
	case CRC32, CRC32C:
		return crc32.Size
	case CRC64NVME:
		return crc64nvme.Size
	case SHA1:
		return sha1.Size
	case SHA256:
		return sha256.Size
	}
	return 0
}

// Format returns the text of a sum. The text of a composite sum ends in its number of parts;
// parts is 0 for every other sum.
func Format(sum []byte, parts int) string {
	text := base64.StdEncoding.EncodeToString(sum)
	if parts > 0 {
		text += "-" + strconv.Itoa(parts)
	}
	return text
}

// Decode returns the sum that Format(sum, 0) turns into text.
func (a Algorithm) Decode(text string) (sum []byte, ok bool) {
	sum, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(sum) == 0 || len(sum) != a.Size() || Format(sum, 0) != text {
		return nil, false
	}
	return sum, true
}

// DecodeComposite is Decode for a text that may end in a number of parts. Without one, parts is 0.
func (a Algorithm) DecodeComposite(text string) (sum []byte, parts int, ok bool) {
	encoded, count, _ := strings.Cut(text, "-")
	parts, _ = strconv.Atoi(count)
	sum, ok = a.Decode(encoded)
	if !ok || Format(sum, parts) != text {
		return nil, 0, false
	}
	return sum, parts, true
}
