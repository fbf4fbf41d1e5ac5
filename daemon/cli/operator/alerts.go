package operator

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
)

func newAlertsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alerts",
		Short: "Test the messages that tell you of problems",
		Long: `The masters send you the problems of weedd status, by mail or to ntfy, Gotify, Slack and
the like. The section [alerts] of the configuration names the channels; weedd config
default explains it.`,
		Example: "  weedd alerts test",
	}
	cmd.AddCommand(newAlertsTestCommand())
	return cmd
}

func newAlertsTestCommand() *cobra.Command {
	var flags command.AdminFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "test",
		Short: "Send a test message to each channel, from each host with a master",
		Long: `Have one running master of each host send a test message to each channel of alerts.to,
and one heartbeat. The daemons send them, with their own settings, user and network. So
after a change of the configuration, first run: systemctl reload weedd

"accepted" means that the relay or the service has taken the message. Check that it has
also reached you.

Exit codes: 0 if all were accepted, 1 if one was not or a host has no channel, 2 if no
master could be reached.`,
		Example: `  weedd alerts test
  weedd alerts test --json --master 192.168.100.117:9333`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return testAlerts(cmd, flags, asJSON) },
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the results as JSON")
	return cmd
}

func testAlerts(cmd *cobra.Command, flags command.AdminFlags, asJSON bool) error {
	c, err := flags.Connect(cmd.Context(), cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	defer c.Close()
	var results cluster.AlertTests
	if err := c.Post(cmd.Context(), "/cluster/alerts/test", struct{}{}, &results); err != nil {
		return command.WithAdminExitCode(err)
	}
	if err := command.Print(cmd.OutOrStdout(), asJSON, results, func() string { return alertTestsText(results) }); err != nil {
		return err
	}
	if slices.ContainsFunc(results.Tests, func(t cluster.AlertTest) bool { return t.Error != "" }) {
		return command.WithExitCode(command.ExitProblems, errors.New("not every message was accepted"))
	}
	return nil
}

func alertTestsText(results cluster.AlertTests) string {
	command.EscapeLines(&results)
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "FROM\tTO\tRESULT")
	for _, t := range results.Tests {
		result := "accepted"
		if t.Error != "" {
			result = "failed: " + t.Error
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", t.Host, command.OrDash(t.Channel), result)
	}
	table.Flush()
	return b.String()
}
