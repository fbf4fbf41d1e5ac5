package leader

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// This file is about the volumes of a cluster that has lost its masters' state (rule R26).

// awaitsTakeover reports whether the cluster must neither create nor adopt volumes: it is newly founded, and
// nodes have copies that it does not know. It would give out the volume numbers and keys of those copies
// again.
func awaitsTakeover(cat *catalog.Catalog, view placement.View) bool {
	return cat.Unused() && len(placement.UnknownCopies(view)) > 0
}

// checkMayGrow refuses the first volumes of a new cluster while they could collide with volumes on the disks. That is
// so while a takeover is awaited, and for a moment after the start, until the nodes have reported what they have.
func (t *term) checkMayGrow(cat *catalog.Catalog, view placement.View) error {
	switch {
	case awaitsTakeover(cat, view):
		return fmt.Errorf("%w: the disks hold volumes of an earlier cluster, "+
			"and no file ids are given out until an operator runs weedd takeover", volume.ErrUnavailable)
	case cat.Unused() && t.lacksEarlyReports(view):
		return fmt.Errorf("%w: not all volume servers have reported their volumes yet", placement.ErrAway)
	}
	return nil
}

// lacksEarlyReports reports whether the term has just begun, and some node that is up has yet to report.
func (t *term) lacksEarlyReports(view placement.View) bool {
	return time.Since(t.began) < startupGrace && slices.ContainsFunc(view.Nodes, placement.Node.IsUnheard)
}

// copiesAwaitingTakeover has a sentence for each node that reports a copy of the volume id, which the catalog lacks.
// They tell the caller of Entry why the volume may exist all the same.
func (t *term) copiesAwaitingTakeover(id volume.ID) (why []string) {
	cat, _ := t.opt.Log.Catalog()
	for _, n := range t.topo.Nodes(time.Now()) {
		if t.topo.ReportsCopy(cat, n.ID, id) {
			why = append(why, fmt.Sprintf("%s has a copy that waits for weedd takeover", cmp.Or(n.URL, string(n.ID))))
		}
	}
	return why
}

// remains are what lost clusters have left behind.
type remains struct {
	nodes    []volume.NodeID // sorted; they have unknown copies, or belong to one of the clusters
	clusters []string        // sorted
	volumes  int
}

// findRemains finds what lost clusters have left behind: the nodes with copies that the catalog
// does not know, and the nodes of other clusters. A cluster that has a ready master is not
// lost.
func findRemains(cat *catalog.Catalog, view placement.View, members []cluster.Node) remains {
	var nodes []volume.NodeID
	var clusters []string
	volumes := map[volume.ID]bool{}
	for _, s := range placement.UnknownCopies(view) {
		volumes[s.Report.Volume] = true
		nodes = append(nodes, s.Node)
	}
	for _, n := range serversOfLostClusters(cat, members) {
		nodes = append(nodes, n.ID)
		clusters = append(clusters, n.ClusterID)
	}
	slices.Sort(nodes)
	slices.Sort(clusters)
	return remains{nodes: slices.Compact(nodes), clusters: slices.Compact(clusters), volumes: len(volumes)}
}

// serversOfLostClusters returns the running volume servers that belong to another cluster, which has no leader.
func serversOfLostClusters(cat *catalog.Catalog, members []cluster.Node) (servers []cluster.Node) {
	for _, n := range members {
		servesOtherCluster := isOfOtherCluster(cat, n) && n.Alive && n.Roles&cluster.RoleVolume != 0
		if servesOtherCluster && !cluster.HasLeader(members, n.ClusterID) {
			servers = append(servers, n)
		}
	}
	return servers
}

// takeoverProblems reports volumes and nodes that wait for weedd takeover. It is an error if this cluster is new
// or began with a takeover, because the volumes are then probably its own data. In a cluster with volumes of its
// own it is a warning: they came with somebody's disk, unless they have this store's objects. No takeover is advised
// while a master may have survived.
func takeoverProblems(
	cat *catalog.Catalog, view placement.View, members []cluster.Node, shown *cluster.View,
) []cluster.ViewProblem {
	leftBehind, ofMasters := findRemains(cat, view, members), earlierMasterProblems(cat, members)
	hasSurvivor := hasProblem(ofMasters, masterSurvived)
	if len(leftBehind.nodes) == 0 || hasSurvivor {
		return ofMasters
	}
	where := "node " + string(leftBehind.nodes[0])
	if n := len(leftBehind.nodes) - 1; n > 0 {
		where += fmt.Sprintf(" and %d more", n)
	}
	isOfThisStore := func(s placement.Stray) bool { return cat.Metadata().HasCollection(s.Report.Spec.Collection) }
	var p cluster.ViewProblem
	switch {
	case leftBehind.volumes == 0:
		p = warnProblem(unknownCopy, "volume servers belong to cluster %s, which has no masters: %s",
			strings.Join(leftBehind.clusters, " and "), where)
	case cat.Unused():
		p = errorProblem(unknownCopy, "the disks of %s hold volumes of an earlier cluster, %d in all; "+
			"this cluster is new, and gives out no file ids until it has taken them over", where, leftBehind.volumes)
	case cat.Inherited().BeganWithTakeover():
		p = errorProblem(unknownCopy,
			"the disks of %s hold volumes of an earlier cluster that are not taken over yet, %d in all",
			where, leftBehind.volumes)
	case slices.ContainsFunc(placement.UnknownCopies(view), isOfThisStore):
		p = errorProblem(unknownCopy, "the disks of %s hold volumes of this store that the masters have forgotten, "+
			"%d in all, so the latest objects may be missing", where, leftBehind.volumes)
		p = withHeadline(p, "metadata may be lost")
	default:
		p = warnProblem(unknownCopy, "the disks of %s hold volumes that the masters do not know, %d in all: "+
			"they come from another cluster, or the masters have lost their record of them", where, leftBehind.volumes)
	}
	return append(ofMasters, adviseOnTakeover(p, cat, view, members, leftBehind, shown))
}

// adviseOnTakeover adds advice to p, the problem that reports what a lost cluster has left behind. The advice is the
// command weedd takeover, with a first step if that command would have to wait or leave files behind. If the command
// would be refused or change nothing, p gets a step to do by hand instead.
func adviseOnTakeover(
	p cluster.ViewProblem, cat *catalog.Catalog, view placement.View, members []cluster.Node, leftBehind remains,
	shown *cluster.View,
) cluster.ViewProblem {
	plan := placement.PlanTakeover(view, placement.Lost{})
	// the plan if the operator gave up every missing host
	ifAllLost := placement.PlanTakeover(view, placement.Lost{Hosts: math.MaxInt})
	switch err := checkNumberClash(cat, view, members, leftBehind); {
	case err != nil:
		return withFirstStep(p, "%v", err)
	case len(leftBehind.clusters)+len(ifAllLost.Volumes)+len(ifAllLost.Waits) == 0: // the command would change nothing
		// No cluster is to be joined, and no volume taken or awaited. So each of leftBehind.nodes has an unknown copy,
		// and Left has a line for each such volume.
		p.What += "; " + describeLeftCopy(view, leftBehind.nodes[0], ifAllLost.Left)
		return withFirstStep(p, "bring back the missing disks, if there are any; "+
			"or move the volume's files out of that directory, and restart weedd there")
	case len(plan.Waits) > 0 && shown.IsOnlyDisks() && shown.AwaitsReports():
		p = withFirstStep(p, "wait until all disks have reported their volumes, and see the status again")
		return withCommand(p, "", "weedd takeover")
	case len(plan.Waits) > 0 && shown.IsOnlyDisks():
		p = withFirstStep(p, "bring back the missing disks, and see the status again; "+
			"go on only if they are permanently lost (%s); "+
			"in the command, the path of a new disk stands for the one that it has replaced", plan.Waits[0])
		p = withCommand(p, "", "weedd takeover --without", strings.Join(lostDisks(shown.Disks), ","))
		return p.WithRemedy(cluster.Remedy{Kind: cluster.TakeOverVolumes, Paths: lostDisks(shown.Disks)})
	case len(plan.Waits) > 0:
		p = withFirstStep(p, "bring back the missing disks, or name their hosts with --without (%s)", plan.Waits[0])
	case len(plan.Left) > 0:
		p = withFirstStep(p, "move the files that cannot be taken over out of the volume directories (%s)", plan.Left[0])
	}
	return withCommand(p, "", "weedd takeover").WithRemedy(cluster.Remedy{Kind: cluster.TakeOverVolumes})
}

// describeLeftCopy says why the first unknown copy on node cannot be taken over. The node must have such a copy, and
// reasons must have a line "volume N: reason" for it.
func describeLeftCopy(view placement.View, node volume.NodeID, reasons []string) string {
	unknown := placement.UnknownCopies(view)
	s := unknown[slices.IndexFunc(unknown, func(s placement.Stray) bool { return s.Node == node })]
	isAboutIt := func(why string) bool { return strings.HasPrefix(why, fmt.Sprintf("volume %d:", s.Report.Volume)) }
	why := reasons[slices.IndexFunc(reasons, isAboutIt)]
	return fmt.Sprintf("%s on node %s cannot be taken over (%s)", s.Path(), s.Node, why)
}

// lostDisks returns the values of --without on a host with disks: those that are faulty, or have replaced another.
func lostDisks(host *cluster.HostDisks) (paths []string) {
	for _, d := range host.Members() {
		if d.IsFaulty() || d.Replaces != "" {
			paths = append(paths, d.Path)
		}
	}
	if len(paths) == 0 { // the lost disk was removed and has no path any more; any name stands for such a disk
		return []string{"removed-disk"}
	}
	return paths
}

// checkNumberClash returns an error if a takeover would be unsafe, with what the operator should do. There are two
// cases. These masters may be older than a takeover of their volumes by another cluster. Or a node of a lost cluster
// may have a volume whose number this cluster has used for another volume. After a takeover, that node's copy would be
// dropped as a left-over.
func checkNumberClash(cat *catalog.Catalog, view placement.View, members []cluster.Node, leftBehind remains) error {
	if n, found := nodeOfLaterCluster(cat, members); found {
		return fmt.Errorf("stop node %s, or give its disks to masters with empty data directories: "+
			"these masters are from before another cluster took it over", n.ID)
	}
	inLostCluster := map[volume.NodeID]bool{}
	for _, n := range members {
		inLostCluster[n.ID] = slices.Contains(leftBehind.clusters, n.ClusterID)
	}
	neverInCatalog := map[volume.ID]bool{}
	for _, s := range placement.UnknownCopies(view) {
		neverInCatalog[s.Report.Volume] = true
	}
	for _, s := range view.Strays { // the copies that no entry of the catalog names
		numberIsUsed := !s.Report.IsForeign() && !neverInCatalog[s.Report.Volume] // foreign copies are SeaweedFS's
		// If this cluster began with a takeover, the node may merely come late, with another copy of a volume that was
		// taken over. That is no clash, unless the volume has been deleted since.
		isLateCopy := cat.Inherited().BeganWithTakeover() && !s.Deleted
		if inLostCluster[s.Node] && numberIsUsed && !isLateCopy {
			return fmt.Errorf("stop node %s, or give its disks to masters with empty data directories: "+
				"it belongs to another cluster, and both have used the volume number %d", s.Node, s.Report.Volume)
		}
	}
	return nil
}

// nodeOfLaterCluster finds a running node that holds copies by the catalog, but now belongs to another cluster. That
// shows that these masters were restored from a snapshot which is older than a takeover of their volumes.
func nodeOfLaterCluster(cat *catalog.Catalog, members []cluster.Node) (_ cluster.Node, found bool) {
	if cat.Inherited().FirstKey != 0 {
		// This cluster has made a takeover, so the node may itself be back from a snapshot, with the earlier id.
		return cluster.Node{}, false
	}
	for _, n := range members {
		namesIt := func(e *volume.Entry) bool { _, _, ok := e.Holder(n.ID); return ok }
		if n.Alive && isOfOtherCluster(cat, n) && slices.ContainsFunc(cat.Volumes(), namesIt) {
			return n, true
		}
	}
	return cluster.Node{}, false
}

// isOfOtherCluster reports whether n belongs to a cluster that is neither this one nor one that it has taken over.
func isOfOtherCluster(cat *catalog.Catalog, n cluster.Node) bool {
	return n.ClusterID != "" && n.ClusterID != cat.ClusterID() && !slices.Contains(cat.Inherited().Clusters, n.ClusterID)
}

// maxTakeoverLines bounds the lists in the outcome of a takeover.
const maxTakeoverLines = 10

// handleTakeOver handles weedd takeover. It plans catalog entries for the volumes that a lost cluster has left on
// the disks, without waiting for the hosts in op.Without, and proposes them as one command. The outcome sums up the
// plan, and has Done set once the command is committed. Nothing is proposed for a dry run, if there is nothing to
// take over, or while the plan still waits for a node or a copy.
func (t *term) handleTakeOver(ctx context.Context, op cluster.TakeOver) (cluster.Outcome, error) {
	t.growLock <- struct{}{} // no volume is created between the plan and the command
	defer func() { <-t.growLock }()
	cat, _ := t.opt.Log.Catalog()
	members, _ := t.opt.Gossip.Watch()
	t.topo.SetMembers(members) // so that the view has the same nodes as members
	view := t.topo.View(cat, time.Now())
	leftBehind, out := findRemains(cat, view, members), &cluster.TakenOver{}
	if err := checkNumberClash(cat, view, members, leftBehind); err != nil {
		return cluster.Outcome{}, fmt.Errorf("%w: %w", volume.ErrBadRequest, err)
	}
	disks := t.opt.Disks()
	lostNames := withNodesOfFaultyDisks(op.Without, disks)
	names := cluster.View{Nodes: t.topo.Nodes(time.Now()), Disks: disks}.Names()
	for _, id := range leftBehind.nodes {
		out.Servers = append(out.Servers, names.Of(id))
	}
	slices.Sort(out.Servers)
	plan := placement.PlanTakeover(view, resolveLostHosts(lostNames, view.Nodes))
	cmd := catalog.Command{TakeOver: &catalog.TakeOver{
		Clusters: leftBehind.clusters,
		Above:    t.topo.HighestID(maxForeignID), // new volumes get numbers above those on the disks
		Born:     t.opt.Now().Unix(),
	}}
	for _, v := range plan.Volumes {
		cmd.TakeOver.Volumes = append(cmd.TakeOver.Volumes, v.TakenVolume)
		countTaken(out, v)
	}
	plan.Waits = append(plan.Waits, leftBehind.whyNodesCannotJoin(members, cat.ClusterID(), cmd.Version())...)
	out.Clusters = leftBehind.clusters
	out.Waits, out.Left = firstLinesByName(plan.Waits, names), firstLinesByName(plan.Left, names)
	if op.DryRun || out.Nothing() || len(out.Waits) > 0 {
		return cluster.Outcome{TakeOver: out}, nil
	}
	if err := decide(ctx, t.opt.Log, cmd); err != nil {
		return cluster.Outcome{}, fmt.Errorf("take over: %w", err)
	}
	t.log.Warn("volumes taken over at an operator's request",
		"volumes", out.Volumes, "short", out.Short, "left", len(plan.Left), "clusters", leftBehind.clusters, "without",
		op.Without)
	out.Done = true
	return cluster.Outcome{TakeOver: out}, nil
}

// withNodesOfFaultyDisks translates the names that an operator has declared lost: the path of a faulty disk becomes the
// id of its node. The path of a working disk is left as it is. It then fits no node, so resolveLostHosts counts it as
// one unknown loss: the disk that was at that path before.
func withNodesOfFaultyDisks(names []string, disks *cluster.HostDisks) []string {
	names = slices.Clone(names)
	for _, d := range disks.Faulty() {
		if i := slices.Index(names, d.Path); i >= 0 {
			names[i] = string(d.Node)
		}
	}
	return names
}

func countTaken(out *cluster.TakenOver, v placement.TakenVolume) {
	out.Volumes++
	out.Files += v.Report.Files - v.Report.Deleted
	out.Bytes += v.Report.Size
	if v.Entry.Coding != nil {
		out.InShards++
	}
	if v.Short {
		out.Short++
	}
}

// whyNodesCannotJoin lists what keeps the running nodes of e from changing over to this cluster, whose id is own.
// version is the protocol version of the takeover.
func (e remains) whyNodesCannotJoin(members []cluster.Node, own string, version uint8) (why []string) {
	for _, n := range members {
		if !n.Alive || !slices.Contains(e.nodes, n.ID) {
			continue
		}
		if n.Version < version { // older builds neither report super blocks nor change clusters
			why = append(why, fmt.Sprintf("node %s runs an older version of weedd; upgrade it", n.ID))
		}
		// Gossip may not know yet that the other cluster's master is dead. Until then the node would stay there.
		if n.ClusterID != "" && n.ClusterID != own && cluster.HasLeader(members, n.ClusterID) {
			why = append(why, fmt.Sprintf("node %s belongs to cluster %s, which still seems to have a master",
				n.ID, n.ClusterID))
		}
	}
	return why
}

// resolveLostHosts turns the names that an operator has declared lost (ids, URLs or hosts) into nodes. Hosts counts
// these nodes, and one more for each name that fits no node, because the masters never meet a host that was lost
// before they started.
func resolveLostHosts(without []string, nodes []placement.Node) (lost placement.Lost) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(without))) {
		known := false
		for _, n := range nodes {
			if !meansNode(name, n, nodes) {
				continue
			}
			known = true
			if !slices.Contains(lost.Nodes, n.ID) {
				lost.Nodes = append(lost.Nodes, n.ID)
				lost.Hosts++
			}
		}
		if !known && name != "" {
			lost.Hosts++
		}
	}
	return lost
}

// meansNode reports whether name, which an operator has declared lost, means the node n. It does if it is the id, the
// URL or the host of n. The exception is a running node that has the URL of one that is down and was not replaced: that
// address then means the node that is down.
func meansNode(name string, n placement.Node, nodes []placement.Node) bool {
	if name == "" {
		return false
	}
	if name == string(n.ID) {
		return true
	}
	host, _, _ := net.SplitHostPort(n.URL)
	if name != n.URL && name != host {
		return false
	}
	isDownAtSameURL := func(other placement.Node) bool { return !other.Alive && !other.Replaced && other.URL == n.URL }
	meansEarlierOwner := n.Alive && slices.ContainsFunc(nodes, isDownAtSameURL)
	return !meansEarlierOwner
}

// firstLinesByName returns the first maxTakeoverLines of texts, with node ids replaced by names, and a line that
// counts the rest.
func firstLinesByName(texts []string, names cluster.Names) (out []string) {
	byName := names.Replacer()
	for _, text := range texts[:min(len(texts), maxTakeoverLines)] {
		out = append(out, byName.Replace(text))
	}
	if more := len(texts) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("and %d more", more))
	}
	return out
}
