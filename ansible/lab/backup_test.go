//go:build e2e

package lab

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
)

// backupDir is on the first of the hosts, where the playbooks put the timer.
const backupDir = "/var/backups/weedd"

// restore makes a backup with the packaged service and a second one with the playbook. Then it loses
// the cluster as a whole, and restores the second backup as README.md says.
func (x *story) restore() {
	x.typed(hosts[0], "systemctl is-enabled weedd-backup.timer && systemctl is-active weedd-backup.timer")
	x.typed(hosts[1], "! systemctl is-active weedd-backup.timer")
	if _, overdue := x.lastBackup(); !overdue {
		x.t.Error("the status does not say that there is no backup")
	}

	checkKey := x.addUndeclaredKey()
	l := x.startLoad(addresses)
	stopObjects, verifyObjects := x.startObjectLoad(addresses, smallFile)
	l.Await(3 * roundsPerSecond)
	first := x.runBackupService()
	l.Await(2 * roundsPerSecond)
	l.Stop()
	stopObjects()
	x.mustPlay("backup.yml")
	if second, _ := x.lastBackup(); !second.After(first) {
		x.t.Errorf("after backup.yml the last backup is that of %v", second)
	}
	saved := x.lab("exec", hosts[0], "tar", "-c", "-C", backupDir, ".")

	x.power("wipe", hosts)
	x.power("start", hosts)
	x.mustPlay("site.yml")
	x.give(hosts[0], strings.NewReader(saved), "tar -x -C "+backupDir)
	x.mustPlay("restore.yml")
	l.Verify(endpoints(addresses)...)
	verifyObjects()
	checkKey()
	x.copiesEqual()
	x.uploadsEverywhere()

	// The directory accepts the new cluster, and the service can read what the playbook has written.
	x.runBackupService()
	x.typed(hosts[0], "weedd backup check %s", backupDir)

	// Without its directory the service fails, and creates none.
	x.typed(hosts[0], "mv %s %[1]s.away && ! systemctl start weedd-backup && systemctl is-failed weedd-backup && test ! -e %[1]s", backupDir)
	x.typed(hosts[0], "mv %s.away %[1]s && systemctl reset-failed weedd-backup", backupDir)
}

// runBackupService starts what the timer starts, and returns the time of its backup.
func (x *story) runBackupService() time.Time {
	x.t.Helper()
	began := time.Now()
	x.typed(hosts[0], "systemctl start weedd-backup")
	last, overdue := x.lastBackup()
	if overdue || last.Before(began.Add(-time.Second)) {
		x.t.Errorf("after a backup at %v the status has that of %v; overdue: %v", began, last, overdue)
	}
	return last
}

// lastBackup returns what the status says of backups. An overdue one must not fail --whole.
func (x *story) lastBackup() (last time.Time, overdue bool) {
	x.t.Helper()
	var v cluster.View
	out := x.lab("exec", hosts[0], "weedd", "status", "--json", "--whole", "--wait", wholeWithin)
	if err := json.Unmarshal([]byte(out), &v); err != nil || v.Backup == nil {
		x.t.Fatalf("the status says nothing of backups: %v\n%s", err, out)
	}
	return v.Backup.Last, slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Type == "backup-overdue" })
}
