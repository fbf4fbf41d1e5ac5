//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// acceptor serves the connections of a port, until it is closed or the benchmark ends.
type acceptor struct {
	listener net.Listener
	conns    sync.Map
}

func accept(b *testing.B, addr string, serve func(net.Conn)) *acceptor {
	listener, err := net.Listen("tcp", addr)
	must(b, err)
	a := &acceptor{listener: listener}
	b.Cleanup(a.close)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			a.conns.Store(conn, nil)
			go func() {
				defer a.conns.Delete(conn)
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return a
}

func (a *acceptor) addr() string { return a.listener.Addr().String() }

func (a *acceptor) close() {
	a.listener.Close()
	for conn := range a.conns.Range {
		conn.(net.Conn).Close()
	}
}

// receiver takes the messages of a webhook. It reads HTTP itself, since it shares the processor with the store.
type receiver struct {
	*acceptor
	count atomic.Int64
}

// newReceiver passes each message to take, unless that is nil.
func newReceiver(b *testing.B, addr string, take func(message []byte)) *receiver {
	r := new(receiver)
	r.acceptor = accept(b, addr, func(conn net.Conn) {
		in, answer := bufio.NewReader(conn), []byte("HTTP/1.1 204 No Content\r\n\r\n")
		for message, err := readBody(in); err == nil; message, err = readBody(in) {
			r.count.Add(1)
			if take != nil {
				take(message)
			}
			if _, err := conn.Write(answer); err != nil {
				return
			}
		}
	})
	return r
}

// readBody returns the body of the next request, which must fit into the buffer of in.
func readBody(in *bufio.Reader) ([]byte, error) {
	for length := 0; ; {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return nil, err
		}
		if value, ok := bytes.CutPrefix(line, []byte("Content-Length:")); ok {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(value)))
		} else if len(line) <= len("\r\n") {
			body, err := in.Peek(length)
			_, _ = in.Discard(len(body))
			return body, err
		}
	}
}

// newDistantLink returns an address that leads to another, and delays all bytes in each direction.
func newDistantLink(b *testing.B, addr, to string, delay time.Duration) string {
	return accept(b, addr, func(near net.Conn) {
		<-time.After(2 * delay) // the handshake of TCP
		far, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		go copyLate(far, near, delay)
		copyLate(near, far, delay)
	}).addr()
}

// copyLate copies bytes after a delay, and then closes to.
func copyLate(to io.WriteCloser, from io.Reader, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 256)
	go func() {
		defer close(packets)
		buf := make([]byte, 32<<10)
		for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
			packets <- packet{bytes.Clone(buf[:n]), time.Now().Add(delay)}
		}
	}()
	defer to.Close()
	for p := range packets {
		<-time.After(time.Until(p.due))
		_, _ = to.Write(p.data) // after an error the other direction ends both
	}
}
