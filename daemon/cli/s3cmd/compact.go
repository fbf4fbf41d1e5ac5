package s3cmd

import (
	"github.com/spf13/cobra"

	"weedd/daemon/admin"
)

func newCompactCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Remove the bytes of deleted objects from the volumes now",
		Long: `Rewrite each volume of S3 that has deleted blobs, however few, and wait for the end.
Without this command, that happens at master.garbage_threshold. The blobs of deleted,
replaced and resealed objects count as deleted only after s3.garbage_after.

Such a volume in shards becomes whole copies. One whose copies are not all in sync is
left out, so run this while weedd status --whole passes.` + adminHelp,
		Example: `  weedd s3 compact`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.call(cmd, func(c *admin.Cluster) error { return c.S3().Compact(cmd.Context()) })
		},
	}
	o.cluster.Add(cmd)
	return cmd
}
