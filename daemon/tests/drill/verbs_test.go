//go:build e2e

package drill

import "slices"

// A verb is a kind of step.
type verb struct {
	name   string
	weight int // how often it is drawn; 0 for those that draw places itself
	cause  cause
	do     func(*world, *host, step)
}

// cause is a set of kinds of faults. They say which warnings are explained, and which answers
// clients may get until the cluster has recovered.
type cause uint

const (
	operated    cause = 1 << iota // an operator has given a command
	stopped                       // a node was stopped as planned
	died                          // a node has ended without warning
	partitioned                   // nodes could not reach one another, or only slowly
	diskTrouble                   // a disk was slow, full, read-only or failing
	damaged                       // stored bytes were destroyed or misplaced
	restored                      // a disk was rolled back
	stateLost                     // a data directory was lost
	wrongClock
	metadataLost // a master's metadata of S3 was lost or damaged
	powerLost    // a record that was never acknowledged may be torn where no checksum shows it
	moved        // a host has got another address, perhaps that of another host
	lacksKey     // a master lacks an encryption key
)

var verbs = []verb{
	{"fill", 3, 0, fill},
	{"delete-collection", 2, operated, deleteCollection},
	{"delete-many", 2, 0, deleteMany},
	{"vacuum", 3, operated, vacuum},

	{"drain", 3, operated, drain},
	{"repair", 1, operated, repair},
	{"balance", 2, operated, balance},
	{"readonly", 2, operated, makeReadOnly},
	{"code", 4, operated, code},
	{"replication", 3, operated, changeReplication},
	{"ask", 2, operated, ask},
	{"reload", 1, operated, reload},
	{"restart", 3, stopped, restart},
	{"add-host", 2, operated | stopped, addHost},
	{"new-address", 2, stopped | partitioned, newAddress},

	{"kill", 5, died, kill},
	{"power-cut", 4, died | partitioned | powerLost, powerCut},
	{"power-cut-all", 3, died | partitioned | powerLost, powerCutAll},
	{"tear-tails", 0, died | partitioned | powerLost, tearTails},
	{"freeze", 2, partitioned, freeze},
	{"isolate", 2, partitioned, isolate},
	{"cut-link", 2, partitioned, cutLink},
	{"slow-link", 2, partitioned, slowLink},
	{"wrong-clock", 1, died | wrongClock, setWrongClock},

	{"full-disk", 2, diskTrouble, fullDisk},
	{"read-only-disk", 2, diskTrouble, readOnlyDisk},
	{"failing-disk", 2, diskTrouble, failingDisk},
	{"slow-disk", 2, diskTrouble, slowDisk},
	{"unmount-disk", 1, died | diskTrouble, unmountDisk},

	{"lose-disk", 2, diskTrouble | damaged, loseDisk},
	{"wipe-disk", 2, died | diskTrouble | damaged, wipeDisk},
	{"swap-disks", 1, died | diskTrouble | damaged, swapDisks},
	{"remove-files", 2, damaged, removeFiles},
	{"flip-byte", 3, damaged, flipByte},
	{"lose-host", 2, died | partitioned | damaged, loseHost},
	{"wipe-host", 2, died | partitioned | damaged | stateLost, wipeHost},
	{"lose-data-dir", 1, died | stateLost, loseDataDir},
	{"lose-masters", 1, died | stateLost, loseMasters},
	{"restore-host", 3, died | partitioned | restored, restoreHost},
	{"restore-disk", 1, died | partitioned | restored, restoreDisk},

	{"backup", 0, 0, backUp},
	{"kill-backup", 0, 0, killBackup},
	{"damage-backup", 0, 0, damageBackup},
	{"restore-collection", 0, operated, restoreCollection},
	{"abandon-restore", 0, operated, abandonRestore},
	{"restore-files", 0, operated, restoreFiles},

	{"enable-s3", 0, stopped, enableS3},
	{"fill-bucket", 0, 0, fillBucket},
	{"change-bucket", 0, operated, changeBucket},
	{"revoke-key", 0, 0, revokeKey},
	{"change-secret", 0, 0, changeSecret},
	{"restore-objects", 0, 0, restoreObjects},
	{"delete-during-backup", 0, 0, deleteDuringBackup},
	{"grow-during-backup", 0, operated, growDuringBackup},
	{"depose", 0, partitioned, depose},
	{"kill-upload", 0, died, killUpload},
	{"add-master", 0, operated | stopped, addMaster},
	{"lose-names", 0, died | metadataLost, loseMetadata},
	{"damage-names", 0, died | metadataLost, damageMetadata},
	{"damage-log", 0, died | metadataLost, damageLog},
	{"damage-journal", 0, died | metadataLost, damageJournal},
	{"damage-table", 0, stopped | metadataLost, damageTable},
	{"full-names", 0, 0, fullMetadata},
	{"damage-object", 0, damaged, damageObject},
	{"outrun-master", 0, died, outrunMaster},
	{"lead-names", 0, stopped, leadMetadata},
	{"delete-locked", 0, 0, deleteLocked},
	{"restore-locked", 0, 0, restoreLocked},
	{"damage-locked", 0, damaged, damageLocked},
	{"restore-behind-laggard", 0, died | partitioned | restored, restoreBehindLaggard},
	{"close-s3", 0, stopped, closeS3},
	{"pass-day", 0, 0, passDay},
	{"await-whole", 0, 0, awaitWhole},

	{"upgrade", 0, stopped, upgrade},
	{"finalize", 0, operated, finalize},

	{"rotate-key", 0, 0, rotateKey},
	{"reseal", 0, 0, reseal},
	{"wrong-key", 0, stopped | lacksKey, wrongKey},
	{"lose-key", 0, 0, loseKey},

	{"rewind-at-release", 0, 0, rewindAtRelease},
	{"rewind-at-failover", 0, died, rewindAtFailover},
	{"rewind-during-backup", 0, 0, rewindDuringBackup},
	{"rewind-during-reseal", 0, 0, rewindDuringReseal},

	{"upset-receiver", 0, 0, upsetReceiver},
	{"reject-key", 0, 0, rejectKey},
	{"rotate-secret", 0, 0, rotateSecret},
	{"cut-site", 0, 0, cutSite},
	{"slow-all-disks", 0, 0, slowAllDisks},
	{"slow-site", 0, 0, slowSite},
	{"freeze-site", 0, 0, freezeSite},
	{"kill-site", 0, 0, killSite},
	{"restore-site", 0, 0, restoreSite},
	{"wipe-site", 0, 0, wipeSite},
	{"remove-mirror", 0, 0, removeMirror},
	{"limit-backlog", 0, 0, limitBacklog},
	{"notice-lag", 0, 0, noticeLag},
	{"fail-over", 0, operated, failOver},

	{"swap-addresses", 0, moved, swapAddresses},
	{"rotate-addresses", 0, moved, rotateAddresses},
	{"take-address", 0, moved, takeAddress},
	{"wipe-and-move", 0, moved, wipeAndMove},

	{"fill-disks", 0, diskTrouble, fillDisks},
	{"overwrite-disks", 0, diskTrouble, overwriteDisks},

	{"black-out", 0, died | partitioned | powerLost, onMachine((*machine).blackOut)},
	{"miss-disk", 0, died | diskTrouble, onMachine((*machine).missDisk)},
	{"swap-mounts", 0, died, onMachine((*machine).swapMounts)},
	{"hang-disk", 0, died | diskTrouble, onMachine((*machine).hangDisk)},
	{"fail-fsync", 0, died | diskTrouble, onMachine((*machine).failFsync)},
	{"replace-disk", 0, died | diskTrouble, onMachine((*machine).replaceDisk)},
	{"cut-replacement", 0, died | diskTrouble, onMachine((*machine).cutReplacement)},
	{"add-disk", 0, died, onMachine((*machine).addDisk)},
	{"return-disk", 0, operated, onMachine((*machine).returnDisk)},

	{"snapshot", 0, 0, takeSnapshot},
	{"inspect", 0, 0, inspect},
	{"neglect", 0, 0, neglect},
	{"recover-by-advice", 0, 0, func(w *world, _ *host, s step) { w.recoverAndCheck(s.pick) }},
}

func verbNamed(name string) *verb {
	if i := slices.IndexFunc(verbs, func(v verb) bool { return v.name == name }); i >= 0 {
		return &verbs[i]
	}
	return nil
}
