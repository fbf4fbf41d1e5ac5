package operator

import (
	"bytes"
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
	"weedd/daemon/cli/output"
	"weedd/daemon/client"
	"weedd/volume"
)

type statusOptions struct {
	masters []string
	json    bool
	viewOptions
	whole   bool
	wait    time.Duration
	timeout time.Duration
}

func newStatusCommand() *cobra.Command {
	var opt statusOptions
	cmd := &cobra.Command{
		Use:        "status",
		SuggestFor: []string{"list"},
		Short:      "Show the cluster's nodes, leader, volumes and problems",
		Long: `Print a master's view of the cluster. Each master given with --master is also asked
whether it is up and which leader it follows.

With --whole, the cluster is healthy only if nothing is missing: every master and volume
server is up, and every volume has all its copies available. One host can then stop
without clients noticing, so check this before you stop a host and after it is back.
The exception is a volume with replication 000: its single copy is all that was asked
for, so --whole succeeds, although its files cannot be read while its host is down. On a
cluster of several hosts a warning says so.
With S3, every master must also vote in its names and be up to date there. While S3 waits
for the section [s3] on some masters, --whole succeeds, so that each can be restarted.
--whole also fails if a directory has a leftover copy that is no longer part of its
volume (left_overs in JSON), because SeaweedFS would serve that copy after a move back.

Many problems that differ only in names and numbers are shown as one line. --problems
and --json list them all. The lines with an arrow say what ends a problem: what you must
do first, if anything, and the command to type.

A copy is in sync if the masters have recorded that it has every acknowledged write. It
is available if its node is also up. A volume is degraded while it has fewer copies
available than its replication requires.

Exit codes: 0 if the cluster has no problem of severity error (there may be warnings,
as for volumes whose repair is under way), 1 if it has one, 2 if no master could be
reached or none leads. A node that is down is an error, also after a planned stop. So is
a repair or a drain that cannot go on. Without a leader, the command shows the nodes that
one master knows, and what to do next.`,
		Example: `  weedd status
  weedd status --master 192.168.100.117:9333,192.168.100.172:9333,192.168.100.2:9333
  weedd status --volumes
  weedd status --whole --wait 5m && systemctl restart weedd
  weedd status --json | jq '.problems'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return awaitStatus(cmd.Context(), opt, cmd.OutOrStdout())
		},
	}
	command.AddMasterFlag(cmd, &opt.masters)
	f := cmd.Flags()
	f.BoolVar(&opt.json, "json", false, "print the full status as JSON")
	f.BoolVar(&opt.volumes, "volumes", false, "list every volume and its copies")
	f.BoolVar(&opt.problems, "problems", false, "list every problem, without grouping similar ones")
	f.BoolVar(&opt.whole, "whole", false, "report an error if any node or copy is missing")
	f.DurationVar(&opt.wait, "wait", 0, "wait up to this long for the cluster to become healthy")
	f.DurationVar(&opt.timeout, "timeout", 5*time.Second, "how long to wait for a response")
	return cmd
}

// statusInterval is how often the status is polled while waiting.
const statusInterval = 500 * time.Millisecond

// awaitStatus polls until the cluster is healthy or opt.wait is over, and prints the
// last answer.
func awaitStatus(ctx context.Context, opt statusOptions, out io.Writer) error {
	deadline := time.Now().Add(opt.wait)
	for {
		var answer bytes.Buffer
		err := status(ctx, opt, &answer)
		if err == nil || time.Now().Add(statusInterval).After(deadline) {
			_, werr := answer.WriteTo(out)
			return errors.Join(err, werr)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(statusInterval):
		}
	}
}

func status(ctx context.Context, opt statusOptions, out io.Writer) error {
	c, err := command.NewClient(ctx, client.Options{Masters: opt.masters, Patience: opt.timeout, Attempts: 3 * len(opt.masters), Stall: opt.timeout})
	if err != nil {
		return err
	}
	defer c.Close()
	view, err := c.Status(ctx)
	if err != nil {
		if err := printLeaderless(ctx, c, opt.json, out); err != nil {
			return err
		}
		return command.WithExitCode(command.ExitUnreachable, errors.Join(append([]error{err}, unreadyReasons(ctx, c)...)...))
	}
	absent := cluster.SeverityWarn // severity of a master that does not answer
	if opt.whole {
		absent = cluster.SeverityError
		view.Problems = append(view.Problems, missingForWhole(view)...)
	}
	view.Problems = append(view.Problems, queryMasters(ctx, c, view, absent)...)
	if view.Leader == (cluster.ViewLeader{}) && !slices.ContainsFunc(view.Problems, isError) {
		view.Problems = append(view.Problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "no master leads"})
	}
	slices.SortStableFunc(view.Problems, func(a, b cluster.ViewProblem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	if opt.json {
		err = output.PrintJSON(out, view)
	} else {
		err = printView(out, view, opt.viewOptions)
	}
	if n := count(view.Problems, isError); err == nil && n > 0 {
		err = command.WithExitCode(command.ExitProblems, fmt.Errorf("the cluster has %s", volume.Count(n, "error")))
	}
	return err
}

// unreadyReasons asks the masters why they are not ready.
func unreadyReasons(ctx context.Context, c *client.Client) (why []error) {
	for _, m := range c.Masters() {
		if e := (*client.RequestError)(nil); errors.As(c.Ready(ctx, m), &e) && e.Text != "" {
			why = append(why, fmt.Errorf("%s is not ready: %s", m[strings.LastIndexByte(m, '/')+1:], e.Text))
		}
	}
	return why
}

// missingForWhole lists what the cluster lacks for --whole, except what is already an error.
func missingForWhole(view cluster.View) (problems []cluster.ViewProblem) {
	lacks := func(format string, args ...any) {
		problems = append(problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "not whole: " + fmt.Sprintf(format, args...)})
	}
	for _, m := range view.Masters {
		if !m.Voter {
			lacks("master %s has no vote yet", output.OrDash(m.Address))
		}
	}
	if s := view.S3; s != nil && !s.IsWhole() && !s.IsServed() {
		lacks("S3 is not served")
	} else if s != nil && !s.IsWhole() {
		lacks("the names of S3 have %d of %s current", s.CountCurrent(), volume.Count(len(s.Members), "member"))
	}
	for _, n := range view.Nodes {
		if n.Alive && !n.Ready {
			lacks("volume server %s is not ready", output.OrDash(n.URL))
		}
	}
	for _, v := range view.Volumes {
		if n, of := v.Available(); n < of {
			lacks("volume %d has %d of %s available", v.Entry.Volume, n, volume.Count(of, "copy"))
		} else if n, ok := v.Shards(); ok && n.Have < n.Of {
			lacks("volume %d has %d of %d shards available", v.Entry.Volume, n.Have, n.Of)
		}
		if slices.ContainsFunc(v.Copies, func(c cluster.ViewCopy) bool { return c.Report != nil && c.Report.Removed.Files != "" }) {
			lacks("removed files of volume %d are not written back yet", v.Entry.Volume)
		}
	}
	if i := slices.IndexFunc(view.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Restoring != nil }); i >= 0 {
		lacks("volumes are still being restored, such as volume %d", view.Volumes[i].Entry.Volume)
	}
	if n := len(view.Adopting); n > 0 {
		lacks("%s not adopted yet, such as volume %d", volume.Count(n, "SeaweedFS volume"), view.Adopting[0])
	}
	names := view.Names()
	for _, l := range view.LeftOvers {
		lacks("%s on %s is a leftover copy of volume %d, and SeaweedFS would serve it: %s", l.Path, names.Of(l.Node), l.Volume, l.Why)
	}
	return problems
}

// queryMasters asks the masters from the command line whether they are there and which
// leader they follow.
func queryMasters(ctx context.Context, c *client.Client, view cluster.View, severity string) []cluster.ViewProblem {
	var problems []cluster.ViewProblem
	add := func(format string, args ...any) {
		problems = append(problems, cluster.ViewProblem{Severity: severity, What: fmt.Sprintf(format, args...)})
	}
	for _, m := range c.Masters() {
		addr := m[strings.LastIndexByte(m, '/')+1:]
		switch s, err := c.MasterStatus(ctx, m); {
		case c.OtherScheme(m, err):
		case err != nil:
			add("master %s does not answer: %v", addr, err)
		case s.Leader == "" && !s.IsLeader:
			add("master %s knows no leader", addr)
		case s.Leader != "" && view.Leader.Address != "" && s.Leader != view.Leader.Address && !strings.HasPrefix(s.Leader, view.Leader.Address+"."):
			add("master %s follows %s, but the view names %s as leader", addr, s.Leader, view.Leader.Address)
		}
	}
	return problems
}

func isError(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }
