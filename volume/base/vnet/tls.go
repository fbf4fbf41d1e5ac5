package vnet

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"weedd/volume/base/iolock"
)

const (
	recordSize = 16 << 10 // the most plain bytes in a record of TLS
	// batchSize is how many plain bytes go to the socket at a time. A connection holds about as
	// much memory while it writes, and none otherwise.
	batchSize = 8 * recordSize
	// batchOverhead has room for the headers and tags of a batch's records, in any cipher suite.
	batchOverhead = 1 << 10
)

// TLSConn is a tls.Conn that sends the records of a long write in batches. tls.Conn alone makes a
// system call and a packet of each, which costs more than their encryption. A Write holds nothing back
// when it returns.
type TLSConn struct {
	*tls.Conn
	records *batcher
	writing iolock.Mutex // keeps the batches of one Write together
}

// NewTLSConn returns one end of a TLS connection over c. end is tls.Server or tls.Client.
func NewTLSConn(end func(net.Conn, *tls.Config) *tls.Conn, c net.Conn, config *tls.Config) *TLSConn {
	records := &batcher{Conn: c}
	return &TLSConn{Conn: end(records, config), records: records}
}

// NetConn returns the connection that NewTLSConn was given.
func (c *TLSConn) NetConn() net.Conn { return c.records.Conn }

// Write implements net.Conn.
func (c *TLSConn) Write(b []byte) (sent int, err error) {
	if err := c.Handshake(); err != nil { // its records must not be held
		return 0, err
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	for sent < len(b) {
		batch := b[sent:min(sent+batchSize, len(b))]
		if err := c.writeBatch(batch); err != nil {
			return sent, err
		}
		sent += len(batch)
	}
	return sent, nil
}

// writeBatch holds all records of b but the last, which takes the others along. So the socket is only
// written to within tls.Conn.Write, which remembers a failure, and which Close can interrupt.
func (c *TLSConn) writeBatch(b []byte) error {
	last := (len(b) - 1) / recordSize * recordSize
	if last > 0 {
		c.records.holding.Store(true)
		_, err := c.Conn.Write(b[:last])
		c.records.holding.Store(false)
		if err != nil {
			return err
		}
	}
	_, err := c.Conn.Write(b[last:])
	return err
}

// Socket is for SocketOf.
func (c *TLSConn) Socket() Socket { return tlsSocket{SocketOf(c.NetConn())} }

// tlsSocket is the socket below TLS.
type tlsSocket struct{ Socket }

// Peek implements Socket. A peer that hangs up sends an alert first, which looks like any other data.
// So its end counts even if data is still to be read.
func (s tlsSocket) Peek() error {
	err := s.Socket.Peek()
	if err == nil && s.PeerHasClosed() {
		return io.EOF
	}
	return err
}

// batcher is the connection below a tls.Conn, which never calls Write concurrently.
type batcher struct {
	net.Conn
	holding atomic.Bool
	held    []byte // nil, or from batches
}

type batch [batchSize + batchOverhead]byte

var batches = sync.Pool{New: func() any { return new(batch) }}

// Write implements net.Conn. It keeps the record while c.holding is set. Otherwise it sends it,
// together with those that it has kept.
func (c *batcher) Write(record []byte) (int, error) {
	holding := c.holding.Load()
	if c.held == nil && !holding {
		return c.Conn.Write(record)
	}
	if c.held == nil {
		c.held = batches.Get().(*batch)[:0]
	}
	c.held = append(c.held, record...)
	if holding {
		return len(record), nil
	}
	_, err := c.Conn.Write(c.held)
	batches.Put((*batch)(c.held[:len(batch{})]))
	c.held = nil
	if err != nil {
		return 0, err
	}
	return len(record), nil
}
