package gossip

import (
	"cmp"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
)

// strangers are hosts with another cluster key, or with none. Both ends refuse each other, and
// learn about it from memberlist's errors.
type strangers struct {
	log *slog.Logger

	mu   sync.Mutex
	seen map[string]*stranger // by host
}

type stranger struct{ last, said time.Time }

const (
	// strangeFor is how long a stranger is remembered after its last attempt. Hosts that want to
	// join try every few seconds.
	strangeFor = 15 * time.Second
	// strangeEvery is how often a stranger that is still there is logged again.
	strangeEvery = 30 * time.Second
	// maxStrangers limits the memory that anybody can fill by connecting.
	maxStrangers = 64
)

// note records the host at addr if text is an error of memberlist about keys, and reports whether
// it is.
func (s *strangers) note(addr, text string) bool {
	if !strings.Contains(text, "crypt") {
		return false
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	one := s.seen[host]
	if one == nil {
		if len(s.seen) >= maxStrangers {
			return true
		}
		one = &stranger{}
		s.seen[host] = one
	}
	if one.last = now; now.Sub(one.said) >= strangeEvery {
		one.said = now
		s.log.Warn("a host with another cluster key, or with none, is refused: all nodes of a cluster need the same key", "peer", host)
	}
	return true
}

// hosts lists the strangers seen within strangeFor, and forgets the others.
func (s *strangers) hosts() (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, one := range s.seen {
		if time.Since(one.last) > strangeFor {
			delete(s.seen, host)
			continue
		}
		out = append(out, host)
	}
	slices.Sort(out)
	return out
}

// Strangers lists the hosts that gossip with another cluster key, or with none. They and this node
// do not see each other.
func (m *Mesh) Strangers() []string { return m.strangers.hosts() }

// tellStranger announces one of them, since the other members may not hear it themselves.
func (m *Mesh) tellStranger() {
	first := cmp.Or(append(m.Strangers(), "")...)
	if self, _ := m.Node(m.opts.Self.ID); self.Stranger != first {
		m.SetSelf(func(n *cluster.Node) { n.Stranger = first })
	}
}
