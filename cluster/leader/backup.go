package leader

import "weedd/cluster"

const backupOverdue problemType = "backup-overdue"

// backupProblems reports a backup that is overdue. It is only a warning, so that it does not hold up
// whoever waits for a whole cluster.
func backupProblems(b cluster.ViewBackup) []cluster.ViewProblem {
	if !b.Overdue() {
		return nil
	}
	p := warnProblem(backupOverdue, "the last good backup, of %s, is older than master.backup_overdue allows", b.Began())
	if b.Last.IsZero() {
		p = warnProblem(backupOverdue, "there is no good backup yet, and master.backup_overdue expects one")
	}
	return []cluster.ViewProblem{withFirstStep(p, "on the host that makes the backups, see what failed with journalctl -u weedd-backup, and run systemctl start weedd-backup; without that service, run weedd backup DIR")}
}
