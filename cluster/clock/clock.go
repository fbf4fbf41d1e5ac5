// Package clock keeps the masters' time on one node: the time by which files are stamped
// and expire, and by which tokens end. It is the median of the masters' clocks, so one wrong
// clock cannot move it, whichever host has it. Every node works it out for itself.
//
// Between two settings the time advances with the host's monotonic clock, so a jump of the
// host's own clock does not show.
package clock

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
)

const (
	// minClocks is how many clocks it takes to outvote one.
	minClocks = 3
	// maxDisagreement is by how much two clocks may differ and still agree.
	maxDisagreement = 10 * time.Second
	// precision is the precision of a reading. A host whose clock is this close to the masters'
	// time uses its own, which is steadier.
	precision = time.Second
)

// earliestValid is a time before any that a working clock shows. Hosts without a battery start in 1970.
var earliestValid = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// Reading is what a node tells others of the time, in ns since 1970.
type Reading struct {
	Now int64 `json:"now"` // its host's clock
	// Agreed is the masters' time as it has it; 0 if no two clocks have confirmed that yet.
	Agreed int64 `json:"agreed,omitempty"`
}

// Clock is the masters' time. Safe for concurrent use; only one call of Set may run at a time.
type Clock struct {
	host func() time.Time // nil: time.Now
	set  atomic.Pointer[setting]

	confirmed atomic.Pointer[confirmation] // nil until two hosts have agreed
}

// confirmation is a time that the clocks of two hosts have shown.
type confirmation struct {
	time time.Time
	at   time.Time // only its monotonic reading counts
}

// setting is the outcome of Set. It is never changed.
type setting struct {
	at      time.Time // the host's clock, with its monotonic reading
	time    time.Time // the masters' time then
	agreed  bool      // see Reading.Agreed
	offsets map[cluster.NodeID]time.Duration
}

// New returns a Clock that shows the host's time until it is set. host is for tests, and
// nil otherwise.
func New(host func() time.Time) *Clock {
	c := &Clock{host: host}
	now := c.Host()
	c.set.Store(&setting{at: now, time: now.Round(0)})
	return c
}

// Host returns the time of this host's own clock.
func (c *Clock) Host() time.Time {
	if c.host != nil {
		return c.host()
	}
	return time.Now()
}

// Now returns the masters' time. It may jump, so it is not for measuring durations.
func (c *Clock) Now() time.Time {
	s := c.set.Load()
	if c.host != nil {
		return s.timeAt(c.host())
	}
	return s.time.Add(time.Since(s.at)) // reads one clock of the kernel; time.Now reads two
}

func (s *setting) timeAt(host time.Time) time.Time { return s.time.Add(host.Sub(s.at)) }

// Agreed reports whether at least two clocks have confirmed the time since the start.
func (c *Clock) Agreed() bool { return c.set.Load().agreed }

// Confirmed returns the masters' time as the clocks of two different hosts last showed it, plus the
// time that has passed since. No single host can have set it, however many nodes it runs. The result
// is false if no two hosts have agreed since the start.
func (c *Clock) Confirmed() (time.Time, bool) {
	last := c.confirmed.Load()
	if last == nil {
		return time.Time{}, false
	}
	return last.time.Add(time.Since(last.at)), true
}

// Offset returns by how much the clock of a master was ahead at the last Set; 0 if that is not
// known.
func (c *Clock) Offset(node cluster.NodeID) time.Duration { return c.set.Load().offsets[node] }

// Read returns what other nodes are told.
func (c *Clock) Read() Reading {
	s, now := c.set.Load(), c.Host()
	r := Reading{Now: now.UnixNano()}
	if s.agreed {
		r.Agreed = s.timeAt(now).UnixNano()
	}
	return r
}

// ReadFunc reads the time of another node.
type ReadFunc func(context.Context, cluster.Node) (Reading, error)

// Set reads the clocks of the masters among members, and of other hosts if these are too few,
// and sets c by them. self is this node. It returns within a second.
func (c *Clock) Set(ctx context.Context, self cluster.NodeID, members []cluster.Node, read ReadFunc) {
	ctx, cancel := context.WithTimeout(ctx, precision)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	readings := map[cluster.NodeID]timedReading{}
	asked := referenceNodes(members)
	for _, n := range asked {
		if n.ID == self {
			continue
		}
		all.Go(func() {
			began := c.Host()
			r, err := read(ctx, n)
			if took := c.Host().Sub(began); err == nil && took.Abs() <= precision {
				mu.Lock()
				defer mu.Unlock()
				readings[n.ID] = timedReading{r, began.Add(took / 2)}
			}
		})
	}
	all.Wait()
	now := c.Host()
	if len(readings) < minClocks || slices.ContainsFunc(asked, func(n cluster.Node) bool { return n.ID == self }) {
		readings[self] = timedReading{Reading{Now: now.UnixNano()}, now}
	}
	next := c.set.Load().next(now, readings)
	c.set.Store(next)
	if next.isShownByTwoHosts(members) {
		c.confirmed.Store(&confirmation{next.time, time.Now()})
	}
}

// isShownByTwoHosts reports whether the clocks of two different hosts agree with the time of s.
func (s *setting) isShownByTwoHosts(members []cluster.Node) bool {
	hosts := map[string]bool{}
	for _, n := range members {
		if offset, read := s.offsets[n.ID]; read && offset.Abs() <= maxDisagreement {
			hosts[hostOf(n)] = true
		}
	}
	return len(hosts) > 1 && s.time.After(earliestValid)
}

// timedReading is a Reading, and when it was taken by this host's clock.
type timedReading struct {
	Reading
	at time.Time
}

// next returns the setting that follows s, from the readings of other clocks. now is this host's time. With
// three clocks, or two that agree, the time is their median. Otherwise a time that was agreed earlier goes on,
// and follows a clock that is near it. Without any agreement, the host goes by its own clock, unless that is
// obviously unset.
func (s *setting) next(now time.Time, readings map[cluster.NodeID]timedReading) *setting {
	next := &setting{at: now, time: s.timeAt(now), agreed: s.agreed, offsets: map[cluster.NodeID]time.Duration{}}
	shown := map[cluster.NodeID]time.Time{}
	for _, id := range slices.Sorted(maps.Keys(readings)) {
		a := readings[id]
		shown[id] = time.Unix(0, a.Now).Add(now.Sub(a.at))
		if !next.agreed && a.Agreed != 0 { // another node knows an agreed time, and this one does not yet
			next.time, next.agreed = time.Unix(0, a.Agreed).Add(now.Sub(a.at)), true
		}
	}
	clocks := slices.DeleteFunc(slices.SortedFunc(maps.Values(shown), time.Time.Compare), earliestValid.After)
	own := now.Round(0)
	near := slices.IndexFunc(clocks, func(t time.Time) bool { return t.Sub(next.time).Abs() <= maxDisagreement })
	switch n := len(clocks); {
	case n >= minClocks || n == 2 && clocks[1].Sub(clocks[0]) <= maxDisagreement:
		next.time, next.agreed = clocks[(n-1)/2], true
	case next.agreed && near >= 0:
		next.time = clocks[near]
	case next.agreed: // no clock confirms it, and none has the others' support
	case own.Before(earliestValid) && n > 0:
		next.time = clocks[0]
	default: // nobody can tell which is right, so each host goes by its own
		next.time = own
	}
	if next.time.Sub(own).Abs() < precision {
		next.time = own
	}
	for id, t := range shown {
		next.offsets[id] = t.Sub(next.time)
	}
	return next
}

// referenceNodes returns the nodes whose clocks count: the masters that are alive and, while these
// are too few, other nodes, from other hosts if possible. All nodes choose the same.
func referenceNodes(members []cluster.Node) (chosen []cluster.Node) {
	var others []cluster.Node
	for _, n := range members {
		switch {
		case !n.Alive:
		case n.Roles&cluster.RoleMaster != 0:
			chosen = append(chosen, n)
		default:
			others = append(others, n)
		}
	}
	slices.SortFunc(others, func(a, b cluster.Node) int { return cmp.Compare(a.ID, b.ID) })
	elsewhere := func(n cluster.Node) bool {
		return !slices.ContainsFunc(chosen, func(c cluster.Node) bool { return hostOf(c) == hostOf(n) })
	}
	for len(chosen) < minClocks && len(others) > 0 {
		i := max(slices.IndexFunc(others, elsewhere), 0)
		chosen = append(chosen, others[i])
		others = slices.Delete(others, i, i+1)
	}
	return chosen
}

func hostOf(n cluster.Node) string {
	host, _, _ := net.SplitHostPort(n.Internal)
	return host
}
