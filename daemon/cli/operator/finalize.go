package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
)

func newFinalizeCommand() *cobra.Command {
	var o requester
	var yes bool
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Finish an upgrade, and give up the option to downgrade",
		Long: `After an upgrade, you can still downgrade: the masters keep their files readable for the
old release until the cluster first uses a new feature. This command gives up that option
now, and cannot be undone. "weedd status" shows the oldest release that can run the
cluster.

In return, small writes to S3 get faster: each master then keeps a journal for the
metadata, which needs fewer disk syncs. If S3 was first turned on with 0.4.0 or later, it
has that journal already.

All masters must be upgraded first. Nothing is restarted.` + adminHelp + exitCodesHelp,
		Example: `  weedd finalize
  weedd finalize --yes --master 192.168.100.117:9333`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := command.Consent(cmd, yes, "give up the option to downgrade"); err != nil {
				return err
			}
			if err := o.checkLeaderIsUpgraded(cmd.Context()); err != nil {
				return err
			}
			return o.requestAndPrint(cmd, cluster.Operation{Finalize: &cluster.Finalize{}}, func(cluster.Outcome) string {
				return "the upgrade is final: older releases can no longer run this cluster\n"
			})
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return cmd
}

// checkLeaderIsUpgraded refuses a leader that is older than another master. It would finalize its own
// release, and report success.
func (o *requester) checkLeaderIsUpgraded(ctx context.Context) error {
	c, err := o.client(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	v, err := c.Summary(ctx, cluster.ViewQuery{})
	if err != nil {
		return command.WithExitCode(command.ExitUnreachable, err)
	}
	for _, m := range v.Masters {
		isNewer := func(other cluster.ViewMaster) bool { return other.Version > m.Version }
		if m.Leader && slices.ContainsFunc(v.Masters, isNewer) {
			return fmt.Errorf("nothing was changed: finalizing waits for the upgrade of master %s", command.EscapeLine(m.Address))
		}
	}
	return nil
}

// downgradeText names the oldest release that can run the cluster, and what keeping that possible costs.
func downgradeText(v cluster.View) string {
	if v.Oldest.Protocol >= cluster.ProtocolVersion {
		return fmt.Sprintf("a downgrade is not possible to releases before %s", v.Oldest)
	}
	text := fmt.Sprintf("a downgrade is still possible, as far back as release %s", v.Oldest)
	if v.S3 != nil && v.Oldest.Protocol < cluster.JournalVersion {
		text += "; once all masters are upgraded, weedd finalize gives up that option, and speeds up small writes to S3"
	}
	return text
}
