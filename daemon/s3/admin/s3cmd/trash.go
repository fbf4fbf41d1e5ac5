package s3cmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/volume"
)

type trashOptions struct {
	common
	empty, yes bool
	limit      int
}

func newTrashCommand() *cobra.Command {
	var o trashOptions
	cmd := &cobra.Command{
		Use:   "trash [s3://BUCKET/PREFIX/]",
		Short: "Show or empty the trash of deleted and overwritten objects",
		Long: `Show the trash of all buckets, or the objects in that of a bucket, a prefix or one key.
What is deleted, overwritten or expired stays there for s3.trash_for, while the store has
room. "weedd s3 rewind" brings it back. No access key can see or empty the trash.

--empty erases it, after a question. No rewind brings that back. For a whole bucket, it
also ends the status's warning that the bucket has lost most of its data. To remove the
bytes from the disks too, wait for s3.garbage_after, and then run "weedd s3 compact".
Backups and replicas keep their copies.` + adminHelp,
		Example: `  weedd s3 trash
  weedd s3 trash s3://photos/2026/
  weedd s3 trash s3://photos/passport.jpg --empty
  weedd s3 trash s3://photos --empty --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return o.showBuckets(cmd)
			}
			return o.run(cmd, args[0])
		},
	}
	o.addFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&o.empty, "empty", false, "erase this trash")
	f.BoolVar(&o.yes, "yes", false, "do not ask before --empty erases it")
	f.IntVar(&o.limit, "limit", 20, "list at most this many objects; 0 for all")
	return cmd
}

func (o *trashOptions) showBuckets(cmd *cobra.Command) error {
	if o.empty {
		return command.UsageError("--empty needs a bucket, a prefix or an object; example: weedd s3 trash s3://photos --empty")
	}
	var list s3admin.TrashList
	if err := o.get(cmd, s3admin.TrashPath, &list); err != nil {
		return err
	}
	return o.print(cmd, list, trashTable(list))
}

func trashTable(list s3admin.TrashList) string {
	var b strings.Builder
	if list.KeepSeconds == 0 {
		fmt.Fprintln(&b, `the trash is off; trash_for = "7d" under [s3] on each master turns it on`)
	} else {
		fmt.Fprintf(&b, "deleted and overwritten objects stay for %s, while the store has room\n", cluster.Period(list.KeepSeconds))
	}
	if len(list.Buckets) == 0 {
		return b.String() + "the trash is empty\n"
	}
	table := command.NewTable(&b)
	fmt.Fprintln(table, "\nBUCKET\tOBJECTS\tSIZE\tFIRST REMOVAL\tLAST REMOVAL\tNOTE")
	for _, t := range list.Buckets {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%s\n",
			t.Name, t.Objects, command.FormatBytes(t.Bytes), secondOf(t.Oldest), secondOf(t.Newest), describeTrash(t))
	}
	table.Flush()
	return b.String()
}

// secondOf returns a time as --at takes it.
func secondOf(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

func describeTrash(t s3admin.BucketTrash) string {
	var notes []string
	if t.Deleted {
		notes = append(notes, "the bucket was deleted")
	}
	if t.Off {
		notes = append(notes, "its trash is off")
	}
	if !t.BrakedUntil.IsZero() {
		notes = append(notes, "kept until "+minuteOf(t.BrakedUntil)+", after a large loss")
	}
	return command.OrDash(strings.Join(notes, "; "))
}

// trashResult is the output of trash --json for a bucket, a prefix or an object.
type trashResult struct {
	URL     string                  `json:"url"`
	Emptied bool                    `json:"emptied"`
	Objects int64                   `json:"objects"`
	Bytes   int64                   `json:"bytes"`
	Listed  []s3admin.TrashedObject `json:"listed,omitempty"` // the first ones; see --limit

}

func (o *trashOptions) run(cmd *cobra.Command, url string) error {
	scope, err := parseFolder(url)
	if err != nil {
		return err
	}
	return o.call(cmd, func(c *admin.Cluster) error {
		walk := s3admin.TrashWalk{Bucket: scope.Bucket, Prefix: scope.Prefix, Exact: scope.Exact}
		found, err := o.walk(cmd, c, walk, command.NewProgress(cmd.ErrOrStderr(), "listing", 0, false))
		if err != nil {
			return err
		}
		if !o.empty {
			return o.print(cmd, found, found.listing(scope.Exact)+o.rewindAdvice(cmd, found))
		}
		if found.Objects > 0 {
			if err := command.Consent(cmd, o.yes, fmt.Sprintf("erase %s of %s for good", found.amount(), command.EscapeLine(found.URL))); err != nil {
				return err
			}
		}
		walk.Empty = true
		erased, err := o.walk(cmd, c, walk, command.NewProgress(cmd.ErrOrStderr(), "erasing", found.Objects, false))
		if err != nil {
			return fmt.Errorf("%w\na part may be erased already; repeat the command", err)
		}
		text := fmt.Sprintf("%s: erased %s from the trash\n", command.EscapeLine(erased.URL), erased.amount())
		if erased.Objects == 0 {
			text = erased.listing(scope.Exact)
		}
		if scope.Prefix == "" {
			text += "if the status has warned of a loss in this bucket, that has ended\n"
		}
		return o.print(cmd, erased, text)
	})
}

// walk has the masters take all steps, and adds them up.
func (o *trashOptions) walk(cmd *cobra.Command, c *admin.Cluster, walk s3admin.TrashWalk, progress *command.Progress) (*trashResult, error) {
	defer progress.Done()
	result := &trashResult{URL: backup.URL(walk.Bucket, walk.Prefix), Emptied: walk.Empty}
	for more := true; more; more = len(walk.From) > 0 {
		var step s3admin.TrashStep
		if err := c.Post(cmd.Context(), s3admin.TrashPath, walk, &step); err != nil {
			return nil, err
		}
		result.Objects += step.Objects
		result.Bytes += step.Bytes
		for _, object := range step.Listed {
			if o.limit == 0 || len(result.Listed) < o.limit {
				result.Listed = append(result.Listed, object)
			}
		}
		progress.Add(step.Objects)
		walk.From = step.Next
	}
	return result, nil
}

func (r *trashResult) amount() string {
	return fmt.Sprintf("%s (%s)", volume.Count(r.Objects, "object"), command.FormatBytes(r.Bytes))
}

func (r *trashResult) listing(isOneKey bool) string {
	url := command.EscapeLine(r.URL)
	switch {
	case r.Objects == 0 && isOneKey:
		return url + " has nothing in the trash; a prefix must end with a slash, and a version gets there only once it is deleted\n"
	case r.Objects == 0:
		return url + " has nothing in the trash\n"
	}
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "REMOVED\tWRITTEN\tSIZE\tKEY")
	for _, o := range r.Listed {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", secondOf(o.Removed), secondOf(o.Modified), command.FormatBytes(o.Size), command.EscapeLine(o.Key))
	}
	table.Flush()
	if unlisted := r.Objects - int64(len(r.Listed)); unlisted > 0 {
		fmt.Fprintf(&b, "and %d more; --limit 0 lists all\n", unlisted)
	}
	fmt.Fprintf(&b, "%s has %s in the trash\n", url, r.amount())
	return b.String()
}

func (o *trashOptions) rewindAdvice(cmd *cobra.Command, r *trashResult) string {
	if r.Objects == 0 {
		return ""
	}
	return fmt.Sprintf("this shows what comes back, with a TIME at least a second before the removal:\n  %s\n",
		o.cluster.CommandLine(cmd, "s3", "rewind", r.URL, "--at", "TIME"))
}
