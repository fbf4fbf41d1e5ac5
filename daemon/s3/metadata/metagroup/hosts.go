package metagroup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// pollInterval is the pause between two polls of the hosts, and the time that each may take.
	pollInterval = time.Second
	// maxReadingAge is for how long the reading of a clock counts. The clock may have been set since.
	maxReadingAge = 5 * pollInterval
	// maxClockSpread is by how much the clocks of a majority may differ and still tell the time.
	maxClockSpread = time.Minute
	// minLead is how long a master with a full disk leads at least. So the lead does not return to a
	// master that has handed it over in order to stop.
	minLead = 5 * time.Second
	// failedTransferPause follows a transfer of the lead that has failed. Each attempt delays commands.
	failedTransferPause = time.Minute
)

// addsData reports whether c must wait for space.
func addsData(c *metadata.Command) bool {
	return c.CreateBucket != nil || c.PutObject != nil || c.UpdateObject != nil || c.CreateUpload != nil || c.PutPart != nil || c.RestoreObject != nil ||
		c.Replicate != nil || c.Requeue != nil && len(c.Requeue.Changes) > 0 ||
		c.Import != nil && (c.Import.Step == metadata.ImportUpload || c.Import.Step == metadata.ImportPart || c.Import.Step == metadata.ImportVersion)
}

// voter is a member with a vote, and how to ask about its host.
type voter struct {
	addr   string
	self   bool
	health func(context.Context) (Health, error)
}

// report is the last response of a voter.
type report struct {
	Health
	at time.Time // when it arrived
}

// hosts is what the leader knows about the disks and clocks of the voters. It asks them only while
// commands arrive, or while disks are full.
type hosts struct {
	list     func() []voter
	wanted   chan struct{} // filled if the reports were used since the last poll
	reported cluster.Signal

	mu      sync.Mutex
	voters  []voter
	reports map[string]report    // by address
	silent  map[string]bool      // by address: the last call has failed
	called  map[string]time.Time // by address: when the last call ended
}

func newHosts(list func() []voter) *hosts {
	return &hosts{list: list, wanted: make(chan struct{}, 1), reports: map[string]report{}, silent: map[string]bool{}, called: map[string]time.Time{}}
}

// run polls the voters until ctx ends, at most once in each pollInterval. It polls only when refresh
// has asked for it, or while disks are too full for writes.
func (h *hosts) run(ctx context.Context) {
	h.poll(ctx)
	for pace.Sleep(ctx, pollInterval) {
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
			h.silent[v.addr] = err != nil
			if err == nil {
				h.reports[v.addr] = report{health, time.Now()}
			}
			h.called[v.addr] = time.Now()
			h.reported.Raise()
		})
	}
	calls.Wait()
}

// refresh asks for another poll.
func (h *hosts) refresh() { pace.Wake(h.wanted) }

// spaceError returns an error that matches volume.ErrNoSpace if the voters that respond and have room
// are no majority, because a disk is nearly full. The leader's own disk counts like any other, since
// leaveFullDisk moves the lead away from it.
func (h *hosts) spaceError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var full []string
	usable := 0
	for _, v := range h.voters {
		if h.reports[v.addr].Full {
			full = append(full, v.addr)
		} else if !h.silent[v.addr] {
			usable++
		}
	}
	if len(full) == 0 || usable > len(h.voters)/2 {
		return nil
	}
	return fmt.Errorf("%w: the disk that holds S3's metadata is nearly full on the master at %s; free space there, or delete objects", volume.ErrNoSpace, strings.Join(full, " and at "))
}

// smallestDisk returns the least size among the voters' last reports; 0 if none has one.
func (h *hosts) smallestDisk() (least uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, v := range h.voters {
		if size := h.reports[v.addr].Disk; size > 0 && (least == 0 || size < least) {
			least = size
		}
	}
	return least
}

// betterLeaders returns the voters that respond and have room, if the leader's own disk is nearly full.
func (h *hosts) betterLeaders() (addrs []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.ContainsFunc(h.voters, func(v voter) bool { return v.self && h.reports[v.addr].Full }) {
		return nil
	}
	for _, v := range h.voters {
		if r, known := h.reports[v.addr]; known && !r.Full && !h.silent[v.addr] {
			addrs = append(addrs, v.addr)
		}
	}
	return addrs
}

// leaveFullDisk passes the lead to a voter with room, before the leader's disk fails its writes. It looks again after
// each report of a voter, but leads for at least minLead first. It returns when ctx ends.
func (h *hosts) leaveFullDisk(ctx context.Context, transfer func(ctx context.Context, addrs []string) error) {
	for pause := minLead; pace.Sleep(ctx, pause); {
		reported := h.reported.Wait()
		pause = minLead
		if better := h.betterLeaders(); len(better) > 0 {
			if err := transfer(ctx, better); err != nil {
				pause = failedTransferPause
			}
			h.refresh()
			continue
		}
		select {
		case <-reported:
		case <-ctx.Done():
		}
	}
}

// now returns a time that the clocks of a majority have reached, or the zero time if too few voters
// respond. The time is certain if a majority shows about that time. If it is not, and some voter was
// not called lately, now waits for another poll.
func (h *hosts) now(ctx context.Context) (_ time.Time, certain bool) {
	for {
		reported := h.reported.Wait()
		clocks, complete := h.readings()
		reached, certain := majorityTime(clocks)
		if certain || complete {
			return reached, certain
		}
		h.refresh()
		select {
		case <-reported:
		case <-ctx.Done():
			return time.Time{}, false
		}
	}
}

// readings returns what the clock of each voter shows now, by its last report, or the zero time if
// that report is too old. They are complete if each voter was called lately, even in vain.
func (h *hosts) readings() (clocks []time.Time, complete bool) {
	voters := h.list()
	h.mu.Lock()
	defer h.mu.Unlock()
	clocks, complete = make([]time.Time, max(len(voters), 1)), true // majorityTime needs at least one
	for i, v := range voters {
		if r := h.reports[v.addr]; time.Since(r.at) <= maxReadingAge {
			clocks[i] = r.Clock.Add(time.Since(r.at))
		}
		complete = complete && time.Since(h.called[v.addr]) <= maxReadingAge
	}
	return clocks, complete
}

// majorityTime returns the latest time that a majority of the clocks has reached, and whether a
// majority shows about that time.
func majorityTime(clocks []time.Time) (reached time.Time, certain bool) {
	slices.SortFunc(clocks, time.Time.Compare)
	reached, near := clocks[(len(clocks)-1)/2], 0
	for _, c := range clocks {
		if !c.IsZero() && c.Sub(reached).Abs() <= maxClockSpread {
			near++
		}
	}
	return reached, near > len(clocks)/2
}
