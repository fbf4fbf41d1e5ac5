package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/store/offline"
)

func newVolumeCheckCommand() *cobra.Command {
	var only command.VolumeIDFlag
	var asJSON bool
	var server string
	cmd := &cobra.Command{
		Use:   "check DIR... | --server HOST:PORT",
		Short: "Verify every record of volumes and report problems",
		Long: `Read every record of the volumes in directories. Verify the checksums, the order of the
records, the index against the data, and the small metadata files. Each problem is
reported with its volume, file, key (in hex), offset and remedy. Nothing is written, so
a daemon may be running.

For a volume in shards, check the shards in the directory and the files that can be read
from them. The number of shards stored elsewhere is reported, and is not a problem.

With --server, ask a running daemon on this host to scrub its volumes now instead of on
its schedule, that is, to read them and verify their checksums. The daemon repairs bad
data from other copies. The port of a host with the key disks stands for all its disks.

Exit codes: 0 if there are no problems, 1 if there are, 2 if the check could not run or
the directories have no volumes. An empty disk of a daemon has no problems.`,
		Example: `  weedd volume check data/volumes
  weedd volume check /mnt/disk1 --volume 7
  weedd volume check --server localhost:8080
  weedd volume check --json /mnt/disk* | jq '.[].findings[]'`,
		Args: cobra.ArbitraryArgs, // none with --server
		RunE: func(cmd *cobra.Command, dirs []string) error {
			if (len(dirs) > 0) == (server != "") {
				return cannotWork(errors.New("specify either directories or --server HOST:PORT"))
			}
			if server != "" {
				return checkServer(cmd.Context(), server, only, asJSON, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			found, err := findSomeVolumes(command.EnvOf(cmd.Context()).FS, dirs, only, cmd.ErrOrStderr())
			if err != nil {
				return cannotWork(err)
			}
			return checkVolumes(cmd.Context(), found, asJSON, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	cmd.Flags().Var(&only, "volume", "check this volume only")
	cmd.Flags().StringVar(&server, "server", "", "scrub a volume server that runs on this host, given as host:port or https://host:port")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

func checkVolumes(ctx context.Context, found []offline.Found, asJSON bool, out, errOut io.Writer) error {
	fsys := command.EnvOf(ctx).FS
	bar := command.NewProgress(errOut, "checking", sizeOf(fsys, found), true)
	defer bar.Done()
	results, bad := []offline.CheckResult{}, 0
	for _, f := range found {
		bar.Describe(fmt.Sprintf("checking volume %d", f.ID))
		r, err := offline.Check(ctx, fsys, f, bar.Add)
		if err != nil {
			return cannotWork(fmt.Errorf("check volume %d: %w", f.ID, err))
		}
		if !r.Good {
			bad++
		}
		results = append(results, r)
	}
	bar.Done()
	err := command.Print(out, asJSON, results, func() string { return checksText(results) })
	return verdict(err, bad, len(results), "problems")
}

// verdict returns the error of a command that has found bad of all volumes to have such problems.
// printErr is that of printing its report.
func verdict(printErr error, bad, all int, problems string) error {
	if printErr != nil || bad == 0 {
		return cannotWork(printErr)
	}
	return command.WithExitCode(command.ExitProblems, fmt.Errorf("%s of %d %s %s", volume.Count(bad, "volume"), all, volume.Agree(bad, "has", "have"), problems))
}

func checksText(results []offline.CheckResult) string {
	command.EscapeLines(&results)
	var b strings.Builder
	for _, r := range results {
		state := "good"
		if !r.Good {
			state = "bad"
		}
		fmt.Fprintf(&b, "volume %d: %s; %s, %s (%s)\n", r.Volume, state, volume.Count(int(r.Records), "record"), command.FormatBytes(r.Bytes), r.Path)
		printFindings(&b, r.Findings)
		if r.More > 0 {
			fmt.Fprintf(&b, "  and %d more\n", r.More)
		}
	}
	if len(results) == 0 {
		b.WriteString("there are no volumes\n")
	}
	return b.String()
}

// printFindings prints one line per finding: where, what, and what can be done.
func printFindings(b *strings.Builder, list []offline.Finding) {
	for _, f := range list {
		b.WriteString("  ")
		if f.Note {
			b.WriteString("note: ")
		}
		b.WriteString(f.Path)
		if f.Offset >= 0 {
			fmt.Fprintf(b, " at %d", f.Offset)
		}
		if f.Key != "" {
			fmt.Fprintf(b, ", key %s", f.Key)
		}
		fmt.Fprintf(b, ": %s", f.What)
		if f.Fix != "" {
			fmt.Fprintf(b, " (%s)", f.Fix)
		}
		b.WriteString("\n")
	}
}

type fixOptions struct {
	only      command.VolumeIDFlag
	all, dry  bool
	asJSON    bool
	directory string
}

func newVolumeFixCommand() *cobra.Command {
	var opt fixOptions
	cmd := &cobra.Command{
		Use:   "fix DIR --volume N|--all",
		Short: "Repair volumes: rebuild the index, cut off an incomplete last record",
		Long: `Check volumes, and repair what can be repaired without losing data. A volume without
problems is not changed.

For SeaweedFS's volumes, fix rebuilds the .idx from the .dat, finishes a compaction that
was already committed, and cuts off an incomplete record at the end. It saves whatever it
replaces or cuts in files next to the volume, and prints their names. Remove these files
once all is well.

Damaged records stay as they are. Damaged shards are rebuilt from the other shards, if
the directory has enough of them.

Copies of a weedd cluster seldom need this command. Their daemon repairs the index and the
end of the file when it starts, and the cluster replaces a damaged copy from another one.
For these copies, fix only removes wrong rows from the index, and rebuilds a damaged
.wcopy, the small file that identifies the copy. Do that only for the last copy of a
volume.

Stop any weedd or SeaweedFS that uses the directory first. fix cannot detect a running
SeaweedFS.

Exit codes: 0 if no problems remain, 1 if some do, 2 if the command could not run.`,
		Example: `  weedd volume fix /mnt/old/seaweed --all --dry-run
  weedd volume fix /mnt/old/seaweed --volume 7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			opt.directory = args[0]
			if opt.all == (opt.only != 0) {
				return cannotWork(errors.New("specify either --volume N or --all"))
			}
			return fixVolumes(cmd.Context(), opt, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.Var(&opt.only, "volume", "repair this volume")
	f.BoolVar(&opt.all, "all", false, "repair all volumes in the directory")
	f.BoolVar(&opt.dry, "dry-run", false, "only show what would be done")
	f.BoolVar(&opt.asJSON, "json", false, "print the result as JSON")
	return cmd
}

func fixVolumes(ctx context.Context, opt fixOptions, out, errOut io.Writer) (err error) {
	fsys := command.EnvOf(ctx).FS
	lock, err := offline.LockDir(fsys, opt.directory)
	if err != nil {
		return cannotWork(err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	found, err := findSomeVolumes(fsys, []string{opt.directory}, opt.only, io.Discard) // we hold the lock
	if err != nil {
		return cannotWork(err)
	}
	bar := command.NewProgress(errOut, "repairing", sizeOf(fsys, found), true)
	defer bar.Done()
	results, left := []offline.FixResult{}, 0
	for _, f := range found {
		bar.Describe(fmt.Sprintf("repairing volume %d", f.ID))
		r, err := offline.Fix(ctx, fsys, f, opt.dry, bar.Add)
		if !opt.dry {
			err = errors.Join(err, handBack(f.Path()))
		}
		if err != nil {
			return cannotWork(err)
		}
		if len(r.Left) > 0 {
			left++
		}
		results = append(results, r)
	}
	bar.Done()
	err = command.Print(out, opt.asJSON, results, func() string { return fixesText(results, opt.dry) })
	return verdict(err, left, len(results), "problems that fix cannot repair")
}

func fixesText(results []offline.FixResult, dry bool) string {
	command.EscapeLines(&results)
	var b strings.Builder
	for _, r := range results {
		state := "repaired"
		switch {
		case r.Good:
			state = "good, not touched"
		case dry && len(r.Done) > 0:
			state = "would be repaired"
		case len(r.Done) == 0:
			state = "not touched"
		}
		fmt.Fprintf(&b, "volume %d: %s (%s)\n", r.Volume, state, r.Path)
		for _, d := range r.Done {
			fmt.Fprintf(&b, "  %s%s\n", map[bool]string{true: "would: ", false: "done: "}[dry], d)
		}
		for _, s := range r.Saved {
			fmt.Fprintf(&b, "  saved: %s\n", s)
		}
		if len(r.Left) > 0 {
			b.WriteString("  left:\n")
			printFindings(&b, r.Left)
		}
		if r.Ours && !r.Good {
			b.WriteString("  this is a copy of a weedd cluster: start its daemon, and the cluster repairs it or replaces it from another copy\n")
		}
	}
	return b.String()
}
