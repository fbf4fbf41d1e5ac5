package placement_test

import (
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestARewriteAbandonsOnlyShardsThatCannotReturn(t *testing.T) {
	t.Parallel()
	const shardsOfC = 0b100100
	down := func(edit func(*placement.Node)) func(*placement.View) {
		return func(v *placement.View) {
			v.Nodes[2].Alive, v.Nodes[2].AwayFor = false, 1000*time.Hour
			edit(&v.Nodes[2])
		}
	}
	lostCopy := func(edit func(*placement.Node)) func(*placement.View) {
		return func(v *placement.View) {
			v.Volumes[0].Copies[2].Report.State = volume.CopyLost
			v.Nodes[2].Disks[0].Dir = "/d"
			edit(&v.Nodes[2])
		}
	}
	node, dir := placement.Location{Node: "c"}, placement.Location{Node: "c", Dir: "/d"}
	for name, c := range map[string]struct {
		cause   func(*placement.View)
		awaited placement.Location
	}{
		"a node is down for long":          {down(func(*placement.Node) {}), node},
		"its copies are rebuilt early":     {down(func(n *placement.Node) { n.Lost = true }), node},
		"it went down during a drain":      {down(func(n *placement.Node) { n.Drain.Node = true }), node},
		"a disk is not mounted":            {lostCopy(func(n *placement.Node) { n.Disks[0].Missing = true }), dir},
		"a node is declared lost":          {cause: down(func(n *placement.Node) { n.Lost, n.Drain.Node = true, true })},
		"its host was installed anew":      {cause: down(func(n *placement.Node) { n.Lost, n.Replaced = true, true })},
		"a disk is there without the copy": {cause: lostCopy(func(*placement.Node) {})},
		"a missing disk is drained":        {cause: lostCopy(func(n *placement.Node) { n.Disks[0].Missing, n.Drain.Dirs = true, []string{"/d"} })},
	} {
		v := damagedShards(t)
		c.cause(&v)
		waits, abandoned := c.awaited.Node != "", uint32(shardsOfC)
		if waits {
			abandoned = 0
		}
		r := placement.PlanRewrites(v, placement.Settings{}, placement.CodeSettings{}, 1)[0]
		if r.Awaited != c.awaited || (r.Waits != "") != waits || r.Order.MissingShards != abandoned || !waits && len(r.Order.Copies) != 2 {
			t.Errorf("%s: waits %q for %v, order %+v", name, r.Waits, r.Awaited, r.Order)
		}
		v.Volumes[0].Copies[0].Report.Unrepairable = false
		for _, c := range v.Volumes[0].Copies {
			c.Report.DeletedB = c.Report.Size / 2
		}
		if r := placement.PlanRewrites(v, placement.Settings{}, placement.CodeSettings{}, 0.1)[0]; r.Waits != "" || r.Order.MissingShards != abandoned {
			t.Errorf("%s, without damage: waits %q, order %+v", name, r.Waits, r.Order)
		}
	}
}

func TestStrayShardsReplaceACopyThatDamageHasStalled(t *testing.T) {
	t.Parallel()
	v := damagedShards(t)
	vol := &v.Volumes[0]
	stalled, found := vol.Entry.InSync[2], *vol.Copies[2].Report
	vol.Entry.InSync, vol.Entry.Joining = vol.Entry.InSync[:2], []volume.Holder{stalled}
	*vol.Copies[2].Report = volume.CopyReport{Volume: found.Volume, Copy: stalled.Copy, State: volume.CopyHealthy, Stalled: true, Unrepairable: true}
	found.Copy = 99
	v.Strays = []placement.Stray{{Node: stalled.Node, Report: &found}}
	steps := placement.Reconcile(v, placement.Settings{})
	if len(steps) != 1 || steps[0].Change.Next.Coding.Shards(found.Copy) != found.Shards.Here {
		t.Errorf("%+v", steps)
	}
}
