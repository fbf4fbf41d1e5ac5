package backupcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/backup/backuprun"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/bulk"
)

type backupFlags struct {
	admin    command.AdminFlags
	verify   bool
	patience time.Duration
	json     bool
}

func newBackupCommand() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Back up a running cluster into a directory",
		Long: `Back up all files of a running cluster, and its settings, into DIR. DIR is made if its
parent exists. A later backup into the same DIR copies only what was added, and each is
a complete point to go back to with "weedd restore".

A backup has every file that was acknowledged before it began and not deleted before it
ended, and no file that was deleted before it began. It goes on when a host dies. If a
volume stays unreadable, the backup keeps what DIR has of it, and says what is missing.
An interrupted backup spoils no earlier one, and the next continues where it stopped.

With S3, a backup also has the buckets, objects and access keys of one moment. It leaves
out multipart uploads that are still open.

Segment files that are missing from DIR are copied again. With --verify the backup also
reads all that it builds on, and copies damaged segments again.

Run this command on a master's host, or on a host listed in access.admin. DIR holds
all files with their ids, and the secrets of S3's keys, so keep it as secret as the
cluster's disks. For a new DIR whose name reads like a command, such as list or status,
write ./status.

Exit codes: 0 if the backup is complete, 3 if it was written but lacks files, 1 if none
was written, 2 if the command line is wrong.`,
		Example: `  weedd backup /mnt/backup
  weedd backup /mnt/backup --master 192.168.100.117,192.168.100.172 --json

  # repair what "weedd backup check" has found:
  weedd backup /mnt/backup --verify`,
		Args: checkBackupOperand,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.admin.Add(cmd)
	cmd.Flags().BoolVar(&f.verify, "verify", false, "read what the backup builds on, and copy damaged parts again")
	cmd.Flags().DurationVar(&f.patience, "wait", 2*time.Minute, "how long to wait for volumes that cannot be read, in all")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the result as JSON")
	cmd.AddCommand(newListCommand(), newCheckCommand(), newPruneCommand())
	return cmd
}

// commandWords are what people type after "weedd backup" in the belief that it is a command.
var commandWords = strings.Fields(`status state stat stats show info ls log logs history last latest size diff help version
	verify validate test scrub fsck repair restore create init run start now stop cancel abort resume schedule config
	delete remove rm forget purge clean cleanup expire gc unlock`)

// checkBackupOperand refuses one of commandWords as the directory, unless a backup of that name
// exists. A mistyped command would otherwise copy all files and secrets into a new directory.
func checkBackupOperand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !slices.Contains(commandWords, strings.ToLower(args[0])) {
		return command.CheckOperandCount(cmd, args)
	}
	if _, err := openDir(cmd, args[0]); err == nil {
		return command.CheckOperandCount(cmd, args)
	}
	return fmt.Errorf("weedd backup has no command %q, only list, check and prune; `weedd status` shows the last backup, and `weedd restore` restores one. "+
		"To back up into a directory of that name, write ./%s", args[0], args[0])
}

func (f *backupFlags) run(cmd *cobra.Command, path string) error {
	ctx := cmd.Context()
	if f.patience < 0 {
		return command.UsageError("--wait cannot be negative")
	}
	meter := command.NewMeter(cmd.ErrOrStderr(), "backing up")
	cluster, err := connectAsAdmin(ctx, &f.admin, meter)
	if err != nil {
		return err
	}
	defer cluster.Close()
	dir, err := awaitLock(meter, func() (*backup.Session, error) { return backup.Create(command.EnvOf(ctx).FS, path) })
	if err != nil {
		return explainFailure(cmd, path, err)
	}
	if mode, exposed := dir.Exposed(); exposed {
		meter.Noticef("warning: the file system of %s gives new files the mode %04o instead of 0600, so other users may read all files and the secrets of S3's keys; "+
			"mount it for one user alone, as with umask=077 or file_mode=0600", path, uint32(mode))
	}
	result, err := backuprun.Run(ctx, cluster, dir, backuprun.Options{Verify: f.verify, Patience: f.patience, Progress: meter})
	meter.Done()
	if closed := dir.Close(); closed != nil && err == nil { // the run is durable already
		meter.Noticef("warning: %v", closed)
	}
	if err != nil {
		return explainFailure(cmd, path, err)
	}
	if len(result.Losses) > 0 {
		meter.Notice("warning: S3 has lost names, so this backup does not count as good, and a prune keeps the last one from before; `weedd status` says how to repair and accept the loss")
	}
	report := struct {
		Complete bool `json:"complete"`
		backuprun.Result
	}{result.Complete(), result}
	err = command.Print(cmd.OutOrStdout(), f.json, report, func() string { return describeResult(result) })
	if err == nil && !result.Sufficient() {
		err = command.WithExitCode(exitIncomplete, fmt.Errorf("backup %d is %s; `weedd status` says what the cluster needs", result.Number, runState(result.Run)))
	}
	return err
}

// explainFailure says why no backup was written, and what to do.
func explainFailure(cmd *cobra.Command, path string, err error) error {
	const kept = "Earlier backups are unharmed, and the next one continues with what was saved"
	switch {
	case cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted. %s", kept)
	case errors.Is(err, backup.ErrWrite) && volume.IsAny(err, syscall.ENOSPC, syscall.EDQUOT):
		return fmt.Errorf("the disk of %s is full. %s. Make room, for example with `weedd backup prune`", path, kept)
	}
	return command.EscapeError(err)
}

// maxListed is the most volumes, and files of one volume, that a text names. JSON has more.
const maxListed = 20

func describeResult(r backuprun.Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "backup %d of %s: %s, %s, in %s; added %s in %v\n", r.Number, formatTime(r.Began), volume.Count(int(r.Files), "file"),
		command.FormatBytes(r.Bytes), volume.Count(r.Volumes, "volume"), command.FormatBytes(r.Added), r.Ended.Sub(r.Began).Round(100*time.Millisecond))
	if n := r.Names; n != nil {
		fmt.Fprintf(&b, "of S3: %s, %s, in %s; %s\n", countObjects(n.Objects, n.Versions), command.FormatBytes(n.Bytes), volume.Count(n.Buckets, "bucket"), volume.Count(n.Keys, "access key"))
		if n.Uploads > 0 {
			fmt.Fprintf(&b, "left out, as always: %s\n", volume.Count(n.Uploads, "open multipart upload"))
		}
	}
	if r.Repaired > 0 {
		fmt.Fprintf(&b, "repaired %s\n", volume.Count(r.Repaired, "missing or damaged segment"))
	}
	b.WriteString(describeMissing(r.Run, r.Incomplete))
	if r.Accepted {
		b.WriteString("that loss was accepted\n")
	}
	return b.String()
}

// describeMissing says what a run lacks, one line for each volume.
func describeMissing(run backup.Run, incomplete []backup.Volume) string {
	var b strings.Builder
	for _, what := range run.Missing {
		fmt.Fprintf(&b, "missing: %s\n", command.EscapeLine(what))
	}
	if n := run.Names; n != nil && n.Missing.Any() {
		fmt.Fprintf(&b, "missing from S3: the bytes of %s\n", command.EscapeLine(listObjects(n.Missing)))
	}
	for _, v := range incomplete[:min(len(incomplete), maxListed)] {
		name := fmt.Sprint("volume ", v.ID)
		if v.Spec.Collection != "" {
			name += fmt.Sprintf(" of collection %q", v.Spec.Collection)
		}
		fmt.Fprintf(&b, "missing from %s: %s\n", name, command.EscapeLine(missingOf(v)))
	}
	if more := len(incomplete) - maxListed; more > 0 {
		fmt.Fprintf(&b, "and from %s; --json names all\n", volume.Count(more, "more volume"))
	}
	return b.String()
}

// missingOf says which files of a volume are missing, as exactly as they are known.
func missingOf(v backup.Volume) string {
	m, atLeast := v.Missing, ""
	if m.Count > 0 {
		atLeast = ", at least " + volume.Count(m.Count, "file")
	}
	switch {
	case v.Log.End == 0:
		return fmt.Sprintf("everything%s; %s", atLeast, m.Why)
	case !v.CarriedFrom.IsZero():
		return fmt.Sprintf("all writes and deletions since %s%s; %s", formatTime(v.CarriedFrom), atLeast, m.Why)
	}
	return listFiles(m)
}

// listFiles counts and names files, with the cause.
func listFiles(m bulk.Missing) string {
	text := "an unknown number of files"
	if m.Count > 0 {
		text = volume.Count(m.Count, "file")
	}
	if named := m.Files[:min(len(m.Files), maxListed)]; len(named) == m.Count && m.Count > 0 {
		text += " (" + strings.Join(named, " ") + ")"
	} else if len(named) > 0 {
		text += " (" + strings.Join(named, " ") + " ...)"
	}
	if m.Why != "" {
		text += "; " + m.Why
	}
	return text
}

// runState says whether a run had all files when it was written.
func runState(r backup.Run) string {
	switch {
	case r.Complete() && len(r.Losses) > 0:
		return "complete, but after a loss in S3"
	case r.Complete():
		return "complete"
	case r.Accepted:
		return "complete, but for an accepted loss"
	case r.IncompleteVolumes == 0 && len(r.Missing) == 0:
		return "incomplete: it lacks " + volume.Count(r.Names.Missing.Count, "object")
	case r.IncompleteVolumes == 0 && r.NamesUnread:
		return "incomplete: it lacks all of S3"
	case r.IncompleteVolumes == 0:
		return "incomplete: it may lack whole volumes"
	}
	return "incomplete: it lacks files of " + volume.Count(r.IncompleteVolumes, "volume")
}
