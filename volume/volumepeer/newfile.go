package volumepeer

import (
	"encoding/binary"
	"fmt"
	"strings"

	"weedd/volume"
	"weedd/volume/needle"
)

// newFile is a small file to be stored under an id that nobody has used: one message of a Store.
// On the wire it is its number (8 bytes), the volume (4), and the file as the record that will
// be stored, with its checksum.
type newFile struct{ bytes []byte }

const newFileHeader = 8 + 4

// encodeNewFile makes the message for n. An error says that n does not fit into a
// record.
func encodeNewFile(id volume.ID, n *needle.Needle) (*newFile, error) {
	b := make([]byte, newFileHeader, newFileHeader+n.RecordLength())
	binary.BigEndian.PutUint32(b[8:], uint32(id))
	b, err := needle.Append(b, n)
	return &newFile{b}, err
}

// Frame implements peercall.Framed.
func (f *newFile) Frame() (header, payload []byte) { return f.bytes, nil }

// Unframe implements peercall.Framed.
func (f *newFile) Unframe(b []byte) error {
	if len(b) < newFileHeader {
		return fmt.Errorf("%w: truncated message with a new file (%d bytes)", volume.ErrBadRequest, len(b))
	}
	f.bytes = b
	return nil
}

func (f *newFile) setNumber(n uint64) { binary.BigEndian.PutUint64(f.bytes, n) }
func (f *newFile) number() uint64     { return binary.BigEndian.Uint64(f.bytes) }
func (f *newFile) volume() volume.ID  { return volume.ID(binary.BigEndian.Uint32(f.bytes[8:])) }

// needle reads the record. A file that was damaged on the way is not stored: the caller may try
// again.
func (f *newFile) needle() (*needle.Needle, error) {
	n := new(needle.Needle)
	if err := n.DecodeStrict(f.bytes[newFileHeader:]); err != nil {
		return nil, fmt.Errorf("%w: a new file was damaged in transit: %w", volume.ErrUnavailable, err)
	}
	return n, nil
}

// newFileResponse is the outcome of a newFile. On the wire it begins with the file's number (8 bytes)
// and a status byte: 0 if the file was stored, 1 if it was already there, 2 after an error.
// After 0 and 1 come the checksum (4) and the size (8); after 2, the error's code and text.
// The size is followed by PutResult.AloneIn (8), if that is set and the number has the bit readsAloneIn. If
// PutResult.NoThirdIn is set and the number has the bit readsNoThirdIn, it is followed by both (16).
type newFileResponse struct {
	number uint64
	put    volume.PutResult
	err    error
}

// readsAloneIn is the bit in a file's number by which its sender says that it can read the longer response.
// Nodes before 0.5.0 would refuse that. As receivers they only repeat the number.
const readsAloneIn = 1 << 63

// readsNoThirdIn is the same for the response that nodes before 0.6.0 would refuse.
const readsNoThirdIn = 1 << 62

// isRefusal reports whether a.err is an error of package volume that the other node has sent. A response
// without a number was made on this node, because none has arrived.
func (a *newFileResponse) isRefusal() bool { return a.number > 0 && volume.Code(a.err) != "" }

// Frame implements peercall.Framed.
func (a *newFileResponse) Frame() (header, payload []byte) {
	be := binary.BigEndian
	b := be.AppendUint64(make([]byte, 0, 21), a.number)
	if a.err != nil {
		return append(b, "\x02"+volume.Code(a.err)+"\n"+a.err.Error()...), nil
	}
	kind := byte(0)
	if a.put.Unchanged {
		kind = 1
	}
	b = be.AppendUint32(append(b, kind), a.put.Checksum)
	b = be.AppendUint64(b, uint64(a.put.Size))
	switch {
	case a.put.NoThirdIn != 0 && a.number&readsNoThirdIn != 0:
		b = be.AppendUint64(be.AppendUint64(b, uint64(a.put.AloneIn)), uint64(a.put.NoThirdIn))
	case a.put.AloneIn != 0 && a.number&readsAloneIn != 0:
		b = be.AppendUint64(b, uint64(a.put.AloneIn))
	}
	return b, nil
}

// Unframe implements peercall.Framed.
func (a *newFileResponse) Unframe(b []byte) error {
	be := binary.BigEndian
	switch {
	case len(b) > 8 && b[8] == 2:
		code, text, _ := strings.Cut(string(b[9:]), "\n")
		*a = newFileResponse{number: be.Uint64(b), err: volume.FromCode(code, text)}
	case (len(b) == 21 || len(b) == 29 || len(b) == 37) && b[8] < 2:
		*a = newFileResponse{number: be.Uint64(b), put: volume.PutResult{Unchanged: b[8] == 1, Checksum: be.Uint32(b[9:]), Size: int64(be.Uint64(b[13:]))}}
		if len(b) == 29 && a.number&readsAloneIn != 0 {
			a.put.AloneIn = volume.Epoch(be.Uint64(b[21:]))
		}
		if len(b) == 37 && a.number&readsNoThirdIn != 0 && be.Uint64(b[29:]) != 0 {
			a.put.AloneIn, a.put.NoThirdIn = volume.Epoch(be.Uint64(b[21:])), volume.Epoch(be.Uint64(b[29:]))
		}
	default:
		return fmt.Errorf("%w: malformed response for a new file (%d bytes)", volume.ErrBadRequest, len(b))
	}
	return nil
}
