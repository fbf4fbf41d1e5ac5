package namegroup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/names"
	"weedd/cluster/names/namepeer"
	"weedd/volume"
)

// pollInterval is the pause between two polls of the hosts, and the time that each may take.
const pollInterval = time.Second

// addsData reports whether c must wait for space.
func addsData(c *names.Command) bool {
	return c.CreateBucket != nil || c.PutObject != nil || c.UpdateObject != nil || c.CreateUpload != nil || c.PutPart != nil || c.RestoreObject != nil
}

// voter is a member with a vote, and how to ask about its host.
type voter struct {
	addr   string
	self   bool
	health func(context.Context) (namepeer.Health, error)
}

// report is the last response of a voter.
type report struct {
	namepeer.Health
	at time.Time // when it arrived
}

// hosts is what the leader knows about the disks and clocks of the voters. It asks them only while
// commands arrive, or while disks are full.
type hosts struct {
	list     func() []voter
	wanted   chan struct{} // filled if the reports were used since the last poll
	polled   chan struct{} // closed after the first poll
	reported cluster.Signal

	mu      sync.Mutex
	voters  []voter
	reports map[string]report // by address
	silent  map[string]bool   // by address: the last call has failed
}

func newHosts(list func() []voter) *hosts {
	return &hosts{list: list, wanted: make(chan struct{}, 1), polled: make(chan struct{}), reports: map[string]report{}, silent: map[string]bool{}}
}

// run polls until ctx ends.
func (h *hosts) run(ctx context.Context) {
	h.poll(ctx)
	close(h.polled)
	for sleep(ctx, pollInterval) {
		if h.spaceError() == nil {
			select {
			case <-h.wanted:
			case <-ctx.Done():
				return
			}
		}
		h.poll(ctx)
	}
}

// poll asks all voters. One that does not respond keeps its last report.
func (h *hosts) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	voters := h.list()
	h.mu.Lock()
	h.voters = voters
	h.mu.Unlock()
	var calls sync.WaitGroup
	for _, v := range voters {
		calls.Go(func() {
			health, err := v.health(ctx)
			h.mu.Lock()
			defer h.mu.Unlock()
			if h.silent[v.addr] = err != nil; err == nil {
				h.reports[v.addr] = report{health, time.Now()}
				h.reported.Raise()
			}
		})
	}
	calls.Wait()
}

// refresh asks for another poll.
func (h *hosts) refresh() {
	select {
	case h.wanted <- struct{}{}:
	default:
	}
}

// spaceError matches volume.ErrNoSpace if the leader's disk is nearly full, or if no majority
// forms without such a disk.
func (h *hosts) spaceError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var full []string
	self, usable := false, 0
	for _, v := range h.voters {
		if h.reports[v.addr].Full {
			full, self = append(full, v.addr), self || v.self
		} else if !h.silent[v.addr] {
			usable++
		}
	}
	if len(full) == 0 || !self && usable > len(h.voters)/2 {
		return nil
	}
	return fmt.Errorf("%w: the disk that holds S3's names is nearly full on the master at %s; free space there, or delete objects", volume.ErrNoSpace, strings.Join(full, " and at "))
}

// reached returns a time that the clocks of a majority have reached, or the zero time if too few
// have responded.
func (h *hosts) reached() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	clocks := make([]time.Time, max(len(h.voters), 1))
	for i, v := range h.voters {
		if r, ok := h.reports[v.addr]; ok {
			clocks[i] = r.Clock.Add(time.Since(r.at))
		}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2]
}

// sleep reports whether d has passed before ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
