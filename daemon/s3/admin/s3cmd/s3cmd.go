// Package s3cmd has the commands under "weedd s3", with which admins manage S3.
package s3cmd

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
)

// Command returns "weedd s3".
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "s3",
		Short: "Manage keys, buckets, encryption, webhooks and replicas",
		Long: `Manage S3 as an admin. To upload and download objects, use any S3 client.

The masters serve S3, by default on port 9000, once each of them has an [s3] section in
its configuration.`,
		Example: `  # create a key for this shell, and a bucket that it owns:
  eval "$(weedd s3 key add app)"
  weedd s3 bucket add photos --owner app
  aws --endpoint-url http://localhost:9000 s3 cp cat.jpg s3://photos/

  # list the buckets, and the objects of one:
  weedd s3 bucket list
  weedd ls s3://photos

  # create a key that may only read that bucket:
  weedd s3 key add viewer --read photos --create-buckets=false`,
	}
	cmd.AddCommand(newKeyCommand(), newPolicyCommand(), newGroupCommand(), newBucketCommand(), newExplainCommand(), newCheckCommand(), newSalvageCommand(), newCompactCommand(),
		newLifecycleCommand(), newRewindCommand(), newTrashCommand(), newResetTimeCommand(), newReplicaCommand(), newEncryptionCommand(), newTargetCommand(), newWatchCommand(),
		newImportCommand())
	return cmd
}

const adminHelp = `

Run this command on a master's host, or on a host listed in access.admin.

Exit codes: 0 on success, 1 if the request was refused, 2 if no master could answer or
the command line is wrong.`

// common has the flags of all commands here.
type common struct {
	cluster command.AdminFlags
	json    bool
}

func (o *common) addFlags(cmd *cobra.Command) {
	o.cluster.Add(cmd)
	cmd.Flags().BoolVar(&o.json, "json", false, "print the result as JSON")
}

// call runs f with a client of the cluster.
func (o *common) call(cmd *cobra.Command, f func(*admin.Cluster) error) error {
	c, err := o.cluster.Connect(cmd.Context(), cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	defer c.Close()
	return command.WithAdminExitCode(f(c))
}

func (o *common) get(cmd *cobra.Command, path string, out any) error {
	return o.call(cmd, func(c *admin.Cluster) error { return c.Get(cmd.Context(), path, nil, out) })
}

func (o *common) post(cmd *cobra.Command, path string, in, out any) error {
	return o.call(cmd, func(c *admin.Cluster) error { return c.Post(cmd.Context(), path, in, out) })
}

// print prints v as JSON, or else text.
func (o *common) print(cmd *cobra.Command, v any, text string) error {
	return command.Print(cmd.OutOrStdout(), o.json, v, func() string { return text })
}

// listing gives cmd the flags and the work of printing the list at path.
func listing[List any](path string, table func(List) string, cmd *cobra.Command) *cobra.Command {
	var o common
	o.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var list List
		if err := o.get(cmd, path, &list); err != nil {
			return err
		}
		return o.print(cmd, list, table(list))
	}
	return cmd
}

// outcome says what a change has done, as in "key app was added".
func outcome(kind, name string, action s3admin.Action, changed bool) string {
	what := map[s3admin.Action]string{s3admin.Add: "was added", s3admin.Set: "was changed", s3admin.Remove: "was removed"}[action]
	if !changed {
		what = "is so already"
	}
	return fmt.Sprintf("%s %s %s\n", kind, name, what)
}

func describeRights(rights map[string]s3admin.Right) string {
	var each []string
	for _, name := range slices.Sorted(maps.Keys(rights)) {
		each = append(each, fmt.Sprintf("%s (%s)", name, rights[name]))
	}
	return describeNames(each)
}

// describeNames fills one cell of a table. --json has all names.
func describeNames(names []string) string {
	const maxShown = 8
	if len(names) > maxShown {
		names = append(names[:maxShown:maxShown], fmt.Sprintf("and %d more", len(names)-maxShown))
	}
	return command.OrDash(strings.Join(names, ", "))
}

// ifGiven returns the value of a flag, or nil if the command line lacks the flag.
func ifGiven[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func countOrDash(n int64) string {
	if n == 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}
