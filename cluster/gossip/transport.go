package gossip

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

// Bytes of memberlist's wire format, which it does not export.
const (
	pingMessage      = 0
	ackMessage       = 2
	stateMessage     = 6
	encryptedMessage = 10
	errorMessage     = 13

	paddedEncryption = 0 // first byte of a ciphertext of memberlist's protocol 1; weedd speaks protocol 2
	ciphertextAt     = 5 // in a stream: after the kind of message and its length
)

// maxStream is the most that is read from one TCP connection. The longest message is the
// list of members, so this is enough for 1,500 nodes.
const maxStream = 1 << 20

// transport is memberlist's own transport, less the messages that memberlist v0.6.0 does not
// check and that weedd never sends:
//
//   - A user message or a compressed message on TCP. memberlist trusts their lengths, so a few
//     stray bytes end a process that has no cluster key.
//   - A ciphertext that is marked as padded. The key does not protect that mark, and memberlist
//     panics if the padding is not there.
//   - A stream longer than maxStream. memberlist buffers 20 MiB before it checks the key.
type transport struct {
	*memberlist.NetTransport
	keyed   bool
	cut     func(addr string) bool // see Options.Cut
	admit   func(net.Conn) bool    // see Options.Admit
	packets chan *memberlist.Packet
	streams chan net.Conn
	closed  chan struct{}
	work    sync.WaitGroup
}

// listen opens the ports that cfg names, and gives cfg the transport.
func listen(cfg *memberlist.Config, cut func(addr string) bool, admit func(net.Conn) bool) (err error) {
	const tries = 10 // a free TCP port may be taken for UDP
	t := &transport{keyed: len(cfg.SecretKey) > 0, cut: cut, admit: admit,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), closed: make(chan struct{})}
	for range tries {
		t.NetTransport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{cfg.BindAddr}, BindPort: cfg.BindPort, Logger: cfg.Logger})
		if err == nil || cfg.BindPort != 0 {
			break
		}
	}
	if err != nil {
		return err
	}
	if cfg.BindPort == 0 {
		cfg.BindPort, cfg.AdvertisePort = t.GetAutoBindPort(), t.GetAutoBindPort()
	}
	t.work.Go(t.forward)
	cfg.Transport = t
	return nil
}

// forward passes what arrives on to memberlist, until Shutdown.
func (t *transport) forward() {
	for {
		select {
		case <-t.closed:
			return
		case p := <-t.NetTransport.PacketCh():
			if t.keyed && p.Buf[0] == paddedEncryption { // the transport passes on no empty packet
				continue
			}
			select {
			case t.packets <- p:
			case <-t.closed:
			}
		case c := <-t.NetTransport.StreamCh():
			if t.admit != nil && !t.admit(c) {
				c.Close()
				continue
			}
			select {
			case t.streams <- &checkedConn{Conn: c}:
			case <-t.closed:
				c.Close()
			}
		}
	}
}

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. memberlist calls it once, and reads both
// channels until it returns.
func (t *transport) Shutdown() error {
	err := t.NetTransport.Shutdown()
	close(t.closed)
	t.work.Wait()
	return err
}

// WriteTo implements memberlist.Transport.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	if t.cut != nil && t.cut(addr) {
		return time.Now(), nil
	}
	return t.NetTransport.WriteTo(b, addr)
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if t.cut != nil && t.cut(addr) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ETIMEDOUT}
	}
	c, err := t.NetTransport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &checkedConn{Conn: c}, nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

// checkedConn fails once it has read something that transport refuses. A connection carries
// one message in each direction.
type checkedConn struct {
	net.Conn
	head []byte // the first bytes read, up to the first of a ciphertext
	read int
}

// Read implements net.Conn.
func (c *checkedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.head = append(c.head, b[:min(n, ciphertextAt+1-len(c.head))]...)
	c.read += n
	if refused := c.check(); refused != nil {
		return 0, refused
	}
	return n, err
}

func (c *checkedConn) check() error {
	if c.read > maxStream {
		return fmt.Errorf("the message is longer than %d bytes", maxStream)
	}
	if len(c.head) == 0 {
		return nil
	}
	switch c.head[0] {
	case pingMessage, ackMessage, stateMessage, errorMessage:
		return nil
	case encryptedMessage:
		if len(c.head) <= ciphertextAt || c.head[ciphertextAt] != paddedEncryption {
			return nil
		}
	}
	return errors.New("the message is not one that weedd sends")
}
