// Package copysim runs the copies of a volume through simulated faults. It tests the protocol
// that keeps them equal (replica.Core), together with the rules of the masters (catalog.Apply).
// It runs them through crashes, bad disks and bad networks, in one goroutine. One seed
// determines each run exactly.
//
// The package contains only tests. These parts are real:
//
//   - replica.Core, its messages and their binary form;
//   - catalog.Apply, its commands and snapshots;
//   - the answers of package placement about restored copies and rewrites, and its check that
//     a volume is read-only;
//   - the store under every copy, with its files and ledger.
//
// The runtime around a Core, the node and the leader are small models. What a volume server does
// besides running copies is not here: adopting, dropping, moving, and making shards. Package
// server tests that on real servers, and package drill on whole daemons. Shards exist only in
// the entry, which is all that a Core sees of them.
//
// These are simulated, as bad as they can be:
//
//   - file systems (package faultfs) in which processes die within any operation, with
//     or without the loss of the page cache, and in which fsyncs fail;
//   - a network that delays, drops, repeats and reorders;
//   - processes that freeze, and disks replaced by empty ones;
//   - masters that lag behind, and a leader that mistakes live nodes for dead, and whose
//     decisions and responses come late or never.
//
// After every event these must hold:
//
//   - The committed bytes of all copies of a volume are the same, and always include
//     everything acknowledged.
//   - Every copy in sync by the newest committed entry durably has everything
//     acknowledged, because any of them may become primary. A copy never claims more
//     than what it still has after any crash.
//   - The store opens whatever a crash leaves, and sets nothing aside.
//   - No two acknowledgements name the same place.
//   - A read answered by the primary returns the newest acknowledged state of its key,
//     or a newer one: deleted files stay deleted.
//   - When a compaction is decided, every copy in sync durably has the new files, and
//     these hold everything ever committed. No write may be committed to the old files
//     after that. Reads are compared by the order in which records were committed,
//     because offsets change.
//   - A rewrite leaves as many copies as the replication requires.
//   - Nothing is written to a volume once an operator was told that it is read-only.
//
// In runs of their own, a node is restored from an earlier snapshot of its disks, with or
// without a power cut of all. Its copies may lack what was acknowledged until they have caught
// up; everything else must hold (rule R25). Without a restore, no copy ever proves that its
// primary went back in time, and no volume waits for an operator.
//
// At the end of every run all faults are repaired. Then the copies must become equal without
// help, accept a compaction and a write, and return the newest state of every key.
//
//	go test ./daemon/tests/copysim -sim.seeds 5000          more seeds
//	go test ./daemon/tests/copysim -sim.seed 17 -v          one seed, with its trace on failure
//
// testdata/protections.txt lists which case fails when a rule is removed from the code.
package copysim
