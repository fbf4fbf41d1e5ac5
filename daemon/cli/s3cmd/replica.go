package s3cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"weedd/cluster/s3/s3admin"
	"weedd/daemon/cli/command"
)

func newReplicaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replica",
		Short: "Make a bucket the replica of one at another site, or promote it",
		Long:  `A replica gets all versions of a bucket in another cluster. "weedd s3 target add" there sends them.`,
		Example: `  weedd s3 replica accept photos --key first-site
  weedd s3 replica promote photos`,
	}
	cmd.AddCommand(
		changingReplica(s3admin.Accept, &cobra.Command{
			Use:   "accept BUCKET --key NAME",
			Short: "Make a bucket a read-only replica",
			Long: `Make a bucket read-only, turn on its versioning, and let one key add versions to it. That
key needs no right. The first cluster that uses it becomes the source, and others are
refused until you accept again.` + adminHelp,
			Example: `  weedd s3 replica accept photos --key first-site --lock`,
		}),
		changingReplica(s3admin.Promote, &cobra.Command{
			Use:     "promote BUCKET",
			Short:   "Make a replica writable",
			Long:    `Make a replica writable, and refuse its source. It lacks what the source has not sent yet.` + adminHelp,
			Example: `  weedd s3 replica promote photos`,
		}),
	)
	return cmd
}

// changingReplica gives cmd the flags and the work of an action.
func changingReplica(action s3admin.Action, cmd *cobra.Command) *cobra.Command {
	var o common
	change := s3admin.ReplicaChange{Action: action}
	o.addFlags(cmd)
	if action == s3admin.Accept {
		cmd.Flags().StringVar(&change.Key, "key", "", "`name` of the key with which the source signs")
		cmd.Flags().BoolVar(&change.Lock, "lock", false, "turn on object lock for good; a source with object lock needs that")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if action == s3admin.Accept && change.Key == "" {
			return command.UsageError(`give --key; "weedd s3 key add NAME" makes a key for the source`)
		}
		change.Bucket = args[0]
		var done s3admin.ChangedBucket
		if err := o.post(cmd, s3admin.ReplicaPath, change, &done); err != nil {
			return err
		}
		if action == s3admin.Accept {
			return o.print(cmd, done, fmt.Sprintf("bucket %s is a read-only replica; only key %s adds versions to it\n", change.Bucket, change.Key))
		}
		return o.print(cmd, done, fmt.Sprintf("bucket %s is writable, and refuses its former source\n", change.Bucket))
	}
	return cmd
}
