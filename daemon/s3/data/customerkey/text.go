package customerkey

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"weedd/volume/base/textfile"
)

// Algorithm is S3's name for the only cipher that a client may ask for.
const Algorithm = "AES256"

// Headers names the three headers that bring a key.
type Headers struct{ Algorithm, Key, MD5 string }

func headersWith(prefix string) Headers {
	prefix += "Server-Side-Encryption-Customer-"
	return Headers{prefix + "Algorithm", prefix + "Key", prefix + "Key-Md5"}
}

// The headers for the object of a request, and for the source of a copy.
var (
	OfObject = headersWith("X-Amz-")
	OfSource = headersWith("X-Amz-Copy-Source-")
)

// Names returns all three.
func (h Headers) Names() []string { return []string{h.Algorithm, h.Key, h.MD5} }

// MD5 returns what a client sends beside k, so that damage on the way shows. It must not be stored.
func (k *Key) MD5() string {
	sum := md5.Sum(k.secret())
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Confirm sets the headers by which a response says that k was used.
func (k *Key) Confirm(header http.Header) {
	header.Set(OfObject.Algorithm, Algorithm)
	header.Set(OfObject.MD5, k.MD5())
}

// Send sets the headers that bring k to a server. The request must use TLS.
func (k *Key) Send(header http.Header) {
	k.Confirm(header)
	header.Set(OfObject.Key, base64.StdEncoding.EncodeToString(k.secret()))
}

// ParseFile reads keys as clients keep them: 32 bytes alone, or one key on each line. Its errors quote nothing of the file.
func ParseFile(file []byte) (keys []*Key, _ error) {
	if len(file) == Size {
		return []*Key{New([Size]byte(file))}, nil
	}
	text, err := textfile.Decode(file)
	switch {
	case err != nil && len(file) <= Size+len("\r\n"):
		return nil, fmt.Errorf("it has %d bytes, and not the %d of a key", len(file), Size)
	case err != nil:
		return nil, fmt.Errorf("it has %d bytes, and not the %d of a key; if it is text: %w", len(file), Size, err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		trimmed := strings.TrimSpace(line)
		if key := parseLine(strings.TrimSuffix(line, "\r")); key != nil {
			keys = append(keys, key)
		} else if trimmed != "" && !strings.HasPrefix(trimmed, "#") {
			return nil, fmt.Errorf("line %d is not a key: it must have 32 characters, or 32 bytes in base64 or in hexadecimal digits", i+1)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the file has no key")
	}
	return keys, nil
}

// parseLine returns nil unless the line has a key.
func parseLine(line string) *Key {
	trimmed := strings.TrimSpace(line)
	fromHex, _ := hex.DecodeString(trimmed)
	fromBase64, _ := base64.RawStdEncoding.DecodeString(strings.TrimRight(trimmed, "="))
	switch {
	case len(fromHex) == Size && len(trimmed) == hex.EncodedLen(Size):
		return New([Size]byte(fromHex))
	case len(fromBase64) == Size:
		return New([Size]byte(fromBase64))
	case len(line) == Size:
		return New([Size]byte([]byte(line)))
	}
	return nil
}
