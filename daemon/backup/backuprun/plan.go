package backuprun

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// plan is the volumes that a run must save, as the inventories tell.
type plan struct {
	first, latest cluster.Inventory // without their volumes
	tasks         map[volume.ID]*task
	unheard       []string // why volumes may be unknown; empty from the first inventory on that had all
}

func newPlan(inventory cluster.Inventory) *plan {
	p := &plan{tasks: map[volume.ID]*task{}, unheard: inventory.Unheard}
	for _, v := range inventory.Volumes {
		p.add(v, inventory)
	}
	inventory.Volumes = nil
	p.first, p.latest = inventory, inventory
	return p
}

func (p *plan) add(v cluster.InventoryVolume, inventory cluster.Inventory) {
	p.tasks[v.Entry.Volume] = &task{listed: v, names: inventory.Names}
}

// update takes in a later inventory. It drops the unsaved volumes that were deleted. If the masters
// had not heard from all servers before, it adds the volumes that they have learnt of since: those
// of SeaweedFS, or of a takeover.
func (p *plan) update(inventory cluster.Inventory) error {
	if inventory.Cluster != p.first.Cluster {
		return fmt.Errorf("the masters were of cluster %s, and are now of %s; give only those of one", p.first.Cluster, inventory.Cluster)
	}
	unlisted := maps.Clone(p.tasks)
	for _, v := range inventory.Volumes {
		delete(unlisted, v.Entry.Volume)
		switch t := p.tasks[v.Entry.Volume]; {
		case t != nil:
			t.listed, t.names = v, inventory.Names
		case len(p.unheard) > 0 && (len(inventory.Unheard) == 0 || v.Entry.Foreign() || v.Entry.Adopted()):
			p.add(v, inventory)
		}
	}
	for id, t := range unlisted {
		switch {
		case t.saved != nil:
		case t.listed.Entry.Foreign() && len(inventory.Unheard) > 0: // only its servers know of it
			t.listed.Readers = nil
		default:
			delete(p.tasks, id)
		}
	}
	if len(p.unheard) > 0 {
		p.unheard = inventory.Unheard
	}
	inventory.Volumes = nil
	p.latest = inventory
	return nil
}

// reopen begins another pass, with all volumes of a later inventory. Foreign volumes and those of S3 stay
// saved, since they get neither manifests nor chunks. One that was compacted would be copied whole again.
func (p *plan) reopen(inventory cluster.Inventory) error {
	for _, v := range inventory.Volumes {
		switch t := p.tasks[v.Entry.Volume]; {
		case v.Entry.Foreign():
		case t == nil:
			p.add(v, inventory)
		case t.listed.Entry.Foreign(): // it was adopted since the last pass
			t.reopen()
		}
	}
	for _, t := range p.tasks {
		if !t.listed.Entry.Foreign() && !volume.IsReserved(t.listed.Entry.Spec.Collection) {
			t.reopen()
		}
	}
	return p.update(inventory)
}

// unsaved returns the volumes that are left. Those with few attempts come first, so that volumes that
// always fail slowly cannot keep the others from their turn.
func (p *plan) unsaved() (tasks []*task) {
	for _, t := range p.tasks {
		if t.saved == nil {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *task) int { return cmp.Or(cmp.Compare(a.attempts, b.attempts), cmp.Compare(a.id(), b.id())) })
	return tasks
}

// obstacle says what the run waits for.
func (p *plan) obstacle() string {
	tasks := p.unsaved()
	if len(tasks) == 0 {
		return "the masters may not know all volumes: " + strings.Join(p.unheard, ", ")
	}
	return fmt.Sprintf("%s cannot be read; volume %d: %v", volume.Count(len(tasks), "volume"), tasks[0].id(), tasks[0].err)
}
