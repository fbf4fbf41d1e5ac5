package cli

import (
	"context"
	"errors"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/daemon/disks/supervisor"
	"weedd/volume/base/kernel"
)

// runDisks runs a host with the key disks.
func runDisks(ctx context.Context, cfg config.Config, o daemon.Options) error {
	if !kernel.IsLinux {
		return command.UsageError("a store on several disks needs Linux, where weedd can tell which disk is mounted and whether it hangs; here, give it one directory")
	}
	env := command.EnvOf(ctx)
	o.Memory = limitMemory(env)
	err := supervisor.Run(ctx, cfg, supervisor.Options{Options: o, Environ: env.Environ})
	if _, ok := errors.AsType[*supervisor.NoStoreError](err); ok {
		return command.UsageError("%w", err)
	}
	return err
}

// newWorkCommand returns the command that the supervisor runs for each disk.
func newWorkCommand() *cobra.Command {
	return &cobra.Command{
		Use:    supervisor.WorkCommand + " PATH",
		Short:  "Work on one disk, for the weedd that has started this command",
		Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			env := command.EnvOf(cmd.Context())
			if env.Signals != nil {
				env.Signals() // and ignores them: a terminal and systemd signal all processes, but the supervisor orders the stop
			}
			_ = os.WriteFile("/proc/self/comm", []byte("weedd-disk"), 0) // ps would show "exe"
			var logging *logControl
			return supervisor.Work(args[0], supervisor.WorkOptions{
				Prepare: func(cfg config.Config, o *daemon.Options) {
					floor := shareMemory(env, o.Memory, cfg.Has(cluster.RoleMaster))
					go func() {
						trimMemory(cmd.Context())
						runtime.KeepAlive(floor)
					}()
					addThreads(env)
					o.Log, logging = newLog(cmd.ErrOrStderr(), cfg.Log)
					o.Log, o.Version = o.Log.With("disk", args[0]), buildVersion(env).Version
				},
				Reloaded: func(cfg config.Config) { logging.set(cfg.Log) },
			})
		},
	}
}
