package consensus

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// Members of different builds share one log. A command that a later protocol version introduced
// waits until every member has that version, including members that are down, because each of them
// will have to apply it. After the first such command no member of an older version is admitted.

// Allows returns nil if commands of this protocol version may be proposed now. Otherwise the error
// is a *cluster.UpgradeError that names the members to upgrade.
func (g *Group) Allows(version uint8) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.allowsLocked(version)
}

// allowsLocked returns nil if the log already has commands of this version, or all members know it. Members
// that are being admitted count too.
func (g *Group) allowsLocked(version uint8) error {
	if version <= g.usedLocked() {
		return nil
	}
	members := g.Members()
	if g.term != nil {
		members = append(members, g.term.joining...)
	}
	var behind, unseen []string
	for _, m := range members {
		has := g.opt.Version(m.RaftID, m.Addr)
		if max(has, 1) >= version { // 0 means that it was not seen; every member knows version 1
			continue
		}
		name := m.Addr
		if id := g.opt.NodeID(m.RaftID, m.Addr); id != "" {
			name += fmt.Sprintf(" (node %s)", id)
		}
		behind = append(behind, name)
		if has == 0 {
			unseen = append(unseen, name)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	return &cluster.UpgradeError{Version: version, Masters: slices.Compact(behind), Unseen: slices.Compact(unseen)}
}

// usedLocked is the highest version that is, or may be, in the log.
func (g *Group) usedLocked() uint8 {
	used := g.opt.Machine.Version()
	if g.term != nil {
		used = max(used, g.term.newest)
	}
	return used
}

func (g *Group) versionOf(m Member) uint8 { return max(g.opt.Version(m.RaftID, m.Addr), 1) }

// useVersion checks that a command of this version may be proposed, and records that the log may have it from
// now on. No older member is admitted after that.
func (g *Group) useVersion(version uint8) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if version <= g.usedLocked() {
		return nil
	}
	if g.term == nil {
		return &cluster.NotLeaderError{}
	}
	if err := g.allowsLocked(version); err != nil {
		return err
	}
	g.term.newest = version
	return nil
}

// addJoining counts m among the members for the check of versions, until done is called. By then raft lists
// it, or it was not admitted. So no command that m cannot read enters the log meanwhile. It fails if the log
// has such a command already.
func (g *Group) addJoining(m Member) (done func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.term
	if t == nil {
		return nil, &cluster.NotLeaderError{}
	}
	if has, used := g.versionOf(m), g.usedLocked(); has < used {
		return nil, errTooOld(has, used)
	}
	t.joining = append(t.joining, m)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		t.joining = slices.DeleteFunc(t.joining, func(j Member) bool { return j == m })
	}, nil
}

func errTooOld(has, used uint8) error {
	return fmt.Errorf("%w: it supports protocol version %d, but the masters have used version %d: upgrade it", volume.ErrUnavailable, max(has, 1), used)
}
