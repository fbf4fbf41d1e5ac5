package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/backupcmd"
	"weedd/daemon/cli/operator"
	"weedd/daemon/cli/s3cmd"
	"weedd/daemon/cli/transfer"
	"weedd/daemon/cli/volumecmd"
)

// newRoot returns the root of all commands.
func newRoot(env Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "weedd",
		Short: "A blob store without a single point of failure",
		Long: `weedd stores files on many hosts and serves them over HTTP, with SeaweedFS's API and
disk format.

"weedd run" starts the daemon as a master, a volume server or both, depending on its
TOML file. Most other commands talk to running daemons. "weedd volume" works directly
on volume files.`,
		Example: `  # start a trial node, with its data in ./weedd-data:
  weedd run

  # in another terminal, store and fetch files, check the cluster, and benchmark it:
  weedd upload photos/
  weedd download weedd-manifest.jsonl copies/
  weedd status
  weedd bench`,
		Version:       buildVersion(env).Version,
		SilenceErrors: true, // execute prints them
		SilenceUsage:  true,
	}
	// for users of SeaweedFS, who type weedd volume -dir=./1
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if c.HasParent() && (c.Name() == "master" || c.Name() == "volume") {
			return fmt.Errorf("%w; for SeaweedFS's command of this name, use `weedd weed %s`", err, c.Name())
		}
		return err
	})
	root.SetVersionTemplate("weedd {{.Version}}\n")
	root.AddCommand(
		newRunCommand(runDaemon, thisHost(env)), newWeedCommand(runDaemon),
		newConfigCommand(), newDoctorCommand(thisHost(env), inspectDirInSubprocess), newRecoverCommand(),
		newBenchCommand(), newChaosCommand(),
		volumecmd.Command(),
		newVersionCommand(),
	)
	root.AddCommand(transfer.Commands()...)
	root.AddCommand(transfer.NewLsCommand(backupcmd.OpenListing))
	root.AddCommand(operator.Commands()...)
	root.AddCommand(backupcmd.Commands()...)
	root.AddCommand(s3cmd.Command())
	addCompletion(root)
	checkOperands(root)
	acceptDayUnits(root)
	return root
}
