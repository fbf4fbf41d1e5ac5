//go:build !portable

package kernel

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// CloseOnExec is the flag for the type of a new socket that keeps it from child processes.
	CloseOnExec = unix.SOCK_CLOEXEC
	// PeerClosed is the event of poll for a peer that has closed its sending side.
	PeerClosed = unix.POLLRDHUP
)

// StatsOf returns the counters of a TCP connection. ok is false unless it is established.
func StatsOf(fd int) (s TCPStats, ok bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State != unix.BPF_TCP_ESTABLISHED {
		return s, false
	}
	return TCPStats{Segments: info.Segs_in, SinceData: time.Duration(info.Last_data_recv) * time.Millisecond,
		Written: info.Bytes_sent - info.Bytes_retrans + uint64(info.Notsent_bytes), Acked: info.Bytes_acked}, true
}

// SetUnsentLimit is TCP_NOTSENT_LOWAT.
func SetUnsentLimit(fd, bytes int) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
}

// SetUserTimeout is TCP_USER_TIMEOUT.
func SetUserTimeout(fd int, d time.Duration) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// PeerOf returns the user at the other end of a Unix socket.
func PeerOf(fd int) (*User, error) {
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return nil, err
	}
	return &User{UID: int(peer.Uid), GID: int(peer.Gid)}, nil
}
