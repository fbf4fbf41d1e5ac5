package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/doctor"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/disks/diskset"
)

// addConfigFlag adds --config. configPath turns its value into the path to use.
func addConfigFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVarP(path, "config", "c", "", "configuration `file` (default $"+config.PathVariable+", else "+config.DefaultPath+")")
	if err := cmd.MarkFlagFilename("config", "toml"); err != nil {
		panic(err) // only if the flag is missing
	}
}

func configPath(e Env, flag string) string { return config.Locate(flag, config.DefaultPath, e.Environ) }

// acceptConfigOperand lets cmd take its TOML file by --config or as an argument. It returns a
// function that gives the file which was named, or "" if none was.
func acceptConfigOperand(cmd *cobra.Command) func(args []string) string {
	var flag string
	addConfigFlag(cmd, &flag)
	cmd.Use += " [FILE]"
	cmd.Args = func(_ *cobra.Command, args []string) error {
		switch {
		case len(args) > 1 || len(args) == 1 && flag != "":
			return errors.New("more than one configuration file given")
		case len(args) == 1 && args[0] == "":
			return errors.New("the configuration file name is empty")
		}
		return nil
	}
	cmd.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return []string{"toml"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return func(args []string) string {
		if len(args) > 0 {
			return args[0]
		}
		return flag
	}
}

func newConfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Check, show or generate a configuration",
	}
	cmd.AddCommand(newConfigCheck(), newConfigShow(), newConfigDefault())
	return cmd
}

func newConfigCheck() *cobra.Command {
	var named func(args []string) string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check a configuration for errors",
		Long: `Read the file and the environment as "weedd run" would on this host, without starting
the daemon. All errors are reported together, each with its file and line. A syntax
error is reported alone.

Some findings are only warnings: a token signing key that can be guessed or that an editor
has changed, an audit log that cannot be written, ports for file ids that anybody can use
although S3 is on, a key that has no effect because disks is set or is not, and a port that
another process uses. Used ports are not reported while this node is running.

Exit codes: 0 if the configuration is valid, 2 if it is not.`,
		Example: `  weedd config check
  weedd config check configs/one-node.toml
  WEEDD_MASTER_HTTP=9433 weedd config check`,
		RunE: func(cmd *cobra.Command, args []string) error {
			env := command.EnvOf(cmd.Context())
			path := configPath(env, named(args))
			cfg, err := config.Load(path, env.Environ)
			if err != nil {
				return err
			}
			notes, err := configNotes(cfg)
			for _, note := range append(notes, cfg.Alerts.Faults()...) {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", path, note)
			}
			if err != nil {
				return &config.Error{Complaints: []config.Complaint{{Place: path, Text: err.Error()}}}
			}
			if err := checkPortsFree(cfg, nameOfKey); err != nil && !isRunning(cmd.Context(), cfg) { // not an error in the file
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: %v\n", path, err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is valid: %s at %s\n", path, strings.ReplaceAll(cfg.Roles.String(), "+", " and "), cfg.Address)
			return err
		},
	}
	named = acceptConfigOperand(cmd)
	return cmd
}

// isRunning reports whether weedd runs with this configuration.
func isRunning(ctx context.Context, cfg config.Config) bool {
	if !cfg.HasDisks() {
		return datadir.InUse(cfg.Data)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // one that has yet to find its disks answers late
	defer cancel()
	_, err := diskset.Call(ctx, cfg.Master.HTTP.Port, diskset.Request{})
	return !errors.Is(err, diskset.ErrNoSupervisor)
}

// configNotes returns the warnings about a valid configuration. The error says that a secret is unusable.
func configNotes(cfg config.Config) ([]string, error) {
	notes, err := daemon.CheckSecrets(cfg)
	notes = append(notes, cfg.AccessNotes()...)
	notes = append(notes, cfg.MountedKeyNotes()...)
	notes = append(notes, ignoredNotes(cfg)...)
	notes = append(notes, cfg.NewStoreNotes()...)
	if err := doctor.CheckAuditLog(cfg); err != nil {
		notes = append(notes, err.Error())
	}
	return notes, err
}

// ignoredNotes names the settings without effect. Only the disks tell whether the old node of a conversion still needs some.
func ignoredNotes(cfg config.Config) []string {
	notes := cfg.IgnoredNotes()
	if !cfg.HasDisks() {
		return notes
	}
	if _, err := config.StatInTime(os.Stat, filepath.Join(cfg.Data, datadir.NodeFile)); !errors.Is(err, fs.ErrNotExist) {
		for i := range notes {
			notes[i] = "unless a conversion has yet to finish, " + notes[i]
		}
	}
	return notes
}

func newConfigShow() *cobra.Command {
	var named func(args []string) string
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the effective configuration and the source of each value",
		Long: `Print the configuration that "weedd run" would use on this host: the file, overridden
by the environment, plus defaults and detected values such as the address. Each value
that is not a default has a comment with its source. The output is itself a valid
configuration file.`,
		Example: `  weedd config show
  weedd config show /etc/weedd/weedd.toml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			env := command.EnvOf(cmd.Context())
			cfg, err := config.Loader{Env: env.Environ}.Load(configPath(env, named(args)))
			if err != nil {
				return err
			}
			return cfg.Write(cmd.OutOrStdout())
		},
	}
	named = acceptConfigOperand(cmd)
	return cmd
}

func newConfigDefault() *cobra.Command {
	return &cobra.Command{
		Use:   "default",
		Short: "Print a default configuration that explains every key",
		Example: `  weedd config default > /etc/weedd/weedd.toml
  weedd config default | less`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return config.WriteDefault(cmd.OutOrStdout())
		},
	}
}
