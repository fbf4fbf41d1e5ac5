package daemon

import (
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"weedd/volume/vnet"
)

// connectionLimit keeps the connections of all ports together from using up the process's
// file descriptors. The last eighth of them is closed to clients, and the last sixteenth
// to other nodes too: those are for files and for outgoing connections.
//
// It counts nothing. The kernel always gives out the lowest free descriptor, so the number
// of a new connection says that all below it are in use, whatever for. Safe for concurrent
// use.
type connectionLimit struct {
	log     *slog.Logger
	read    func() uint64 // returns the process's limit on open files
	files   atomic.Uint64 // what read last returned
	refused atomic.Int64  // connections
	warned  atomic.Int64  // when that was last logged, in unix seconds
}

func maxFiles() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxUint64
	}
	return limit.Cur
}

// clientsBelow and nodesBelow return the first descriptor that a connection may not have.
// A low limit keeps a larger share free.
func clientsBelow(files uint64) uint64 { return files - max(files/8, min(files/4, 64)) }
func nodesBelow(files uint64) uint64   { return files - (files-clientsBelow(files))/2 }

// admitNode is admit for the ports of other nodes.
func (l *connectionLimit) admitNode(c net.Conn) bool { return l.admit(c, nodesBelow) }

// admit reports whether a connection that was just accepted may stay.
func (l *connectionLimit) admit(c net.Conn, below func(files uint64) uint64) bool {
	number := vnet.SocketOf(c).Descriptor()
	if number < below(l.files.Load()) {
		return true
	}
	files := l.read() // it may have been raised
	if l.files.Store(files); number < below(files) {
		return true
	}
	l.refused.Add(1)
	if now, last := time.Now().Unix(), l.warned.Load(); now-last >= 60 && l.warned.CompareAndSwap(last, now) {
		l.log.Warn("new connections are refused: the process is near its limit on open files; raise it with LimitNOFILE= or ulimit -n",
			"limit", files, "port", c.LocalAddr().String(), "peer", c.RemoteAddr().String())
	}
	return false
}

// limitedListener is a port for clients that closes connections beyond the limit at once,
// so that their clients try another node.
type limitedListener struct {
	net.Listener
	limit *connectionLimit
}

// Accept implements net.Listener.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.limit.admit(c, clientsBelow) {
			return c, err
		}
		_ = c.Close()
	}
}

// newcomers are the connections of a port that have not begun to talk. The servers of both
// HTTP and gRPC wait for those when they stop. Safe for concurrent use.
type newcomers struct {
	conns     sync.Map // the keys are of type net.Conn
	dismissed atomic.Bool
}

func (n *newcomers) add(c net.Conn) {
	if n.conns.Store(c, nil); n.dismissed.Load() {
		_ = c.Close()
	}
}

func (n *newcomers) remove(c net.Conn) { n.conns.Delete(c) }

// dismiss closes them, and all that are added later.
func (n *newcomers) dismiss() {
	n.dismissed.Store(true)
	for c := range n.conns.Range {
		_ = c.(net.Conn).Close()
	}
}
