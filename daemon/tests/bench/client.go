//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// lane is a stream of requests to one address.
type lane struct {
	addr  string
	count atomic.Int64 // requests made so far
	limit int64        // how many there are; 0 for no end
	body  []byte       // of each
	// head appends the head of request i to a buffer. Workers call it concurrently, with
	// different numbers.
	head func(buf []byte, i int64) []byte
}

// client sends the requests of a lane over one connection. It opens another one when the
// server ends that, as nginx does after a thousand requests.
type client struct {
	lane     *lane
	deadline time.Time
	conn     net.Conn // nil: dial
	r        *bufio.Reader
	buf      []byte
}

func (c *client) dial() (err error) {
	if c.conn, err = net.Dial("tcp", c.lane.addr); err != nil {
		return err
	}
	if c.r == nil {
		c.r = bufio.NewReaderSize(nil, 128<<10)
	}
	c.r.Reset(c.conn)
	return c.conn.SetDeadline(c.deadline)
}

func (c *client) close() error {
	if c.conn == nil {
		return nil
	}
	conn := c.conn
	c.conn = nil
	return conn.Close()
}

// do sends request i and reads the response, which must have the status want.
func (c *client) do(i int64, want int) error {
	if c.conn == nil {
		if err := c.dial(); err != nil {
			return err
		}
	}
	if err := c.send(i); err != nil {
		return err
	}
	status, last, err := readAnswer(c.r)
	if err != nil {
		return fmt.Errorf("%s: %w", c.lane.addr, err)
	}
	if status != want {
		return fmt.Errorf("%s: status %d, want %d, for %.100q", c.lane.addr, status, want, c.buf)
	}
	if last {
		return c.close()
	}
	return nil
}

// send needs one write, and no copy of a large body.
func (c *client) send(i int64) (err error) {
	c.buf = c.lane.head(c.buf[:0], i)
	if len(c.lane.body) > 64<<10 {
		_, err = (&net.Buffers{c.buf, c.lane.body}).WriteTo(c.conn)
		return err
	}
	c.buf = append(c.buf, c.lane.body...)
	_, err = c.conn.Write(c.buf)
	return err
}

// sendAll makes the first n requests of a lane, one after the other.
func sendAll(l *lane, n int) (err error) {
	c := &client{lane: l, deadline: time.Now().Add(time.Minute)}
	defer func() { err = errors.Join(err, c.close()) }()
	for i := range n {
		if err := c.do(int64(i), http.StatusCreated); err != nil {
			return err
		}
	}
	return nil
}

// readAnswer reads one response and drops its body; last says that the server ends the
// connection. It only knows as much HTTP as the measured servers use: every response with a
// body has a length.
func readAnswer(r *bufio.Reader) (status int, last bool, err error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return 0, false, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return 0, false, fmt.Errorf("response begins with %q", line)
	}
	if status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return 0, false, fmt.Errorf("response begins with %q", line)
	}
	length := 0
	for {
		if line, err = r.ReadSlice('\n'); err != nil {
			return 0, false, err
		}
		if len(line) <= 2 {
			break
		}
		if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			if length, err = strconv.Atoi(string(bytes.TrimSpace(value))); err != nil {
				return 0, false, fmt.Errorf("response has %q", line)
			}
		}
		last = last || bytes.HasPrefix(line, []byte("Connection: close"))
	}
	_, err = r.Discard(length)
	return status, last, err
}
