package consensus

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Recover makes the member with its state in dir the only one of its group, at the internal
// address addr. It is for the case that a majority of the members is permanently lost. The member
// must not be running. machine gets everything that this member has, snapshot and log. Then its
// Snapshot provides the value to continue with. Entries that were never committed count as
// committed; entries that only the lost members had are lost. If the directory is damaged, Recover
// continues with what can be read and sets the rest aside. It returns the former members.
func Recover(dir, addr string, machine Machine) (were []Member, err error) {
	if err := promoteNewDir(dir); err != nil {
		return nil, fmt.Errorf("open raft directory: %w", err)
	}
	err = checkState(dir)
	if isDamage(err) {
		err = salvage(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("read raft state in %s: %w", dir, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil {
		return nil, fmt.Errorf("%s has no raft state: this host was never a master of a cluster, or has lost its state (if all masters have, see weedd takeover --help): %w", dir, err)
	}
	bolt, err := openBolt(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bolt.Close()) }()
	logger := hclog.NewNullLogger()
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, logger)
	if err != nil {
		return nil, fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	known, err := raft.HasExistingState(bolt, bolt, snaps)
	if err != nil {
		return nil, fmt.Errorf("look for raft state in %s: %w", dir, err)
	}
	if !known {
		return nil, fmt.Errorf("%s has no raft state: this host was never a master of a cluster, or has lost its state (if all masters have, see weedd takeover --help)", dir)
	}
	id, err := loadRaftID(dir, bolt)
	if err != nil {
		return nil, err
	}
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(id)
	conf.Logger = logger
	_, transport := raft.NewInmemTransport(raft.ServerAddress(addr))
	defer transport.Close()
	// Raft restores the snapshot to read the members. discard keeps that from machine, which gets it below.
	had, err := raft.GetConfiguration(conf, fsm{discard{machine}, func() {}}, bolt, bolt, snaps, transport)
	if err != nil {
		return nil, fmt.Errorf("read the members in %s: %w", dir, err)
	}
	for _, s := range had.Servers {
		were = append(were, Member{RaftID: string(s.ID), Addr: plainAddress(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}}}
	if err := raft.RecoverCluster(conf, fsm{machine, func() {}}, bolt, bolt, skipAhead{snaps}, transport, only); err != nil {
		return nil, fmt.Errorf("recover raft state in %s: %w", dir, err)
	}
	return were, nil
}

// IsIntact reports whether the stopped member in dir has a state that Recover could use whole.
func IsIntact(dir string) bool {
	dir = CurrentDir(dir)
	_, err := os.Stat(filepath.Join(dir, "raft.db"))
	return err == nil && checkState(dir) == nil
}

// recoveryGap is more entries than another survivor can be ahead.
const recoveryGap = 1 << 20

// skipAhead gives the recovered state an index that no other member's log reaches. A survivor that has kept its
// directory then needs the snapshot. Otherwise its log would match, and it would go on from the state before the recovery.
type skipAhead struct{ raft.SnapshotStore }

// Create implements raft.SnapshotStore.
func (s skipAhead) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	return s.SnapshotStore.Create(version, index+recoveryGap, term, members, membersIndex, transport)
}

// discard is a Machine that ignores snapshots, for reading only the membership.
type discard struct{ Machine }

// Restore implements Machine.
func (discard) Restore(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
