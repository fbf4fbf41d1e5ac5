//go:build e2e

package drill

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// This file says when a request of S3 must not fail.

// faultDelay is how long the loss of one host may delay a request.
const faultDelay = 5 * time.Second

// A promise is what a gateway owes its clients now.
type promise int

const (
	nothingPromised promise = iota
	readsServed
	allServed // and within faultDelay
)

// singleFaults take one host away, and destroy nothing that the others lack.
var singleFaults = []string{"kill", "power-cut", "freeze", "isolate", "restart"}

// A service is the promise of a chapter. Its lock is the chapter's.
type service struct {
	level        promise
	victim       string        // the gateway of the one host that a fault has hit; "" for no such fault
	secondVictim string        // likewise, on a machine that survives two disks
	delay        time.Duration // that a request may take beyond faultDelay
	operated     bool          // a command may be at work
	ended        time.Time     // when the promise began anew

	hasPlace bool       // two hosts can take the copies of an upload
	troubled netip.Addr // the one host that cannot; zero before a fault
}

// promiseSince returns the least that a gateway has owed since a time. A request may hang on a host that has lost
// power until after that is back.
func (c *chapter) promiseSince(began time.Time, gateway string) promise {
	c.mu.Lock()
	defer c.mu.Unlock()
	least := c.service.owedBy(gateway)
	for _, s := range c.earlier {
		if !s.ended.Before(began) {
			least = min(least, s.owedBy(gateway))
		}
	}
	return least
}

// allowDelay lets requests take longer, until the promise begins anew.
func (c *chapter) allowDelay(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.service.delay = max(c.service.delay, d)
}

// delaySince returns how long a request may take that began at that time.
func (c *chapter) delaySince(began time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest := c.service.delay
	for _, s := range c.earlier {
		if !s.ended.Before(began) {
			longest = max(longest, s.delay)
		}
	}
	return faultDelay + longest
}

func (s service) owedBy(gateway string) promise {
	if gateway == s.victim || gateway == s.secondVictim && gateway != "" {
		return nothingPromised
	}
	return s.level
}

// weaken is called for each fault. An operator's command may rightly stop writes.
func (s *service) weaken(causes cause) {
	s.hasPlace = s.hasPlace && causes == 0
	switch {
	case causes == operated && s.victim == "":
		s.level, s.operated = min(s.level, readsServed), true
	case causes != 0:
		s.level = nothingPromised
	}
}

// promiseService begins the promise anew. The cluster is whole.
func (w *world) promiseService() {
	w.s3.sender.http.CloseIdleConnections() // those to hosts that have lost power look alive
	c := &w.chapter
	c.mu.Lock()
	defer c.mu.Unlock()
	c.service.ended = time.Now()
	c.earlier, c.service = append(c.earlier, c.service), service{level: allServed}
	if w.shape.slots < 30 || w.shape.small || c.ever&disaster != 0 && w.machine == nil || w.replicationChanged { // a new volume may find no place (limit 21)
		c.service.level = readsServed
	}
	c.service.hasPlace = c.service.level == allServed
}

// blameStep blames the fault of a step. The first one keeps the promise, if the cluster can bear it.
func (w *world) blameStep(v *verb, h *host) {
	c := &w.chapter
	c.mu.Lock()
	before, isFirst := c.service, c.service.victim == "" && !c.service.operated
	c.mu.Unlock()
	w.blame(v.cause)
	if w.machine != nil { // see borne
		return
	}
	if isSingle := slices.Contains(singleFaults, v.name) || v.cause&lacksKey != 0 && h.master; isFirst && isSingle && w.canLose(h) {
		c.mu.Lock()
		c.service = service{level: before.level, victim: h.gatewayAddr()}
		c.mu.Unlock()
	}
	if before.hasPlace && !before.troubled.IsValid() && slices.Contains(oneHostFaults, v.name) && h.server && w.canLose(h) {
		c.mu.Lock()
		c.service.hasPlace, c.service.troubled = true, h.ip
		c.mu.Unlock()
	}
}

// canLose reports whether the others are a majority of the masters, and can hold two copies or more as
// the replication asks (limit 20).
func (w *world) canLose(h *host) bool {
	if h.master && len(w.addresses.Load().masters) < 3 || w.shape.replication == "000" || w.replicationChanged {
		return false
	}
	servers, racks := 0, map[int]bool{}
	for _, other := range w.present() {
		if other != h && other.server {
			servers, racks[other.rack] = servers+1, true
		}
	}
	digit := func(i int) int { return int(w.shape.replication[i] - '0') }
	return !h.server || !strings.HasSuffix(w.shape.replication, "11") && len(racks) > digit(1) && servers > digit(1)+digit(2)
}

// awaitWhole ends the faults, and waits for the cluster while the clients go on. So the next fault is a
// first one again.
func awaitWhole(w *world, _ *host, _ step) {
	w.endFaults()
	w.startForgotten()
	w.followAdvice()
	if !w.chapter.has(^(stopped | died | partitioned | powerLost | lacksKey)) {
		w.promiseService()
	}
}
