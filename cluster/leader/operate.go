package leader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// maxExplained bounds the volumes of one response, which is one message.
const maxExplained = 200

// outcomeListing returns the outcome that lists the first maxExplained volumes, and counts the rest.
func outcomeListing(volumes []cluster.Explanation) cluster.Outcome {
	shown := min(len(volumes), maxExplained)
	return cluster.Outcome{Volumes: volumes[:shown], More: len(volumes) - shown}
}

// Operate does what an operator asks. When it returns, the decision holds at every node,
// see propagateDecisions. Errors are volume.ErrBadRequest, volume.ErrNotFound for a node or volume
// that is not known, and those of a proposal.
func (l *Leader) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return cluster.Outcome{}, err
	}
	return t.withNodeNames(t.operateAndPropagate(ctx, op))
}

// withNodeNames prepares the outcome or error of an operation for the operator. It replaces the node ids in their texts
// with the names that people use, and adds the table of names to outcomes that also have ids in other fields. On a
// single host with disks it also names no nodes as away.
func (t *term) withNodeNames(out cluster.Outcome, err error) (cluster.Outcome, error) {
	v := cluster.View{Nodes: t.topo.Nodes(time.Now()), Disks: t.opt.Disks()}
	if v.IsOnlyDisks() {
		out.Away = nil // a disk that is out of use serves nobody, and has its problem in the status
	}
	names := v.Names()
	idsToNames := names.Replacer()
	if err != nil {
		return out, &namedError{err, idsToNames.Replace(err.Error())}
	}
	if out.Drain != nil {
		out.Names, out.Drain.Why = names, idsToNames.Replace(out.Drain.Why)
	}
	if out.Balance != nil {
		out.Names = names
		for i := range out.Balance.Moves {
			out.Balance.Moves[i].Reason = idsToNames.Replace(out.Balance.Moves[i].Reason)
		}
	}
	if out.Replication != nil {
		out.Replication.Why = idsToNames.Replace(out.Replication.Why)
	}
	if out.Inventory != nil {
		out.Inventory.Names = names
	}
	for i := range out.Restore {
		out.Restore[i].Why = idsToNames.Replace(out.Restore[i].Why)
	}
	for i := range out.Volumes {
		x := &out.Volumes[i]
		out.Names, x.Why = names, idsToNames.Replace(x.Why)
		for i := range x.Waits {
			x.Waits[i] = idsToNames.Replace(x.Waits[i])
		}
		for i := range x.Copies {
			x.Copies[i].State = idsToNames.Replace(x.Copies[i].State)
		}
	}
	return out, nil
}

// namedError is an error with another text.
type namedError struct {
	error
	text string
}

func (e *namedError) Error() string { return e.text }
func (e *namedError) Unwrap() error { return e.error }

// operateAndPropagate carries out op. If op may have changed the catalog, it then waits a limited time until all
// nodes know the change, and lists those that have not confirmed in Outcome.Away. For a change to read-only or back,
// it also waits until the copies report the new state, and says in Outcome.Volumes what is still open.
func (t *term) operateAndPropagate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	out, err := t.dispatchOperation(ctx, op)
	if err != nil {
		return out, err
	}
	onlyInMemory := op.Repair != nil || op.Balance != nil
	takeoverWaits := out.TakeOver != nil && !out.TakeOver.Done // it has proposed nothing
	if changesNothing := op.Tells(); changesNothing || onlyInMemory || takeoverWaits {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*propagationTimeout) // once for masters, once for volume servers
	defer cancel()
	out.Away = t.propagateDecisions(ctx)
	if op.ReadOnly != nil {
		out.Volumes, err = t.awaitReadOnlyConfirmed(ctx, *op.ReadOnly)
	}
	return out, err
}

// dispatchOperation calls the handler of the operation that op names.
func (t *term) dispatchOperation(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	switch {
	case op.Drain != nil:
		return t.handleDrain(ctx, *op.Drain)
	case op.Repair != nil:
		return t.handleRepair(*op.Repair), nil
	case op.Balance != nil:
		return t.handleBalance(ctx, *op.Balance)
	case op.Explain != nil:
		return t.handleExplain(*op.Explain)
	case op.Promote != nil:
		return t.handlePromote(ctx, *op.Promote)
	case op.Merge != nil:
		return t.handleMerge(ctx, *op.Merge)
	case op.Forget != nil:
		return t.handleForget(ctx, *op.Forget)
	case op.ReadOnly != nil:
		return cluster.Outcome{}, t.handleReadOnly(ctx, *op.ReadOnly)
	case op.Replication != nil:
		return t.handleReplication(ctx, *op.Replication)
	case op.Code != nil:
		return t.handleCode(ctx, *op.Code)
	case op.TakeOver != nil:
		return t.handleTakeOver(ctx, *op.TakeOver)
	case op.Inventory != nil:
		return t.handleInventory(ctx, *op.Inventory)
	case op.PrepareRestore != nil:
		return cluster.Outcome{}, t.handlePrepareRestore(ctx, *op.PrepareRestore)
	case op.Restore != nil:
		return t.handleRestore(ctx, *op.Restore)
	case op.Remove != nil:
		return cluster.Outcome{}, t.removeMaster(ctx, op.Remove.Master)
	case op.Finalize != nil:
		return cluster.Outcome{}, t.finalize(ctx)
	}
	return cluster.Outcome{}, fmt.Errorf("%w: unknown operation, from a newer version; upgrade the masters",
		volume.ErrBadRequest)
}

// checkWayBack refuses an operation that needs a newer protocol version, if its request has the header
// Weedd-Keep-Way-Back: using that version would rule out a downgrade. A proposal checks this by itself when it gets the
// request's ctx. checkWayBack is for operations whose commands are proposed with another context.
func (t *term) checkWayBack(ctx context.Context, needed uint8) error {
	if t.opt.Log.Allows(needed) != nil { // an old master keeps that version from being used anyway
		return nil
	}
	cat, _ := t.opt.Log.Catalog()
	return cluster.CheckWayBack(ctx, cat.Version(), needed)
}

// removeMaster takes a master out of the group. Members are not in the catalog, so an empty
// command follows: a master that has applied it knows the new members.
func (t *term) removeMaster(ctx context.Context, master string) error {
	if err := t.opt.Remove(ctx, master); err != nil {
		return err
	}
	_, err := t.opt.Log.Propose(ctx, catalog.Command{Change: &catalog.Batch{}})
	return err
}

// finalize records that this build's protocol version is in use. If a master is too old for that, the error is
// volume.ErrBadRequest, so that the caller does not retry.
func (t *term) finalize(ctx context.Context) error {
	if err := t.opt.Log.Allows(cluster.ProtocolVersion); err != nil {
		return fmt.Errorf("%w: nothing was changed: finalizing %v", volume.ErrBadRequest, err)
	}
	return decide(ctx, t.opt.Log, catalog.Command{Use: &catalog.Use{Version: cluster.ProtocolVersion}})
}

// handleDrain proposes a drain or its undoing. For a drain it returns the work ahead, and how much of that has no room.
// The round loop of this leader, or of the next, moves the copies.
func (t *term) handleDrain(ctx context.Context, d cluster.Drain) (cluster.Outcome, error) {
	cat, _ := t.opt.Log.Catalog()
	node, err := t.findNode(d.Node, d.Undo, cat)
	if err != nil {
		return cluster.Outcome{}, err
	}
	if err := checkDrainDir(node, d, cat); err != nil {
		return cluster.Outcome{}, err
	}
	cmd := catalog.Drain{Node: node.ID, Dir: d.Dir, Undo: d.Undo}
	if err := decide(ctx, t.opt.Log, catalog.Command{Drain: &cmd}); err != nil {
		return cluster.Outcome{}, fmt.Errorf("drain: %w", err)
	}
	t.log.Info("drain", "peer", node.ID, "dir", d.Dir, "undo", d.Undo)
	if d.Undo {
		return cluster.Outcome{}, nil
	}
	cat, _ = t.opt.Log.Catalog()
	view := t.topo.View(cat, time.Now())
	progress := placement.DrainProgress(view, t.currentSettings(), []catalog.Drain{cmd})
	progress[0].Shortfall = placement.Shortfall(view, node.ID, d.Dir)
	return cluster.Outcome{Drain: &progress[0]}, nil
}

// checkDrainDir refuses a drain of a directory that the node does not have. Without this check, a mistyped drain
// would look finished at once, and a mistyped undo would leave the drain running. An existing drain may be
// undone even if its directory is gone.
func checkDrainDir(n cluster.ViewNode, d cluster.Drain, cat *catalog.Catalog) error {
	undoesExisting := d.Undo && slices.Contains(cat.Drains(), catalog.Drain{Node: n.ID, Dir: d.Dir})
	if d.Dir == "" || undoesExisting {
		return nil
	}
	var dirs []string
	for _, disk := range n.Disks {
		if disk.Dir == d.Dir {
			return nil
		}
		dirs = append(dirs, disk.Dir)
	}
	return fmt.Errorf("%w: node %s has not reported a directory %s; it has %q", volume.ErrNotFound, n.ID, d.Dir, dirs)
}

// findNode finds the one volume server that an operator means by name, see nodesNamed. The error is ErrNotFound if none
// fits, or several fit equally well. undo is set when a drain is to be undone: the id of a drained node is then
// accepted even if that node is no longer known.
func (t *term) findNode(name string, undo bool, cat *catalog.Catalog) (cluster.ViewNode, error) {
	v := cluster.View{Nodes: t.topo.Nodes(time.Now()), Disks: t.opt.Disks()}
	matches := nodesNamed(&v, name)
	if len(matches) == 1 {
		return matches[0], nil
	}
	for _, d := range v.Disks.Faulty() { // a faulty disk that holds no copies may be missing from v.Nodes
		if name == string(d.Node) || name == d.Path {
			return cluster.ViewNode{ID: d.Node}, nil
		}
	}
	if undo && slices.ContainsFunc(cat.Drains(), func(d catalog.Drain) bool { return string(d.Node) == name }) {
		return cluster.ViewNode{ID: volume.NodeID(name)}, nil
	}
	known := slices.Sorted(maps.Values(v.Names()))
	what := "no volume server"
	if len(matches) > 1 {
		what = "more than one volume server"
	}
	return cluster.ViewNode{}, fmt.Errorf("%w: %s is named %q; known servers: %s",
		volume.ErrNotFound, what, name, strings.Join(known, ", "))
}

// nodesNamed returns the volume servers that fit name best. An id fits best, then a server's name, URL or mount point,
// and last its public URL or its host.
func nodesNamed(v *cluster.View, name string) []cluster.ViewNode {
	var byNameOrURL, byPublicURLOrHost []cluster.ViewNode
	for _, n := range v.Nodes {
		disk, _ := v.FindDisk(n.ID)
		host, _, _ := net.SplitHostPort(n.URL)
		switch {
		case name == "":
		case string(n.ID) == name:
			return []cluster.ViewNode{n}
		case n.URL == name || n.Name == name || disk.Path == name:
			byNameOrURL = append(byNameOrURL, n)
		case n.PublicURL == name || host == name:
			byPublicURLOrHost = append(byPublicURLOrHost, n)
		}
	}
	if len(byNameOrURL) > 0 {
		return presentOwner(byNameOrURL) // a name or URL may have passed from one node to another
	}
	return byPublicURLOrHost
}

// presentOwner narrows the nodes that have had one name or address to the one that has it now: the only one that
// is alive, or else the only one that was not replaced. If there is no such node, it returns them all.
func presentOwner(nodes []cluster.ViewNode) []cluster.ViewNode {
	isDown := func(n cluster.ViewNode) bool { return !n.Alive }
	if alive := slices.DeleteFunc(slices.Clone(nodes), isDown); len(alive) == 1 {
		return alive
	}
	isReplaced := func(n cluster.ViewNode) bool { return n.ReplacedBy != "" }
	if last := slices.DeleteFunc(slices.Clone(nodes), isReplaced); len(last) == 1 {
		return last
	}
	return nodes
}

// handleRepair answers weedd repair. Repairs usually wait a while for a node that is down, in case it returns. The
// outcome says what the round loop would do without that wait. Unless it is a dry run, the wait ends.
func (t *term) handleRepair(r cluster.Repair) (out cluster.Outcome) {
	cat, _ := t.opt.Log.Catalog()
	view := t.topo.View(cat, time.Now())
	var away []volume.NodeID
	for i := range view.Nodes {
		if n := &view.Nodes[i]; !n.Alive {
			n.Lost = true // only in this view, which is what the outcome is planned on
			away = append(away, n.ID)
		}
	}
	out.Volumes, out.More = placement.ExplainAll(view, t.currentSettings(), maxExplained)
	if !r.DryRun {
		t.log.Info("operator requested repair", "away", away, "volumes", len(out.Volumes)+out.More)
		t.topo.MarkLost(away)
		t.observed.Raise()
	}
	return out
}

// handlePromote makes a copy that is not in sync the primary, or for a dry run reports what would
// be lost.
func (t *term) handlePromote(ctx context.Context, p cluster.Promote) (cluster.Outcome, error) {
	cat, _ := t.opt.Log.Catalog()
	const undoesDrain = false
	node, err := t.findNode(p.Node, undoesDrain, cat)
	if err != nil {
		return cluster.Outcome{}, err
	}
	view := t.topo.View(cat, time.Now())
	change, reason, err := placement.Promote(view, p.Volume, node.ID)
	if err != nil {
		return cluster.Outcome{}, err
	}
	version := commandVersion([]placement.Step{{Change: &change}})
	if err := t.opt.Log.Allows(version); err != nil { // a master is too old for it
		return cluster.Outcome{}, fmt.Errorf("promote: %w", err)
	}
	explained, _ := placement.Explain(view, t.currentSettings(), p.Volume)
	explained.Next, explained.Why, explained.Waits = &change.Next, reason, nil // the promotion replaces the usual plan
	if p.DryRun {
		return cluster.Outcome{Volumes: []cluster.Explanation{explained}}, nil
	}
	if err := t.checkWayBack(ctx, version); err != nil {
		return cluster.Outcome{}, err
	}
	// The copy may lack blobs, so S3 must check its objects after the proposal. Even one that fails may take effect.
	defer t.s3Doubts.note(&change.Next)
	if explained.Next, err = t.batcher.proposeChange(ctx, change); err != nil {
		return cluster.Outcome{}, fmt.Errorf("promote: %w", err)
	}
	t.log.Warn("operator promoted a copy",
		"volume", p.Volume, "peer", node.ID, "epoch", explained.Next.Epoch, "reason", reason)
	return cluster.Outcome{Volumes: []cluster.Explanation{explained}}, nil
}

// handleForget deletes volumes that have no copy left, or for a dry run reports what would be lost.
func (t *term) handleForget(ctx context.Context, f cluster.Forget) (out cluster.Outcome, err error) {
	cat, _ := t.opt.Log.Catalog()
	out.Volumes, err = placement.Forget(t.topo.View(cat, time.Now()), f.Volumes)
	if err != nil {
		return cluster.Outcome{}, err
	}
	if !f.DryRun {
		res, err := t.opt.Log.Propose(ctx, catalog.Command{Delete: &catalog.Delete{Volumes: f.Volumes, Forget: true}})
		// Objects of S3 may lack blobs now. That also holds after an error, because the command may still be decided.
		for _, e := range out.Volumes {
			t.s3Doubts.note(&e.Entry)
		}
		if err := cmp.Or(err, res.Err); err != nil {
			return cluster.Outcome{}, fmt.Errorf("forget: %w", err)
		}
		for _, e := range out.Volumes {
			t.log.Warn("volume forgotten at an operator's request", "volume", e.Entry.Volume, "reason", e.Why)
		}
	}
	return outcomeListing(out.Volumes), nil
}

// handleExplain answers weedd explain: it reports the state of a volume's copies, and the next step or what that waits
// for.
func (t *term) handleExplain(id volume.ID) (cluster.Outcome, error) {
	cat, _ := t.opt.Log.Catalog()
	view := t.topo.View(cat, time.Now())
	e, inCatalog := placement.Explain(view, t.currentSettings(), id)
	foreign, isForeign := t.adopter.foreignByID(cat)[id]
	switch {
	case inCatalog:
	case isForeign:
		return cluster.Outcome{Volumes: []cluster.Explanation{explainForeign(foreign)}}, nil
	case cat.Deleted(id):
		return cluster.Outcome{}, fmt.Errorf("%w: volume %d was deleted", volume.ErrNotFound, id)
	default:
		return cluster.Outcome{}, fmt.Errorf("%w: volume %d is not in the catalog", volume.ErrNotFound, id)
	}
	for _, why := range []string{describePlannedMove(t.moves.status(), id), t.whyNotConverted(view, id)} {
		if why != "" { // the volume waits for something after all
			isNothing := func(w string) bool { return w == placement.NothingToDo }
			e.Waits = append(slices.DeleteFunc(e.Waits, isNothing), why)
		}
	}
	if left := t.rebuilds.timeLeft(id, time.Now()); left > 0 {
		e.Waits = append(e.Waits, fmt.Sprintf(
			"one of its copies was rebuilt recently; the next rebuild starts in %v at the earliest",
			left.Round(time.Second)))
	}
	return cluster.Outcome{Volumes: []cluster.Explanation{e}}, nil
}
