package s3cmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster/s3/s3admin"
)

func newResetTimeCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "reset-time",
		Short: "Take the time of S3's store back after the masters' clocks were ahead",
		Long: `The store's time never goes back by itself. If most masters' clocks were once ahead, it
stands still in the future, and weedd status says so. Set the clocks, and check them with
weedd doctor. This command then takes the store's time back to theirs.

No stored date changes, so no retention gets shorter. What was written meanwhile keeps its
date in the future, and what was deleted meanwhile keeps its space until then.` + adminHelp,
		Example: `  weedd s3 reset-time`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var reset s3admin.TimeReset
			if err := o.post(cmd, s3admin.ResetTimePath, struct{}{}, &reset); err != nil {
				return err
			}
			return o.print(cmd, reset, describeReset(reset))
		},
	}
	o.addFlags(cmd)
	return cmd
}

func describeReset(r s3admin.TimeReset) string {
	now := r.After.Format(time.RFC3339)
	if back := r.Before.Sub(r.After).Round(time.Second); back > 0 {
		return fmt.Sprintf("the store's time went back by %v, to %s\n", back, now)
	}
	return fmt.Sprintf("the store's time was not ahead; it is %s\n", now)
}
