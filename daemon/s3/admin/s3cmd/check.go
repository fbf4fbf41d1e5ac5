package s3cmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

type checkOptions struct {
	common
	sweep  bool
	accept bool
}

func newCheckCommand() *cobra.Command {
	var o checkOptions
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Find objects whose data is missing, and data that belongs to no object",
		Long: `Compare the metadata of S3 with the stored data. The check lists the objects that lack a
blob, and counts the blobs that belong to no object. You can run it while the cluster is
in use. It reads only indexes, not the data, and also reports the damage that the
background check of checksums has found.

The masters normally delete blobs that belong to no object within two days. After
"weedd recover", or if there are unusually many, such blobs may be objects whose metadata
was lost. The masters then keep them until you give --sweep. Run the check without --sweep
first. After "weedd recover", lifecycle rules also pause until you give --sweep. A sweep is
refused while a volume of S3 cannot be searched, since its objects cannot be salvaged then.

--accept-loss records that you accept the loss of the missing blobs, even those of locked
versions. "weedd status" then reports a healthy cluster again. The affected objects are
still listed, but cannot be read. "weedd restore --repair" can still repair them, so keep
the backups that may contain them.

Run this command on a master's host, or on a host listed in access.admin.

Exit codes: 0 if no blob is missing, apart from accepted losses and the trash; 1 if one is
missing, a volume had to be skipped, or the sweep was refused; 2 if no master could answer
or the command line is wrong.`,
		Example: `  weedd s3 check
  weedd s3 check --json
  weedd s3 check --sweep
  weedd s3 check --accept-loss`,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&o.sweep, "sweep", false, "before the check, permanently delete the blobs that belong to no object")
	cmd.Flags().BoolVar(&o.accept, "accept-loss", false, "accept the loss of the missing blobs; this deletes nothing")
	return cmd
}

// checkResult is the output of check --json.
type checkResult struct {
	collector.Counts
	MissingBlobs []collector.Missing `json:"missing_blobs"`
	Skipped      []collector.Skipped `json:"skipped_volumes"`
}

func (o *checkOptions) run(cmd *cobra.Command) error {
	if o.sweep && o.accept {
		return command.UsageError("give either --sweep or --accept-loss")
	}
	result := checkResult{MissingBlobs: []collector.Missing{}, Skipped: []collector.Skipped{}}
	if err := o.call(cmd, func(c *admin.Cluster) error { return o.walk(cmd, c, &result) }); err != nil {
		return err
	}
	if err := o.print(cmd, result, result.text(o.sweep)); err != nil {
		return err
	}
	switch missing := int(result.Missing.Blobs); {
	case missing > 0:
		return command.WithExitCode(command.ExitProblems, fmt.Errorf("%s %s missing; if a volume server is down, start it, since its return may end this; a replica gets them from its source by itself; "+
			"otherwise see weedd status, which names any mounted disk that may have the bytes, and for a week any such directory in cut/; "+
			"then repair those objects from a backup with weedd restore DIR s3:// --repair, or store them again; the status says when only accepting the loss is left",
			volume.Count(missing, "blob"), volume.Agree(missing, "is", "are")))
	case len(result.Skipped) > 0:
		return command.WithExitCode(command.ExitProblems, fmt.Errorf("%s had to be skipped; see weedd status", volume.Count(len(result.Skipped), "volume")))
	}
	return nil
}

var phaseTitles = map[collector.Phase]string{
	collector.Sweeping: "sweeping", collector.CheckingMetadata: "checking metadata", collector.CheckingBlobs: "checking blobs",
	collector.Accepting: "accepting the loss",
}

// walk has the masters do the check in steps, and adds up their results. Without --json it prints
// missing blobs as they are found.
func (o *checkOptions) walk(cmd *cobra.Command, c *admin.Cluster, result *checkResult) error {
	phases := []collector.Phase{collector.CheckingMetadata, collector.CheckingBlobs}
	switch {
	case o.sweep:
		phases = slices.Insert(phases, 0, collector.Sweeping)
	case o.accept:
		phases[0] = collector.Accepting
	}
	at, shown := &collector.Cursor{Phase: phases[0]}, 0
	progress := command.NewProgress(cmd.ErrOrStderr(), phaseTitles[at.Phase], 100, false)
	defer progress.Done()
	for at != nil {
		var step collector.Step
		if err := c.Post(cmd.Context(), s3admin.CheckPath, at, &step); err != nil {
			return err
		}
		result.add(step)
		if o.json {
			result.MissingBlobs = append(result.MissingBlobs, step.Missing...)
		} else if len(step.Missing) > 0 {
			progress.WithoutBar(func() { fmt.Fprint(cmd.OutOrStdout(), missingLines(step.Missing)) })
		}
		percent := (100*slices.Index(phases, at.Phase) + 100*step.Done/max(step.Volumes, 1)) / len(phases)
		progress.Describe(phaseTitles[at.Phase])
		progress.Add(int64(percent - shown))
		at, shown = step.Next, percent
	}
	return nil
}

func (r *checkResult) add(step collector.Step) {
	r.Counts = r.Plus(step.Counts)
	for _, s := range step.Skipped {
		if !slices.ContainsFunc(r.Skipped, func(known collector.Skipped) bool { return known.Volume == s.Volume }) {
			r.Skipped = append(r.Skipped, s)
		}
	}
}

func missingLines(missing []collector.Missing) string {
	var b strings.Builder
	for _, m := range missing {
		name := m.Bucket + "/" + m.Key
		if m.Version != "" {
			name = fmt.Sprintf("version %s of %s", m.Version, name)
		}
		kind := "missing"
		if m.Accepted {
			kind = "accepted"
		}
		fmt.Fprintf(&b, "%s: blob %s (%s) of %s\n", kind, m.Blob, command.FormatBytes(m.Size), command.EscapeLine(name))
	}
	return b.String()
}

func (r checkResult) text(swept bool) string {
	var b strings.Builder
	for _, s := range r.Skipped {
		fmt.Fprintf(&b, "skipped: volume %d: %s\n", s.Volume, command.EscapeLine(s.Why))
	}
	table := command.NewTable(&b)
	row := func(kind string, a collector.Amount, meaning string) {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\n", kind, a.Blobs, command.FormatBytes(a.Bytes), meaning)
	}
	fmt.Fprintln(table, "KIND\tBLOBS\tSIZE\tMEANING")
	row("named", r.Named, "of objects and open uploads")
	row("missing", r.Missing, "needed by an object, but not stored, or damaged"+r.unknownNote())
	if r.Accepted.Blobs > 0 {
		row("accepted", r.Accepted, "missing too, but an operator has accepted their loss")
	}
	if r.Trash.Blobs > 0 {
		row("trash", r.Trash, "of replaced and deleted objects that a rewind can bring back")
	}
	if r.MissingTrash.Blobs > 0 {
		row("lost trash", r.MissingTrash, "of the trash, but not stored, or damaged; a rewind brings their objects back unreadable")
	}
	row("garbage", r.Garbage, "of replaced and deleted objects; deleted after s3.garbage_after")
	row("young", r.Young, "of no object yet; orphans after two days at most")
	row("orphans", r.Orphans, "of no object; they are deleted automatically")
	if r.Spared.Blobs > 0 {
		row("spared", r.Spared, "of no object since a recovery; kept until weedd s3 check --sweep")
	}
	if swept {
		row("swept", r.Swept, "orphans that were deleted just now")
	}
	table.Flush()
	return b.String()
}

// unknownNote says of which volumes the count of missing blobs tells nothing; "" if it covers all.
func (r checkResult) unknownNote() string {
	if len(r.Skipped) == 0 {
		return ""
	}
	return "; not known for " + volume.Count(len(r.Skipped), "skipped volume")
}
