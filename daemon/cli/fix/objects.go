package fix

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/operator"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

// checked is the result of weedd s3 check.
type checked struct {
	collector.Counts
	MissingBlobs []collector.Missing `json:"missing_blobs"`
	Skipped      []collector.Skipped `json:"skipped_volumes"`
}

// findLostObjects counts the objects that lack data, apart from those whose loss is accepted.
func (r *run) findLostObjects() (lost operator.ObjectCost, _ error) {
	results, err := examine[checked](r, "Checking the objects", "s3", "check")
	if err != nil {
		return lost, err
	}
	lost.Add(slices.DeleteFunc(results[0].MissingBlobs, func(m collector.Missing) bool { return m.Accepted }))
	if lost.Objects > 0 {
		r.say("%s (%s) cannot be read.", volume.Count(lost.Objects, "object"), lost.ByBucket())
	}
	return lost, nil
}

// offerToWrite is offer for a restore or a salvage. While the store refuses uploads, it offers to do without.
func (r *run) offerToWrite(s step, topic Topic, question string) error {
	if !r.view.RefusesUploads() {
		return r.offer(s, topic, question)
	}
	r.say("They can be brought back only once the store takes uploads again. weedd s3 salvage --dir can copy objects elsewhere.")
	if err := r.askOrWait(Question{Topic: MaySkip, Remedy: s.Remedy, Text: "Go on without them?"}); err != nil {
		return err
	}
	return errDeclined
}

// repairObjects takes the data that objects lack from the disks, and then from a backup. It offers to accept the loss
// of the rest.
func (r *run) repairObjects(s step) error {
	r.begin("Some objects are still listed, but lack data.")
	lost, err := r.findLostObjects()
	if err == nil && lost.Objects > 0 && len(s.Sources) > 0 {
		if err := r.repairFromDisks(s); err != nil {
			return err
		}
		lost, err = r.findLostObjects()
	}
	if err != nil || lost.Objects == 0 {
		return err
	}
	hasRepaired, err := r.repairFromBackup(s)
	if err == nil && hasRepaired {
		lost, err = r.findLostObjects()
	}
	if err != nil || lost.Objects == 0 {
		return err
	}
	return r.acceptLoss(s, lost)
}

// searchAgain offers the directories that may repair objects whose loss is accepted. The store works without that.
func (r *run) searchAgain(s step) error {
	results, err := examine[checked](r, "Checking the objects", "s3", "check")
	if err != nil || len(results[0].MissingBlobs) == 0 {
		return err
	}
	var lost operator.ObjectCost
	lost.Add(results[0].MissingBlobs)
	r.begin("%s (%s) still cannot be read.", volume.Count(lost.Objects, "object"), lost.ByBucket())
	if err := r.repairFromDisks(s); !errors.Is(err, errWait) {
		return err
	}
	return errDeclined
}

// repairFromDisks offers the directories that may have the data. It reads only those that are configured on this host.
func (r *run) repairFromDisks(s step) error {
	for _, node := range slices.Sorted(maps.Keys(s.Sources)) {
		dirs, salvage := s.Sources[node], []string{"s3", "salvage"}
		for _, dir := range dirs {
			salvage = append(salvage, "--from", dir)
		}
		r.say("Their data may be in %s on %s.", strings.Join(dirs, " and "), r.hostOfServer(node))
		q := Question{Topic: MaySalvage, Remedy: s.Remedy, Node: node, Text: "Repair them from there? That is only read."}
		isOwn := r.isOwn(node, dirs)
		if !isOwn {
			r.say("Type this there:  %s", commandLine(salvage...))
			q.Topic, q.Text = IsDone, "Has that been done?"
		}
		if err := r.askOrWait(q); err != nil {
			r.toDo("On %s, type this soon, since some of that data stays only for a week:", r.hostOfServer(node))
			r.toType(commandLine(salvage...))
			return err
		}
		r.broughtBack = true
		if isOwn {
			r.change(salvage...) // it fails if anything is still lost, which the next check shows
		}
	}
	return nil
}

// isOwn reports whether a node runs on this host, and the configuration has all the directories.
func (r *run) isOwn(node cluster.NodeID, dirs []string) bool {
	configured, _ := r.Host.Config.DiskPaths() // the configuration is valid
	if own, _ := r.ownNode(); own == node {    // a host without a readable id has none of them
		configured = append(configured, r.Host.Config.Data)
		for _, d := range r.Host.Config.Volume.Disks {
			configured = append(configured, d.Path)
		}
	}
	return !slices.ContainsFunc(dirs, func(dir string) bool {
		isAbove := func(root string) bool { return strings.HasPrefix(dir, strings.TrimSuffix(root, "/")+"/") }
		return !isPlainPath(dir) || !slices.ContainsFunc(configured, isAbove)
	})
}

// repairFromBackup offers to repair objects from the backup.
func (r *run) repairFromBackup(s step) (hasRun bool, _ error) {
	if err := r.findBackup(s); err != nil || !r.backup.exists() {
		return false, err
	}
	repair := r.backup.command("restore", "s3://", "--repair")
	preview, err := r.previewRestore(repair)
	if err != nil {
		return false, err
	}
	r.noteGaps(preview, repair)
	if preview.Repaired == 0 {
		r.say("The backup can repair none of them now.")
		return false, nil
	}
	r.say("The backup can repair %s. That changes nothing else.", volume.Count(preview.Repaired, "object"))
	if err := r.offerToWrite(s, MayRestore, "Repair them?"); err != nil {
		return false, err
	}
	return true, r.restore(repair)
}

// previewRestore adds up what a restore would do, and prints its warnings.
func (r *run) previewRestore(args []string) (sum restore.ObjectReport, _ error) {
	if !slices.ContainsFunc(r.backup.runs, func(b backupRun) bool { return b.Metadata != nil }) {
		return sum, nil
	}
	reports, err := examine[restore.ObjectReport](r, "Comparing the backup with the store", append(args, "--dry-run")...)
	for _, report := range reports {
		sum.Objects += report.Objects + report.Versions
		sum.Bytes += report.Bytes
		sum.Buckets += report.Buckets
		sum.Keys += report.Keys
		sum.Repaired += report.Repaired
		sum.Backup = report.Backup
		sum.Public = append(sum.Public, report.Public...)
		if n := report.Failed.Count; n > 0 {
			report.Problems = append(report.Problems, fmt.Sprintf("the backup lacks data of %s", volume.Count(n, "object")))
		}
		sum.Problems = append(sum.Problems, report.Problems...)
		if len(report.KeysLeftOut) > 0 {
			r.say("  Only the backup has the keys %q. They stay out, unless you run: %s", report.KeysLeftOut,
				commandLine(r.backup.command("restore", "s3://", "--keys")...))
		}
		if len(report.Expiring) > 0 {
			r.say("  Lifecycle rules may delete restored objects within minutes, in %s. To keep them, decline, and run: %s",
				strings.Join(report.Expiring, ", "), commandLine(r.backup.command("restore", "s3://", "--no-lifecycle")...))
		}
		for _, line := range slices.Concat(report.Warnings, report.Problems) {
			r.say("  %s", line)
		}
	}
	return sum, err
}

// noteGaps leaves to the person what a restore cannot do as it is.
func (r *run) noteGaps(preview restore.ObjectReport, args []string) {
	for _, problem := range preview.Problems {
		r.toDo("The restore leaves something out: %s. Its flags belong to: %s", problem, commandLine(args...))
		r.restoreHasGaps = true
	}
}

func (r *run) restore(args []string) error {
	r.broughtBack = true
	err := r.change(args...)
	if command.ExitCode(err) == command.ExitIncomplete {
		r.toDo("Read above what the restore has left out. Do not use --overwrite for an object that was uploaded again since the backup.")
		return nil
	}
	return err
}

// acceptLoss offers to end the warning about objects that nothing can repair.
func (r *run) acceptLoss(s step, lost operator.ObjectCost) error {
	count := volume.Count(lost.Objects, "object")
	r.lose("The data of %s (%s).", count, lost.ByBucket())
	r.toDo("weedd s3 check lists the lost objects. Delete them with your S3 client, and upload those again that you still have.")
	r.noteBackupPrograms()
	if s.Kind == cluster.SearchDisks {
		return errDeclined // the status says what comes before that
	}
	r.say("Accepting their loss ends the warning. It deletes nothing, and a later restore can still repair them.")
	if err := r.confirmLoss(s, "accept the loss of "+count); err != nil {
		return err
	}
	_, err := examine[checked](r, "Accepting the loss", "s3", "check", "--accept-loss")
	r.actedAt = time.Now()
	return err
}

func (r *run) noteBackupPrograms() {
	r.toDo(`If restic, PostgreSQL or the like back up into this store, follow "Backup programs after a loss" in EMERGENCIES.md.`)
}
