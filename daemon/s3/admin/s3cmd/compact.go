package s3cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

func newCompactCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Free the disk space of deleted objects now",
		Long: `Rewrite every volume that contains data of deleted objects, however little, and wait until
that is done. Without this command, a volume is rewritten once nearly all of it is deleted,
or the space is needed; see master.garbage_threshold. When an object is deleted, overwritten
or encrypted again, its old data first stays for the time in s3.garbage_after, and for as
long as it is in the trash. This command does not remove it earlier. It says how much it
has freed, counted in one copy, and what must still wait, and why.

An erasure-coded volume is converted back to full copies when it is rewritten, until
master.code_after has passed. With little deleted data these take more space, so a nearly
full store rewrites one volume after another, and slows uploads meanwhile. A volume is
skipped unless all its copies are in sync, so run this while
"weedd status --whole" succeeds.` + adminHelp,
		Example: `  weedd s3 compact`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.call(cmd, func(c *admin.Cluster) error { return compact(cmd.Context(), c, cmd.OutOrStdout()) })
		},
	}
	o.cluster.Add(cmd)
	return cmd
}

// compact has the leader compact the volumes of S3, and prints the result. It does that too if some volume has lacked the room.
func compact(ctx context.Context, c *admin.Cluster, out io.Writer) error {
	before, err := viewVolumesOfS3(ctx, c)
	if err != nil {
		return err
	}
	failure := c.S3().Compact(ctx)
	if failure != nil && !errors.Is(failure, volume.ErrNoSpace) {
		return failure
	}
	after, err := viewVolumesOfS3(ctx, c)
	if err != nil {
		return cmp.Or(failure, err)
	}
	for _, line := range describeCompaction(before, after, failure != nil) {
		fmt.Fprintln(out, command.EscapeLine(line))
	}
	return failure
}

func viewVolumesOfS3(ctx context.Context, c *admin.Cluster) (cluster.View, error) {
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	if err != nil || view.S3 == nil {
		return view, err
	}
	return c.Summary(ctx, cluster.ViewQuery{Collection: volume.ReservedCollection(view.S3.Store), Limit: cluster.NoLimit})
}
