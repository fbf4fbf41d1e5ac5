package cli

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/cli/doctor"
	"weedd/daemon/cli/fix"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/vfs"
)

func newFixCommand() *cobra.Command {
	var path, data string
	o := fix.Options{BackupSettings: "/etc/weedd/backup.env", Execute: Try}
	cmd := &cobra.Command{
		Use:   "fix",
		Short: "Lead through an emergency, such as a lost disk or host",
		Long: `Say what is wrong with the store, and lead through its repair. Run it as root on a host
that is left, at a terminal.

It asks what only you know, such as whether a host or a disk is gone for good. It shows what
each step would cost, runs the command for it, and looks again. At the end it says what
works, what is lost, and what is left to do.

Enter always means "wait". Nothing is given up unless you type a phrase, and nothing is
mounted or formatted. You can interrupt the command at any time, and run it again. Without
a terminal it prints the next step, and changes nothing.

It finds the backup by --backup, or in /etc/weedd/backup.env, or asks for it. It cannot see
a wrong delete, or a host that was rolled back to a snapshot; see EMERGENCIES.md for those.

Exit codes: 0 if the store is healthy, and no step is left; 1 if one is; 2 if no master could
be reached, or a step needs a terminal.`,
		Example: `  weedd fix
  weedd fix --backup /mnt/backup/weedd
  weedd fix --data /data     # for a store of "weedd server /data"`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if command.IsInteractive(cmd) {
				unlock, err := lockFix(o.Masters)
				if err != nil {
					return err
				}
				defer unlock()
				o.Ask = fix.AtTerminal(cmd.InOrStdin(), cmd.ErrOrStderr())
			}
			if isDisk, _ := vfs.Exists(vfs.OS{}, diskset.NodeDir(data)); data != "" && isDisk { // the status names all disks
				data = ""
			}
			o.Host = hostToFix(cmd.Context(), path, data)
			if o.Host.NoConfig != nil && path+data != "" {
				return o.Host.NoConfig
			}
			return fix.Run(cmd.Context(), o)
		},
	}
	addConfigFlag(cmd, &path)
	command.AddMasterFlag(cmd, &o.Masters)
	o.BackupFlags.Add(cmd)
	cmd.Flags().StringVar(&o.Backup, "backup", "", "the `directory` or bucket of the backup")
	cmd.Flags().StringVar(&data, "data", "", "the `directory` of a store that has no configuration file")
	return cmd
}

// hostToFix describes this host, by the flags --config and --data.
func hostToFix(ctx context.Context, path, data string) (h fix.Host) {
	env := command.EnvOf(ctx)
	h.Config, h.NoConfig = configToRecover(env, path, "", data)
	switch { // those errors name flags of weedd recover
	case h.NoConfig != nil && data != "" && path == "":
		h.NoConfig = command.UsageError("%s is not the directory of a master", data)
	case data == "" && !thisHost(env).hasConfig(path):
		h.NoConfig = command.UsageError("%s does not exist", configPath(env, path))
	}
	if data != "" {
		h.Flags = []string{"--data", data}
		return h
	}
	if path != "" {
		h.Flags = []string{"--config", path}
	}
	if unit := doctor.InspectUnit(ctx, absolute(configPath(env, path))); h.NoConfig == nil && unit.Name != "" {
		h.Service = fix.Unit{Name: unit.Name, Stderr: env.Stderr}
	}
	return h
}

// lockFix admits one run for a store on this host. The socket is a lock that ends with the process, and is on no disk.
func lockFix(masters []string) (unlock func(), _ error) {
	if runtime.GOOS != "linux" {
		return func() {}, nil
	}
	port := "9333"
	if _, last, hasPort := strings.CutLast(strings.Join(masters, ","), ":"); hasPort && !strings.HasPrefix(last, "//") {
		port = strings.TrimSuffix(last, "/")
	}
	lock, err := net.Listen("unix", "@weedd-fix-"+port)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, errors.New("another weedd fix is running on this host; let it finish, or end it")
	}
	if err != nil {
		return nil, err
	}
	return func() { lock.Close() }, nil
}
