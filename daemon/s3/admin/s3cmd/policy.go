package s3cmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
)

func newPolicyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Put, attach and remove policies that keys and groups share",
		Long: `Manage named policies. Each is written like that of a user at Amazon, and is attached to any
number of keys and groups. A change takes effect at once for all of them. A policy for one
key alone needs no name of its own; see weedd s3 key policy.`,
		Example: `  weedd s3 policy put backups backups.json
  weedd s3 policy attach backups --key restic
  weedd s3 policy attach readonly --group staff`,
	}
	cmd.AddCommand(
		listing(s3admin.PoliciesPath, policyTable, &cobra.Command{
			Use:   "list",
			Short: "List the named policies, with their keys and groups",
			Long:  `List the named policies, and the keys and groups to which each is attached.` + adminHelp,
			Example: `  weedd s3 policy list
  weedd s3 policy list --json`,
		}),
		changingPolicy(s3admin.Set, &cobra.Command{
			Use:   "put POLICY FILE",
			Short: "Add a named policy, or replace its text",
			Long: `Store the policy in FILE under the name POLICY. With - as FILE, it is read from standard input.
A warning names what has no effect in weedd. You can safely repeat the command.` + meaningHelp + adminHelp,
			Example: `  weedd s3 policy put backups backups.json`,
		}),
		changingPolicy(s3admin.Show, &cobra.Command{
			Use:   "show POLICY",
			Short: "Print a named policy",
			Long: `Print a named policy as weedd evaluates it. For one that was written for MinIO, that is its
translation, and --json also has the original.` + adminHelp,
			Example: `  weedd s3 policy show readwrite`,
		}),
		changingPolicy(s3admin.Remove, &cobra.Command{
			Use:     "remove POLICY",
			Short:   "Remove a named policy that is not attached",
			Long:    `Remove a named policy. That is refused while a key or a group has it.` + adminHelp,
			Example: `  weedd s3 policy remove backups`,
		}),
		attaching(true, &cobra.Command{
			Use:     "attach POLICY...",
			Short:   "Attach named policies to a key or a group",
			Long:    `Attach named policies to a key or a group, which can have ten. You can safely repeat the command.` + adminHelp,
			Example: `  weedd s3 policy attach backups --key restic`,
		}),
		attaching(false, &cobra.Command{
			Use:     "detach POLICY...",
			Short:   "Take named policies from a key or a group",
			Long:    `Take named policies from a key or a group. Their denials end too. You can safely repeat the command.` + adminHelp,
			Example: `  weedd s3 policy detach backups --key restic`,
		}),
	)
	return cmd
}

// changingPolicy gives cmd the work of an action. Its operands are the policy, and perhaps its file.
func changingPolicy(action s3admin.Action, cmd *cobra.Command) *cobra.Command {
	var o common
	o.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		change := s3admin.PolicyChange{Action: action, Name: args[0]}
		if action == s3admin.Set {
			if change.Document, err = readPolicy(args[1], cmd.InOrStdin()); err != nil {
				return err
			}
		}
		var done s3admin.ChangedPolicy
		if err := o.post(cmd, s3admin.PoliciesPath, change, &done); err != nil {
			return err
		}
		printWarnings(cmd, done.Warnings)
		switch {
		case action == s3admin.Show:
			return o.print(cmd, done, strings.TrimSuffix(done.Policy.Document, "\n")+"\n")
		case action == s3admin.Set && done.Changed:
			return o.print(cmd, done, fmt.Sprintf("policy %s was stored\n", change.Name))
		}
		return o.print(cmd, done, outcomeOfShared("policy", change.Name, action, done.Changed))
	}
	return cmd
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
}

// outcomeOfShared is outcome for a policy or a group, whose removal succeeds also if it is missing.
func outcomeOfShared(kind, name string, action s3admin.Action, changed bool) string {
	if action == s3admin.Remove && !changed {
		return fmt.Sprintf("there is no %s %s; nothing was removed\n", kind, name)
	}
	return outcome(kind, name, action, changed)
}

// attaching gives cmd the work of attaching policies, or of detaching them.
func attaching(attaches bool, cmd *cobra.Command) *cobra.Command {
	var o common
	var key, group string
	o.addFlags(cmd)
	cmd.Flags().StringVar(&key, "key", "", "`name` of the key")
	cmd.Flags().StringVar(&group, "group", "", "`name` of the group")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		attach, detach := args, []string(nil)
		if !attaches {
			attach, detach = nil, args
		}
		var result any
		var attached []string
		var err error
		switch {
		case (key == "") == (group == ""):
			return command.UsageError("give either --key NAME or --group NAME")
		case key != "":
			var done s3admin.ChangedKey
			err = o.post(cmd, s3admin.KeysPath, s3admin.KeyChange{Action: s3admin.Set, Name: key, Attach: attach, Detach: detach}, &done)
			result, attached = done, done.Key.Attached
		default:
			var done s3admin.ChangedGroup
			err = o.post(cmd, s3admin.GroupsPath, s3admin.GroupChange{Action: s3admin.Set, Name: group, Attach: attach, Detach: detach}, &done)
			result, attached = done, done.Group.Attached
		}
		if err != nil {
			return err
		}
		return o.print(cmd, result, fmt.Sprintf("attached to %s: %s\n", cmp.Or(key, group), cmp.Or(strings.Join(attached, ", "), "no policy")))
	}
	return cmd
}

func policyTable(list s3admin.PolicyList) string {
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "POLICY\tKEYS\tGROUPS")
	for _, p := range list.Policies {
		if p.BuiltIn {
			p.Name += " (built in)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", p.Name, describeNames(p.Keys), describeNames(p.Groups))
	}
	table.Flush()
	return b.String()
}

const meaningHelp = `

The policy has Amazon's meaning. One that was written for MinIO can then allow more: a denial
of s3:DeleteObject does not cover old versions. mc admin policy create keeps MinIO's meaning.`
