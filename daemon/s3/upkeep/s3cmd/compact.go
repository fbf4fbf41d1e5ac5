package s3cmd

import (
	"github.com/spf13/cobra"

	"weedd/daemon/admin"
)

func newCompactCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Free the disk space of deleted objects now",
		Long: `Rewrite every volume that contains data of deleted objects, however little, and wait until
that is done. Without this command, a volume is rewritten once nearly all of it is deleted,
or the space is needed; see master.garbage_threshold. When an object is deleted, overwritten
or encrypted again, its old data first stays for the time in s3.garbage_after. This command
does not remove it earlier.

An erasure-coded volume is converted back to full copies when it is rewritten, until
master.code_after has passed. With little deleted data these take more space, so a nearly
full store may refuse uploads meanwhile. A volume is skipped unless all its copies are in
sync, so run this while "weedd status --whole" succeeds.` + adminHelp,
		Example: `  weedd s3 compact`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.call(cmd, func(c *admin.Cluster) error { return c.S3().Compact(cmd.Context()) })
		},
	}
	o.cluster.Add(cmd)
	return cmd
}
