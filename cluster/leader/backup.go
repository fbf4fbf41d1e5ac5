package leader

import (
	"weedd/cluster"
	"weedd/volume"
)

const (
	backupOverdue      problemType = "backup-overdue"
	backupDamaged      problemType = "backup-damaged"
	backupProofOverdue problemType = "backup-proof-overdue"
	backupByOldCommand problemType = "backup-by-old-command"
)

// verifyAdvice is followed where the backups are made. The masters do not know how that host reaches them.
const verifyAdvice = "on the host that makes the backups, run weedd backup DIR --verify, " +
	"as the user and with the flags of the other backups"

// backupProblems reports backups that are overdue or damaged. These are only warnings, so that they do not
// hold up whoever waits for a whole cluster.
func backupProblems(b cluster.ViewBackup) (problems []cluster.ViewProblem) {
	if b.Overdue() {
		p := warnProblem(backupOverdue, "the last good backup, of %s, is older than master.backup_overdue allows", b.Began())
		if b.Last.IsZero() {
			p = warnProblem(backupOverdue, "there is no good backup yet, and master.backup_overdue expects one")
		}
		problems = append(problems, withFirstStep(p, "on the host that makes the backups, "+
			"see what failed with journalctl -u weedd-backup, and run systemctl start weedd-backup; "+
			"without that service, run weedd backup DIR"))
	}
	switch proof := b.Proof; {
	case proof.Hurt > 0: // some backups are still damaged
		p := warnProblem(backupDamaged,
			"%s in %s cannot be restored completely, because stored files are missing or damaged",
			volume.Count(proof.Hurt, "backup"), proof.Place)
		problems = append(problems, withFirstStep(p,
			"%s; it repairs what the cluster still has, and says what to do about the rest", verifyAdvice))
	case proof.Found > 0: // damage was found, but no backup suffers from it now
		p := warnProblem(backupDamaged, "the last backup has repaired %s in %s, so that storage may have more damage",
			volume.Count(proof.Found, "missing or damaged part"), proof.Place)
		problems = append(problems, withFirstStep(p,
			"%s; it reads all data, and clears this warning if everything is intact", verifyAdvice))
	}
	if b.ProofOverdue {
		p := warnProblem(backupProofOverdue,
			"the backups in %s have not been verified in time, so damage may have gone unnoticed: %s",
			b.Proof.Place, b.Proof)
		problems = append(problems, withFirstStep(p, verifyAdvice))
	}
	return problems
}

// oldCommandProblems warns if a release before 0.7.0 has made the last backup. Those releases do not record their
// number, so the backup may come from one that is too old for the cluster's data, and restores only part of it.
func oldCommandProblems(v *cluster.View) []cluster.ViewProblem {
	const firstWithBackups, lastUnnamed = 3, 6 // protocol versions of the oldest and the newest of those releases
	if !v.Backup.ByOldCommand || v.Oldest.Protocol <= firstWithBackups {
		return nil
	}
	neededRelease := cluster.FirstRelease(min(v.Oldest.Protocol, lastUnnamed))
	p := warnProblem(backupByOldCommand,
		"a release before 0.7.0 has made the last backup, of %s; if that release is older than %s, "+
			"its restore may leave out objects or rights without a word", v.Backup.Began(), neededRelease.Number)
	return []cluster.ViewProblem{withFirstStep(p,
		"upgrade weedd on the host that makes the backups, and make a new one; restore only with the masters' release")}
}
