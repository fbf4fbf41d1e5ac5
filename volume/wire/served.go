package wire

import (
	"io"
	"time"
)

// Kind classifies a request for metrics.
type Kind uint8

// The kinds. At a master, uploads are Submit, and file ids Assign.
const (
	Other Kind = iota
	Read
	Write
	Delete
	Peer // forwarded by another node, which counts the client's request
	Submit
	Assign
	Lookup
	kinds // how many there are
)

// String is the label of metrics.
func (k Kind) String() string {
	return [kinds]string{other, "read", "write", "delete", "peer", "submit", "assign", "lookup"}[k]
}

// Served is a request that was answered.
type Served struct {
	Kind    Kind
	Status  int
	In, Out int64 // bytes of the bodies: of the request, as far as it was read, and of the response
	Took    time.Duration
}

// countedBody counts what is read of a body.
type countedBody struct {
	io.ReadCloser
	read int64
}

// Read implements io.Reader.
func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	return n, err
}
