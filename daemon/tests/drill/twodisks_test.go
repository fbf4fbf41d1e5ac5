//go:build e2e

package drill

import (
	"math/rand/v2"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"
)

// checkTwoDisks fails for an acknowledged upload that only one host has, although there was a place for a second copy (limit 6).
// On a machine that survives two disks, it fails if only two have it.
const checkTwoDisks = "two-disks"

// oneHostFaults keep one host from taking copies, and leave the others alone.
var oneHostFaults = slices.Concat(singleFaults, []string{"slow-disk", "full-disk", "failing-disk"})

// hadPlaceSince reports whether two copies have certainly had a place since a time, although a fault has hit one
// host. That host is owed nothing. Without a fault, checkRedundancy covers the uploads.
func (c *chapter) hadPlaceSince(began time.Time, at netip.Addr, isObject bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !isObject && c.ever&operated != 0 { // a command may have changed the replication of its collection
		return false
	}
	lacked := func(s service) bool { return !s.ended.Before(began) && !s.hasPlace }
	return c.service.hasPlace && c.service.troubled.IsValid() && c.service.troubled != at && !slices.ContainsFunc(c.earlier, lacked)
}

// checkUpload reads the disks at the moment when the node at addr has acknowledged data.
func (w *world) checkUpload(addr string, began time.Time, data []byte, isObject bool) {
	isSplit := len(data) > chunkSize/2
	if isSplit || w.machine == nil && !w.chapter.hadPlaceSince(began, netip.MustParseAddrPort(addr).Addr(), isObject) {
		return
	}
	want, holders := contentOf(data), 0
	for _, h := range w.hosts {
		if slices.ContainsFunc(h.disks, func(d *disk) bool { return d.hasRecord(want, isObject) }) {
			holders++
		}
	}
	if holders < 2 || w.machine != nil && holders <= w.machine.losses() {
		w.fail(checkTwoDisks, "%s has acknowledged %s after %v, and %d hosts have it", addr, want, time.Since(began), holders)
	}
}

// hasRecord reports whether a volume of S3, or else one of file ids, has a record with that content.
func (d *disk) hasRecord(want content, ofS3 bool) bool {
	for name, log := range d.fs.Files() {
		if ext := path.Ext(name); ext != ".dat" && ext != ".wlog" || slices.Contains(collections, collectionOf(name)) == ofS3 {
			continue
		}
		if strings.HasPrefix(name, "/cut/") { // an earlier attempt, which is not served
			continue
		}
		if _, durable := d.fs.Peek(name); d.sharedWith != nil && durable != nil { // one power cut hits both copies
			log = durable
		}
		if slices.ContainsFunc(parseLog(log), func(r record) bool { return r.content == want }) {
			return true
		}
	}
	return false
}

// addPairs begins a third of the further seeds with two faults in quick succession: one host is down for a moment,
// and about when it returns, another one fails.
func addPairs(seed uint64, s story) story {
	hosts := strings.Count(s.shape.hosts, ",") + 1
	if seed <= fixedSeeds || seed%3 != 0 || hosts < 2 || s.shape.small {
		return s
	}
	r := rand.New(rand.NewPCG(seed, 21))
	const slowSyncs = 12 // a pick of slow-disk with which the disk's copies drop out
	first := step{verb: oneOf(r, "freeze", "freeze", "isolate", "kill", "slow-disk"), host: 1 + r.IntN(hosts), pick: slowSyncs + r.IntN(6)}
	first.lasts = oneOf(r, 1500*time.Millisecond, 3*time.Second)
	second := step{verb: oneOf(r, "kill", "kill", "power-cut", "freeze"), host: first.host + 1 + r.IntN(hosts-1), lasts: oneOf(r, 3*time.Second, time.Hour)}
	second.after = first.lasts + time.Duration(r.IntN(1000)-500)*time.Millisecond
	at := 1 + slices.IndexFunc(s.steps, func(s step) bool { return s.verb == "fill-bucket" })
	s.steps = slices.Insert(s.steps, at, first, second, step{verb: "inspect"}, step{verb: "recover-by-advice"})
	return s
}
