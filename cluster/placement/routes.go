package placement

import "weedd/volume"

// route is the primary and the follower of an open volume of S3 with two copies. An upload crosses the network only
// once if its gateway's node is the primary. To fill the disks evenly as well, that node needs such a volume with each
// other node as the follower. So any two nodes should share two volumes, and lead one each.
type route struct {
	spec              volume.Spec
	primary, follower volume.NodeID
}

func (r route) reversed() route { return route{r.spec, r.follower, r.primary} }

func hasRoutes(spec volume.Spec) bool {
	return volume.IsReserved(spec.Collection) && spec.Placement.Copies() == 2
}

// routeOf returns the route of e, if it has one.
func routeOf(e *volume.Entry) (_ route, ok bool) {
	if e.State != volume.StateOpen || len(e.InSync) != 2 || !hasRoutes(e.Spec) {
		return route{}, false
	}
	r := route{e.Spec, e.InSync[0].Node, e.InSync[1].Node}
	if r.primary != e.Primary {
		r = r.reversed()
	}
	return r, true
}

// routeCounts says how many volumes have each route.
type routeCounts map[route]int

func (n routeCounts) add(e *volume.Entry) {
	if r, ok := routeOf(e); ok {
		n[r]++
	}
}

// surplus returns how many more volumes have the route r than its reverse.
func (n routeCounts) surplus(r route) int { return n[r] - n[r.reversed()] }

// missingRoutes returns how many volumes of spec to create, so that any two nodes share two: one for each route, or
// order of primary and follower. It returns 0 if that takes more than the target of writable volumes. These volumes
// only save traffic, so it also returns 0 while there are few files, a volume is being created or lacks a copy, or a
// node is not ready or is short of space.
func (c *candidates) missingRoutes(v View, spec volume.Spec, d demand, settings Settings) int {
	isSettled := d.creating == 0 && d.complete >= d.open
	if !hasRoutes(spec) || d.files < fewFiles || !isSettled {
		return 0
	}
	targetVolumes, nodeCount := settings.writableTarget(spec), 0
	for _, s := range c.all {
		if s.Drain.Node || s.countsAsLost(settings) {
			continue
		}
		isShortOfSpace := s.freeSlots[spec.Disk] < 2*targetVolumes || len(NearlyFullDirs(s.Disks)) > 0
		if !s.Ready || isShortOfSpace {
			return 0
		}
		nodeCount++
	}
	wantedRoutes := nodeCount * (nodeCount - 1) // one route from each node to each other
	if wantedRoutes > targetVolumes {
		return 0
	}
	return countUsefulRoutes(v, spec, wantedRoutes)
}

// countUsefulRoutes places up to limit new volumes on paper, and counts them until one falls on two nodes that share
// two volumes already.
func countUsefulRoutes(v View, spec volume.Spec, limit int) (useful int) {
	routes := routeCounts{}
	for _, e := range v.openVolumes(spec) {
		routes.add(e)
	}
	planned, _ := PlaceVolumes(v, GrowRequest{Spec: spec}, limit) // none after an error
	for _, pair := range planned {
		r := route{spec, pair[0], pair[len(pair)-1]}
		if len(pair) < 2 || routes[r]+routes[r.reversed()] >= 2 {
			break
		}
		routes[r]++
		useful++
	}
	return useful
}
