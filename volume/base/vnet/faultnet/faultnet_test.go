package faultnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"weedd/volume/base/vnet"
)

var (
	ipA = netip.MustParseAddr("127.9.0.1")
	ipB = netip.MustParseAddr("127.9.0.2")

	defaults net.KeepAliveConfig
	quick    = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}
)

const (
	portB = "127.9.0.2:80"
	delay = 10 * time.Millisecond
)

// pair is two hosts. The second listens at portB.
type pair struct {
	*testing.T
	net  *Network
	a, b *Host
	port net.Listener
}

func newPair(t *testing.T, l Link, keepAlive net.KeepAliveConfig) *pair {
	p := &pair{T: t, net: New(1)}
	p.net.SetDefault(l)
	p.a, p.b = p.net.Host(ipA), p.net.Host(ipB)
	var err error
	p.port, err = p.b.Listen(":80", keepAlive)
	p.check(err)
	t.Cleanup(func() { p.a.PowerOff(); p.b.PowerOff() })
	return p
}

// inBubble runs each test in fake time, on links with a delay.
func inBubble(t *testing.T, keepAlive net.KeepAliveConfig, tests map[string]func(p *pair, a, b net.Conn)) {
	t.Parallel()
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, Link{Delay: delay}, keepAlive)
				a, b := p.connect(keepAlive)
				test(p, a, b)
			})
		})
	}
}

func (p *pair) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pair) connect(keepAlive net.KeepAliveConfig) (a, b net.Conn) {
	p.Helper()
	a, err := p.a.Dial(p.Context(), portB, keepAlive)
	p.check(err)
	b, err = p.port.Accept()
	p.check(err)
	return a, b
}

func (p *pair) link(l Link) {
	p.net.SetLink(ipA, ipB, l)
	p.net.SetLink(ipB, ipA, l)
}

func (p *pair) send(c net.Conn, text string) {
	p.Helper()
	_, err := io.WriteString(c, text)
	p.check(err)
}

// takes checks that f returns an error like want after exactly d.
func (p *pair) takes(d time.Duration, want error, f func() error) {
	p.Helper()
	began := time.Now()
	if err := f(); !errors.Is(err, want) || time.Since(began) != d {
		p.Errorf("got %v after %v, want %v after %v", err, time.Since(began), want, d)
	}
}

// receives checks that text arrives after exactly d.
func (p *pair) receives(c net.Conn, text string, d time.Duration) {
	p.Helper()
	got := make([]byte, len(text))
	p.takes(d, nil, func() error { _, err := io.ReadFull(c, got); return err })
	if string(got) != text {
		p.Errorf("got %.20q, want %.20q", got, text)
	}
}

func (p *pair) readFails(c net.Conn, want error, d time.Duration) {
	p.Helper()
	p.takes(d, want, func() error { _, err := c.Read(make([]byte, 1)); return err })
}

// silent checks that nothing arrives for d.
func (p *pair) silent(c net.Conn, d time.Duration) {
	p.Helper()
	p.check(c.SetReadDeadline(time.Now().Add(d)))
	p.readFails(c, os.ErrDeadlineExceeded, d)
	p.check(c.SetReadDeadline(time.Time{}))
}

func (p *pair) dials(h *Host, addr string, want error, d time.Duration) {
	p.Helper()
	p.takes(d, want, func() error { _, err := h.DialContext(p.Context(), "tcp", addr); return err })
}

// packets sends n packets from a to b, and returns a function that counts those that arrive within a minute.
func (p *pair) packets(n, size int) (count func() int) {
	p.Helper()
	from, err := p.a.ListenPacket(":0")
	p.check(err)
	to, err := p.b.ListenPacket(":0")
	p.check(err)
	for range n {
		_, err := from.WriteTo(make([]byte, size), to.LocalAddr())
		p.check(err)
	}
	return func() (got int) {
		p.check(to.SetReadDeadline(time.Now().Add(time.Minute)))
		for ; ; got++ {
			if _, _, err := to.ReadFrom(nil); err != nil {
				return got
			}
		}
	}
}

func (p *pair) stats(c net.Conn) vnet.Stats {
	p.Helper()
	s, ok := vnet.SocketOf(c).Stats()
	if !ok {
		p.Fatal("the connection is not established")
	}
	return s
}

func (p *pair) streams() (n int) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.net.eachStream(func(*stream) { n++ })
	return n
}

func TestConnInRealTime(t *testing.T) {
	t.Parallel()
	nettest.TestConn(t, func() (a, b net.Conn, stop func(), err error) {
		a, b = newPair(t, Link{}, defaults).connect(defaults)
		return a, b, func() { a.Close(); b.Close() }, nil
	})
}

func TestAddresses(t *testing.T) {
	inBubble(t, defaults, map[string]func(*pair, net.Conn, net.Conn){
		"a dial takes a round trip": func(p *pair, _, _ net.Conn) {
			p.dials(p.a, portB, nil, 2*delay)
			p.dials(p.a, "127.9.0.2:81", syscall.ECONNREFUSED, 2*delay)
		},
		"the default link is not within a machine": func(p *pair, _, _ net.Conn) {
			p.dials(p.net.Host(ipB), "localhost:80", nil, 0)
		},
		"an unknown address is silent": func(p *pair, _, _ net.Conn) {
			p.dials(p.a, "127.9.0.3:80", syscall.ETIMEDOUT, 127*time.Second)
			ctx, cancel := context.WithTimeout(p.Context(), time.Second/2)
			defer cancel()
			p.takes(time.Second/2, context.DeadlineExceeded, func() error { _, err := p.a.Dial(ctx, "127.9.0.3:80", defaults); return err })
		},
		"a process binds only its own address": func(p *pair, _, _ net.Conn) {
			p.takes(0, syscall.EADDRNOTAVAIL, func() error { _, err := p.a.Listen(portB, defaults); return err })
			p.takes(0, syscall.EADDRINUSE, func() error { _, err := p.net.Host(ipB).Listen("0.0.0.0:80", defaults); return err })
		},
		"closed connections leave nothing": func(p *pair, a, b net.Conn) {
			if p.a.Sockets() != 1 || p.b.Sockets() != 2 {
				p.Errorf("%d and %d sockets are open", p.a.Sockets(), p.b.Sockets())
			}
			p.check(errors.Join(a.Close(), b.Close(), p.port.Close()))
			time.Sleep(time.Second)
			if p.a.Sockets()+p.b.Sockets()+p.streams() != 0 {
				p.Errorf("%d and %d sockets are open, and %d streams", p.a.Sockets(), p.b.Sockets(), p.streams())
			}
		},
	})
}

func TestKill(t *testing.T) {
	inBubble(t, defaults, map[string]func(*pair, net.Conn, net.Conn){
		"what was sent arrives before EOF": func(p *pair, a, b net.Conn) {
			p.send(b, "last")
			p.b.Kill()
			p.receives(a, "last", delay)
			p.readFails(a, io.EOF, 0)
			p.dials(p.a, portB, syscall.ECONNREFUSED, 2*delay)
		},
		"unread data resets, after what was sent": func(p *pair, a, b net.Conn) {
			p.send(a, "unread")
			time.Sleep(2 * delay)
			p.link(Link{Rate: 1000})
			p.send(b, string(make([]byte, 5000)))
			p.b.Kill()
			p.receives(a, string(make([]byte, 5000)), 5*time.Second)
			p.readFails(a, syscall.ECONNRESET, 0)
		},
		"calls that wait and later ones fail": func(p *pair, a, b net.Conn) {
			time.AfterFunc(time.Second, p.b.Kill)
			go p.takes(time.Second, net.ErrClosed, func() error { _, err := p.port.Accept(); return err })
			go p.dials(p.b, "127.9.0.3:80", net.ErrClosed, time.Second)
			p.readFails(b, net.ErrClosed, time.Second)
			p.takes(0, net.ErrClosed, func() error { _, err := b.Write([]byte("x")); return err })
			p.takes(0, net.ErrClosed, func() error { _, err := p.b.ListenPacket(":0"); return err })
			p.readFails(a, io.EOF, delay)
		},
		"the dead cannot close the port of their successor": func(p *pair, _, _ net.Conn) {
			p.b.Kill()
			_, err := p.net.Host(ipB).Listen(portB, defaults)
			p.check(errors.Join(err, p.port.Close()))
			p.dials(p.a, portB, nil, 2*delay)
		},
	})
}

func TestPowerOff(t *testing.T) {
	inBubble(t, defaults, map[string]func(*pair, net.Conn, net.Conn){
		"all processes die and dials hang": func(p *pair, _, b net.Conn) {
			p.net.Host(ipB).PowerOff()
			p.readFails(b, net.ErrClosed, 0)
			time.AfterFunc(2*time.Second, func() { p.net.Host(ipB) })
			p.dials(p.a, portB, syscall.ECONNREFUSED, 3*time.Second+2*delay)
		},
		"an idle connection times out by keep-alive": func(p *pair, a, _ net.Conn) {
			time.Sleep(time.Hour + 5*time.Second) // the last probe was 5 s ago
			p.b.PowerOff()
			p.readFails(a, syscall.ETIMEDOUT, 145*time.Second)
		},
		"a busy one by retransmission": func(p *pair, a, _ net.Conn) {
			p.b.PowerOff()
			p.send(a, "lost")
			p.readFails(a, syscall.ETIMEDOUT, giveUpAfter)
		},
		"or by its user timeout, also with data on its way": func(p *pair, a, _ net.Conn) {
			vnet.SocketOf(a).SetUserTimeout(20 * time.Second)
			p.send(a, "lost")
			p.b.PowerOff()
			p.readFails(a, syscall.ETIMEDOUT, 20*time.Second+delay)
		},
		"after the boot a write is reset": func(p *pair, a, _ net.Conn) {
			p.b.PowerOff()
			p.silent(a, time.Second)
			p.net.Host(ipB)
			p.silent(a, time.Second)
			p.send(a, "x")
			p.readFails(a, syscall.ECONNRESET, 2*delay)
		},
		"and so is a probe": func(p *pair, a, _ net.Conn) {
			p.b.PowerOff()
			p.net.Host(ipB)
			p.readFails(a, syscall.ECONNRESET, 15*time.Second+delay)
		},
	})
}

func TestFreeze(t *testing.T) {
	inBubble(t, quick, map[string]func(*pair, net.Conn, net.Conn){
		"the kernel goes on and the process receives nothing": func(p *pair, a, b net.Conn) {
			count := p.packets(3, 1)
			p.b.Freeze(true)
			p.send(a, "buffered")
			p.dials(p.a, portB, nil, 2*delay)
			p.silent(b, time.Minute)
			if s := p.stats(a); s.Acked != s.Written || s.Segments < 60 {
				p.Errorf("the peer's kernel does not answer: %+v", s)
			}
			if n := count(); n != 0 {
				p.Errorf("%d packets were received", n)
			}
			time.AfterFunc(time.Second, func() { p.b.Freeze(false) })
			p.takes(time.Second, nil, func() error { _, err := p.port.Accept(); return err })
			p.receives(b, "buffered", 0)
			if n := count(); n != 3 {
				p.Errorf("%d packets were kept", n)
			}
		},
		"a connection that it aborts fails in both directions": func(p *pair, a, b net.Conn) {
			p.b.Freeze(true)
			p.send(a, "buffered")
			p.silent(b, time.Second)
			vnet.SocketOf(b).Abort()
			p.takes(0, syscall.EPIPE, func() error { _, err := b.Write([]byte("x")); return err })
			p.takes(0, io.EOF, func() error { _, err := b.Read(make([]byte, 1)); return err })
		},
		"what it sends, closes and dials is held back": func(p *pair, a, b net.Conn) {
			p.send(a, "before")
			p.a.Freeze(true)
			p.send(a, "after")
			p.check(a.Close())
			p.receives(b, "before", delay)
			if p.packets(1, 1)() != 0 {
				p.Error("a packet was sent")
			}
			time.AfterFunc(time.Second, func() { p.a.Freeze(false) })
			p.dials(p.a, portB, nil, time.Second)
			p.receives(b, "after", delay)
			p.readFails(b, io.EOF, 0)
		},
		"and never sent if it is killed": func(p *pair, a, b net.Conn) {
			p.a.Freeze(true)
			p.send(a, "never")
			p.a.Kill()
			p.a.Freeze(false)
			p.readFails(b, io.EOF, delay)
		},
		"a writer waits when the buffer is full": func(p *pair, a, b net.Conn) {
			p.b.Freeze(true)
			p.check(a.SetWriteDeadline(time.Now().Add(time.Hour)))
			if n, err := a.Write(make([]byte, buffer+1)); n != buffer || !errors.Is(err, os.ErrDeadlineExceeded) {
				p.Errorf("wrote %d: %v", n, err)
			}
		},
	})
}

func TestLinks(t *testing.T) {
	inBubble(t, quick, map[string]func(*pair, net.Conn, net.Conn){
		"a stream continues after a short cut": func(p *pair, a, b net.Conn) {
			p.link(Link{Cut: true})
			p.send(a, "late")
			p.silent(b, time.Second)
			p.link(Link{})
			p.receives(b, "late", 400*time.Millisecond) // retransmitted after 0.2, 0.6 and 1.4 s
			p.silent(a, time.Hour)
		},
		"a long cut ends it": func(p *pair, a, b net.Conn) {
			p.link(Link{Cut: true})
			time.Sleep(2 * time.Second)
			if s := p.stats(a); s.Segments != 0 {
				p.Errorf("%d segments have passed the cut", s.Segments)
			}
			p.readFails(a, syscall.ETIMEDOUT, 2*time.Second)
			if _, err := b.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
				p.Errorf("the other end: %v", err)
			}
		},
		"a cut of the way back lets one window pass": func(p *pair, a, b net.Conn) {
			p.net.SetLink(ipB, ipA, Link{Cut: true})
			p.send(a, string(make([]byte, window))+"rest")
			p.receives(b, string(make([]byte, window)), delay)
			p.silent(b, time.Second)
			if s := p.stats(a); s.Acked != 0 || s.Segments != 0 {
				p.Errorf("the sender has heard something: %+v", s)
			}
			p.net.SetLink(ipB, ipA, Link{})
			p.receives(b, "rest", 400*time.Millisecond)
		},
		"packets pass a cut in the other direction only": func(p *pair, _, _ net.Conn) {
			p.net.SetLink(ipB, ipA, Link{Cut: true})
			if n := p.packets(1, 1)(); n != 1 {
				p.Error("the packet is lost")
			}
			p.net.SetLink(ipA, ipB, Link{Cut: true})
			p.net.SetDefault(Link{})
			if n := p.packets(1, 1)(); n != 0 {
				p.Error("the packet has passed")
			}
		},
		"a shorter delay does not reorder": func(p *pair, a, b net.Conn) {
			p.send(a, "one")
			p.link(Link{})
			p.send(a, "two")
			p.receives(b, "onetwo", delay)
		},
		"streams share a rate and take turns": func(p *pair, a, b net.Conn) {
			a2, b2 := p.connect(quick)
			p.link(Link{Rate: 100_000})
			p.send(a, string(make([]byte, 999_000)))
			p.send(a2, string(make([]byte, 1000)))
			p.receives(b2, string(make([]byte, 1000)), 30*time.Millisecond)
			p.receives(b, string(make([]byte, 999_000)), 10*time.Second-30*time.Millisecond)
		},
		"a limit on unsent bytes makes a writer wait for a slow link": func(p *pair, a, _ net.Conn) {
			p.link(Link{Rate: 100_000})
			vnet.SocketOf(a).SetUnsentLimit(98_000)
			p.takes(time.Second, nil, func() error { _, err := a.Write(make([]byte, 200_000)); return err })
		},
		"a slow link drops a flood of packets": func(p *pair, _, _ net.Conn) {
			p.link(Link{Rate: 10_000})
			if n := p.packets(100, 1000)(); n != 11 {
				p.Errorf("%d packets have passed", n)
			}
		},
		"loss drops packets and delays streams": func(p *pair, a, b net.Conn) {
			p.link(Link{Loss: 0.3})
			if n := p.packets(1000, 1)(); n < 650 || n > 750 {
				p.Errorf("%d of 1000 packets have passed", n)
			}
			began := time.Now()
			for range 100 {
				p.send(a, "x")
			}
			if _, err := io.ReadFull(b, make([]byte, 100)); err != nil || time.Since(began) < 10*minRTO {
				p.Errorf("%v after %v", err, time.Since(began))
			}
		},
	})
}

// Whatever happens to links and processes for a short time, a stream delivers every byte in order,
// then EOF, and leaves nothing behind.
func TestStreamsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			p := newPair(t, Link{}, defaults)
			a, b := p.connect(defaults)
			ends, sent, got := []net.Conn{a, b}, make([][]byte, 2), make([]chan []byte, 2)
			for i := range ends {
				got[i] = make(chan []byte, 1)
				go func() {
					data, err := io.ReadAll(ends[1-i])
					if err != nil {
						t.Errorf("seed %d: %v", seed, err)
					}
					got[i] <- data
				}()
			}
			for step := range 100 {
				i := random.IntN(2)
				switch random.IntN(4) {
				case 0:
					ips := []netip.Addr{ipA, ipB}
					p.net.SetLink(ips[i], ips[1-i], []Link{{}, {Cut: true}, {Delay: time.Second / 2}, {Rate: 50_000, Delay: delay}, {Loss: 0.5}}[random.IntN(5)])
				case 1:
					[]*Host{p.a, p.b}[i].Freeze(random.IntN(3) == 0)
				default:
					data := slices.Repeat([]byte{byte(step)}, 1<<random.IntN(18))
					sent[i] = append(sent[i], data...)
					p.send(ends[i], string(data))
				}
				time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
			}
			p.link(Link{Delay: delay})
			p.a.Freeze(false)
			p.b.Freeze(false)
			for i, c := range ends {
				p.check(c.(*conn).CloseWrite())
				if data := <-got[i]; !bytes.Equal(data, sent[i]) {
					t.Errorf("seed %d: %d bytes were sent, and %d others arrived", seed, len(sent[i]), len(data))
				}
			}
			p.check(errors.Join(a.Close(), b.Close()))
			time.Sleep(maxRTO)
			if p.streams() != 0 {
				t.Errorf("seed %d: %d streams are left", seed, p.streams())
			}
		})
	}
}
