package gossip

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

// How long to wait between two rounds of joining, and how much one round may do.
const (
	minRejoinDelay     = 200 * time.Millisecond
	maxRejoinDelay     = 3 * time.Second
	lookupTimeout      = 2 * time.Second
	maxConcurrentJoins = 64
	maxRemembered      = 256
	// announceAddressFor is how long a node that came back at another address keeps telling
	// everybody: long enough for the old address to be declared dead.
	announceAddressFor = 10 * time.Second
)

// rejoin keeps trying the addresses at which no live member is known. first is closed after the
// first round. That round does not wait for masters that are asked by HTTP: while daemons start
// together, their public ports are open but do not answer yet.
func (m *Mesh) rejoin(ctx context.Context, first chan struct{}) {
	wait := minRejoinDelay
	for {
		_, changed := m.Watch()
		direct := m.joinAll(ctx)
		if first != nil {
			direct.Wait()
			close(first)
			first = nil
		}
		m.savePeers()
		m.announceWrongKeyHost()
		select {
		case <-ctx.Done():
			return
		case <-m.retry:
			wait = minRejoinDelay
		case <-changed:
			wait = minRejoinDelay
			pace.Sleep(ctx, minRejoinDelay) // changes come in bunches
		case <-time.After(wait):
			wait = pace.NextPause(wait, minRejoinDelay, m.maxJoinDelay())
		}
	}
}

// maxJoinDelay is the longest pause between two rounds. It is shorter while everybody has to be told a
// new address, which does not last long.
func (m *Mesh) maxJoinDelay() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Now().Before(m.announceUntil) {
		return 2 * minRejoinDelay
	}
	return maxRejoinDelay
}

// joinAll starts one attempt to join at each configured or remembered address, and at the members of
// membersToSync. It skips addresses whose last attempt is still running, so a silent host delays neither the
// others nor the next round. The result waits for the attempts at gossip addresses, but not for those that ask
// a master by HTTP.
func (m *Mesh) joinAll(ctx context.Context) (direct *sync.WaitGroup) {
	direct = new(sync.WaitGroup)
	try := func(addr string, join func()) {
		m.mu.Lock()
		busy := m.trying[addr]
		m.trying[addr] = true
		m.mu.Unlock()
		if busy {
			return
		}
		if !isURL(addr) {
			direct.Add(1)
		}
		m.work.Go(func() {
			m.slots <- struct{}{}
			join()
			<-m.slots
			m.mu.Lock()
			delete(m.trying, addr)
			m.mu.Unlock()
			if !isURL(addr) {
				direct.Done()
			}
		})
	}
	m.mu.Lock()
	wanted := slices.Concat(m.join, m.remembered)
	m.mu.Unlock()
	for _, addr := range m.membersToSync() {
		try(addr, func() { m.joinAt(addr) })
	}
	for _, addr := range wanted {
		try(addr, func() { m.joinBy(ctx, addr) })
	}
	return direct
}

// membersToSync lists known members that should still be joined, because joining exchanges the full
// state. These are all members, while some may have an old address of this node. Otherwise it is
// one member, until this node has exchanged full state with any.
func (m *Mesh) membersToSync() (addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := time.Now().Before(m.announceUntil)
	for _, n := range m.nodes {
		needsOne := !m.stateExchanged && len(addrs) == 0
		if n.Alive && n.ID != m.self.ID && (all || needsOne) {
			addrs = append(addrs, n.Gossip)
		}
	}
	return addrs
}

func (m *Mesh) joinAt(addr string) {
	if _, err := m.list.Join([]string{addr}); err != nil {
		if aboutKeys := m.wrongKey.note(addr, err.Error()); !aboutKeys {
			m.opts.Log.Debug("gossip: cannot join", "peer", addr, "err", err)
		}
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stateExchanged = true
}

// joinBy joins the members that a configured or remembered address leads to, unless one of them is
// known to be alive: a host name with several addresses counts as one member.
func (m *Mesh) joinBy(ctx context.Context, addr string) {
	found, err := m.resolveJoin(ctx, addr)
	if err != nil {
		m.opts.Log.Debug("gossip: cannot join", "peer", addr, "err", err)
		return
	}
	own, there := false, false
	m.mu.Lock()
	for _, n := range m.nodes {
		if n.Alive && slices.Contains(found, n.Gossip) {
			own = own || n.ID == m.self.ID
			there = there || n.ID != m.self.ID
		}
	}
	m.setOwnLocked(addr, own)
	self := m.self.Gossip
	m.mu.Unlock()
	if there {
		return
	}
	var all sync.WaitGroup
	for _, at := range found {
		if at != self {
			all.Go(func() { m.joinAt(at) })
		}
	}
	all.Wait()
}

func (m *Mesh) setOwnLocked(addr string, own bool) {
	if own == m.own[addr] {
		return
	}
	m.own[addr] = own
	m.changed.Raise()
}

// JoinsOthers reports whether the addresses to join name a node other than this one. Addresses not
// resolved yet count as others.
func (m *Mesh) JoinsOthers() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.join, func(addr string) bool { return !m.own[addr] })
}

// savePeers stores the addresses of the other live members, followed by those remembered before.
func (m *Mesh) savePeers() {
	if m.opts.PeersFile == "" {
		return
	}
	m.mu.Lock()
	var addrs []string
	for id, n := range m.nodes {
		if n.Alive && id != m.self.ID {
			addrs = append(addrs, n.Gossip)
		}
	}
	slices.Sort(addrs)
	for _, a := range m.remembered {
		if !slices.Contains(addrs, a) && a != m.self.Gossip {
			addrs = append(addrs, a)
		}
	}
	addrs = addrs[:min(len(addrs), maxRemembered)]
	same := slices.Equal(addrs, m.remembered)
	m.remembered = addrs
	m.mu.Unlock()
	if same {
		return
	}
	if err := vfs.Replace(m.opts.FS, m.opts.PeersFile, []byte(strings.Join(addrs, "\n")+"\n")); err != nil {
		m.opts.Log.Warn("the list of members cannot be saved", "err", err)
	}
}

func readPeers(files vfs.FS, path string) ([]string, error) {
	if path == "" {
		return nil, nil
	}
	b, err := vfs.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read saved members: %w", err)
	}
	return strings.Fields(string(b)), nil
}
