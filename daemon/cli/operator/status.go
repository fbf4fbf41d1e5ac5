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
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/volume"
	"weedd/volume/base/pace"
)

type statusOptions struct {
	masters []string
	json    bool
	viewOptions
	query   cluster.ViewQuery // from the flags that select volumes
	paged   bool              // any of those was given
	whole   bool
	healthy bool
	wait    time.Duration
	timeout time.Duration
}

func newStatusCommand() *cobra.Command {
	var opt statusOptions
	var volumes []string
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show what is stored, the free space, the nodes and any problems",
		Long: `Print a master's view of the cluster. Each master given with --master is also asked
whether it is up and which leader it follows.

With --whole, the cluster is healthy only if nothing is missing: every master and volume
server is up, and every volume has all its copies available. One host can then stop
without clients noticing, so check this before you stop a host and after it is back. The
exception is a volume with replication 000: its single copy is all that was asked for, so
--whole succeeds, although its files cannot be read while its host is down. On a cluster
of several hosts a warning says so. It also succeeds with masters on fewer than three
hosts, although uploads and S3 then stop with such a host.

With S3, --whole also needs every master to have up-to-date metadata, and a vote on
changes to it. If every master has the [s3] section, S3 must be served. While some lack
it, --whole succeeds, so that you can restart them one by one.

Some problems are only warnings and do not fail --whole, because stopping a host makes
them no worse. Lost objects, a missing S3 port, and a floating address on no host or on
several are such warnings, but the status no longer says "healthy". With --whole, any
trouble with a webhook, mirror or replica is only a warning too, even dropped events.

--healthy is for monitors: the command then fails unless the first line says "healthy".
The exit code is 1, or 2 without a leader. "not known yet" fails only after five minutes.
The URL /cluster/healthy gives the same verdict.

--wait also lasts while the status says "not known yet", as just after a start.

A missing encryption key fails --whole, unless no master has that key and new objects use
another one. So does a leftover copy that is no longer part of its volume (left_overs in
JSON), because SeaweedFS would serve that copy if you moved back to it.

Many problems that differ only in names and numbers are shown as one line. --problems and
--json list them all. The lines with an arrow say how to fix a problem: what you must do
first, if anything, and the command to type.

--volumes and --json list every volume, which takes seconds in a very large cluster.
--limit, --after, --volume, --collection and --with-problems list only some. The totals,
the problems and the exit code are still those of the whole cluster. --json then has the
totals in "summary", and --json --limit 0 lists no volume.

A copy is available if it is in sync and its node is up. A volume is degraded while it has
fewer copies available than its replication requires.

Exit codes: 0 if the cluster has no errors, 1 if it has some, 2 if no master could be
reached or none is the leader. Warnings, such as for a volume that is being repaired, do
not count. A node that is down is an error, even after a planned stop. So is a repair or a
drain that is stuck. Without a leader, the command shows the nodes that one master knows,
and what to do next. If no master answers, a host with the key disks shows those.`,
		Example: `  weedd status
  weedd status --master 192.168.100.117:9333,192.168.100.172:9333,192.168.100.2:9333
  weedd status --volumes
  weedd status --with-problems --limit 100
  weedd status --collection photos --limit 100 --after 4711
  weedd status --whole --wait 5m && systemctl restart weedd
  weedd status --healthy >/dev/null || echo "look at the store"
  weedd status --json --limit 0 | jq '.problems'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opt.readSelection(cmd, volumes); err != nil {
				return command.WithExitCode(command.ExitUsage, err)
			}
			err := awaitStatus(cmd.Context(), opt, cmd.OutOrStdout())
			if command.ExitCode(err) != command.ExitUnreachable {
				opt.noteBucket(cmd)
			}
			return err
		},
	}
	command.AddMasterFlag(cmd, &opt.masters)
	f := cmd.Flags()
	f.BoolVar(&opt.json, "json", false, "print the full status as JSON")
	f.BoolVar(&opt.volumes, "volumes", false, "list every volume and its copies")
	f.BoolVar(&opt.problems, "problems", false, "list every problem, without grouping similar ones")
	f.IntVar(&opt.query.Limit, "limit", 0, "list at most this many volumes")
	f.Uint32Var((*uint32)(&opt.query.After), "after", 0, "list only volumes with a higher number")
	f.StringSliceVar(&volumes, "volume", nil, "list only these volumes, by number")
	f.StringVar(&opt.query.Collection, "collection", "", "list only the volumes of this collection")
	f.BoolVar(&opt.query.Problems, "with-problems", false, "list only volumes that have a problem, or lack a copy or shard")
	f.BoolVar(&opt.whole, "whole", false, "report an error if any node or copy is missing")
	f.BoolVar(&opt.healthy, "healthy", false, `fail unless the status says "healthy"`)
	f.DurationVar(&opt.wait, "wait", 0, "wait up to this long for the cluster to become healthy")
	f.DurationVar(&opt.timeout, "timeout", 5*time.Second, "how long to wait for a response")
	return cmd
}

// noteBucket says so if --collection names only a bucket. The exit code remains that of the cluster.
func (o *statusOptions) noteBucket(cmd *cobra.Command) {
	flags := command.AdminFlags{Masters: o.masters}
	if b, ok := flags.FindBucket(cmd.Context(), o.query.Collection); ok {
		fmt.Fprintln(cmd.ErrOrStderr(), b.Explain("all buckets share their volumes; to list those: %s", flags.CommandLine(cmd, "status", "--collection", b.Collection)))
	}
}

// readSelection completes the query from the flags that select volumes.
func (o *statusOptions) readSelection(cmd *cobra.Command, volumes []string) error {
	given := cmd.Flags().Changed
	for _, text := range volumes {
		id, err := volume.ParseID(text)
		if err != nil {
			return fmt.Errorf("--volume: %w", err)
		}
		o.query.Volumes = append(o.query.Volumes, id)
	}
	switch {
	case o.query.Limit < 0:
		return errors.New("--limit must not be negative")
	case !given("limit") || o.query.Limit > cluster.NoLimit:
		o.query.Limit = cluster.NoLimit
	}
	if given("collection") {
		o.query.Collection = cmp.Or(o.query.Collection, volume.NoCollection)
	}
	o.paged = given("limit") || given("after") || summary.HasFilter(o.query)
	o.volumes = (o.volumes || o.paged) && o.query.Limit > 0
	return nil
}

// firstPage is the most volumes that the first request lists. Only the answer that is printed is
// fetched with more.
const firstPage = 1000

// listsVolumes reports whether the output has a list of volumes.
func (o statusOptions) listsVolumes() bool { return o.json || o.volumes || o.paged }

// firstQuery returns the query of the first request. It asks for at most firstPage volumes, and for
// none unless the output or --whole needs them.
func (o statusOptions) firstQuery() cluster.ViewQuery {
	q := o.query
	switch {
	case o.listsVolumes():
		q.Limit = min(q.Limit, firstPage)
	case o.whole:
		q.Problems, q.Limit = true, firstPage
	default:
		q.Limit = 0
	}
	return q
}

// statusInterval is how often the status is polled while waiting.
const statusInterval = 500 * time.Millisecond

// awaitStatus polls until the cluster is healthy or opt.wait is over, and prints the
// last answer.
func awaitStatus(ctx context.Context, opt statusOptions, out io.Writer) error {
	deadline := time.Now().Add(opt.wait)
	for {
		var answer bytes.Buffer
		last := time.Now().Add(statusInterval).After(deadline)
		err := status(ctx, opt, last, &answer)
		hasAnswer := !errors.Is(err, errNotYet)
		timeIsUp := time.Now().Add(statusInterval).After(deadline)
		if err == nil || last || hasAnswer && timeIsUp {
			_, werr := answer.WriteTo(out)
			return errors.Join(err, werr)
		}
		if !pace.Sleep(ctx, statusInterval) {
			return ctx.Err()
		}
	}
}

// errNotYet says that the cluster has errors or does not know yet, and that nothing was printed.
var errNotYet = errors.New("the cluster is not healthy yet")

// status prints the status. Unless this is the last attempt, it fetches no long list of volumes from
// a cluster with errors, and returns errNotYet instead. It also returns that until the health is known.
func status(ctx context.Context, opt statusOptions, last bool, out io.Writer) error {
	view, err := fetchStatus(ctx, opt, opt.firstQuery(), opt.timeout, out)
	if err != nil {
		return err
	}
	if !last && strings.HasPrefix(view.Health(), cluster.NotKnownYet) {
		return errNotYet
	}
	if s := view.Summary; opt.listsVolumes() && opt.query.Limit > firstPage && s.Next != 0 {
		if !last && slices.ContainsFunc(view.Problems, isError) {
			return errNotYet
		}
		if view, err = fetchStatus(ctx, opt, opt.query, opt.timeout+time.Duration(s.Matches)*timePerVolume, out); err != nil {
			return err
		}
	}
	err = command.Print(out, opt.json, forJSON(view, opt.paged), func() string { return viewText(view, opt.viewOptions) })
	if n := command.CountIf(view.Problems, isError); err == nil && n > 0 {
		err = command.WithExitCode(command.ExitProblems, fmt.Errorf("the cluster has %s", volume.Count(n, "error")))
	}
	if err == nil && opt.healthy && !view.PassesAsHealthy() {
		err = command.WithExitCode(command.ExitProblems, errors.New("the cluster is not healthy"))
	}
	return err
}

// forJSON returns v in the form of /cluster/view, where only a page has a summary.
func forJSON(v cluster.View, paged bool) cluster.View {
	if !paged {
		v.Summary = nil
		if len(v.Volumes) == 0 {
			v.Volumes = nil
		}
	}
	return v
}

// fetchStatus returns the answer to q, with the problems that this command finds itself. Without an
// answer it prints what a master knows.
func fetchStatus(ctx context.Context, opt statusOptions, q cluster.ViewQuery, timeout time.Duration, out io.Writer) (cluster.View, error) {
	c, err := (&requester{masters: opt.masters, timeout: timeout}).client(ctx)
	if err != nil {
		return cluster.View{}, err
	}
	defer c.Close()
	view, err := c.Summary(ctx, q)
	if err != nil {
		if err := printLeaderless(ctx, c, opt.json, out); err != nil {
			return view, err
		}
		if err := printOwnDisks(ctx, opt, out); err != nil {
			return view, err
		}
		if errors.Is(err, syscall.ECONNREFUSED) && len(opt.masters) == 1 && isThisHost(ctx, opt.masters[0]) {
			err = fmt.Errorf("no node is running at %s (connection refused); start yours as before, for example with \"systemctl start weedd\", \"make run\" or \"weedd run FILE\", "+
				"or name another master with --master", opt.masters[0])
		}
		return view, command.WithExitCode(command.ExitUnreachable, errors.Join(append([]error{err}, unreadyReasons(ctx, c)...)...))
	}
	absent := cluster.SeverityWarn // severity of a master that does not answer
	if opt.whole {
		absent = cluster.SeverityError
		view.Problems = append(forgiveDroppedEvents(view.Problems), missingForWhole(view.WithMountPoints())...)
	}
	view.Problems = append(view.Problems, queryMasters(ctx, c, view, absent)...)
	if view.Leader == (cluster.ViewLeader{}) && !slices.ContainsFunc(view.Problems, isError) {
		view.Problems = append(view.Problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "no master leads"})
	}
	slices.SortStableFunc(view.Problems, func(a, b cluster.ViewProblem) int { return cmp.Compare(a.Rank(), b.Rank()) })
	return view, nil
}

// timePerVolume is what a timeout allows for each volume that a view lists. It is several times what a slow
// machine needs to encode and decode one.
const timePerVolume = 200 * time.Microsecond

// unreadyReasons asks the masters why they are not ready.
func unreadyReasons(ctx context.Context, c *client.Client) (why []error) {
	for _, m := range c.Masters() {
		if e := (*client.RequestError)(nil); errors.As(c.Ready(ctx, m), &e) && e.Text != "" && !errors.Is(e, volume.ErrUnauthorized) {
			why = append(why, fmt.Errorf("%s is not ready: %s", m[strings.LastIndexByte(m, '/')+1:], e.Text))
		}
	}
	return why
}

// forgiveDroppedEvents makes warnings of those errors, for --whole. A receiver that is down must not hold up restarts.
func forgiveDroppedEvents(problems []cluster.ViewProblem) []cluster.ViewProblem {
	for i, p := range problems {
		if p.Type == "target-dropped" {
			problems[i].Severity = cluster.SeverityWarn
		}
	}
	return problems
}

// isNewToMetadata reports whether m has joined after the state s was taken, which is a little older than the list of
// masters.
func isNewToMetadata(s *cluster.ViewS3, m cluster.ViewMaster) bool {
	isThis := func(member cluster.NamesMember) bool { return member.ID == m.ID }
	return s != nil && s.Phase == cluster.NamesOpen && m.Alive && !slices.ContainsFunc(s.Members, isThis)
}

// missingForWhole lists what the cluster lacks for --whole, except what is already an error.
func missingForWhole(view cluster.View) (problems []cluster.ViewProblem) {
	lacks := func(format string, args ...any) {
		problems = append(problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "not whole: " + fmt.Sprintf(format, args...)})
	}
	for _, d := range view.Disks.Members() {
		hasNode := slices.ContainsFunc(view.Nodes, func(n cluster.ViewNode) bool { return n.ID == d.Node })
		hasMaster := slices.ContainsFunc(view.Masters, func(m cluster.ViewMaster) bool { return m.ID == d.Node })
		if !d.IsFaulty() && (!hasNode || d.Master && !hasMaster) {
			lacks("disk %s is not in use yet", d.Path)
		}
	}
	for _, m := range view.Masters {
		if !m.Voter {
			lacks("master %s has no vote yet", command.OrDash(m.Address))
		} else if isNewToMetadata(view.S3, m) {
			lacks("master %s does not have the metadata of S3 yet", command.OrDash(m.Address))
		}
	}
	if s := view.S3; s != nil && !s.IsWhole() && !s.IsServed() {
		lacks("S3 is not served")
	} else if s != nil && !s.IsWhole() {
		lacks("the metadata of S3 is up to date on %d of %s", s.CountCurrent(), volume.Count(len(s.Members), "master"))
	}
	for _, n := range view.Nodes {
		if n.Alive && !n.Ready {
			lacks("volume server %s is not ready", command.OrDash(n.URL))
		}
	}
	unlisted := view.Summary.NotWhole
	for _, v := range view.Volumes {
		if !summary.IsWhole(v) {
			unlisted--
		}
		for _, why := range summary.WhyNotWhole(v) {
			lacks("%s", why)
		}
	}
	if unlisted > 0 {
		lacks("%s not listed here %s copies, shards or files; weedd status --with-problems lists %s",
			volume.Count(unlisted, "volume"), volume.Agree(unlisted, "lacks", "lack"), volume.Agree(unlisted, "it", "them"))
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

// hasTLSTwin reports whether a master without TLS is also named with https://.
func hasTLSTwin(c *client.Client, master string) bool {
	return slices.Contains(c.Masters(), "https://"+strings.TrimPrefix(master, "http://"))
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
		case errors.Is(err, volume.ErrUnauthorized) && c.Ready(ctx, m) == nil: // [access] is being changed, master by master
		case errors.Is(err, volume.ErrUnauthorized) && hasTLSTwin(c, m): // which is judged by itself
		case err != nil:
			add("master %s does not answer: %v", addr, err)
		case s.Leader == "" && !s.IsLeader:
			add("master %s knows no leader", addr)
		case s.Leader != "" && view.Leader.Address != "" && s.Leader != view.Leader.Address && !strings.HasPrefix(s.Leader, view.Leader.Address+"."):
			add("master %s follows %s, but the status above names %s as leader", addr, s.Leader, view.Leader.Address)
		}
	}
	return problems
}

func isError(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }
