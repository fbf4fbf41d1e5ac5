package mastergrpc

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster/master"
	"weedd/cluster/masterpb"
	"weedd/cluster/ring"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// member identifies another client that this one knows of.
type member struct{ kind, address string }

// updateSender sends one client what has changed since the last message.
type updateSender struct {
	service *Service
	seat    *ring.Connection
	stream  grpc.BidiStreamingServer[masterpb.KeepConnectedRequest, masterpb.KeepConnectedResponse]
	abort   context.CancelCauseFunc

	places  map[string]*master.Place
	members map[member]bool
	ring    int64
}

// minUpdateInterval is the shortest pause between a stream's checks for changes: each change of the
// catalog means going through all volume locations.
const minUpdateInterval = 20 * time.Millisecond

// run sends the client each change, until ctx or the term ends. leader is named in the first message. If the
// stream breaks, or the client stops reading, it ends ctx.
func (t *updateSender) run(ctx context.Context, leader string) {
	for {
		checkedAt := time.Now()
		places := t.service.opts.Master.Places()
		clients, locks, changed := t.seat.Snapshot()
		select {
		case <-t.seat.Over: // the list of clients is empty now, which is no change
			return
		default:
		}
		for _, m := range t.updates(places, clients, locks, leader) {
			late := time.AfterFunc(sendTimeout, func() { t.abort(errSlow) })
			err := t.stream.Send(m)
			late.Stop()
			if err != nil {
				t.abort(nil)
				return
			}
		}
		leader = "" // it is named only once
		select {
		case <-ctx.Done():
			return
		case <-places.Decided:
		case <-places.Seen:
		case <-changed:
		}
		if !pace.Sleep(ctx, minUpdateInterval-time.Since(checkedAt)) {
			return
		}
	}
}

// updates returns the messages that bring the client from what it was last sent to these places, clients and
// locks, and notes them as sent. If leader is not "", the first message names it.
func (t *updateSender) updates(places master.Places, clients []ring.Client, locks ring.Ring, leader string) (msgs []*masterpb.KeepConnectedResponse) {
	moved := t.locationUpdates(places.ByURL)
	if leader != "" {
		if len(moved) == 0 {
			moved = append(moved, &masterpb.VolumeLocation{})
		}
		moved[0].Leader = leader
	}
	for _, m := range moved {
		msgs = append(msgs, &masterpb.KeepConnectedResponse{VolumeLocation: m})
	}
	for _, m := range t.memberUpdates(clients) {
		msgs = append(msgs, &masterpb.KeepConnectedResponse{ClusterNodeUpdate: m})
	}
	if locks.Version > t.ring {
		t.ring = locks.Version
		msgs = append(msgs, &masterpb.KeepConnectedResponse{LockRingUpdate: &masterpb.LockRingUpdate{
			FilerGroup: t.seat.Group(), Servers: locks.Filers, Version: locks.Version}})
	}
	return msgs
}

// locationUpdates returns the changes of where volumes are. New places come first, so that a
// volume that moves is always somewhere.
func (t *updateSender) locationUpdates(now map[string]*master.Place) (msgs []*masterpb.VolumeLocation) {
	was := t.places
	t.places = now
	var removed []*masterpb.VolumeLocation
	for _, url := range slices.Sorted(maps.Keys(now)) {
		is := now[url]
		if is == was[url] {
			continue
		}
		m := volumeLocation(is.Node)
		var had []volume.ID
		if old := was[url]; old != nil {
			had = old.Volumes
		}
		m.NewVids, m.DeletedVids = difference(is.Volumes, had), difference(had, is.Volumes)
		if len(m.NewVids) > 0 {
			msgs = append(msgs, m)
		} else if len(m.DeletedVids) > 0 {
			removed = append(removed, m)
		}
	}
	for url, old := range was {
		if now[url] == nil {
			m := volumeLocation(old.Node)
			m.DeletedVids = difference(old.Volumes, nil)
			removed = append(removed, m)
		}
	}
	return append(msgs, removed...)
}

func volumeLocation(n volume.Node) *masterpb.VolumeLocation {
	return &masterpb.VolumeLocation{Url: n.URL, PublicUrl: n.PublicURL, DataCenter: n.DataCenter, GrpcPort: uint32(n.GRPC)}
}

func difference(of, from []volume.ID) (out []uint32) {
	for _, id := range of {
		i, found := slices.BinarySearch(from, id)
		from = from[i:]
		if !found {
			out = append(out, uint32(id))
		}
	}
	return out
}

// memberUpdates returns the changes of who is connected.
func (t *updateSender) memberUpdates(now []ring.Client) (msgs []*masterpb.ClusterNodeUpdate) {
	present := map[member]bool{}
	add := func(m member, isAdd bool, since int64) {
		msgs = append(msgs, &masterpb.ClusterNodeUpdate{NodeType: m.kind, Address: m.address, IsAdd: isAdd, FilerGroup: t.seat.Group(), CreatedAtNs: since})
	}
	for _, c := range now {
		m := member{c.Type, c.Address}
		present[m] = true
		if !t.members[m] {
			add(m, true, c.Since)
		}
	}
	for m := range t.members {
		if !present[m] {
			add(m, false, 0)
		}
	}
	t.members = present
	return msgs
}
