// Package peercall sends Go values over gRPC between weedd's daemons. A Method or a Stream describes
// a call with its types, and both the caller and the server use that description.
//
// Control messages are plain structs, sent as JSON. They are the types that the
// rest of the code uses, so there are no generated types and no conversions. As
// in protobuf, unknown fields are ignored, and missing ones are zero. Messages
// on the data path implement Framed and choose their own bytes, so that a batch
// of records is sent without being copied.
package peercall

import (
	"bytes"
	"encoding/json"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"weedd/volume/needle"
)

// Framed is a message with a binary form of its own.
type Framed interface {
	// Frame returns a small header and the payload. The payload is sent without
	// a copy. It must not change until the call that sends it has returned and
	// the message was written out, so senders use buffers that are stable or
	// not reused.
	Frame() (header, payload []byte)
	// Unframe reads one frame. b belongs to the message from then on.
	Unframe(b []byte) error
}

// Pooled is a Framed message that may lie in memory from a pool. New memory for each long message would
// cost a fifth of a large upload.
type Pooled interface {
	Framed
	// Memory points to the frame in which the payload lies, which is nil for a short one. A sender gives the frame
	// away with the message. A receiver releases it when it has used the payload.
	Memory() **needle.Frame
}

// releaser is the mem.BufferPool to which gRPC gives back one payload.
type releaser struct{ memory *needle.Frame }

func (r releaser) lend(payload []byte) mem.Buffer { return mem.NewBuffer(&payload, r) }

func (releaser) Get(int) *[]byte { panic("peercall: gRPC takes no buffers from the pool of a payload") }
func (r releaser) Put(*[]byte)   { r.memory.Release() }

// Bytes is a message that is sent as it is.
type Bytes []byte

// Frame implements Framed.
func (m *Bytes) Frame() (header, payload []byte) { return nil, *m }

// Unframe implements Framed.
func (m *Bytes) Unframe(b []byte) error {
	*m = b
	return nil
}

const codecName = "weedd"

// callOption makes a client speak this package's codec.
func callOption() grpc.CallOption { return grpc.CallContentSubtype(codecName) }

func init() { encoding.RegisterCodecV2(codec{}) }

type codec struct{}

func (codec) Name() string { return codecName }

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(Framed); ok {
		header, payload := f.Frame()
		out := mem.BufferSlice{mem.SliceBuffer(header)}
		if p, ok := v.(Pooled); ok && *p.Memory() != nil {
			out = append(out, releaser{*p.Memory()}.lend(payload))
		} else if len(payload) > 0 {
			out = append(out, mem.SliceBuffer(payload))
		}
		return out, nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if p, ok := v.(Pooled); ok && data.Len() >= needle.MinPooled {
		memory, b := needle.Borrow(data.Len())
		data.CopyTo(b)
		err := p.Unframe(b)
		*p.Memory() = memory
		return err
	}
	pieces := make([][]byte, len(data))
	for i, piece := range data {
		pieces[i] = piece.ReadOnlyData()
	}
	b := bytes.Join(pieces, nil) // data.Materialize would first clear the memory
	if f, ok := v.(Framed); ok {
		return f.Unframe(b)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("decode %T: %w", v, err)
	}
	return nil
}
