package backupcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

func newListCommand() *cobra.Command {
	var asJSON bool
	var flags command.BackupFlags
	cmd := &cobra.Command{
		Use:   "list DIR",
		Short: "List the backups in a directory or a bucket",
		Long: `List the backups in DIR, oldest first. No cluster is needed. "weedd restore --at" takes a
time from this list. ADDED is the space that a backup took when it was written. OBJECTS
counts the objects of S3; FILES includes the blobs that hold their data. KEYS lists the
ids of the encryption keys that you need to restore the objects and secrets.

A backup is complete if no file was missing when it was made. If the newest one is
incomplete, the list ends with what it lacks; --json shows that for every backup. A backup
is damaged if a later backup has found damage in it and could not repair that.
"weedd backup check" tells whether the backups are intact now.

` + placeHelp + `

Exit codes: 0 on success, 1 if DIR or the file of a backup cannot be read, 2 if the
command line is wrong.`,
		Example: `  weedd backup list /mnt/backup
  weedd backup list /mnt/backup --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, place, err := openDir(cmd.Context(), args[0], flags)
			if err != nil {
				return err
			}
			defer place.Close()
			list, err := readList(dir, asJSON)
			if err != nil {
				return err
			}
			err = command.Print(cmd.OutOrStdout(), asJSON, list, list.text)
			if err == nil && len(list.Unreadable) > 0 {
				err = fmt.Errorf("%s cannot be read", volume.Count(len(list.Unreadable), "backup"))
			}
			return err
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the list as JSON")
	return cmd
}

// runList is the result of backup list.
type runList struct {
	Backups    []listedRun     `json:"backups"`
	Unreadable []unreadableRun `json:"unreadable,omitempty"`
}

type listedRun struct {
	Complete bool `json:"complete"`
	backup.Run
	Incomplete []backup.Volume `json:"incomplete,omitempty"`
	BeforeLoss bool            `json:"before_loss,omitempty"` // it is the last before a loss of metadata that is still open
	// LostKeys are the encryption keys that it needs, and that no master had at the last backup.
	LostKeys []seal.KeyID `json:"lost_keys,omitempty"`
	Damaged  bool         `json:"damaged,omitempty"` // a later backup has found it so
}

func (r listedRun) state() string {
	if r.Damaged {
		return "damaged"
	}
	return runState(r.Run)
}

type unreadableRun struct {
	File  string `json:"file"`
	Error string `json:"error"`
}

func unreadableRuns(runs []backup.UnreadableRun) (list []unreadableRun) {
	for _, u := range runs {
		list = append(list, unreadableRun{u.File, u.Err.Error()})
	}
	return list
}

// readList reads the runs, with the incomplete volumes of all, or only of the newest.
func readList(dir *backup.Dir, allDetails bool) (runList, error) {
	runs, unreadable, err := dir.Runs()
	list := runList{Backups: []listedRun{}, Unreadable: unreadableRuns(unreadable)}
	beforeLosses, held := backup.BeforeLosses(runs), backup.HeldKeys(runs)
	for i, run := range runs {
		listed := listedRun{Complete: run.Complete(), Run: run, LostKeys: run.LostKeys(held), Damaged: slices.Contains(backup.KnownHurt(runs), run.Number)}
		listed.BeforeLoss = slices.ContainsFunc(beforeLosses, func(r backup.Run) bool { return r.Number == run.Number })
		if run.IncompleteVolumes > 0 && (allDetails || i == len(runs)-1) {
			for v, err := range dir.Volumes(run) {
				if err != nil {
					list.Unreadable = append(list.Unreadable, unreadableRun{run.File(), err.Error()})
				} else if !v.Complete() {
					listed.Incomplete = append(listed.Incomplete, v)
				}
			}
		}
		list.Backups = append(list.Backups, listed)
	}
	return list, err
}

func objectsCell(r backup.Run) string {
	if r.Metadata == nil {
		return "-\t"
	}
	return fmt.Sprint(r.Metadata.Objects, "\t")
}

func keysCell(r backup.Run) string {
	if r.Metadata == nil {
		return "-\t"
	}
	return command.OrDash(strings.Join(seal.Texts(r.Metadata.EncryptionKeys), ",")) + "\t"
}

func (l runList) text() string {
	var b strings.Builder
	if len(l.Backups) == 0 {
		b.WriteString("no backups\n")
	} else {
		table := command.NewTable(&b)
		heading, objects := "", func(backup.Run) string { return "" }
		if slices.ContainsFunc(l.Backups, func(r listedRun) bool { return r.Metadata != nil }) {
			heading, objects = "OBJECTS\t", objectsCell
		}
		keysHeading, keys := "", func(backup.Run) string { return "" }
		if slices.ContainsFunc(l.Backups, func(r listedRun) bool { return r.Metadata != nil && len(r.Metadata.EncryptionKeys) > 0 }) {
			keysHeading, keys = "KEYS\t", keysCell
		}
		fmt.Fprintf(table, "BACKUP\tTIME\tVOLUMES\tFILES\t%sSIZE\tADDED\t%sSTATE\n", heading, keysHeading)
		for _, r := range l.Backups {
			fmt.Fprintf(table, "%d\t%s\t%d\t%d\t%s%s\t%s\t%s%s\n", r.Number, formatTime(r.Began), r.Volumes, r.Files, objects(r.Run),
				command.FormatBytes(r.Bytes), command.FormatBytes(r.Added), keys(r.Run), r.state()+r.describeKeys())
		}
		table.Flush()
		for _, r := range l.Backups {
			if r.BeforeLoss {
				fmt.Fprintf(&b, "\nbackup %d is the last from before S3 lost metadata; a prune keeps it until that loss is accepted\n", r.Number)
			}
		}
		if newest := l.Backups[len(l.Backups)-1]; !newest.Complete {
			fmt.Fprintf(&b, "\nbackup %d:\n%s", newest.Number, describeMissing(newest.Run, newest.Incomplete))
		}
	}
	for _, u := range l.Unreadable {
		fmt.Fprintln(&b, command.EscapeLine(u.Error))
	}
	return b.String()
}
