package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/operator"
	"weedd/daemon/cli/output"
	"weedd/daemon/config"
	"weedd/daemon/masterrole"
	"weedd/volume"
)

func newRecoverCommand() *cobra.Command {
	var path string
	var without []string
	var yes, asJSON bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover the cluster from one master after losing the majority",
		Long: `Make the master on this host the only master of its cluster. Its daemon must be stopped.

Use this only if a majority of the masters is permanently lost, so that no leader can be
elected. If their disks may still come back, wait for them instead: then nothing is lost.

The latest decisions of the lost masters may be lost with them. To be safe, file ids jump
far ahead, and no volume gets a primary until every node that holds volumes has reported
them. Each volume then continues from the longest copy of its newest epoch.

If volume servers are permanently lost too, name them with --without: by an address that
"weedd status" shows, by host, or by node id. Data that was only on those servers is lost.
You can run the command again to add another server.

  1. Run "weedd status" on a surviving master. It shows the nodes that are down.
  2. Choose a surviving master. If there are several, choose the one that was most
     recently the leader or a follower. If there is no other, one with damaged raft files
     will do: the readable part is used, and the rest is set aside. On the other masters,
     stop the daemon and move the directory "raft" out of the data directory.
  3. On the chosen host, stop the daemon, run "weedd recover --yes", and start the daemon.
  4. Start the other hosts, or new ones, as masters. They join automatically.
  5. Run "weedd status" to see what the volumes are still waiting for.

If no master has its data directory any more, the volumes' disks are enough. Start all
hosts with their disks as they are, and run "weedd takeover" instead of this command.

Exit codes: 0 on success, 1 on failure (nothing was changed), 2 if the command line or
the configuration is invalid, or --yes is missing.`,
		Example: `  systemctl stop weedd && weedd recover --yes && systemctl start weedd
  weedd recover --yes --without 192.168.100.172:8080,192.168.100.2:8080
  weedd recover --config /etc/weedd/weedd.toml --yes --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return command.WithExitCode(command.ExitUsage, fmt.Errorf("this permanently removes all other masters; add --yes if a majority of the masters is lost (see weedd recover --help)"))
			}
			env := command.EnvOf(cmd.Context())
			cfg, err := config.Load(configPath(env, path), env.Environ)
			if err != nil {
				return err
			}
			var nodes []volume.NodeID
			seen := masterrole.SeenNodes(env.FS, cfg.Data)
			for _, name := range without {
				ids, err := lostNodes(cmd.Context(), name, seen)
				if err != nil {
					return command.WithExitCode(command.ExitUsage, fmt.Errorf("--without %s: %w", name, err))
				}
				nodes = append(nodes, ids...)
			}
			done, err := masterrole.Recover(env.FS, cfg, nodes)
			if err != nil {
				return err
			}
			if asJSON {
				return output.PrintJSON(cmd.OutOrStdout(), done)
			}
			return printRecovered(cmd.OutOrStdout(), done)
		},
	}
	addConfigFlag(cmd, &path)
	cmd.Flags().StringSliceVar(&without, "without", nil, "addresses or node ids of volume servers that are permanently lost")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that a majority of the masters is permanently lost")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

// lostNodes returns the ids of the nodes that name means: a node id, a public address of either
// role, or a host with one node. A host that was installed anew has had several ids.
func lostNodes(ctx context.Context, name string, seen []cluster.Node) (ids []volume.NodeID, err error) {
	if _, err := strconv.ParseUint(name, 16, 64); err == nil && len(name) == 16 {
		return []volume.NodeID{volume.NodeID(name)}, nil // the catalog may name a node that this master never met
	}
	var known, onHost []string
	for _, n := range seen {
		address := cmp.Or(n.VolumeHTTP, n.MasterHTTP)
		if name != "" && (name == string(n.ID) || name == n.VolumeHTTP || name == n.MasterHTTP) {
			ids = append(ids, n.ID)
		}
		if host, _, _ := net.SplitHostPort(address); host == name && !slices.Contains(onHost, address) {
			onHost = append(onHost, address)
		}
		known = append(known, address)
	}
	switch {
	case len(ids) > 0:
		return ids, nil
	case len(onHost) == 1:
		return lostNodes(ctx, onHost[0], seen)
	case len(onHost) > 1:
		return nil, errors.New("that host has several nodes: " + strings.Join(onHost, ", "))
	}
	slices.Sort(known)
	err = fmt.Errorf("this master has met no such node; it knows %q, and accepts any node id", slices.Compact(known))
	if host, _, _ := net.SplitHostPort(name); net.ParseIP(cmp.Or(host, name)) != nil {
		return nil, err
	}
	address, resolveErr := operator.ResolveNode(ctx, name, known)
	if resolveErr != nil {
		return nil, fmt.Errorf("%w; %w", err, resolveErr)
	}
	return lostNodes(ctx, address, seen)
}

func printRecovered(out io.Writer, r masterrole.Recovered) error {
	var b strings.Builder
	fmt.Fprintf(&b, "this is now the only master of cluster %s, which had %s:\n", r.Cluster, volume.Count(len(r.Was), "master"))
	for _, m := range r.Was {
		fmt.Fprintf(&b, "  %s (%s)\n", m.Addr, m.RaftID)
	}
	fmt.Fprintf(&b, "%s %s for reports from all nodes that hold volumes", volume.Count(r.Volumes, "volume"), volume.Agree(r.Volumes, "waits", "wait"))
	for i, n := range r.Waived {
		if i == 0 {
			b.WriteString(", except")
		}
		fmt.Fprintf(&b, " %s", n)
	}
	b.WriteString("\nnow start the daemon; weedd status shows the progress\n")
	_, err := io.WriteString(out, b.String())
	return err
}
