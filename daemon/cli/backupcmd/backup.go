package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/backup/backuprun"
	"weedd/daemon/backup/bucket"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/bulk"
)

type backupFlags struct {
	admin     command.AdminFlags
	place     command.BackupFlags
	keep      backup.Retention
	lostKeys  []string
	verify    bool
	proveDays int
	patience  time.Duration
	json      bool
}

func newBackupCommand() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Back up a running cluster into a directory or a bucket",
		Long: `Back up all files of a running cluster, and its settings, into DIR. DIR is created if its
parent exists. Later backups into the same DIR copy only what was added, but
"weedd restore" can restore each of them in full.

A backup contains every file that was stored before the backup began, unless it was
deleted before the backup ended. It contains no file that was deleted before it began. A
backup continues when a host fails. If a volume stays unreadable, the backup keeps what
DIR already has of it, and says what is missing. An interrupted backup does not harm
earlier ones, and the next one continues where it stopped.

With S3, a backup also contains the buckets, objects and keys, as they were at one
moment. It leaves out unfinished multipart uploads, and no object of the trash can be
restored from it. It warns if a bucket of 100 objects or more has shrunk to a third of its
bytes or of its objects since the last backup, or if the status warns that most of a bucket
was overwritten.

Each backup also checks the earlier ones. It looks for files in DIR that are missing or
have changed their size. It also reads a part of the older data, so that everything is
verified once in --prove-days. With --verify, it reads everything now. If it finds damage,
it copies that data again, provided that the cluster still has it, and reports the damage
to "weedd status". Later backups into DIR remember --prove-days.

DIR may also be a bucket at any S3 provider, as https://HOST/BUCKET or
https://HOST/BUCKET/PREFIX. Its credentials come from --credentials, or else from
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or else from ~/.aws/credentials. AWS_PROFILE,
AWS_REGION, AWS_SESSION_TOKEN, AWS_SHARED_CREDENTIALS_FILE and AWS_CA_BUNDLE work as for
aws. A profile may also set region, and addressing_style = virtual for a server that needs
the bucket in the host's name. Data is buffered before its upload in TMPDIR, or else in
/var/tmp.

Anybody who can read DIR can read all files with their ids, and all objects and secrets
that the cluster has not encrypted. With --age-key, a new DIR is encrypted as a whole, and
every later command needs that key. Keep a copy of the key elsewhere.

With --keep-last and the like, old backups are then removed, as by "weedd backup prune".

Run this command on a master's host, or on a host listed in access.admin. For a new DIR
whose name reads like a command, such as list or status, write ./status.

Exit codes: 0 if the backup is complete, 3 if it was written but lacks files, 1 if none
was written, 2 if the command line is wrong. If a complete backup is followed by a prune,
the exit code is that of "weedd backup prune".`,
		Example: `  weedd backup /mnt/backup
  weedd backup /mnt/backup --master 192.168.100.117,192.168.100.172 --json

  # into a bucket, encrypted, and keep one for each of 7 days:
  weedd backup https://s3.example.org/backups --credentials backup.credentials --age-key backup-age.key --keep-daily 7

  # the provider charges for reading, so read all only once in half a year:
  weedd backup https://s3.example.org/backups --credentials backup.credentials --prove-days 180

  # repair what "weedd backup check" has found:
  weedd backup /mnt/backup --verify`,
		Args: checkBackupOperand,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.admin.Add(cmd)
	f.place.Add(cmd)
	addRetentionFlags(cmd, &f.keep)
	cmd.Flags().StringSliceVar(&f.lostKeys, "accept-lost-key", nil, "count the backup as good, although some of it needs the lost encryption key `ID`")
	cmd.Flags().BoolVar(&f.verify, "verify", false, "read all older data now, and copy damaged parts again")
	cmd.Flags().IntVar(&f.proveDays, "prove-days", 0, fmt.Sprintf("verify all older data once in this many days; 0 never does (default: the last value for DIR, or %d)", backup.DefaultProveDays))
	cmd.Flags().DurationVar(&f.patience, "wait", 2*time.Minute, "total time to wait for volumes that cannot be read")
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
	if _, err := backup.Open(command.EnvOf(cmd.Context()).FS, args[0]); err == nil || errors.Is(err, backup.ErrKey) {
		return command.CheckOperandCount(cmd, args)
	}
	return fmt.Errorf("weedd backup has no command %q, only list, check and prune; `weedd backup DIR` makes a backup, `weedd backup list DIR` lists them, and `weedd restore DIR` restores one. "+
		"To back up into a directory of that name, write ./%s", args[0], args[0])
}

// backupReport is the result of backup.
type backupReport struct {
	Complete bool `json:"complete"`
	backuprun.Result
	Pruned *pruneResult `json:"pruned,omitempty"`
}

func (r backupReport) text() string {
	if r.Pruned == nil {
		return describeResult(r.Result)
	}
	return describeResult(r.Result) + r.Pruned.summary()
}

func (f *backupFlags) run(cmd *cobra.Command, name string) error {
	ctx := cmd.Context()
	if f.patience < 0 {
		return command.UsageError("--wait cannot be negative")
	}
	prove, err := f.proveOptions(cmd)
	if err != nil {
		return err
	}
	prunes := slices.ContainsFunc(retentionFlags, cmd.Flags().Changed)
	if err := f.keep.Validate(); prunes && err != nil {
		return command.UsageError("%w; example: --keep-daily 7 --keep-weekly 4", err)
	}
	lostKeys, err := parseLostKeys(f.lostKeys)
	if err != nil {
		return err
	}
	meter := command.NewMeter(cmd.ErrOrStderr(), "backing up")
	place, err := parsePlace(command.EnvOf(ctx), name, f.place)
	if err != nil {
		return err
	}
	defer place.Close()
	cluster, err := connectAsAdmin(ctx, &f.admin, meter)
	if err != nil {
		return err
	}
	defer cluster.Close()
	fail := func(err error) error {
		if prunes {
			f.pruneAfterFailure(cmd, name, err, meter)
		}
		return f.explainFailure(cmd, name, err)
	}
	dir, err := beginBackup(ctx, place, cluster, meter)
	if err != nil {
		return fail(err)
	}
	result, err := backuprun.Run(ctx, cluster, dir, backuprun.Options{Prove: prove, Patience: f.patience, Progress: meter, Place: place.String(), AcceptedKeys: lostKeys})
	meter.Done()
	if err == nil && len(result.Proof.Hurt) > 0 {
		meter.Noticef("warning: %s damaged, and this backup could not repair that. To see what is lost and what to do, run weedd backup check %s",
			runNumbers(result.Proof.Hurt, "is", "are"), quoteDir(name, f.place))
	}
	report := backupReport{Complete: result.Complete(), Result: result}
	var pruneErr error
	if prunes && err == nil {
		report.Pruned, pruneErr = prune(ctx, dir, place, f.keep)
	}
	if closed := dir.Close(); closed != nil && err == nil { // the run is durable already
		meter.Noticef("warning: %v", closed)
	}
	if err != nil {
		return fail(err)
	}
	f.warnOfShrinkage(cmd, name, result.Metadata)
	return report.finish(cmd, f.json, pruneErr)
}

func (f *backupFlags) warnOfShrinkage(cmd *cobra.Command, dir string, n *backup.Metadata) {
	if n == nil || len(n.Shrunk) == 0 {
		return
	}
	p := linePrinter{cmd.ErrOrStderr()}
	for _, s := range n.Shrunk[:min(len(n.Shrunk), maxListed)] {
		if !s.IsSmaller() {
			p.linef("warning: most of %s was overwritten or deleted since backup %d, unless a rewind has undone that", backup.URL(s.Bucket, ""), s.Backup)
			continue
		}
		p.linef("warning: this backup has far less of %s than backup %d: %s with %s, instead of %d with %s", backup.URL(s.Bucket, ""), s.Backup,
			volume.Count(s.Is.Objects, "object"), command.FormatBytes(s.Is.Bytes), s.Was.Objects, command.FormatBytes(s.Was.Bytes))
	}
	if more := len(n.Shrunk) - maxListed; more > 0 {
		p.linef("and of %s; --json names all", volume.Count(more, "more bucket"))
	}
	first, opener := n.Shrunk[0], restoreOptions{AdminFlags: f.admin, place: f.place}
	p.linef("  a prune spares the earlier backup for %d days", backup.SpareFor/(24*time.Hour))
	p.linef("  if that was an accident, try weedd s3 rewind first, which takes the objects from the trash or from old versions")
	p.linef("  to see what the earlier backup would bring back: %s",
		opener.CommandLine(cmd, "restore", dir, backup.URL(first.Bucket, ""), "--at", fmt.Sprint(first.Backup), "--dry-run"))
}

// maxProveDays is ten years.
const maxProveDays = 3650

func (f *backupFlags) proveOptions(cmd *cobra.Command) (backup.ProveOptions, error) {
	o := backup.ProveOptions{All: f.verify}
	if f.proveDays < 0 || f.proveDays > maxProveDays {
		return o, command.UsageError("--prove-days must be between 0 and %d", maxProveDays)
	}
	if cmd.Flags().Changed("prove-days") {
		o.Days = &f.proveDays
	}
	return o, nil
}

// beginBackup locks the place, unless it is a part of the cluster.
func beginBackup(ctx context.Context, p *place, cluster *admin.Cluster, meter *command.Meter) (*backup.Session, error) {
	if p.bucket != nil {
		inventory, err := cluster.InventoryOf(ctx)
		if err != nil {
			return nil, fmt.Errorf("ask the masters for their cluster: %w", err)
		}
		p.bucket.Cluster = inventory.Cluster
	}
	if err := p.connect(ctx, meter); err != nil {
		return nil, err
	}
	isNew := p.bucket == nil && !p.hasBackups()
	dir, err := p.awaitLock(ctx, meter, func() (*backup.Session, error) { return backup.Create(p.fs, p.name, p.keys...) })
	if err != nil {
		return nil, err
	}
	if isNew && p.mayLackMount() {
		meter.Noticef("warning: %s had no backups, and is on the system disk; if its disk or share is not mounted, stop this backup, delete what it has written, and mount that first", p.name)
	}
	if mode, exposed := dir.Exposed(); exposed && p.keys == nil {
		meter.Noticef("warning: the file system of %s gives new files the mode %04o instead of 0600, so other users may read all files and the secrets of S3's keys; "+
			"mount it for one user alone, with %s", p.name, uint32(mode), vfs.PrivateMountOptions)
	}
	return dir, nil
}

// finish prints the report, and returns the error that the command ends with.
func (r backupReport) finish(cmd *cobra.Command, asJSON bool, pruneErr error) error {
	if len(r.Losses) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: S3 has lost metadata, so this backup does not count as good, and a prune keeps the last one from before; `weedd status` says how to repair and accept the loss")
	}
	warnOfLostKeys(cmd.ErrOrStderr(), r.Run)
	if err := command.Print(cmd.OutOrStdout(), asJSON, r, r.text); err != nil {
		return err
	}
	if pruneErr != nil {
		pruneErr = fmt.Errorf("backup %d was written, but the prune after it has failed: %w", r.Number, pruneErr)
	} else if r.Pruned != nil {
		pruneErr = r.Pruned.verdict()
	}
	if r.Sufficient() {
		return pruneErr
	}
	incomplete := fmt.Errorf("backup %d is %s; `weedd status` says what the cluster needs", r.Number, runState(r.Run))
	return errors.Join(command.WithExitCode(exitIncomplete, incomplete), pruneErr)
}

// explainFailure says why no backup was written, and what to do.
func (f *backupFlags) explainFailure(cmd *cobra.Command, path string, err error) error {
	const kept = "Earlier backups are unharmed, and the next one continues with what was saved"
	makeRoom := "Add space, or keep fewer backups: `weedd backup prune " + f.place.Quote(path) + " --keep-daily 7 --dry-run` shows what that rule would remove"
	switch {
	case cmd.Context().Err() != nil:
		return fmt.Errorf("interrupted. %s", kept)
	case errors.Is(err, backup.ErrWrite) && volume.IsAny(err, syscall.ENOSPC, syscall.EDQUOT):
		return fmt.Errorf("the disk of %s is full. %s. %s", path, kept, makeRoom)
	case errors.Is(err, bucket.ErrFull):
		return fmt.Errorf("%w. %s. %s", command.EscapeError(err), kept, makeRoom)
	}
	return command.EscapeError(err)
}

// maxListed is the most volumes, and files of one volume, that a text names. JSON has more.
const maxListed = 20

func describeResult(r backuprun.Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "backup %d of %s: %s, %s, in %s; added %s in %v\n", r.Number, formatTime(r.Began), volume.Count(int(r.Files), "file"),
		command.FormatBytes(r.Bytes), volume.Count(r.Volumes, "volume"), command.FormatBytes(r.Added), r.Ended.Sub(r.Began).Round(100*time.Millisecond))
	if n := r.Metadata; n != nil {
		fmt.Fprintf(&b, "of S3: %s, %s, in %s; %s\n", countObjects(n.Objects, n.Versions), command.FormatBytes(n.Bytes), volume.Count(n.Buckets, "bucket"), volume.Count(n.Keys, "key"))
		if n.Uploads > 0 {
			fmt.Fprintf(&b, "left out, as always: %s\n", volume.Count(n.Uploads, "open multipart upload"))
		}
	}
	if r.Proof != nil && r.Proof.Read > 0 {
		fmt.Fprintf(&b, "read %s of the older data\n", command.FormatBytes(r.Proof.Read))
	}
	if r.Repaired > 0 {
		fmt.Fprintf(&b, "repaired %s\n", volume.Count(r.Repaired, "missing or damaged part"))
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
	if n := run.Metadata; n != nil && n.Missing.Any() {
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
		return "incomplete: it lacks " + volume.Count(r.Metadata.Missing.Count, "object")
	case r.IncompleteVolumes == 0 && r.MetadataUnread:
		return "incomplete: it lacks all of S3"
	case r.IncompleteVolumes == 0:
		return "incomplete: it may lack whole volumes"
	}
	return "incomplete: it lacks files of " + volume.Count(r.IncompleteVolumes, "volume")
}
