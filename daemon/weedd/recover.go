package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon"
	"weedd/daemon/config"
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

If volume servers are permanently lost too, pass their node ids to --without;
"weedd status" and the log show the ids. Data that was only on those servers is lost.
You can run the command again to add another server.

  1. Choose a surviving master. If there are several, choose the one that was most
     recently the leader or a follower. If there is no other, one with damaged raft files
     will do: the readable part is used, and the rest is set aside. On the other masters,
     move the directory "raft" out of the data directory.
  2. On the chosen host, stop the daemon, run "weedd recover --yes", and start the daemon.
  3. Start the other hosts, or new ones, as masters. They join automatically.
  4. Run "weedd status" to see what the volumes are still waiting for.

If no master survives, you can build a new cluster from the volume files. Stop all nodes,
and move away the directories named by the keys data and volume.disks. For each volume,
copy the .dat and .idx files from the node with the longest .dat into a new volume
directory. Then start the nodes. The new cluster adopts the volumes, and file ids stay
the same.

Exit codes: 0 on success, 1 on failure (nothing was changed), 2 if the command line or
the configuration is invalid, or --yes is missing.`,
		Example: `  systemctl stop weedd && weedd recover --yes && systemctl start weedd
  weedd recover --yes --without 9f86d081884c7d65,5feceb66ffc86f38
  weedd recover --config /etc/weedd/weedd.toml --yes --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return &toolError{exitUsage, fmt.Errorf("this permanently removes all other masters; add --yes if a majority of the masters is lost (see weedd recover --help)")}
			}
			cfg, err := config.Load(configPath(path), os.Environ())
			if err != nil {
				return err
			}
			var nodes []volume.NodeID
			for _, n := range without {
				nodes = append(nodes, volume.NodeID(n))
			}
			done, err := daemon.Recover(cfg, nodes)
			if err != nil {
				return err
			}
			if asJSON {
				return printJSON(cmd.OutOrStdout(), done)
			}
			return printRecovered(cmd.OutOrStdout(), done)
		},
	}
	addConfigFlag(cmd, &path)
	cmd.Flags().StringSliceVar(&without, "without", nil, "node ids of volume servers that are permanently lost")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that a majority of the masters is permanently lost")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

func printRecovered(out io.Writer, r daemon.Recovered) error {
	var b strings.Builder
	fmt.Fprintf(&b, "this is now the only master of cluster %s, which had %s:\n", r.Cluster, plural(len(r.Was), "master"))
	for _, m := range r.Was {
		fmt.Fprintf(&b, "  %s (%s)\n", m.Addr, m.RaftID)
	}
	fmt.Fprintf(&b, "%s %s for reports from all nodes that hold volumes", plural(r.Volumes, "volume"), verb(r.Volumes, "waits", "wait"))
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
