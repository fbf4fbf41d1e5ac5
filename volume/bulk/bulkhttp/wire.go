// Package bulkhttp carries the calls of package bulk over HTTP. A master serves them to commands with the
// same Handler that a volume server serves them to masters with.
//
// A call is POST .../ID/NAME?args=JSON. The body of the request is the stream that the call reads. The
// response is a series of frames: any number with the stream that the call writes, then one with its
// result or error. A response without that last frame has broken off. A call that fails before it has
// written anything gets a plain HTTP error, with its code in a header.
//
// A client asks about a silent call through package progress. So it tells a server that works from one
// that is dead or frozen.
package bulkhttp

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"weedd/volume"
)

// contentType is that of requests and responses. A web page cannot send it to another site without
// asking first.
const contentType = "application/vnd.weedd.bulk"

// A frame is its kind, the length of its payload in 4 bytes, big-endian, and the payload.
const (
	frameData   = 'd' // a part of the stream
	frameResult = 'r' // the result in JSON
	frameError  = 'e' // a failure in JSON

	frameHeaderSize = 5
	maxFrame        = 1 << 30
)

// pieceSize is how much of a stream is moved at once. It stays in the processor's cache.
const pieceSize = 256 << 10

var piecePool = sync.Pool{New: func() any { return new([pieceSize]byte) }}

// ErrUpgrade says that a node runs a build that does not have the call.
var ErrUpgrade = errors.New("runs an older build of weedd, which cannot do this; upgrade it")

// failure is the wire form of an error.
type failure struct {
	Code string `json:"code"`
	Text string `json:"error"`
}

// These codes add to those of volume.Code.
const (
	codeStopping = "stopping" // the server itself stops, not a node behind it
	codeUpgrade  = "upgrade"
	codeOther    = "other"
)

func failureOf(err error) failure {
	f := failure{volume.Code(err), err.Error()}
	switch {
	case errors.Is(err, errStopping):
		f.Code = codeStopping
	case errors.Is(err, ErrUpgrade):
		f.Code = codeUpgrade
	case f.Code != "":
	case volume.IsAny(err, context.DeadlineExceeded, context.Canceled):
		f.Code = volume.Code(volume.ErrUnavailable)
	default:
		f.Code = codeOther
	}
	return f
}

// upgradeError is an ErrUpgrade with the text that came over the wire.
type upgradeError string

func (e upgradeError) Error() string { return string(e) }
func (upgradeError) Unwrap() error   { return ErrUpgrade }

func writeFrame(w io.Writer, kind byte, payload []byte) error {
	header := [frameHeaderSize]byte{kind}
	binary.BigEndian.PutUint32(header[1:], uint32(len(payload)))
	if _, err := w.Write(header[:]); err != nil {
		return err
	}
	_, err := w.Write(payload)
	return err
}

// dataWriter turns each write into frames of data.
type dataWriter struct{ w io.Writer }

func (d dataWriter) Write(b []byte) (sent int, err error) {
	for sent < len(b) {
		n := min(len(b)-sent, maxFrame)
		if err := writeFrame(d.w, frameData, b[sent:sent+n]); err != nil {
			return sent, err
		}
		sent += n
	}
	return sent, nil
}

// readFrames copies the stream of a response to w, and decodes its last frame. That is either result,
// or the failure that is returned.
func readFrames(r io.Reader, w io.Writer, result any) (*failure, error) {
	for {
		var header [frameHeaderSize]byte
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return nil, unexpectedEOF(err)
		}
		length := int64(binary.BigEndian.Uint32(header[1:]))
		switch kind := header[0]; {
		case length > maxFrame:
			return nil, fmt.Errorf("the response has a frame of %d bytes", length)
		case kind == frameData:
			if err := copyPayload(w, r, length); err != nil {
				return nil, err
			}
		case kind == frameResult:
			return nil, decodePayload(r, length, result)
		case kind == frameError:
			f := new(failure)
			return f, decodePayload(r, length, f)
		default:
			return nil, fmt.Errorf("the response has a frame of the unknown kind %q", kind)
		}
	}
}

func copyPayload(w io.Writer, r io.Reader, length int64) error {
	buf := piecePool.Get().(*[pieceSize]byte)
	defer piecePool.Put(buf)
	for length > 0 {
		piece := buf[:min(length, pieceSize)]
		if _, err := io.ReadFull(r, piece); err != nil {
			return unexpectedEOF(err)
		}
		if _, err := w.Write(piece); err != nil {
			return err
		}
		length -= int64(len(piece))
	}
	return nil
}

// decodePayload takes memory as the bytes arrive, whatever length claims.
func decodePayload(r io.Reader, length int64, v any) error {
	payload, err := io.ReadAll(io.LimitReader(r, length))
	if err != nil {
		return err
	}
	if int64(len(payload)) < length {
		return io.ErrUnexpectedEOF
	}
	return json.Unmarshal(payload, v)
}

func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
