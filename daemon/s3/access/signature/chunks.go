package signature

import (
	"bufio"
	"crypto/hmac"
	"encoding/hex"
	"hash"
	"io"
	"strconv"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

const (
	maxLine          = 1024 // of a chunk's header, and of a trailer
	maxTrailerLines  = 8    // with the empty ones
	trailerSignature = "x-amz-trailer-signature"
	emptySHA256      = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// chunkReader decodes the content encoding aws-chunked:
//
//	SIZE[;chunk-signature=HEX] CRLF DATA CRLF    any number of times
//	0[;chunk-signature=HEX] CRLF
//	[x-amz-checksum-ALGORITHM:BASE64 CRLF]
//	[x-amz-trailer-signature:HEX CRLF]
//	CRLF
//
// It keeps no chunk: data goes into the caller's buffer, and a signature is checked after its data.
type chunkReader struct {
	source      *bufio.Reader
	signatures  *chain // nil if the chunks are not signed
	trailerName string // "" if none is announced

	started      bool
	left         int64  // of this chunk's data
	signature    string // of this chunk
	trailerValue string // set at io.EOF
}

func newChunkReader(source io.Reader, signatures *chain, trailerName string) *chunkReader {
	return &chunkReader{source: bufio.NewReaderSize(source, maxLine), signatures: signatures, trailerName: trailerName}
}

// Read returns the data of the chunks. It must not be called again after an error.
func (c *chunkReader) Read(p []byte) (int, error) {
	if c.left == 0 {
		if err := c.nextChunk(); err != nil {
			return 0, err
		}
	}
	n, err := c.source.Read(p[:min(int64(len(p)), c.left)])
	c.left -= int64(n)
	if c.signatures != nil {
		c.signatures.chunk.Write(p[:n])
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// nextChunk verifies the chunk that has been read, and reads the header of the next. An empty chunk is
// the last: it then verifies that one and the trailer, and returns io.EOF.
func (c *chunkReader) nextChunk() error {
	if c.started {
		if err := c.endChunk(); err != nil {
			return err
		}
	}
	c.started = true
	if err := c.readHeader(); err != nil || c.left > 0 {
		return err
	}
	if err := c.verifyChunk(); err != nil {
		return err
	}
	if err := c.readTrailer(); err != nil {
		return err
	}
	return io.EOF
}

func (c *chunkReader) endChunk() error {
	line, err := c.readLine()
	if err != nil {
		return err
	}
	if line != "" {
		return s3error.New(s3error.IncompleteBody, "A chunk of the body is not as long as its header says.")
	}
	return c.verifyChunk()
}

func (c *chunkReader) verifyChunk() error {
	if c.signatures == nil {
		return nil
	}
	return c.signatures.verifyChunk(c.signature)
}

// readHeader reads the line before a chunk: its size in hex, and a signature exactly if the chunks are signed.
func (c *chunkReader) readHeader() error {
	line, err := c.readLine()
	if err != nil {
		return err
	}
	digits, signature, signed := strings.Cut(line, ";chunk-signature=")
	size, err := strconv.ParseUint(digits, 16, 63)
	if err != nil || signed != (c.signatures != nil) {
		return s3error.New(s3error.IncompleteBody, "A chunk's header is malformed, or is not of the kind that x-amz-content-sha256 names.")
	}
	c.left, c.signature = int64(size), signature
	return nil
}

// readLine returns a line without its end, which is CRLF or, from minio-go's trailers, LF.
func (c *chunkReader) readLine() (string, error) {
	line, err := c.source.ReadSlice('\n')
	switch err {
	case nil:
		return strings.TrimSuffix(string(line[:len(line)-1]), "\r"), nil
	case bufio.ErrBufferFull:
		return "", s3error.New(s3error.IncompleteBody, "A line between the chunks of the body is longer than %d bytes.", maxLine)
	case io.EOF:
		return "", io.ErrUnexpectedEOF
	}
	return "", err
}

// readTrailer reads what follows the last chunk. That must be the checksum that the request has
// announced, if any, then the trailer's signature if the chunks are signed that way, and nothing else.
func (c *chunkReader) readTrailer() error {
	lines, err := c.trailerLines()
	if err != nil {
		return err
	}
	var signed string
	if c.trailerName != "" {
		if c.trailerValue, lines, err = cutTrailer(lines, c.trailerName); err != nil {
			return err
		}
		signed = c.trailerName + ":" + c.trailerValue + "\n"
	}
	if c.signatures != nil && c.signatures.signsTrailer {
		var signature string
		if signature, lines, err = cutTrailer(lines, trailerSignature); err != nil {
			return err
		}
		if err := c.signatures.verifyTrailer(signed, signature); err != nil {
			return err
		}
	}
	if len(lines) > 0 {
		return s3error.New(s3error.MalformedTrailerError, "The body has a trailer that x-amz-trailer does not announce.")
	}
	return nil
}

// trailerLines returns the lines up to the end of the body. Clients differ in where they put
// empty lines, so these are left out.
func (c *chunkReader) trailerLines() (lines []string, err error) {
	for range maxTrailerLines {
		if _, err := c.source.Peek(1); err == io.EOF {
			return lines, nil
		} else if err != nil {
			return nil, err
		}
		line, err := c.readLine()
		if err != nil {
			return nil, err
		}
		if line != "" {
			lines = append(lines, line)
		}
	}
	return nil, s3error.New(s3error.MalformedTrailerError, "The body has too many lines after its last chunk.")
}

// cutTrailer returns the value of the first line, which must have this name, and the other lines.
func cutTrailer(lines []string, name string) (value string, rest []string, err error) {
	if len(lines) > 0 {
		if got, value, _ := strings.Cut(lines[0], ":"); strings.EqualFold(got, name) {
			return strings.Trim(value, " "), lines[1:], nil
		}
	}
	return "", nil, s3error.New(s3error.MalformedTrailerError, "The body lacks the trailer %s.", name)
}

// chain verifies the signatures of a body. Each covers the one before it, and the first covers the
// request's, so no chunk can be moved or left out.
type chain struct {
	scope        scope
	key          []byte
	previous     string
	chunk        hash.Hash // of the data since the previous signature
	signsTrailer bool
}

func (c *chain) verifyChunk(signature string) error {
	sum := hex.EncodeToString(c.chunk.Sum(nil))
	c.chunk.Reset()
	return c.verify("a chunk", signature, c.scope.stringToSign(algorithm4+"-PAYLOAD", c.previous, emptySHA256, sum))
}

func (c *chain) verifyTrailer(trailer, signature string) error {
	return c.verify("the trailer", signature, c.scope.stringToSign(algorithm4+"-TRAILER", c.previous, hexSHA256(trailer)))
}

func (c *chain) verify(what, signature, text string) error {
	if !hmac.Equal([]byte(sign4(c.key, text)), []byte(signature)) {
		return s3error.New(s3error.SignatureDoesNotMatch, "The signature of %s of the body does not match the one that the server computed.", what).
			With("StringToSign", text).With("SignatureProvided", signature)
	}
	c.previous = signature
	return nil
}
