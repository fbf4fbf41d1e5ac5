package operator

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/base/pace"
)

type takeover struct {
	requester
	without     []string
	yes, dryRun bool
	wait        time.Duration
}

func newTakeoverCommand() *cobra.Command {
	var t takeover
	cmd := &cobra.Command{
		Use:   "takeover",
		Short: "Rebuild the cluster from its data disks after all masters have lost their state",
		Long: `Add the volumes that an earlier cluster has left on the disks to this cluster, without
moving them. Use this when no master has its data directory any more: after the hosts were
installed anew, or the disks were restored. If one master still has it, use
"weedd recover" there instead.

Start all hosts with their disks first. Nothing is taken over automatically, and a new
cluster gives out no file ids until you have run this command. File ids stay the same, and
so do each volume's collection, replication, time to live and shards. Each volume
continues from its most recent copy, and new ids jump far ahead of the old ones.

The command waits for every volume server that the masters can see, and until all copies
and shards of every volume are found. If disks are permanently lost, name each of their
hosts with --without. Data that was only there is lost. A host that is down may have
volumes of which no other host knows, so check the list of servers. If such a host comes
late, run the command again.

Some things were known only to the old masters. Deleted volumes and collections come back
if a disk still has a copy. You must set three things again: drains, read-only volumes,
and the replication for new volumes of a collection. Masters of the earlier cluster cannot
join this one.

The command shows what it has found, and asks before it changes anything.` + adminHelp + `

Exit codes: 0 if everything was taken over, or there is nothing to take over; 1 if the
request was refused, disks are still missing, or some volumes could not be taken over; 2
if no master could be reached, or you did not confirm.`,
		Example: `  weedd takeover --dry-run
  weedd takeover
  weedd takeover --without 192.168.100.2
  weedd takeover --yes --json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return t.run(cmd) },
	}
	t.addFlags(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&t.without, "without", nil, "addresses or node ids of hosts whose disks are permanently lost, or paths in the key disks")
	f.BoolVar(&t.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&t.dryRun, "dry-run", false, "only show what would be taken over, and what is missing")
	f.DurationVar(&t.wait, "wait", time.Minute, "how long to wait for missing disks")
	return cmd
}

const (
	takeoverWarning  = "Volumes and collections that were deleted may return, if a disk still has a copy of them.\n"
	takeoverQuestion = `Volumes that are only on other hosts are not included.
Go on only if no master of the earlier cluster has its data directory any more.

Take the volumes over? [y/N] `
)

func (t *takeover) run(cmd *cobra.Command) error {
	found, err := t.poll(cmd, true, func(f cluster.TakenOver) bool { return t.dryRun || len(f.Waits) == 0 })
	if err != nil {
		return err
	}
	if !t.dryRun && !found.Nothing() && len(found.Waits) == 0 {
		if err := t.confirm(cmd, found); err != nil {
			return err
		}
		found, err = t.poll(cmd, false, func(f cluster.TakenOver) bool { return !f.Founds && len(f.Waits) == 0 })
		if err != nil {
			return err
		}
	}
	err = t.print(cmd, cluster.Outcome{TakeOver: &found}, func(cluster.Outcome) string { return takeoverText(found) })
	switch {
	case err != nil || t.dryRun || found.Nothing():
		return err
	case !found.Done:
		return errors.New("nothing was taken over; " + t.howToGoOn(cmd))
	case len(found.Left) > 0:
		return errors.New("some volumes were not taken over; their files stay where they are")
	}
	return nil
}

// howToGoOn advises on missing disks. The status of a host with the key disks can name them.
func (t *takeover) howToGoOn(cmd *cobra.Command) string {
	v, _ := t.summary(cmd) // without a view, the general advice holds
	for _, p := range v.Problems {
		if strings.HasPrefix(p.Command, "weedd takeover --without") {
			return "bring back the missing disks; only if they are permanently lost, run " + p.Command
		}
	}
	return "start the hosts with the missing disks, or name the lost ones with --without"
}

// poll repeats the request until the response is good enough, or t.wait is over. It says what
// it waits for.
func (t *takeover) poll(cmd *cobra.Command, dryRun bool, enough func(cluster.TakenOver) bool) (cluster.TakenOver, error) {
	quiet := t.requester
	quiet.json = true // nodes of the earlier cluster confirm no decisions, and are not down
	deadline := time.Now().Add(t.wait)
	var told []string
	for {
		out, err := quiet.request(cmd, cluster.Operation{TakeOver: &cluster.TakeOver{Without: t.without, DryRun: dryRun}})
		if err != nil {
			return cluster.TakenOver{}, err
		}
		if out.TakeOver == nil {
			return cluster.TakenOver{}, errors.New("the response describes no takeover")
		}
		found := *out.TakeOver
		if found.Nothing() && len(found.Waits) == 0 || enough(found) || time.Now().After(deadline) {
			return found, nil
		}
		if len(found.Waits) > 0 && !slices.Equal(found.Waits, told) {
			told = found.Waits
			fmt.Fprintf(cmd.ErrOrStderr(), "waiting: %s\n", strings.Join(told, "; "))
		}
		if !pace.Sleep(cmd.Context(), statusInterval) {
			return found, cmd.Context().Err()
		}
	}
}

// confirm warns, and asks unless t.yes is set.
func (t *takeover) confirm(cmd *cobra.Command, found cluster.TakenOver) error {
	if t.yes {
		_, err := io.WriteString(cmd.ErrOrStderr(), takeoverWarning)
		return err
	}
	return command.Confirm(cmd, takeoverText(found)+"\n"+takeoverWarning+takeoverQuestion)
}

func takeoverText(t cluster.TakenOver) string {
	var b strings.Builder
	switch {
	case t.Nothing():
		b.WriteString("no volume server has reported anything to take over\n")
	case t.Founds:
		fmt.Fprintf(&b, "the masters will found a cluster in place of cluster %s, and take over its volumes\n", strings.Join(t.Clusters, " and "))
	default:
		what := "to take over"
		if t.Done {
			what = "taken over"
		}
		fmt.Fprintf(&b, "%s: %s (%d in shards), %s, %s\n", what, volume.Count(t.Volumes, "volume"), t.InShards, volume.Count(int(t.Files), "file"), command.FormatBytes(t.Bytes))
	}
	if len(t.Servers) > 0 {
		fmt.Fprintf(&b, "volume servers: %s\n", strings.Join(t.Servers, ", "))
	}
	if t.Short > 0 {
		fmt.Fprintf(&b, "%s %s copies or shards; writes that only the lost disks had are lost\n", volume.Count(t.Short, "volume"), volume.Agree(t.Short, "lacks", "lack"))
	}
	for _, why := range t.Waits {
		fmt.Fprintf(&b, "missing: %s\n", why)
	}
	for _, why := range t.Left {
		fmt.Fprintf(&b, "left as it is: %s\n", why)
	}
	return b.String()
}
