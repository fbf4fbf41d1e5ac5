// Package simulation tests the protocol that keeps the copies of a volume equal (package
// replica), together with the decisions of the masters (package catalog). It runs them
// thousands of times through crashes, bad disks and bad networks. One seed determines
// each run.
//
// The package contains only tests. These parts are real:
//
//   - replica.Core, its messages and their binary form;
//   - catalog.Apply, its commands and snapshots;
//   - the decisions to drop a copy (placement.Drops, server.Sparing), to adopt volumes
//     (placement.Adoptions), and about shards (placement.Settle, Recode and Answer,
//     server.NextCoding and MayShed);
//   - the store under every copy, with its files and ledger. It also scans, merges and
//     adopts SeaweedFS's files.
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
//   - No key is assigned twice.
//   - A copy is dropped only if the newest entry does not name it, and if as many other
//     copies as the placement requires have all its committed bytes.
//   - When a compaction is decided, every copy in sync durably has the new files, and
//     these hold everything ever committed. No write may be committed to the old files
//     after that. Reads are compared by the order in which records were committed,
//     because offsets change.
//
// At random times an operator codes volumes into shards and turns them back into copies.
// Single shards are lost. Then these must hold:
//
//   - Each shard that a copy reports exists durably, and matches the committed data.
//   - At every moment the beginning of a volume is complete on a copy in sync, or in
//     enough shards.
//   - A copy releases the beginning only when all others have their shards. It never
//     regains a shard that it has lost (rule R22).
//   - If a volume has no shards, all its copies in sync are complete.
//   - In the end all shards are rebuilt automatically, and every file can be read with
//     one host down.
//
// Some runs begin with volumes that SeaweedFS left on one, two or three nodes. These may
// differ: other files and deletions, two cookies for one key, records out of order, no
// index, a torn end. Once adopted, such a volume
//
//   - holds for each key what its origins wrote or deleted last, and nothing else;
//   - has no key that is assigned afterwards;
//   - has lost nothing: what SeaweedFS wrote is still in place, was adopted unchanged, or
//     is kept aside, with a list of what the volume does not have;
//   - leaves none of these files in a data directory once it is complete.
//
// In runs of their own, a node is restored from an earlier snapshot of its disks, with or
// without a power cut of all. Its copies may lack what was acknowledged until they have caught
// up; everything else must hold (rule R25). Without a restore, no copy ever proves that its
// primary went back in time, and no volume waits for an operator.
//
// At the end of every run all faults are repaired. Then the copies must become equal
// without help, and no unneeded copy may remain. Every SeaweedFS volume must be
// adopted, unless its copies contradict each other. Those stay unchanged, and the reason
// names the keys.
//
//	go test ./daemon/simulation -sim.seeds 5000          more seeds
//	go test ./daemon/simulation -sim.seed 17 -v          one seed, with its trace on failure
//
// The tests are not built with the race detector, which finds nothing in one goroutine.
// cluster/RULES.md lists which case fails when a rule is removed from the code.
package simulation
