package leader

import (
	"maps"
	"slices"
	"sync/atomic"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/cluster/summary"
)

// censusCache keeps the last census without a page, and counts only the volumes that have changed
// since. Its results are those of countVolumes. It is safe for concurrent use.
type censusCache struct {
	last atomic.Pointer[cachedCensus]
}

// cachedCensus is a census together with the volumes and the living nodes that it was counted from.
type cachedCensus struct {
	*census
	volumes  []placement.Volume
	revision uint64
	alive    liveness
}

// isCacheable reports whether the cache can serve q. It cannot serve filters or a list of all volumes. Nor is
// it used while there are foreign volumes, which come and go with their nodes, or while a disk is faulty, whose node
// may seem alive.
func isCacheable(v *cluster.View, q cluster.ViewQuery) bool {
	return q.Limit != cluster.NoLimit && !summary.HasFilter(q) && len(v.Foreign) == 0 && len(v.Disks.Faulty()) == 0
}

// withSameNodes returns the last census, the totals over all volumes. It returns nil if there is none, or if it is
// outdated because other nodes are alive now, or the nodes lie on other hosts.
func (c *censusCache) withSameNodes(observed placement.View, v *cluster.View) *cachedCensus {
	last := c.last.Load()
	if last == nil || !maps.Equal(last.alive, aliveNodes(v.Nodes)) {
		return nil
	}
	if hosts := newSingleHostCount(observed.Nodes, v.IsOnlyDisks()).hosts; !maps.Equal(last.singleHost.hosts, hosts) {
		return nil
	}
	return last
}

// find returns the census if nothing has changed and q asks for no page, or else nil. It needs no
// volumes in observed.
func (c *censusCache) find(observed placement.View, v *cluster.View, q cluster.ViewQuery) *census {
	if q.Limit > 0 || !isCacheable(v, q) {
		return nil
	}
	if last := c.withSameNodes(observed, v); last != nil && last.revision == observed.Revision {
		return last.census
	}
	return nil
}

// count returns the census, the totals over all volumes, with the page of volumes that q asks for. The totals are
// cached: they are reused if nothing has changed, adjusted if a few volumes have, and else counted anew. A query
// that the cache cannot serve, such as one with a filter, is always counted.
func (c *censusCache) count(observed placement.View, v *cluster.View, q cluster.ViewQuery) *census {
	if !isCacheable(v, q) {
		return countVolumes(observed, v, q)
	}
	totals := c.totals(observed, v)
	if q.Limit <= 0 { // the query asks for no page of volumes
		return totals
	}
	return totals.withPage(observed, v, q)
}

// totals returns the census without a filter and a page, and keeps it.
func (c *censusCache) totals(observed placement.View, v *cluster.View) *census {
	var totalsOnly cluster.ViewQuery
	totals := c.find(observed, v, totalsOnly)
	if totals != nil {
		return totals
	}
	if last := c.withSameNodes(observed, v); last != nil {
		totals = last.updated(observed, v) // nil if the change is too large
	}
	if totals == nil {
		totals = countVolumes(observed, v, totalsOnly)
	}
	c.last.Store(&cachedCensus{
		census:   totals,
		volumes:  slices.Clone(observed.Volumes),
		revision: observed.Revision,
		alive:    aliveNodes(v.Nodes),
	})
	return totals
}

// updated derives the census of observed, the totals that weedd status shows, from the last one, by counting only the
// volumes that have changed. It returns nil if all must be counted anew: volumes have come or gone, many have changed,
// or one that has changed has or had something to report.
func (last *cachedCensus) updated(observed placement.View, v *cluster.View) *census {
	if len(last.volumes) != len(observed.Volumes) || v.Disks != nil { // disks need extremes, which cannot be adjusted
		return nil
	}
	before, after := placement.View{Nodes: observed.Nodes}, placement.View{Nodes: observed.Nodes}
	for i := range observed.Volumes {
		was, is := &last.volumes[i], &observed.Volumes[i]
		if was.Entry == is.Entry && slices.Equal(was.Copies, is.Copies) && slices.Equal(was.Unfit, is.Unfit) {
			continue
		}
		isOtherVolume := was.Entry.Volume != is.Entry.Volume || was.Entry.Spec != is.Entry.Spec
		manyChanged := len(after.Volumes) > len(observed.Volumes)/4
		if isOtherVolume || manyChanged {
			return nil
		}
		before.Volumes = append(before.Volumes, *was)
		after.Volumes = append(after.Volumes, *is)
	}
	// The totals lose what the changed volumes were, and gain what they are now.
	lost, gained := countVolumes(before, v, cluster.ViewQuery{}), countVolumes(after, v, cluster.ViewQuery{})
	if !lost.isQuiet() || !gained.isQuiet() { // only a full count renews the lists of what there is to report
		return nil
	}
	next := *last.census
	next.singleHost.together += gained.singleHost.together - lost.singleHost.together
	next.page.Summary = summary.Replace(last.page.Summary, lost.page.Summary, gained.page.Summary)
	if next.page.Summary == nil {
		return nil
	}
	return &next
}

// withPage returns a copy of s, the census of observed, that also lists the page of volumes for a query
// without filters. To save time it examines only the volumes from q.After to the end of that page, and the
// troubled ones, which may be listed first.
func (s *census) withPage(observed placement.View, v *cluster.View, q cluster.ViewQuery) *census {
	all := observed.Volumes
	first, _ := slices.BinarySearchFunc(all, q.After, compareWithID)
	skip, limit := min(max(q.Skip, 0), len(all)), min(q.Limit, len(all)) // so that their sum cannot overflow
	// Two more: the first may be q.After itself, and the last shows that another page follows.
	end := min(first+skip+limit+2, len(all))
	candidates := placement.View{Volumes: slices.Clone(all[first:end])}
	for _, i := range s.troubled { // degraded ones may come first
		if i >= end {
			candidates.Volumes = append(candidates.Volumes, all[i])
		}
	}
	page := countVolumes(candidates, v, q).page
	out, sum := *s, *s.page.Summary
	sum.Next = page.Summary.Next // the sums stay those of all volumes; only the link to the next page is new
	out.page.Volumes, out.page.Summary = page.Volumes, &sum
	return &out
}
