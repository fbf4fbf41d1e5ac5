package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// replicationOptions has the flags that weedd replication shares with weedd s3 replication.
type replicationOptions struct {
	requester
	undo, dryRun, wait, yes bool
}

func (o *replicationOptions) addFlags(cmd *cobra.Command) {
	o.requester.addFlags(cmd)
	cmd.Flags().BoolVar(&o.undo, "undo", false, "use master.default_replication for new volumes again")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be done")
	cmd.Flags().BoolVar(&o.wait, "wait", false, "wait until the change is complete")
	cmd.Flags().BoolVar(&o.yes, "yes", false, "do not ask before copies are removed")
}

func newReplicationCommand() *cobra.Command {
	var o replicationOptions
	var volumes []string
	cmd := &cobra.Command{
		Use:   "replication COLLECTION [REPLICATION]",
		Short: "Show or change how many copies the files of a collection have",
		Long: `Change how many copies the files of a collection have, and how far apart the copies are.
The change applies to existing and future files. Without REPLICATION, show the current
replication and the progress of any change.

COLLECTION is a name, or '(default)' for files without a collection. REPLICATION has three
digits, as in SeaweedFS: the number of extra copies in other data centers, in other racks,
and on other hosts in the same rack. A value that the hosts cannot provide is refused.

Reads and writes continue during the change. A copy is removed only when the required
number of copies have the whole volume. The masters carry out the change in the
background, even if the leader changes. Clients that request a replication explicitly,
as in /dir/assign?replication=000, still get it for new files.

In a terminal, the command asks before it lowers the number of copies of any volume,
unless you give --yes. In a script it does not ask.

With --volume, change only the given volumes, in any collection. New volumes are not
affected.

With --undo, new volumes get master.default_replication again. Existing volumes stay as
they are.

A bucket is not a collection. For the objects of S3, use "weedd s3 replication".` + adminHelp + exitCodesHelp,
		Example: `  weedd replication pictures 001
  weedd replication pictures
  weedd replication --wait '(default)' 010
  weedd replication --dry-run pictures 002
  weedd replication --volume 7,12 001
  weedd replication --undo pictures`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(volumes) > 0 && len(args) < 2 {
				return nil
			}
			return command.CheckOperandCount(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := parseReplicationArgs(args, volumes)
			if err != nil {
				return command.WithExitCode(command.ExitUsage, err)
			}
			if err := o.refuseBucket(cmd, r); err != nil {
				return err
			}
			return o.run(cmd, r)
		},
	}
	o.addFlags(cmd)
	cmd.Flags().StringSliceVar(&volumes, "volume", nil, "change only these volumes, instead of a collection")
	return cmd
}

// NewS3ReplicationCommand returns the command replication for weedd s3.
func NewS3ReplicationCommand() *cobra.Command {
	var o replicationOptions
	cmd := &cobra.Command{
		Use:   "replication [REPLICATION]",
		Short: "Show or change how many copies of each object this cluster keeps",
		Long: `Change how many copies this cluster keeps of each object, for existing and future objects.
All buckets have the same replication, because they share one collection. Without
REPLICATION, show the current replication and the progress of any change.

REPLICATION has three digits: the number of extra copies in other data centers, in other
racks, and on other hosts in the same rack. So 001 means two copies on two hosts.
"weedd replication --help" explains the flags. To copy a bucket to another site, use
"weedd s3 target add".` + adminHelp + exitCodesHelp,
		Example: `  weedd s3 replication
  weedd s3 replication --dry-run 002
  weedd s3 replication --wait 002`,
		RunE: func(cmd *cobra.Command, args []string) error {
			placement, err := parseOptionalPlacement(args)
			if err != nil {
				return command.UsageError("%w; this command is for all buckets, and takes the name of none", err)
			}
			collection, err := o.collectionOfS3(cmd.Context())
			if err != nil {
				return err
			}
			return o.run(cmd, cluster.Replication{Collection: collection, Placement: placement})
		},
	}
	o.addFlags(cmd)
	return cmd
}

// collectionOfS3 returns the collection that holds the objects.
func (o *requester) collectionOfS3(ctx context.Context) (string, error) {
	c, err := o.client(ctx)
	if err != nil {
		return "", err
	}
	defer c.Close()
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	switch {
	case err != nil:
		return "", command.WithExitCode(command.ExitUnreachable, err)
	case view.S3 == nil:
		return "", errors.New("this cluster has no S3; it begins once each master has the section [s3] in its configuration")
	case view.S3.Store == "":
		return "", errors.New("S3 has no collection yet; weedd status shows what it waits for")
	}
	return volume.ReservedCollection(view.S3.Store), nil
}

// refuseBucket returns an error if the name that was given as a collection is only that of a
// bucket. If a replication is set already for a collection of that name, it only warns, so that
// this setting can still be changed or undone.
func (o *replicationOptions) refuseBucket(cmd *cobra.Command, r cluster.Replication) error {
	flags := command.AdminFlags{Masters: o.masters}
	b, ok := flags.FindBucket(cmd.Context(), r.Collection)
	if !ok {
		return nil
	}
	now, err := o.request(cmd, cluster.Operation{Replication: &cluster.Replication{Collection: b.Name}})
	if err != nil {
		return err
	}
	words := []string{"s3", "replication"}
	if r.Placement != nil {
		words = append(words, r.Placement.String())
	}
	for _, flag := range []string{"undo", "dry-run", "wait"} {
		if cmd.Flag(flag).Value.String() == "true" {
			words = append(words, "--"+flag)
		}
	}
	refusal := b.Explain("all buckets have the same replication; for all their objects, run: %s", flags.CommandLine(cmd, words...))
	if now.Replication == nil || now.Replication.New == nil || r.Collection != b.Name {
		return refusal
	}
	_, err = fmt.Fprintln(cmd.ErrOrStderr(), refusal)
	return err
}

// run shows or changes the replication that r names.
func (o *replicationOptions) run(cmd *cobra.Command, r cluster.Replication) error {
	r.Undo, r.DryRun = o.undo, o.dryRun
	if r.Placement != nil && !o.undo && !o.dryRun && !o.yes && command.IsInteractive(cmd) {
		if err := o.confirmRemoval(cmd, r); err != nil {
			return err
		}
	}
	out, err := o.request(cmd, cluster.Operation{Replication: &r})
	if err == nil && o.wait && !o.dryRun {
		err = o.awaitReplication(cmd, r, &out)
	}
	switch {
	case err != nil:
		return err
	case out.Replication == nil && !o.json:
		return errors.New("the master's response has no replication data; the master may run an older version")
	}
	return o.print(cmd, out, func(out cluster.Outcome) string { return replicationText(r, *out.Replication) })
}

// confirmRemoval asks whether to go on if r leaves any volume with fewer copies.
func (o *requester) confirmRemoval(cmd *cobra.Command, r cluster.Replication) error {
	copies := r.Placement.Copies()
	r.Placement = nil
	now, err := o.request(cmd, cluster.Operation{Replication: &r})
	if err != nil || now.Replication == nil {
		return err
	}
	var b strings.Builder
	for _, has := range now.Replication.Has {
		if has.Placement.Copies() > copies {
			fmt.Fprintf(&b, "%s will go from %d copies to %d.\n", volume.Count(has.Volumes, "volume"), has.Placement.Copies(), copies)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	if copies == 1 {
		b.WriteString("With a single copy, files are lost when their disk fails.\n")
	}
	return command.Confirm(cmd, b.String()+"Remove the other copies? [y/N] ")
}

// parseReplicationArgs parses the arguments of the command.
func parseReplicationArgs(args, volumes []string) (r cluster.Replication, err error) {
	if len(volumes) > 0 {
		if r.Volumes, err = volumeIDs(volumes); err != nil {
			return r, err
		}
	} else {
		if args[0] != volume.NoCollection {
			r.Collection = args[0]
		}
		args = args[1:]
	}
	r.Placement, err = parseOptionalPlacement(args)
	return r, err
}

// parseOptionalPlacement returns nil without an argument.
func parseOptionalPlacement(args []string) (*volume.Placement, error) {
	if len(args) == 0 {
		return nil, nil
	}
	p, err := volume.ParsePlacement(args[0])
	return &p, err
}

// awaitReplication waits until all copies are as requested, and updates out.
func (o *requester) awaitReplication(cmd *cobra.Command, r cluster.Replication, out *cluster.Outcome) error {
	bar := command.NewProgress(cmd.ErrOrStderr(), "copying", 0, true)
	defer bar.Done()
	r.Placement, r.Undo = nil, false
	tellStuck := sync.OnceFunc(func() {
		command.Lines(cmd.ErrOrStderr()).Linef("some copies have no place, and this command waits until they have; weedd status says what they need")
	})
	for out.Replication != nil && out.Replication.Changing > 0 {
		if out.Replication.Stuck > 0 {
			tellStuck()
		}
		bar.Describe(strings.ReplaceAll(strings.TrimSpace(replicationText(r, *out.Replication)), "\n", "; "))
		if !pace.Sleep(cmd.Context(), drainPoll) {
			return fmt.Errorf("stopped waiting; the change continues in the background: %w", context.Cause(cmd.Context()))
		}
		now, err := o.request(cmd, cluster.Operation{Replication: &r})
		if err != nil {
			return err
		}
		out.Replication = now.Replication
	}
	return nil
}

// replicationText describes how volumes are replicated.
func replicationText(r cluster.Replication, is cluster.Replicated) string {
	var b strings.Builder
	if len(r.Volumes) == 0 {
		next := "the replication set in master.default_replication"
		if is.New != nil {
			next = "replication " + is.New.String()
		}
		fmt.Fprintf(&b, "collection %s: new volumes get %s\n", cmp.Or(r.Collection, volume.NoCollection), next)
	}
	if len(r.Volumes) == 0 && len(is.Has) == 0 && !volume.IsReserved(r.Collection) {
		b.WriteString("it has no volumes; if you meant another collection, weedd status lists them\n")
	}
	for _, has := range is.Has {
		fmt.Fprintf(&b, "%s %s replication %s\n", volume.Count(has.Volumes, "volume"), volume.Agree(has.Volumes, "has", "have"), has.Placement)
	}
	if is.Changing > 0 {
		left := "extra copies are about to be removed"
		if is.Work.Copies > 0 {
			left = fmt.Sprintf("%s to make, %s", volume.Count(is.Work.Copies, "copy"), command.FormatBytes(is.Work.Bytes))
		}
		fmt.Fprintf(&b, "%s %s still being changed: %s\n", volume.Count(is.Changing, "volume"), volume.Agree(is.Changing, "is", "are"), left)
	}
	if is.Stuck > 0 {
		fmt.Fprintf(&b, "%s currently %s no destination for %s copies (%s)\n", volume.Count(is.Stuck, "volume"), volume.Agree(is.Stuck, "has", "have"), volume.Agree(is.Stuck, "its", "their"), is.Why)
	}
	return b.String()
}
