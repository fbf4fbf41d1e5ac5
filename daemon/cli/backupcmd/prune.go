package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

func newPruneCommand() *cobra.Command {
	var policy backup.Retention
	var place command.BackupFlags
	var dryRun, asJSON bool
	cmd := &cobra.Command{
		Use:   "prune DIR",
		Short: "Remove old backups from a directory or a bucket",
		Long: `Remove the backups in DIR that no rule keeps, and the data that only they need. No cluster
and no free space are needed. A prune refuses to run at the same time as a backup or
another prune. It uses an empty object as its lock, so a bucket must still accept that
upload. In a bucket with versioning, it never deletes noncurrent versions, and does not
count their space as freed.

--keep-daily 7 keeps the newest good backup of each of the last 7 days that have one. The
other rules work alike. Days begin in this host's time zone, and weeks on Monday. The
newest backup and the last good one are always kept. A backup is good if it was complete
and none of its files is missing. A prune does not verify their contents;
"weedd backup check" does.

If the cluster has lost objects, the last backup from before the loss is kept until a
later backup shows that the loss was repaired or accepted. The backups in between do not
count as good.

A backup is not good either if it needs a missing encryption key: one that no master had
at the last backup, or that is not in this host's key file. While the newest backup needs
such a key, two more are kept: the last one that needs none, and the one after it.

If a backup warns that a bucket has lost most of its data, the one before is kept until
there is a backup from 30 days later, or until you give --accept-shrinking.

If S3 has started again with empty metadata, the last backup of the old metadata is kept
until a later good backup has as many keys, buckets and objects. To remove it
sooner, delete its file in DIR/runs/.

` + placeHelp + `

Exit codes: 0 on success, 3 if no space was freed because a backup's file in DIR/runs/ is
damaged, 1 if the prune failed, 2 if the command line is wrong.`,
		Example: `  weedd backup prune /mnt/backup --keep-daily 7 --keep-weekly 4 --dry-run
  weedd backup prune /mnt/backup --keep-daily 7 --keep-weekly 4`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := policy.Validate(); err != nil {
				return command.UsageError("%w; example: --keep-daily 7 --keep-weekly 4", err)
			}
			result, err := pruneDir(cmd, args[0], place, policy, dryRun)
			if cmd.Context().Err() != nil {
				return errors.New("interrupted. The backups that stay are unharmed, and the next prune continues")
			}
			if err != nil {
				return err
			}
			return cmp.Or(command.Print(cmd.OutOrStdout(), asJSON, result, result.text), result.verdict())
		},
	}
	place.Add(cmd)
	addRetentionFlags(cmd, &policy)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be removed")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

var retentionFlags = []string{"keep-last", "keep-daily", "keep-weekly", "keep-monthly", "keep-yearly"}

func addRetentionFlags(cmd *cobra.Command, policy *backup.Retention) {
	policy.Zone = time.Local
	f := cmd.Flags()
	f.IntVar(&policy.Last, "keep-last", 0, "keep the newest `N` backups")
	f.IntVar(&policy.Daily, "keep-daily", 0, "keep one backup for each of `N` days")
	f.IntVar(&policy.Weekly, "keep-weekly", 0, "keep one backup for each of `N` weeks")
	f.IntVar(&policy.Monthly, "keep-monthly", 0, "keep one backup for each of `N` months")
	f.IntVar(&policy.Yearly, "keep-yearly", 0, "keep one backup for each of `N` years")
	f.BoolVar(&policy.AcceptShrinking, "accept-shrinking", false, "do not spare the last backup from before a bucket lost most of its data")
}

func pruneDir(cmd *cobra.Command, name string, flags command.BackupFlags, policy backup.Retention, dryRun bool) (*pruneResult, error) {
	ctx := cmd.Context()
	dir, place, err := openDir(ctx, name, flags)
	if err != nil {
		return nil, err
	}
	defer place.Close()
	if dryRun {
		plan, err := dir.PlanPrune(ctx, withHostKeys(ctx, policy))
		if err != nil {
			return nil, err
		}
		return newPruneResult(plan, place, true), nil
	}
	session, err := place.awaitLock(ctx, cmd.ErrOrStderr(), dir.Lock)
	if err != nil {
		return nil, err
	}
	result, err := prune(ctx, session, place, policy)
	return result, errors.Join(err, session.Close())
}

func prune(ctx context.Context, session *backup.Session, at *place, policy backup.Retention) (*pruneResult, error) {
	plan, err := session.Prune(ctx, withHostKeys(ctx, policy))
	if err != nil {
		return nil, err
	}
	return newPruneResult(plan, at, false), nil
}

// pruneAfterFailure prunes if a backup has failed to write, since a full place needs that most. It begins a
// session of its own, because one in a bucket does nothing more after a failure (rule R29).
func (f *backupFlags) pruneAfterFailure(cmd *cobra.Command, name string, failure error, meter *command.Meter) {
	if cmd.Context().Err() != nil || !volume.IsAny(failure, backup.ErrWrite, bucket.ErrFull) {
		return
	}
	if result, err := pruneDir(cmd, name, f.place, f.keep, false); err != nil {
		meter.Noticef("warning: the prune has failed too: %v", command.EscapeError(err))
	} else {
		meter.Notice(strings.TrimSpace(result.summary()))
	}
}

// pruneResult is what a prune has done, or would do.
type pruneResult struct {
	DryRun     bool            `json:"dry_run"`
	Backups    []prunedRun     `json:"backups"`
	Removed    int             `json:"removed"` // backups
	Segments   int             `json:"segments"`
	Freed      int64           `json:"freed"`
	Retained   int64           `json:"retained,omitempty"` // bytes that were removed, and that a bucket keeps as old versions
	Unreadable []unreadableRun `json:"unreadable,omitempty"`
}

type prunedRun struct {
	Number  uint64    `json:"number"`
	Began   time.Time `json:"began"`
	Good    bool      `json:"good"`
	Keep    bool      `json:"keep"`
	Reasons []string  `json:"reasons,omitempty"`

	SparedUntil time.Time `json:"spared_until,omitzero"`
}

func newPruneResult(plan *backup.Plan, at *place, dryRun bool) *pruneResult {
	r := &pruneResult{DryRun: dryRun, Backups: []prunedRun{}, Segments: plan.Segments, Freed: plan.Bytes, Unreadable: unreadableRuns(plan.Unreadable)}
	if fs, isBucket := at.fs.(*bucket.FS); isBucket && plan.Bytes > 0 && fs.KeepsVersions() {
		r.Freed, r.Retained = 0, plan.Bytes
	}
	for _, d := range plan.Runs {
		r.Backups = append(r.Backups, prunedRun{d.Run.Number, d.Run.Began, d.Good, d.Keep, d.Reasons, d.SparedUntil})
		if !d.Keep {
			r.Removed++
		}
	}
	return r
}

func (r pruneResult) text() string {
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "BACKUP\tTIME\tGOOD\tACTION")
	for _, run := range r.Backups {
		good, action := "no", "remove"
		if run.Good {
			good = "yes"
		}
		if run.Keep {
			action = "keep: " + strings.Join(run.Reasons, ", ")
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\n", run.Number, formatTime(run.Began), good, action)
	}
	table.Flush()
	for _, u := range r.Unreadable {
		fmt.Fprintln(&b, command.EscapeLine(u.Error))
	}
	return b.String() + r.summary()
}

func (r pruneResult) summary() string {
	format := "removed %s of %d, and freed %s\n"
	if r.DryRun {
		format = "would remove %s of %d, and free %s; nothing was changed\n"
	}
	text := fmt.Sprintf(format, volume.Count(r.Removed, "backup"), len(r.Backups), command.FormatBytes(r.Freed))
	for _, run := range r.Backups {
		if !run.SparedUntil.IsZero() {
			text += fmt.Sprintf("backup %d stays until %s, because a bucket has lost most of its data since; to remove it now, prune with --accept-shrinking\n",
				run.Number, formatTime(run.SparedUntil))
		}
	}
	if r.Retained > 0 {
		text += fmt.Sprintf("warning: the bucket keeps %s as old versions; only a lifecycle rule or its owner frees those\n", command.FormatBytes(r.Retained))
	}
	return text
}

// verdict returns the error that the command ends with.
func (r pruneResult) verdict() error {
	if len(r.Unreadable) == 0 {
		return nil
	}
	return command.WithExitCode(exitIncomplete, fmt.Errorf("all data stays, because %s may need it; replace that file, or delete it to give that backup up", r.Unreadable[0].File))
}
