package fix

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/backup/salvage"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/operator"
	"weedd/daemon/s3/upkeep/lifecycle"
	"weedd/volume"
)

// salvageBucket gets the objects that have lost their names.
const salvageBucket = "salvaged"

// regainMetadata restores and salvages objects after a loss of metadata. A later run deletes what is left of them.
func (r *run) regainMetadata(s step) error {
	r.begin("The store may have forgotten recent objects and changes. It has kept the data of forgotten objects.")
	r.say("  (%s)", s.problems[0].What)
	r.toDo("Revoke again each key, and close again each bucket, that you revoked or closed since the last backup or shortly before the loss.")
	r.noteBackupPrograms()
	if err := r.resumeEncryption(s); err != nil && !errors.Is(err, errDeclined) {
		return err
	}
	if !r.offeredRestore {
		if err := r.restoreObjects(s); err != nil && !errors.Is(err, errDeclined) {
			return err
		}
	}
	if !r.offeredSalvage {
		if err := r.salvageObjects(s); err != nil && !errors.Is(err, errDeclined) {
			return err
		}
	}
	if r.broughtBack {
		r.toDo("Check that your objects are back. The data of forgotten objects stays until a later weedd fix deletes it.")
		r.mustRunAgain = true
		return errDeclined
	}
	return r.deleteRest(s)
}

// resumeEncryption offers to turn encryption on, which a store forgets with its metadata.
func (r *run) resumeEncryption(s step) error {
	if !slices.ContainsFunc(r.view.Problems, func(p cluster.ViewProblem) bool { return p.Type == "encryption-off" }) {
		return nil
	}
	r.say("Every master has an encryption key, but the store does not encrypt new objects. Encrypted objects can return only if it does.")
	if err := r.offer(s, MayEncrypt, "Turn encryption on?"); err != nil {
		return err
	}
	defer r.look()
	return r.change("s3", "encryption", "use")
}

// restoreObjects offers what the backup has and the store lacks.
func (r *run) restoreObjects(s step) error {
	if err := r.findBackup(s); err != nil || !r.backup.exists() {
		return err
	}
	args := r.backup.command("restore", "s3://")
	preview, err := r.previewRestore(args)
	if err != nil {
		return err
	}
	r.offeredRestore = true
	r.noteGaps(preview, args)
	if preview.Objects+preview.Repaired == 0 && preview.Buckets+preview.Keys == 0 {
		if len(preview.Problems) == 0 {
			r.say("The backup has no object that the store lacks.")
		}
		return nil
	}
	r.say("The store lacks %s (%s), %s and %s of %s.", volume.Count(preview.Objects+preview.Repaired, "object"),
		command.FormatBytes(preview.Bytes), volume.Count(preview.Buckets, "bucket"), volume.Count(preview.Keys, "key"), preview.Backup)
	r.say("Objects that were deleted on purpose since that backup would return too.")
	if err := r.offerToWrite(s, MayRestore, "Restore them?"); err != nil {
		r.notBroughtBack = append(r.notBroughtBack, fmt.Sprintf("You have not restored %s of the backup.", volume.Count(preview.Objects, "object")))
		return err
	}
	flags, err := r.askWhetherPublic(s, preview.Public)
	if err != nil {
		return err
	}
	return r.restore(append(args, flags...))
}

// askWhetherPublic returns the flags that keep the public buckets of a backup closed, unless the person opens them.
func (r *run) askWhetherPublic(s step, buckets []string) (flags []string, _ error) {
	if len(buckets) == 0 {
		return nil, nil
	}
	names := strings.Join(buckets, ", ")
	r.say("The backup has these buckets as public: %s. You may have closed one since.", names)
	err := r.offer(s, MayBePublic, "Is everybody to have access to all of them again? Otherwise they come back closed.")
	if !errors.Is(err, errDeclined) {
		return nil, err
	}
	r.toDo("These buckets were public, and are closed now: %s. This opens one again:", names)
	r.toType("aws s3api delete-public-access-block --bucket BUCKET")
	return []string{"--private"}, nil
}

// salvaged is the result of weedd s3 salvage.
type salvaged struct {
	Objects  []salvage.Object
	Problems []string
}

// salvageObjects offers to copy the objects that only the disks know.
func (r *run) salvageObjects(s step) error {
	results, err := examine[salvaged](r, "Searching the disks for forgotten objects", "s3", "salvage", "--dry-run")
	if err != nil {
		return err
	}
	found := operator.ObjectCost{Objects: len(results[0].Objects), Buckets: map[string]int{}}
	var size int64
	for _, o := range results[0].Objects {
		found.Buckets[o.Bucket]++
		size += o.Size
	}
	for _, problem := range results[0].Problems {
		r.say("  not searched: %s", problem)
	}
	r.offeredSalvage, r.searchHasGaps = true, len(results[0].Problems) > 0
	if found.Objects == 0 {
		r.say("No forgotten object was found.")
		return nil
	}
	r.say("The disks have %s without a name in the store (%s), %s in all.", volume.Count(found.Objects, "object"), found.ByBucket(), command.FormatBytes(size))
	r.say("Some may be deleted or unfinished. Restored ones are copied only if objects lack data. If you have salvaged them before, only press Enter.")
	if err := r.offerToWrite(s, MaySalvage, fmt.Sprintf("Copy them into the private bucket %q?", salvageBucket)); err != nil {
		r.notBroughtBack = append(r.notBroughtBack, fmt.Sprintf("This run has not salvaged %s. Unless an earlier one has restored or salvaged them, they exist nowhere else.", volume.Count(found.Objects, "object")))
		return err
	}
	r.broughtBack = true
	if err := r.change("s3", "salvage", "--bucket", salvageBucket, "--skip-restored"); err != nil {
		r.offeredSalvage = false
		return err
	}
	r.toDo("An object that was overwritten after the backup may have its old content again. The bucket %s has the newer one.", salvageBucket)
	r.toDo("Look through that bucket, and copy back what you need with your S3 client. This lets a key read it:")
	r.toType("weedd s3 key set KEY --read " + salvageBucket)
	return nil
}

// deleteRest deletes the data that belongs to no object, which ends the loss.
func (r *run) deleteRest(s step) error {
	if r.restoreHasGaps {
		r.say("The restore leaves out a part of the backup, as said above. So the store may still lack objects.")
		if err := r.askOrWait(Question{Topic: MayLeaveOut, Remedy: s.Remedy, Text: "Go on without that part?"}); err != nil {
			return err
		}
	}
	deletion := []string{"s3", "check", "--sweep"}
	r.say("The last step deletes the data of all objects that you have neither restored nor salvaged. It is final.")
	var err error
	if s.Collection != "" {
		deletion = []string{"collection", "delete", s.Collection, "--yes"}
		err = r.show("collection", "delete", s.Collection, "--dry-run")
	} else {
		err = r.previewSweep()
	}
	if err != nil {
		return err
	}
	for _, line := range r.notBroughtBack {
		r.say("%s", line)
	}
	if r.searchHasGaps {
		r.say("The disks could not be searched in full, so this may delete objects that no salvage has seen. Mend that first if you can.")
	}
	q := Question{Topic: IsNoSalvageOn, Remedy: s.Remedy, Text: "Are you sure that nobody is running weedd s3 salvage or weedd fix elsewhere?"}
	if err := r.askOrWait(q); err != nil {
		return err
	}
	if err := r.confirmLoss(s, "delete the rest"); err != nil {
		return err
	}
	if len(r.notBroughtBack) > 0 || r.searchHasGaps || r.restoreHasGaps {
		r.lose("The objects that the store had forgotten, unless you have restored or salvaged them.")
	}
	return r.changeQuietly(deletion...)
}

// previewSweep says what a sweep deletes, and what the lifecycle rules delete once it has ended their pause.
func (r *run) previewSweep() error {
	checks, err := examine[checked](r, "Counting that data", "s3", "check")
	lists, err2 := query[struct{ Buckets []struct{ Name string } }](r, "s3", "bucket", "list")
	if err := cmp.Or(err, err2); err != nil {
		return err
	}
	r.searchHasGaps = r.searchHasGaps || len(checks[0].Skipped) > 0
	r.say("It deletes %s.", command.FormatBytes(checks[0].Spared.Bytes+checks[0].Orphans.Bytes))
	for _, b := range lists[0].Buckets {
		if !plainWord.MatchString(b.Name) {
			return errors.New("a bucket has an invalid name")
		}
		previews, err := query[struct{ Totals lifecycle.Totals }](r, "s3", "lifecycle", b.Name)
		if err != nil {
			r.say("What the lifecycle rules of %s would delete is not known: %v", b.Name, err)
			return err
		}
		for _, t := range previews[0].Totals {
			r.say("The lifecycle rule %s of %s then deletes %d (%s); weedd s3 lifecycle %[2]s --list names them.",
				t.Rule, b.Name, t.Count, command.FormatBytes(t.Bytes))
		}
	}
	return nil
}
