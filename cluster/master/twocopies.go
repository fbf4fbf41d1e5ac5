package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/needle"
)

const (
	// leaderPatience is how long a request for two copies waits while no master leads. An election takes less.
	leaderPatience = 3 * time.Second
	// refusalLasts is how long the leader's answer that there is no place is used for further uploads.
	refusalLasts = time.Second
	// twoCopiesVersion is the first protocol version whose leaders know GrowRequest.TwoCopies.
	twoCopiesVersion = 5
)

// errNoPlace says that no volume with two copies in sync can be had now. It comes with its reason.
var errNoPlace = errors.New("there is no place for a second copy")

// RequireTwoCopies sets whether Submit fails where it would otherwise succeed with one copy.
func (m *Master) RequireTwoCopies(required bool) { m.needsTwo.Store(required) }

// isLone reports whether only one node has the file, although the replication asks for more.
func (f storedFile) isLone() bool { return f.put.AloneIn != 0 }

// storeSecondCopy gets a lone file onto two nodes. Either its volume gains a copy, or n is stored again in another
// volume. If there is no place for that, it returns the lone file, unless req asks for two copies. It has all files
// deleted that it does not return.
func (m *Master) storeSecondCopy(ctx context.Context, req Request, n *needle.Needle, lone storedFile) (kept storedFile, err error) {
	stored := []Assignment{lone.Assignment}
	defer func() { m.Discard(slices.DeleteFunc(stored, func(a Assignment) bool { return a.ID == kept.ID })) }()
	required := req.twoCopies
	req.twoCopies = true
	for last := lone; ; {
		req.lagging = m.choices().otherHolder(last.Assignment)
		_, _, err = m.choose(ctx, req, nil)
		if m.choices().hasCopied(lone) {
			lone.put.AloneIn = 0
			return lone, nil
		}
		if err == nil {
			last, err = m.store(ctx, req, n)
		}
		switch {
		case !required && (errors.Is(err, errNoPlace) || isPermanent(err)):
			return lone, nil
		case err != nil:
			return storedFile{}, err
		case !last.isLone():
			return last, nil
		}
		stored = append(stored, last.Assignment)
	}
}

// otherHolder returns the node that should have had the second copy of a; "" if the entry names none.
func (c *choices) otherHolder(a Assignment) volume.NodeID {
	if e, ok := c.cat.Volume(a.ID.Volume); ok {
		for _, h := range slices.Concat(e.InSync, e.Joining) {
			if h.Node != a.Node.ID {
				return h.Node
			}
		}
	}
	return ""
}

// hasCopied reports whether a second copy has come in sync since a lone file was stored. It then has the file (rule R9).
func (c *choices) hasCopied(lone storedFile) bool {
	e, ok := c.cat.Volume(lone.ID.Volume)
	return ok && e.Epoch > lone.put.AloneIn && len(e.InSync) > 1
}

// refusal is the finding that there is no place for two copies.
type refusal struct {
	err        error
	state      *choices // in which it was found
	at         time.Time
	leaderless bool // no master led, as opposed to a leader that has refused
}

// holds reports whether the refusal still applies in the state c, so that asking the leader again would be of no use.
func (r refusal) holds(c *choices, knowsLeader bool) bool {
	if r.leaderless {
		return r.state.cat == c.cat && !knowsLeader
	}
	return r.state == c && time.Since(r.at) < refusalLasts
}

// judgePlace takes the result err of asking the leader, in the state c, for a volume with two copies in sync. It returns
// errNoPlace if the leader has refused or no master has led, and remembers that for the next uploads. Otherwise it returns err.
func (m *Master) judgePlace(growth context.Context, key growKey, c *choices, err error) error {
	leaderless := errors.Is(growth.Err(), context.DeadlineExceeded) && !m.knowsLeader()
	refused := volume.IsAny(err, volume.ErrUnsatisfiable, volume.ErrNoSpace)
	if err == nil || !leaderless && !refused {
		return err
	}
	err = fmt.Errorf("%w: %w", errNoPlace, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.refusals, func(_ growKey, r refusal) bool { return r.state.cat != c.cat })
	m.refusals[key] = refusal{err, c, time.Now(), leaderless}
	return err
}

// knownRefusal returns errNoPlace if req asks for two copies, and it is of no use to ask the leader in the state c.
func (m *Master) knownRefusal(req Request, c *choices) error {
	if !req.twoCopies {
		return nil
	}
	if !m.allMastersSupport(twoCopiesVersion) {
		return fmt.Errorf("%w: not all masters run %s yet", errNoPlace, cluster.FirstRelease(twoCopiesVersion).Number)
	}
	m.mu.Lock()
	r := m.refusals[req.growKey()]
	m.mu.Unlock()
	if r.holds(c, m.knowsLeader()) {
		return r.err
	}
	return nil
}

func (m *Master) knowsLeader() bool { return m.opt.Decisions != nil && m.opt.Decisions.Leads() != "" }

// explainNoPlace turns errNoPlace into an error that tells clients to try again, unless the disks are full.
func explainNoPlace(err error) error {
	if !errors.Is(err, errNoPlace) || errors.Is(err, volume.ErrNoSpace) {
		return err
	}
	return fmt.Errorf("%w: master.require_two_copies is set, and %v", volume.ErrUnavailable, err)
}
