package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/daemon"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/operator"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/disks/diskset"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/metadata/metarole"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

func newRecoverCommand() *cobra.Command {
	var path, disk, data string
	var without []string
	var yes, asJSON, stepAside bool
	var o daemon.RecoverOptions
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover the cluster from one master after losing the majority",
		Long: `Make the master on this host the only master of its cluster. Its daemon must be stopped.
Run the command as the daemon's user, or as root. A store of "weedd server DIR" or of
"weed server" has no configuration file; name its directory with --data.

"weedd fix" leads through all these steps. This command is for doing them by hand.

Use this only if a majority of the masters is permanently lost, so that no leader can be
elected. If their disks may still come back, wait for them instead: then nothing is lost.

The latest decisions of the lost masters may be lost with them. To be safe, file ids jump
far ahead, and no volume gets a primary until every node that holds volumes has reported
them. Each volume then continues from its most recent copy. If that is known to be behind,
the volume waits for a better one, or for "weedd promote".

If volume servers are permanently lost too, name them with --without: by an address that
"weedd status" shows, by host, or by node id. Data that was only on those servers is lost.
To add another server later, repeat all steps: masters that have joined meanwhile would
otherwise undo the second recovery.

  1. Run "weedd status" on a surviving master. It shows the nodes that are down.
  2. Choose a surviving master. If there are several, choose the one that was most
     recently the leader or a follower. If there is no other, one with damaged raft files
     will do: the readable part is used, and the rest is set aside. On the other masters,
     stop the daemon, and run "weedd recover --step-aside --yes". That renames the
     directory "raft", so that they join the recovered master.
  3. On the chosen host, stop the daemon, run "weedd recover --yes", and start the daemon.
  4. Start the other hosts, or new ones, as masters. They join automatically.
  5. Run "weedd status" to see what the volumes are still waiting for.

With S3, the metadata (buckets, the list of objects, and keys) is recovered too,
from this master's copy. That copy may lack the newest changes: uploaded objects can
vanish, and deleted objects and revoked keys can come back. Without --yes, the command
only says how much it would drop. Afterwards "weedd status" shows how to get objects back,
with "weedd restore" and "weedd s3 salvage". The data of objects whose metadata is lost is
kept until you accept the loss.

The masters elect a separate leader for the metadata of S3. If only that one is missing,
add --names, which recovers only the metadata. The other masters keep running, and join
automatically. Run it on the master that "weedd status" names. If a running master has
newer metadata, the recovered master logs that when it starts, and sets its own aside.

The command refuses a master whose metadata cannot be read at all. If no master has any,
add --empty-names. S3 then starts again without buckets and keys, ready for
"weedd restore". The volumes of the old objects stay untouched until you delete their
collection.

On a host with the key disks, stop weedd and run the command. It finds the disk whose master
is left, and takes the other masters' disks for lost. After "weedd server" with several
disks, name that disk with --disk. Then start weedd, and replace each lost disk with
"weedd disk replace --force". Do not move "raft" there: the other disks set their masters'
state aside by themselves.

If no master has its data directory any more, the volumes' disks are enough. Start all
hosts with their disks as they are, and run "weedd takeover" instead of this command.

Exit codes: 0 on success, 1 on failure (the error says if anything was changed), 2 if the
command line or the configuration is invalid, or --yes is missing.`,
		Example: `  systemctl stop weedd && runuser -u weedd -- weedd recover --yes && systemctl start weedd
  weedd recover --yes --without 192.168.100.172:8080,192.168.100.2:8080
  weedd recover --config /etc/weedd/weedd.toml --yes --json
  weedd recover --names
  weedd recover --names --yes --data /data`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.MetadataOnly && len(without) > 0 {
				return command.UsageError("--without is about volumes, which --names leaves alone")
			}
			env := command.EnvOf(cmd.Context())
			cfg, err := configToRecover(env, path, disk, data)
			if stepAside {
				if err != nil {
					return err
				}
				return setMasterAside(cmd, cfg, yes)
			}
			var survivor diskset.Survivor
			if err == nil && (cfg.HasDisks() || disk != "") {
				if survivor, err = diskset.FindSurvivor(env.FS, cfg, disk); err != nil {
					return err
				}
				cfg, o.Without, o.Others = survivor.Config, survivor.Lost, survivor.Others
			}
			if !yes && err == nil {
				var preview string
				preview, err = previewRecovery(env.FS, cfg, o)
				fmt.Fprint(cmd.ErrOrStderr(), preview)
			}
			switch {
			case errors.Is(err, daemon.ErrNewerMetadata), err != nil && data != "":
				return err
			case !yes && o.MetadataOnly:
				return command.NeedsYes("this discards the other masters' metadata of S3; add --yes if a majority has lost it (see weedd recover --help)")
			case !yes:
				return command.NeedsYes("this permanently removes all other masters; add --yes if a majority of the masters is lost (see weedd recover --help)")
			case err != nil:
				return err
			}
			seen := masterrole.SeenNodes(env.FS, cfg.Data)
			for _, name := range without {
				ids, err := lostNodes(cmd.Context(), name, seen)
				if err == nil && !masterrole.AreOneHost(env.FS, cfg.Data, ids) {
					err = fmt.Errorf("it fits the nodes %s, which may be different hosts; name the lost ones by their ids", ids)
				}
				if err != nil {
					return command.UsageError("--without %s: %w", name, err)
				}
				o.Without = append(o.Without, ids...)
			}
			done, err := daemon.Recover(env.FS, cfg, o)
			if done.Recovered != nil {
				err = errors.Join(err, survivor.GiveUpOthers(env.FS))
			}
			if err != nil {
				return err
			}
			return command.Print(cmd.OutOrStdout(), asJSON, done, func() string { return describeRecovered(done) })
		},
	}
	addConfigFlag(cmd, &path)
	cmd.Flags().StringSliceVar(&without, "without", nil, "addresses, names or node ids of volume servers that are permanently lost")
	cmd.Flags().StringVar(&disk, "disk", "", "on a host with several disks, the `path` of the one whose master continues")
	cmd.Flags().StringVar(&data, "data", "", "the `directory` of a store that has no configuration file")
	cmd.Flags().BoolVar(&o.MetadataOnly, "names", false, "recover only the metadata of S3")
	cmd.Flags().BoolVar(&o.EmptyMetadata, "empty-names", false, "start with no buckets, objects or keys, because no master has the metadata of S3")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that a majority of the masters is permanently lost")
	cmd.Flags().BoolVar(&stepAside, "step-aside", false, "set this master's state aside, because another one is to be recovered")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	for _, other := range []string{"without", "disk", "names", "empty-names", "json"} {
		cmd.MarkFlagsMutuallyExclusive("step-aside", other)
	}
	return cmd
}

func setMasterAside(cmd *cobra.Command, cfg config.Config, yes bool) error {
	switch {
	case cfg.HasDisks():
		return command.UsageError("on a host with disks, weedd recover sets the other masters aside by itself")
	case !yes:
		return command.UsageError("this master would lose its vote; add --yes if another master is to be recovered (see weedd recover --help)")
	}
	aside, err := daemon.StepAside(command.EnvOf(cmd.Context()).FS, cfg)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "this master's state is now in %s; start the daemon, which joins the recovered master\n", aside)
	return err
}

// configToRecover returns the configuration that the flags --config, --disk and --data select. Without a file, its
// address is a stand-in, which the master corrects when it starts.
func configToRecover(env Env, path, disk, data string) (config.Config, error) {
	standIn := config.Default()
	standIn.Address = "127.0.0.1"
	if data != "" {
		if path != "" || disk != "" {
			return standIn, command.UsageError("--data takes the place of --config and --disk; give only one")
		}
		standIn.Roles = cluster.RoleMaster
		for _, below := range []string{"weedd-server", "weedd-master", "."} {
			standIn.Data = filepath.Join(absolute(data), below)
			if isNew, _ := datadir.IsNew(os.Stat, standIn.Data); !isNew && filepath.Base(standIn.Data) != datadir.DiskNodeDir {
				return standIn, nil
			}
		}
		return standIn, command.UsageError("%s is not the directory of a master; for one of a host's several disks, use --disk", data)
	}
	cfg, err := config.Load(configPath(env, path), env.Environ)
	switch {
	case err != nil && disk != "" && path == "":
		return standIn, nil
	case !thisHost(env).hasConfig(path):
		return cfg, command.UsageError("%s does not exist; name another file with --config, the directory of `weedd server DIR` with --data, or one of several disks with --disk", config.DefaultPath)
	}
	return cfg, err
}

// lostNodes returns the ids of the nodes that name means: a node id or name, a public address of
// either role, or a host with one node. A host that was installed anew has had several ids.
func lostNodes(ctx context.Context, name string, seen []cluster.Node) (ids []volume.NodeID, err error) {
	if _, err := strconv.ParseUint(name, 16, 64); err == nil && len(name) == 16 {
		return []volume.NodeID{volume.NodeID(name)}, nil // the catalog may name a node that this master never met
	}
	var known, onHost []string
	for _, n := range seen {
		address := cmp.Or(n.VolumeHTTP, n.MasterHTTP)
		if name != "" && (name == string(n.ID) || name == n.Name || name == n.VolumeHTTP || name == n.MasterHTTP) {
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

func describeRecovered(r daemon.Recovered) string {
	var b strings.Builder
	if r.Recovered != nil {
		b.WriteString(describeRecoveredCatalog(*r.Recovered))
	}
	if r.Metadata != nil {
		b.WriteString(describeRecoveredMetadata(*r.Metadata))
	}
	b.WriteString("now start the daemon; weedd status shows the progress\n")
	return b.String()
}

// previewRecovery says what a recovery would cost in objects; "" without S3. Its only error is daemon.ErrNewerMetadata.
func previewRecovery(fs vfs.FS, cfg config.Config, o daemon.RecoverOptions) (string, error) {
	r, err := daemon.PreviewRecovery(fs, cfg, o)
	switch {
	case errors.Is(err, daemon.ErrNewerMetadata):
		return "", err
	case err != nil:
		return fmt.Sprintf("what a recovery would drop of S3 cannot be told: %v\n", err), nil
	case r == nil:
		return "", nil
	}
	text := "nothing was changed; with --yes, " + describeRecoveredMetadata(*r)
	if !o.MetadataOnly {
		text += "  which objects will lack their bytes cannot be known beforehand; weedd status reports them afterwards\n"
	}
	if !o.MetadataOnly && !consensus.IsIntact(filepath.Join(cfg.Data, datadir.RaftDir)) {
		text += "  the directory raft is damaged; if none of it can be read, the recovery fails, and says how to go on\n"
	}
	return text, nil
}

func describeRecoveredMetadata(r metarole.Recovered) string {
	const waysBack = "  a backup brings objects back (weedd restore), and weedd s3 salvage copies those that have lost only their metadata\n"
	if r.Emptied {
		text := "S3 begins again without buckets, objects and keys, unless another master still has them\n" +
			"  the volumes of the old objects stay until you delete their collection\n" + waysBack
		for _, dir := range r.Aside {
			text += "  set aside: " + dir + "\n"
		}
		return text
	}
	dropped := "nothing that this master has"
	switch {
	case r.Dropped != "":
		dropped = r.Dropped
	case r.LogDamaged:
		dropped = "nothing that is known, but the log is damaged, and may have had more"
	}
	return fmt.Sprintf("the metadata of S3 (store %s) continues from this master's copy\n  dropped: %s\n"+
		"  what only other masters had is lost too, and cannot be counted here\n"+
		"  so acknowledged objects can vanish, and deleted objects and revoked keys can return\n", r.Store, dropped) + waysBack
}

func describeRecoveredCatalog(r masterrole.Recovered) string {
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
	return b.String() + "\n"
}
