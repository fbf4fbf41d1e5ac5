package placement

import (
	"errors"
	"slices"
	"time"

	"weedd/volume"
)

// WhyNoRoom says why uploads with placement p are refused until somebody acts: no volume takes them,
// and none can be made. The error matches volume.ErrNoSpace or volume.ErrUnsatisfiable. It is nil if
// there is room, or if nodes that are down may have some. With a collection, only its volumes count.
//
// The view nodes may lack its volumes. fullView returns one that has them, and is called only if no new
// volume fits. now is the masters' time.
func WhyNoRoom(nodes View, fullView func() View, collection string, p volume.Placement, now time.Time) error {
	req := GrowRequest{Spec: volume.Spec{Placement: p, Disk: usualDisk(nodes.Nodes)}}
	_, err := ChooseNodes(View{Nodes: nodes.Nodes}, req)
	if err == nil || errors.Is(err, ErrAway) {
		return nil
	}
	v := fullView()
	c := newCandidates(v)
	for vol := range v.eachVolume {
		if spec := vol.Entry.Spec; spec.Placement == p && (collection == "" || spec.Collection == collection) {
			if writable, _ := c.writability(vol); writable || vol.Entry.State == volume.StateNew {
				return nil
			}
		}
	}
	if _, helps := FreeSlots(v, req, now); helps { // deleting empty volumes makes room for a new one
		return nil
	}
	return err
}

// usualDisk returns the disk type that uploads are expected to use. That is the default type "" if any disk
// has it, and else the first type in sort order, which clients then have to name.
func usualDisk(nodes []Node) volume.DiskType {
	var types []volume.DiskType
	for _, n := range nodes {
		for _, d := range n.Disks {
			types = append(types, d.Disk)
		}
	}
	if len(types) == 0 {
		return ""
	}
	return slices.Min(types)
}
