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
)

// member identifies another client that this one knows of.
type member struct{ kind, address string }

// teller sends one client what has changed since the last message.
type teller struct {
	service *Service
	seat    *ring.Seat
	stream  grpc.BidiStreamingServer[masterpb.KeepConnectedRequest, masterpb.KeepConnectedResponse]
	cut     context.CancelCauseFunc

	places  map[string]*master.Place
	members map[member]bool
	ring    int64
}

// lookEvery is the shortest pause between a stream's checks for changes: each change of the
// catalog means going through all volume locations.
const lookEvery = 20 * time.Millisecond

// run returns when ctx or the term ends. If the stream breaks, it ends ctx.
func (t *teller) run(ctx context.Context, leader string) {
	for {
		looked := time.Now()
		places := t.service.opts.Master.Places()
		clients, locks, changed := t.seat.Look()
		select {
		case <-t.seat.Over: // the list of clients is empty now, which is no change
			return
		default:
		}
		for _, m := range t.news(places, clients, locks, leader) {
			late := time.AfterFunc(takeTime, func() { t.cut(errSlow) })
			err := t.stream.Send(m)
			late.Stop()
			if err != nil {
				t.cut(nil)
				return
			}
		}
		leader = ""
		select {
		case <-ctx.Done():
			return
		case <-places.Decided:
		case <-places.Seen:
		case <-changed:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(lookEvery - time.Since(looked)):
		}
	}
}

// news returns the messages for the client. The very first one names the leader.
func (t *teller) news(places master.Places, clients []ring.Client, locks ring.Ring, leader string) (msgs []*masterpb.KeepConnectedResponse) {
	moved := t.moved(places.ByURL)
	if leader != "" {
		if len(moved) == 0 {
			moved = append(moved, &masterpb.VolumeLocation{})
		}
		moved[0].Leader = leader
	}
	for _, m := range moved {
		msgs = append(msgs, &masterpb.KeepConnectedResponse{VolumeLocation: m})
	}
	for _, m := range t.met(clients) {
		msgs = append(msgs, &masterpb.KeepConnectedResponse{ClusterNodeUpdate: m})
	}
	if locks.Version > t.ring {
		t.ring = locks.Version
		msgs = append(msgs, &masterpb.KeepConnectedResponse{LockRingUpdate: &masterpb.LockRingUpdate{
			FilerGroup: t.seat.Group(), Servers: locks.Filers, Version: locks.Version}})
	}
	return msgs
}

// moved returns the changes of where volumes are. New places come first, so that a volume that
// moves is always somewhere.
func (t *teller) moved(now map[string]*master.Place) (msgs []*masterpb.VolumeLocation) {
	was := t.places
	t.places = now
	var gone []*masterpb.VolumeLocation
	for _, url := range slices.Sorted(maps.Keys(now)) {
		is := now[url]
		if is == was[url] {
			continue
		}
		m := located(is.Node)
		var had []volume.ID
		if old := was[url]; old != nil {
			had = old.Volumes
		}
		if m.NewVids, m.DeletedVids = difference(is.Volumes, had), difference(had, is.Volumes); len(m.NewVids) > 0 {
			msgs = append(msgs, m)
		} else if len(m.DeletedVids) > 0 {
			gone = append(gone, m)
		}
	}
	for url, old := range was {
		if now[url] == nil {
			m := located(old.Node)
			m.DeletedVids = difference(old.Volumes, nil)
			gone = append(gone, m)
		}
	}
	return append(msgs, gone...)
}

func located(n volume.Node) *masterpb.VolumeLocation {
	return &masterpb.VolumeLocation{Url: n.URL, PublicUrl: n.PublicURL, DataCenter: n.DataCenter, GrpcPort: uint32(n.GRPC)}
}

// difference returns the ids that are in the first list and not in the second; both are sorted.
func difference(of, from []volume.ID) (out []uint32) {
	for _, id := range of {
		i, found := slices.BinarySearch(from, id)
		if from = from[i:]; !found {
			out = append(out, uint32(id))
		}
	}
	return out
}

// met returns the changes of who is connected.
func (t *teller) met(now []ring.Client) (msgs []*masterpb.ClusterNodeUpdate) {
	there := map[member]bool{}
	tell := func(m member, add bool, since int64) {
		msgs = append(msgs, &masterpb.ClusterNodeUpdate{NodeType: m.kind, Address: m.address, IsAdd: add, FilerGroup: t.seat.Group(), CreatedAtNs: since})
	}
	for _, c := range now {
		m := member{c.Type, c.Address}
		if there[m] = true; !t.members[m] {
			tell(m, true, c.Since)
		}
	}
	for m := range t.members {
		if !there[m] {
			tell(m, false, 0)
		}
	}
	t.members = there
	return msgs
}
