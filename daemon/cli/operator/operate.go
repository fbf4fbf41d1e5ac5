package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// requester holds the flags shared by all commands that ask the leader for something.
type requester struct {
	masters []string
	json    bool
	timeout time.Duration
}

func (o *requester) addFlags(cmd *cobra.Command) {
	command.AddMasterFlag(cmd, &o.masters)
	cmd.Flags().BoolVar(&o.json, "json", false, "print the result as JSON")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 15*time.Second, "how long to wait for a response")
}

const exitCodesHelp = `

Exit codes: 0 on success, 1 if the request was refused, 2 if nothing was tried because
no master could be reached or the command line is incomplete.`

const adminHelp = `

To make changes, run this command on a master's host, or on a host listed in
access.admin. Masters refuse changes from other addresses.`

// client returns a client that asks silent masters last. Otherwise they could use up the timeout while another would answer.
func (o *requester) client(ctx context.Context) (*client.Client, error) {
	c, err := command.NewClient(ctx, client.Options{Masters: o.masters, Patience: o.timeout, Attempts: 3 * len(o.masters), Stall: o.timeout})
	if err == nil && len(o.masters) > 1 {
		probing, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = c.Await(probing) // if none responds, the request says why
	}
	return c, err
}

// request sends one operation to the leader, and prints which nodes have not yet learned of it. The
// exit code of its error tells a refusal from no response.
func (o *requester) request(cmd *cobra.Command, op cluster.Operation) (cluster.Outcome, error) {
	c, err := o.client(cmd.Context())
	if err != nil {
		return cluster.Outcome{}, err
	}
	defer c.Close()
	warn := command.WarnOfWayBack(cmd.ErrOrStderr())
	if op.Finalize != nil { // it has asked already
		warn = nil
	}
	var out cluster.Outcome
	err = warn.Before(cmd.Context(), func(ctx context.Context) (err error) {
		out, err = operate(ctx, c, op)
		if refused, ok := errors.AsType[*client.RequestError](err); ok && errors.Is(refused, volume.ErrWayBack) {
			return volume.FromCode(volume.Code(volume.ErrWayBack), refused.Text)
		}
		return err
	})
	if !o.json {
		command.EscapeLines(&out)
	}
	var refused *client.RequestError
	switch {
	case err == nil && len(out.Away) > 0 && !o.json:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "these nodes are down and will get the change when they return: %s\n", strings.Join(out.Away, ", "))
		return out, err
	case err == nil:
		return out, nil
	case errors.As(err, &refused) && refused.Status/100 == 4 && refused.Text != "":
		return out, errors.New(refused.Text)
	}
	return out, command.WithExitCode(command.ExitUnreachable, err)
}

// print prints an outcome as JSON, or else what text makes of it.
func (o *requester) print(cmd *cobra.Command, out cluster.Outcome, text func(cluster.Outcome) string) error {
	return command.Print(cmd.OutOrStdout(), o.json, out, func() string { return text(out) })
}

// requestAndPrint is for the commands that do nothing between the two.
func (o *requester) requestAndPrint(cmd *cobra.Command, op cluster.Operation, text func(cluster.Outcome) string) error {
	out, err := o.request(cmd, op)
	if err != nil {
		return err
	}
	return o.print(cmd, out, text)
}

func newDrainCommand() *cobra.Command {
	var o requester
	var undo, wait bool
	cmd := &cobra.Command{
		Use:   "drain NODE [DIRECTORY]",
		Short: "Move all copies off a volume server or one of its directories",
		Long: `Move all copies off a volume server, or off one of its directories, and place no new
copies there. NODE is a node id, a name or an address as shown by "weedd status", a host
name, or a mount point in the key disks.
You can also drain a node that is down: its copies are rebuilt elsewhere immediately.

A copy is removed only after its replacement has the whole volume, so a drain never
leaves a file on fewer hosts than required. The masters carry out the drain in the
background, even if the leader changes; "weedd status" shows the progress. When it is
complete, you can remove the host or disk. The drain stays in effect until you undo it.

Copies in a drained directory move to other hosts or, if no host is suitable, to another
directory on the same host. If neither is possible, they stay, and "weedd status" shows
why.` + adminHelp + exitCodesHelp,
		Example: `  weedd drain 192.168.100.172:8080
  weedd drain node-2 /mnt/disk2
  weedd drain --wait 9f86d081884c7d65
  weedd drain --undo 192.168.100.172:8080`,
		RunE: func(cmd *cobra.Command, args []string) error {
			d := cluster.Drain{Node: args[0], Undo: undo}
			if len(args) == 2 {
				d.Dir = args[1]
			}
			out, err := o.request(cmd, cluster.Operation{Drain: &d})
			if err == nil && out.Drain != nil && out.Drain.Shortfall > 0 {
				command.Lines(cmd.ErrOrStderr()).Linef("%s; add a disk or a volume server, or run weedd drain --undo", shortfallText(out.Drain.Shortfall))
			}
			if err == nil && wait && out.Drain != nil {
				out.Drain, err = o.awaitDrain(cmd.Context(), *out.Drain, cmd.ErrOrStderr())
			}
			if err != nil {
				return err
			}
			return o.print(cmd, out, func(out cluster.Outcome) string {
				if out.Drain == nil {
					return strings.Join(args, " ") + " accepts copies again\n"
				}
				return drainText(*out.Drain, out.Names) + "\n"
			})
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&undo, "undo", false, "end the drain and allow new copies there again")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the drain is complete")
	return cmd
}

func shortfallText(lacking int64) string {
	return "the other disks lack " + command.FormatBytes(lacking) + " for its data, and uploads fail once they are full"
}

// drainPoll is how often awaitDrain checks.
const drainPoll = time.Second

// awaitDrain waits until a drain is complete or was undone. It says so at first, and whenever the drain has a new obstacle.
func (o *requester) awaitDrain(ctx context.Context, d cluster.ViewDrain, errOut io.Writer) (*cluster.ViewDrain, error) {
	c, err := o.client(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	bar := command.NewProgress(errOut, "draining", 0, true)
	defer bar.Done()
	began, seen, toldWhy := time.Now(), false, ""
	for isFirst := true; ; isFirst = false {
		v, err := c.Summary(ctx, cluster.ViewQuery{})
		if err != nil {
			return nil, command.WithExitCode(command.ExitUnreachable, err)
		}
		there := false
		for _, now := range v.Drains {
			if now.Node == d.Node && command.EscapeLine(now.Dir) == command.EscapeLine(d.Dir) {
				d = now
				there, seen = true, true
			}
		}
		switch {
		case d.Done && there:
			return &d, nil
		case !there && (seen || time.Since(began) > o.timeout): // the drain appears in the view some seconds after it began
			return nil, fmt.Errorf("the drain of %s was undone", d.Node)
		}
		if isFirst || d.Why != toldWhy {
			bar.Linef("waiting for the drain of %s; weedd status shows how it goes on", drainText(d, v.Names()))
			toldWhy = d.Why
		}
		bar.Describe(drainText(d, v.Names()))
		if !pace.Sleep(ctx, drainPoll) {
			return nil, fmt.Errorf("stopped waiting; the drain continues in the background: %w", ctx.Err())
		}
	}
}

// drainText describes the progress of a drain.
func drainText(d cluster.ViewDrain, names cluster.Names) string {
	command.EscapeLines(&d)
	what := names.Of(d.Node)
	if d.Dir != "" {
		what = d.Dir + " of " + what
	}
	text := fmt.Sprintf("%s: %s to move, %s", what, volume.Count(d.Work.Copies, "volume"), command.FormatBytes(d.Work.Bytes))
	switch {
	case d.Done:
		text = what + ": nothing is left there"
	case d.Work.Copies == 0 && d.Dropping == 0:
		text = what + ": all known copies have moved; the node has not reported its volumes yet"
	case d.Work.Copies == 0:
		text = fmt.Sprintf("%s: all copies have moved, %s to delete", what, volume.Count(d.Dropping, "old copy"))
	case d.Work.Seconds >= 0:
		text += ", about " + seconds(d.Work.Seconds)
	}
	if d.Stuck > 0 {
		text += fmt.Sprintf("; %d of them cannot be moved (%s)", d.Stuck, d.Why)
	}
	if d.Foreign > 0 {
		text += fmt.Sprintf("; %s %s not moved", volume.Count(d.Foreign, "SeaweedFS volume"), volume.Agree(d.Foreign, "is", "are"))
	}
	return text
}

func seconds(n int64) string { return (time.Duration(n) * time.Second).String() }

func newRepairCommand() *cobra.Command {
	var o requester
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Rebuild the copies of hosts that are down, without waiting",
		Long: `Rebuild the copies of all hosts that are down now, without waiting for them to return.

Repair is normally automatic: a copy is rebuilt when it is lost, or when its host has
been down for master.repair_after. Use this command if you know that the hosts will not
be back soon. If such a host does return, the other copies are checked against its
copies. Its copies are then kept where they are needed, and dropped elsewhere.

With --dry-run, print what would be done for each volume and why, and change nothing.` + adminHelp + exitCodesHelp,
		Example: `  weedd repair --dry-run
  weedd repair
  weedd repair --dry-run --json | jq '.volumes[].why'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.requestAndPrint(cmd, cluster.Operation{Repair: &cluster.Repair{DryRun: dryRun}}, plansText)
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be done, and why")
	return cmd
}

func plansText(o cluster.Outcome) string {
	var b strings.Builder
	if len(o.Volumes) == 0 {
		b.WriteString("no volume needs repair\n")
	}
	for _, e := range o.Volumes {
		switch {
		case e.Delete:
			fmt.Fprintf(&b, "volume %d: delete: %s\n", e.Entry.Volume, e.Why)
		case e.Next != nil:
			fmt.Fprintf(&b, "volume %d: %s\n  %s\n", e.Entry.Volume, e.Why, changeText(e.Entry, *e.Next, o.Names))
		default:
			fmt.Fprintf(&b, "volume %d is waiting: %s\n", e.Entry.Volume, strings.Join(e.Waits, "; "))
		}
	}
	if o.More > 0 {
		fmt.Fprintf(&b, "and %s\n", volume.Count(o.More, "more volume"))
	}
	return b.String()
}

// changeText describes how an entry changes.
func changeText(was, next volume.Entry, names cluster.Names) string {
	text := func(e volume.Entry) string {
		var parts []string
		for _, h := range e.InSync {
			name := names.Of(h.Node)
			if h.Node == e.Primary {
				name += " (primary)"
			}
			parts = append(parts, name)
		}
		for _, h := range e.Joining {
			parts = append(parts, names.Of(h.Node)+" (joining)")
		}
		return fmt.Sprintf("%s on %s", e.State, strings.Join(parts, ", "))
	}
	return text(was) + "  →  " + text(next)
}

func newExplainCommand() *cobra.Command {
	var o requester
	cmd := &cobra.Command{
		Use:   "explain VOLUME",
		Short: "Show the state of a volume, what happens to it next, and why",
		Long: `Ask the leader about one volume: which nodes hold it, which is the primary, what these
nodes report, what the leader does next, and what it is waiting for. VOLUME is a volume
number or a file id.

This command changes nothing. It works from any host, unless access.monitor is set.` + exitCodesHelp,
		Example: `  weedd explain 7
  weedd explain 7,01637037d6 --master 192.168.100.117:9333
  weedd explain 7 --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			number, _, _ := strings.Cut(args[0], ",")
			id, err := volume.ParseID(number)
			if err != nil {
				return command.WithExitCode(command.ExitUsage, err)
			}
			return o.requestAndPrint(cmd, cluster.Operation{Explain: &id}, func(out cluster.Outcome) (text string) {
				for _, e := range out.Volumes {
					text += explanationText(e, out.Names)
				}
				return text
			})
		},
	}
	o.addFlags(cmd)
	return cmd
}

func explanationText(x cluster.Explanation, names cluster.Names) string {
	var b strings.Builder
	e := x.Entry
	is := fmt.Sprintf("%s at epoch %d", e.State, e.Epoch)
	if e.Foreign() {
		is = "not adopted, and read-only"
	}
	fmt.Fprintf(&b, "volume %d of collection %s, replication %s, is %s\n", e.Volume, cmp.Or(e.Spec.Collection, "(default)"), e.Spec.Placement, is)
	t := command.NewTable(&b)
	for _, c := range x.Copies {
		if e.Foreign() {
			fmt.Fprintf(t, "  %s\t%s\n", names.Of(c.Node), c.State)
			continue
		}
		fmt.Fprintf(t, "  %s\t%s\tcopy %s\t%s\n", names.Of(c.Node), c.Role, c.Copy, c.State)
	}
	t.Flush()
	switch {
	case x.Delete:
		fmt.Fprintf(&b, "it will be deleted: %s\n", x.Why)
	case x.Next != nil:
		fmt.Fprintf(&b, "next: %s\n  %s\n", x.Why, changeText(e, *x.Next, names))
	}
	for _, w := range x.Waits {
		fmt.Fprintf(&b, "%s\n", w)
	}
	return b.String()
}

func newPromoteCommand() *cobra.Command {
	var o requester
	var yes bool
	cmd := &cobra.Command{
		Use:   "promote VOLUME NODE",
		Short: "Make an incomplete copy the primary when all copies in sync are lost",
		Long: `Make the incomplete copy on NODE the primary of a volume. Use this when every copy that
was in sync is permanently lost, and only a copy that fell behind or was still being
built remains. The cluster never promotes such a copy automatically, however little it
lacks, so the volume waits until you do.

New copies are built from the promoted one. Any data that it lacks is lost. If a lost
copy returns later, it is not used: its files are set aside on its host, or only its newer
writes are kept there, for a week. "weedd events" then says where, and "weedd volume export"
reads them. The command is refused while a copy with the whole volume is available.

Without --yes, only print what would be lost, including the objects of S3.` + adminHelp + exitCodesHelp,
		Example: `  weedd explain 7
  weedd promote 7 192.168.100.172:8080
  weedd promote 7 192.168.100.172:8080 --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := volume.ParseID(args[0])
			if err != nil {
				return command.WithExitCode(command.ExitUsage, err)
			}
			return o.requestWithConsent(cmd, cluster.Operation{Promote: &cluster.Promote{Volume: id, Node: args[1], DryRun: !yes}}, consent{
				given: yes, when: "all copies in sync are permanently lost", volumes: []volume.ID{id}, fate: mayLoseBytes})
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that all copies in sync are permanently lost")
	return cmd
}

// consent is what an operator agrees to with --yes.
type consent struct {
	given   bool
	when    string // the condition that it confirms
	volumes []volume.ID
	fate    string // of the objects of S3 in those
}

// requestWithConsent requests an operation that loses files. Without consent it only shows what would
// happen.
func (o *requester) requestWithConsent(cmd *cobra.Command, op cluster.Operation, c consent) error {
	out, err := o.request(cmd, op)
	if err != nil {
		return err
	}
	var cost *ObjectCost
	var note string
	switch {
	case !touchesS3(out):
	case c.given:
		note = "weedd status will say whether objects of S3 lack bytes now, and what brings them back\n"
	default:
		cost = o.findObjectCost(cmd, c.volumes)
		note = cost.text(c.fate)
	}
	result := struct {
		cluster.Outcome
		S3 *ObjectCost `json:"s3,omitempty"`
	}{out, cost}
	err = command.Print(cmd.OutOrStdout(), o.json, result, func() string { return plansText(out) + note })
	if err == nil && !c.given {
		err = command.UsageError("nothing was changed; if a host with a copy in sync is only down, its return is enough; add --yes if %s, and weedd status offers no rescue from a former disk", c.when)
	}
	return err
}

func newForgetCommand() *cobra.Command {
	var o requester
	var yes bool
	cmd := &cobra.Command{
		Use:   "forget VOLUME...",
		Short: "Delete volumes whose copies are all permanently lost",
		Long: `Delete volumes whose copies are all permanently lost, for example a volume with a single
copy whose host was destroyed. The cluster would otherwise wait for them forever;
"weedd repair --dry-run" lists them.

Afterwards, "weedd status --whole" no longer reports the volumes as missing. Their files
are lost, and their numbers are never reused. If a copy returns later, it is not served:
its files are set aside on its host, where "weedd volume export" can read them.

The command is refused while a running node has not reported its volumes yet, or has a
healthy copy of one of these volumes. "weedd promote" may be able to use that copy. To
abandon it too, first stop the daemon on that node. Two kinds of remains do not block the
command, and are set aside: shards that are too few to read the volume, and a copy that
has missed a compaction.

You can always forget a volume whose restore from a backup has not finished. Its partial
copies are deleted.

Without --yes, only print what would be lost, including the objects of S3.` + adminHelp + exitCodesHelp,
		Example: `  weedd repair --dry-run
  weedd forget 7 12
  weedd forget 7 12 --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := volumeIDs(args)
			if err != nil {
				return err
			}
			return o.requestWithConsent(cmd, cluster.Operation{Forget: &cluster.Forget{Volumes: ids, DryRun: !yes}}, consent{
				given: yes, when: "all copies are permanently lost", volumes: ids,
				fate: "cannot be read without these volumes, until a restore repairs them"})
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that all copies are permanently lost")
	return cmd
}

func newReadOnlyCommand() *cobra.Command {
	var o requester
	var undo bool
	cmd := &cobra.Command{
		Use:   "readonly VOLUME...",
		Short: "Make volumes read-only, or writable again with --undo",
		Long: `Make volumes read-only. They get no new files, and writes and deletes fail with status
500, as in SeaweedFS. Reads continue. The volumes are still repaired, moved by a drain,
and deleted with their collection. They are not compacted, and do not expire with their
time to live. The setting survives a change of leader.

Writes that have already started are finished, not aborted. When the command succeeds,
none of the volumes has a write in progress. Either all the named volumes are changed,
or none.

--undo makes volumes writable again. It also applies in two other cases:

  - A volume that became read-only because its last copy failed stays read-only until
    you use --undo. That is refused while the failed copy is the only one; use
    "weedd volume export" to read its files.
  - A volume that SeaweedFS marked read-only is not adopted by the cluster. --undo
    removes the mark, and the volume is then adopted.` + adminHelp + `

Exit codes: 0 on success, 1 if the request was refused or a host has not confirmed the
change yet, 2 if nothing was tried because no master could be reached or the command
line is incomplete.`,
		Example: `  weedd readonly 7
  weedd readonly 7 12
  weedd explain 7
  weedd readonly --undo 7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := volumeIDs(args)
			if err != nil {
				return err
			}
			out, err := o.request(cmd, cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: ids, Undo: undo}})
			if err != nil {
				return err
			}
			err = o.print(cmd, out, readOnlyText)
			if late := slices.ContainsFunc(out.Volumes, func(x cluster.Explanation) bool { return len(x.Waits) > 0 }); late && err == nil {
				err = errors.New("the change is recorded, but not all nodes have confirmed it yet; run the command again to check")
			}
			return err
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&undo, "undo", false, "make the volumes writable again")
	return cmd
}

func readOnlyText(o cluster.Outcome) string {
	var b strings.Builder
	for _, x := range o.Volumes {
		is := string(x.Entry.State)
		if x.Entry.Foreign() {
			is = "a SeaweedFS volume: " + x.Why
		}
		fmt.Fprintf(&b, "volume %d is %s%s\n", x.Entry.Volume, is, strings.Join(append([]string{""}, x.Waits...), "; "))
	}
	return b.String()
}

// volumeIDs parses the volume numbers of a command line.
func volumeIDs(args []string) (ids []volume.ID, err error) {
	for _, arg := range args {
		id, err := volume.ParseID(arg)
		if err != nil {
			return nil, command.WithExitCode(command.ExitUsage, err)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func newMasterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "master",
		Short: "Manage the group of masters",
		Long: `Masters join automatically: start a daemon with the master role, and name any node of the
cluster in its gossip.join. A master that returns with another address, or with an empty
data directory, takes its old place. The only manual step is to remove a master that is
permanently gone.`,
	}
	cmd.AddCommand(newMasterRemoveCommand())
	return cmd
}

func newMasterRemoveCommand() *cobra.Command {
	var o requester
	cmd := &cobra.Command{
		Use:   "remove MASTER",
		Short: "Remove a permanently lost master from the group",
		Long: `Remove a master from the group of masters, so that it no longer counts toward the majority
that must be up. MASTER is its node id, its name or address as shown by "weedd status",
its host name, or its raft id.

Stop the master first: a running master would rejoin immediately. The remaining masters
must be a majority of the group as it was before the removal.` + adminHelp + exitCodesHelp,
		Example: `  weedd master remove 192.168.100.2:9333
  weedd master remove 9f86d081884c7d65`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.requestAndPrint(cmd, cluster.Operation{Remove: &cluster.RemoveVoter{Master: args[0]}}, func(cluster.Outcome) string {
				return fmt.Sprintf("master %s was removed\n", args[0])
			})
		},
	}
	o.addFlags(cmd)
	return cmd
}
