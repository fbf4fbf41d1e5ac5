package s3cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster/s3/s3admin"
	"weedd/daemon/cli/output"
)

func newBucketCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bucket",
		Short: "List, add, change and remove buckets",
		Long: `Manage buckets as an admin. Keys can also create buckets through S3, and then own them.
"weedd s3 key set" gives other keys a right on a bucket.`,
		Example: `  weedd s3 bucket add photos --owner app
  weedd s3 bucket list`,
	}
	cmd.AddCommand(
		newBucketListCommand(),
		changingBucket(s3admin.Add, &cobra.Command{
			Use:     "add BUCKET",
			Short:   "Add a bucket",
			Long:    `Add a bucket. It is no error if the bucket exists with that owner and ACL.` + adminHelp,
			Example: `  weedd s3 bucket add photos --owner app`,
		}),
		changingBucket(s3admin.Set, &cobra.Command{
			Use:   "set BUCKET",
			Short: "Change the owner or the ACL of a bucket",
			Long: `Change the owner or the ACL of a bucket. As at Amazon, public-read on a bucket lets
anybody list it. To read an object without a key, the object needs public-read.` + adminHelp,
			Example: `  weedd s3 bucket set photos --owner backup
  weedd s3 bucket set photos --acl private`,
		}),
		changingBucket(s3admin.Remove, &cobra.Command{
			Use:     "remove BUCKET",
			Short:   "Remove an empty bucket",
			Long:    `Remove a bucket. It must be empty: delete its objects with an S3 client first.` + adminHelp,
			Example: `  weedd s3 bucket remove photos`,
		}),
	)
	return cmd
}

func newBucketListCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the buckets",
		Long:  `List all buckets, with their sizes and the keys that have a right on them.` + adminHelp,
		Example: `  weedd s3 bucket list
  weedd s3 bucket list --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var list s3admin.BucketList
			if err := o.get(cmd, s3admin.BucketsPath, &list); err != nil {
				return err
			}
			return o.print(cmd, list, bucketTable(list.Buckets))
		},
	}
	o.addFlags(cmd)
	return cmd
}

func bucketTable(buckets []s3admin.Bucket) string {
	if len(buckets) == 0 {
		return "there are no buckets\n"
	}
	var b strings.Builder
	table := output.NewTable(&b)
	fmt.Fprintln(table, "BUCKET\tOBJECTS\tSIZE\tOPEN UPLOADS\tACL\tOWNER\tOTHER KEYS")
	for _, k := range buckets {
		fmt.Fprintf(table, "%s\t%d\t%s\t%d\t%s\t%s\t%s\n", k.Name, k.Objects, output.FormatBytes(k.Bytes), k.Uploads, k.ACL, output.OrDash(k.Owner), describeRights(k.Rights))
	}
	table.Flush()
	return b.String()
}

// changingBucket gives cmd the flags and the work of an action.
func changingBucket(action s3admin.Action, cmd *cobra.Command) *cobra.Command {
	var o common
	var owner, acl string
	o.addFlags(cmd)
	if action != s3admin.Remove {
		cmd.Flags().StringVar(&owner, "owner", "", "name of the key that owns the bucket")
		cmd.Flags().StringVar(&acl, "acl", "", "private, public-read, public-read-write or authenticated-read")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		change := s3admin.BucketChange{Action: action, Name: args[0]}
		if cmd.Flags().Changed("owner") {
			change.Owner = &owner
		}
		if cmd.Flags().Changed("acl") {
			change.ACL = &acl
		}
		if action == s3admin.Set && change.Owner == nil && change.ACL == nil {
			return usageError("nothing to change; give --owner or --acl")
		}
		var done s3admin.ChangedBucket
		if err := o.post(cmd, s3admin.BucketsPath, change, &done); err != nil {
			return err
		}
		text := outcome("bucket", done.Bucket.Name, action, done.Changed)
		if action != s3admin.Remove && done.Bucket.Owner == "" && len(done.Bucket.Rights) == 0 {
			text += fmt.Sprintf("no key may use it yet; to change that: weedd s3 bucket set %s --owner KEY\n", done.Bucket.Name)
		}
		return o.print(cmd, done, text)
	}
	return cmd
}
