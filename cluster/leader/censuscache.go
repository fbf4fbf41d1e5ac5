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

// isCacheable reports whether the cache can serve the query q on the view v.
func isCacheable(v *cluster.View, q cluster.ViewQuery) bool {
	if listsAll := q.Limit == cluster.NoLimit; listsAll || summary.HasFilter(q) {
		return false
	}
	// The cache would miss changes: foreign volumes come and go with their nodes, and the node of a faulty disk may
	// still seem alive.
	return len(v.Foreign) == 0 && len(v.Disks.Faulty()) == 0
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

// updated derives the census of observed from the last one, by counting only the volumes that have changed. It returns
// nil if that is not possible, so that all volumes must be counted anew.
func (last *cachedCensus) updated(observed placement.View, v *cluster.View) *census {
	// With a host's disks the census also has extremes over all volumes. Unlike sums, those cannot be adjusted.
	if v.Disks != nil {
		return nil
	}
	before, after, ok := last.changedVolumes(observed)
	if !ok {
		return nil
	}
	// The totals lose what the changed volumes were, and gain what they are now.
	lost, gained := countVolumes(before, v, cluster.ViewQuery{}), countVolumes(after, v, cluster.ViewQuery{})
	// A census also lists the volumes that have something to report, and only a full count renews those lists.
	if hasSomethingToReport := !lost.isQuiet() || !gained.isQuiet(); hasSomethingToReport {
		return nil
	}
	next := *last.census
	next.singleHost.together += gained.singleHost.together - lost.singleHost.together
	next.page.Summary = summary.Replace(last.page.Summary, lost.page.Summary, gained.page.Summary)
	if next.page.Summary == nil { // the changed volumes lie in other directories now
		return nil
	}
	return &next
}

// changedVolumes returns two views of the volumes that have changed since the last census: as they were then, and as
// they are in observed. ok is false if volumes have come or gone, or more than about a quarter have changed.
func (last *cachedCensus) changedVolumes(observed placement.View) (before, after placement.View, ok bool) {
	if len(last.volumes) != len(observed.Volumes) {
		return before, after, false
	}
	before.Nodes, after.Nodes = observed.Nodes, observed.Nodes
	for i := range observed.Volumes {
		was, is := &last.volumes[i], &observed.Volumes[i]
		isUnchanged := was.Entry == is.Entry && slices.Equal(was.Copies, is.Copies) && slices.Equal(was.Unfit, is.Unfit)
		if isUnchanged {
			continue
		}
		isOtherVolume := was.Entry.Volume != is.Entry.Volume || was.Entry.Spec != is.Entry.Spec
		manyChanged := len(after.Volumes) > len(observed.Volumes)/4
		if isOtherVolume || manyChanged {
			return before, after, false
		}
		before.Volumes = append(before.Volumes, *was)
		after.Volumes = append(after.Volumes, *is)
	}
	return before, after, true
}

// withPage returns a copy of s, the census of observed, that also lists the page of volumes for a query without
// filters. To save time it examines only the volumes that can be on that page.
func (s *census) withPage(observed placement.View, v *cluster.View, q cluster.ViewQuery) *census {
	candidates := placement.View{Volumes: s.pageCandidates(observed.Volumes, q)}
	page := countVolumes(candidates, v, q).page
	totals := *s.page.Summary
	totals.Next = page.Summary.Next // the sums stay those of all volumes; only the link to the next page is new
	out := *s
	out.page.Volumes, out.page.Summary = page.Volumes, &totals
	return &out
}

// pageCandidates returns those of all volumes that can be on the page for q: the ones from q.After to the end of that
// page, and the troubled ones beyond it, which may be listed first.
func (s *census) pageCandidates(all []placement.Volume, q cluster.ViewQuery) []placement.Volume {
	first, _ := slices.BinarySearchFunc(all, q.After, compareWithID)
	skip, limit := min(max(q.Skip, 0), len(all)), min(q.Limit, len(all)) // so that their sum cannot overflow
	// Two more: the first may be q.After itself, and the last shows that another page follows.
	end := min(first+skip+limit+2, len(all))
	candidates := slices.Clone(all[first:end])
	for _, i := range s.troubled {
		if i >= end {
			candidates = append(candidates, all[i])
		}
	}
	return candidates
}
