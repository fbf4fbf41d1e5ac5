// Package mastersim runs the masters through simulated faults: thousands of scenarios with
// crashes, bad disks and bad networks. One seed determines each run, which takes place in a
// bubble of fake time (testing/synctest).
//
// The package contains only tests. These parts are real: hashicorp/raft behind
// consensus.Group, with its transport, leadership, watchdog and admission of members; the
// catalog, its commands and snapshots; leader.Leader with topology and placement; and the
// part of master.Master that assigns ids.
//
// These are simulated:
//
//   - disks, which are slow for a while or hang. A write during which the process dies
//     may or may not survive;
//   - connections, which are delayed, reset, or cut in one or both directions;
//   - gossip, which is late;
//   - volume servers, which obey, ask and write by the rules of package replica. They do
//     in one step what package server would do about shards.
//
// The faults: masters and volume servers die, with or without a reset of their connections,
// hand over and stop, lose power all at once, freeze, or are cut off, alone or in groups.
// One master comes back with an empty disk. The leadership is handed over. Masters are
// added, up to five. Volumes move away from fuller disks, and are coded into shards and
// back. Clients at every master ask for ids, blocks of keys and volumes, look volumes up,
// list them, delete collections and restore volumes. Some proposals are arbitrary, and some
// arrive late.
//
// These must hold at every moment:
//
//   - Two entries with the same index and term are the same in all logs, and a term of
//     raft has one leader.
//   - All masters apply the same commands in the same order, across restarts and
//     snapshots, and these always include everything that was answered.
//   - No block of keys and no file id is assigned twice, and no volume is created twice.
//   - Versions and epochs only increase. Another primary or set of copies has another
//     epoch. A new primary was in sync before. A copy becomes in sync only after joining,
//     and only if its primary asks.
//   - At most one primary of a volume accepts writes, and every copy in sync by the
//     newest decision has everything acknowledged.
//   - No copy named by the newest decision is ordered to be deleted.
//   - The coded part of a volume is in enough shards, or complete on a copy in sync. Once
//     the volume has no shards, it is complete on all copies in sync.
//   - Once a client was told that a collection is deleted, no node assigns an id on one
//     of its volumes or writes to one, except nodes that the response listed as down.
//   - No leader reports a volume as unknown once a client has been told of it, or leaves it
//     out of an inventory.
//   - A restore replaces no volume in use, and begins above all earlier epochs and versions.
//
// At the end of every run all faults end. Within 90 s all masters must be members, have the
// same catalog and have one leader, and every volume must accept writes.
//
//	go test ./daemon/tests/mastersim -sim.seeds 500          more seeds
//	go test ./daemon/tests/mastersim -sim.seed 17 -count 20  one seed, again and again
//
// A seed determines the faults, the delays and raft's timeouts. If two goroutines wake at the
// same moment, Go's scheduler decides which runs first, so a rare failure may need some
// repeats. A freeze delays what a process sends, receives and writes, but not its timers.
package mastersim
