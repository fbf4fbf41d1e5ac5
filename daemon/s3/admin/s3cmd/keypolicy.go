package s3cmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/volume/base/textfile"
)

func newKeyPolicyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Put, show, list and remove the policies of a key",
		Long: `Manage the policies of a key. They are written like those of a user at Amazon, and allow or
deny actions in any bucket. A denial beats every right of the key. weedd s3 explain says
which statement decides a request. For a policy that several keys share, see weedd s3 policy.`,
		Example: `  weedd s3 key policy put app read-only read-only.json
  weedd s3 key policy list app`,
	}
	cmd.AddCommand(
		withKeyPolicies(s3admin.Set, describePutPolicy, &cobra.Command{
			Use:   "put NAME POLICY FILE",
			Short: "Give a key a policy, or replace the one of that name",
			Long: `Give the key NAME the policy in FILE, under the name POLICY. With - as FILE, the policy is
read from standard input. It takes effect at once on every master, also for temporary
credentials. You can safely repeat the command.` + meaningHelp + adminHelp,
			Example: `  weedd s3 key policy put app read-only read-only.json`,
		}),
		withKeyPolicies(s3admin.Show, showPolicy, &cobra.Command{
			Use:     "show NAME POLICY",
			Short:   "Print a policy of a key",
			Long:    `Print a policy of a key, as it was given.` + adminHelp,
			Example: `  weedd s3 key policy show app read-only`,
		}),
		withKeyPolicies(s3admin.Show, listPolicies, &cobra.Command{
			Use:   "list NAME",
			Short: "List the policies of a key",
			Long:  `List the policies of a key by name. --json also has their texts.` + adminHelp,
			Example: `  weedd s3 key policy list app
  weedd s3 key policy list app --json`,
		}),
		withKeyPolicies(s3admin.Remove, describeRemovedPolicy, &cobra.Command{
			Use:     "remove NAME POLICY",
			Short:   "Take a policy from a key",
			Long:    `Take a policy from a key, at once on every master. You can safely repeat the command.` + adminHelp,
			Example: `  weedd s3 key policy remove app read-only`,
		}),
	)
	return cmd
}

// withKeyPolicies gives cmd the work of an action. Its operands are the key, and perhaps the policy and its file.
func withKeyPolicies(action s3admin.Action, describe func(s3admin.KeyPolicyChange, s3admin.KeyPolicies) (string, error), cmd *cobra.Command) *cobra.Command {
	var o common
	o.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		change := s3admin.KeyPolicyChange{Action: action, Key: args[0]}
		if len(args) > 1 {
			change.Name = args[1]
		}
		if action == s3admin.Set {
			if change.Document, err = readPolicy(args[2], cmd.InOrStdin()); err != nil {
				return err
			}
		}
		var done s3admin.KeyPolicies
		if err := o.post(cmd, s3admin.KeyPoliciesPath, change, &done); err != nil {
			return err
		}
		printWarnings(cmd, done.Warnings)
		text, err := describe(change, done)
		if err != nil {
			return command.WithExitCode(command.ExitProblems, err)
		}
		return o.print(cmd, done, text)
	}
	return cmd
}

// readPolicy refuses what no master would take, so that the refusal names the file.
func readPolicy(path string, stdin io.Reader) (string, error) {
	text, err := readText(path, stdin)
	if err != nil {
		return "", command.UsageError("%w", err)
	}
	err = policy.CheckSyntax(string(text))
	if len(text) > policy.MaxSize {
		err = fmt.Errorf("the policy has %d bytes; those of a key may have %d together", len(text), policy.MaxSize)
	}
	if err != nil {
		return "", command.WithExitCode(command.ExitProblems, fmt.Errorf("%s: %w", path, err))
	}
	return string(text), nil
}

func readText(path string, stdin io.Reader) ([]byte, error) {
	if path != "-" {
		return textfile.Read(path)
	}
	data, err := textfile.ReadAll(stdin)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(data)
}

func describePutPolicy(c s3admin.KeyPolicyChange, done s3admin.KeyPolicies) (string, error) {
	if !done.Changed {
		return fmt.Sprintf("key %s has the policy %s already\n", c.Key, c.Name), nil
	}
	return fmt.Sprintf("key %s got the policy %s\n", c.Key, c.Name), nil
}

func describeRemovedPolicy(c s3admin.KeyPolicyChange, done s3admin.KeyPolicies) (string, error) {
	if !done.Changed {
		return fmt.Sprintf("key %s has no policy %s; nothing was removed\n", c.Key, c.Name), nil
	}
	return fmt.Sprintf("key %s has lost the policy %s\n", c.Key, c.Name), nil
}

func showPolicy(c s3admin.KeyPolicyChange, done s3admin.KeyPolicies) (string, error) {
	text, found := done.Policies[c.Name]
	if !found {
		return "", fmt.Errorf("key %s has no policy %q; weedd s3 key policy list %[1]s shows its policies", c.Key, c.Name)
	}
	return strings.TrimSuffix(text, "\n") + "\n", nil
}

func listPolicies(c s3admin.KeyPolicyChange, done s3admin.KeyPolicies) (string, error) {
	if len(done.Policies) == 0 {
		return fmt.Sprintf("key %s has no policies\n", c.Key), nil
	}
	return strings.Join(slices.Sorted(maps.Keys(done.Policies)), "\n") + "\n", nil
}
