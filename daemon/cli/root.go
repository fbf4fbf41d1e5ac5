package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weedd/daemon/cli/backupcmd"
	"weedd/daemon/cli/operator"
	"weedd/daemon/cli/transfer"
	"weedd/daemon/cli/volumecmd"
	"weedd/daemon/config"
	"weedd/daemon/s3/admin/s3cmd"
)

// newRoot returns the root of all commands.
func newRoot(env Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "weedd",
		Short: "A blob store without a single point of failure",
		Long: `weedd is a storage server for S3, and for plain uploads over HTTP. It runs on one host or
on several. It also speaks the HTTP API and the disk format of SeaweedFS.

"weedd run" starts a node, which has one or both of two roles. A master coordinates the
cluster, and serves S3. A volume server stores the data, in large files called volumes.
Most other commands ask the master on this host, or the one that --master names.`,
		Example: `  # start one node with S3, which only this host can reach:
  WEEDD_ROLES=master,volume WEEDD_ADDRESS=127.0.0.1 WEEDD_DATA=./weedd-data WEEDD_S3_HTTP=9000 weedd run

  # in another terminal, create a key and a bucket, and use any S3 client:
  eval "$(weedd s3 key add app)"
  weedd s3 bucket add photos --owner app
  aws --endpoint-url http://localhost:9000 s3 cp cat.jpg s3://photos/

  # check the cluster, and back it up:
  weedd status
  weedd backup /mnt/backup`,
		Version:       buildVersion(env).Version,
		SilenceErrors: true, // execute prints them
		SilenceUsage:  true,
	}
	root.SetFlagErrorFunc(explainFlagError)
	root.SetVersionTemplate("weedd {{.Version}}\n")
	root.AddCommand(
		newRunCommand(runDaemon, thisHost(env)), newWeedCommand(runDaemon), newServerCommand(runDaemon), newWorkCommand(),
		newConfigCommand(), newDoctorCommand(thisHost(env), inspectDirInSubprocess), newFixCommand(), newRecoverCommand(),
		newBenchCommand(), newChaosCommand(),
		volumecmd.Command(),
		newVersionCommand(),
	)
	root.AddCommand(transfer.Commands()...)
	root.AddCommand(transfer.NewLsCommand(backupcmd.OpenListing))
	root.AddCommand(operator.Commands()...)
	root.AddCommand(backupcmd.Commands()...)
	s3 := s3cmd.Command()
	s3.AddCommand(operator.NewS3ReplicationCommand())
	root.AddCommand(s3)
	groupByTask(root, s3)
	for _, cmd := range commandsBelow(root) {
		addAliases(cmd)
		addCompletion(cmd)
		checkOperands(cmd)
		acceptDayUnits(cmd)
	}
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		explainTerms(cmd) // only here, since doing it for all commands would double the cost of newRoot
		help(cmd, args)
	})
	return root
}

// groupByTask sorts the commands in the help of weedd, and of weedd s3, under headings.
func groupByTask(root, s3 *cobra.Command) {
	addHeading(root, "S3", "s3")
	addHeading(root, "run and monitor", "run", "server", "config", "doctor", "status", "ready", "events", "alerts", "explain", "token", "version")
	addHeading(root, "back up", "backup", "restore")
	addHeading(root, "maintain hosts and disks", "disk", "drain", "balance", "repair", "replication", "code", "readonly", "master", "finalize")
	addHeading(root, "emergencies", "fix", "recover", "takeover", "promote", "merge", "forget", "volume")
	addHeading(root, "files by id, without S3", "put", "get", "stat", "ls", "rm", "upload", "download", "collection")
	addHeading(root, "measure", "bench", "chaos")
	addHeading(root, "help")
	root.SetHelpCommandGroupID("help")
	root.SetCompletionCommandGroupID("help")
	addHeading(root, "SeaweedFS", "weed")

	addHeading(s3, "access and buckets", "key", "policy", "group", "bucket", "explain", "lifecycle", "encryption", "import")
	addHeading(s3, "events and other sites", "target", "replica", "watch")
	addHeading(s3, "maintain", "replication", "check", "compact")
	addHeading(s3, "emergencies", "rewind", "trash", "salvage", "reset-time")
}

// addHeading lists the named subcommands of parent under the next heading of its help. Each heading
// begins with cobra's usual one, because scripts find the commands below that.
func addHeading(parent *cobra.Command, task string, names ...string) {
	parent.AddGroup(&cobra.Group{ID: task, Title: "Available Commands: " + task})
	for _, sub := range parent.Commands() {
		if slices.Contains(names, sub.Name()) {
			sub.GroupID = task
		}
	}
}

// commandsBelow returns the subcommands of parent, with theirs.
func commandsBelow(parent *cobra.Command) (all []*cobra.Command) {
	for _, sub := range parent.Commands() {
		all = append(all, commandsBelow(sub)...)
		all = append(all, sub)
	}
	return all
}

// explainFlagError names the mistake behind a flag that c does not know.
func explainFlagError(c *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	switch before := c.Flags().Args(); {
	case !c.HasParent() || !errors.As(err, &unknown):
		return err
	case isMistypedSubcommand(c, before): // the flag belongs to the command that was meant
		return checkSubcommand(c, before)
	case c.Name() == "master" || c.Name() == "volume" || c.Name() == "server": // users of SeaweedFS type weedd volume -dir=./1
		return fmt.Errorf("%w; for SeaweedFS's command of this name, use `weedd weed %s`", err, c.Name())
	}
	var flags []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" { // the error suggests it anyway
			flags = append(flags, f.Name)
		}
	})
	if meant, ok := config.Nearest(unknown.GetSpecifiedName(), flags); ok && unknown.GetSpecifiedShortnames() == "" {
		return fmt.Errorf("%w; did you mean --%s?", err, meant)
	}
	return err
}
