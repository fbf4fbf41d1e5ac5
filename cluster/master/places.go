package master

import (
	"slices"

	"weedd/volume"
)

// Places lists the locations of all volumes in the catalog, as Lookup would return them.
type Places struct {
	// ByURL has one place for each volume server. Places that have not changed since the last call
	// keep their pointers.
	ByURL map[string]*Place
	// Decided and Seen are closed when the places may have changed.
	Decided, Seen <-chan struct{}
}

// Place lists the volumes on one volume server, by number. It is immutable.
type Place struct {
	Node    volume.Node
	Volumes []volume.ID
}

// Places returns the current places.
func (m *Master) Places() Places {
	m.placing.Lock()
	defer m.placing.Unlock()
	if c := m.choices(); m.placed != c {
		m.placed, m.places = c, c.places(m.places)
	}
	return m.places
}

// places lists the volumes on each volume server. Places that are the same as in last keep
// their pointers.
func (c *choices) places(last Places) Places {
	p := Places{ByURL: map[string]*Place{}, Decided: c.catChanged, Seen: c.membersChanged}
	for _, e := range c.cat.Volumes() {
		if e.State == volume.StateNew {
			continue // it may still be abandoned
		}
		nodes, err := c.holders(e, "")
		if err != nil {
			continue // no node with a copy is known
		}
		for _, n := range nodes {
			if p.ByURL[n.URL] == nil {
				p.ByURL[n.URL] = &Place{Node: n}
			}
			p.ByURL[n.URL].Volumes = append(p.ByURL[n.URL].Volumes, e.Volume)
		}
	}
	for url, is := range p.ByURL {
		if was := last.ByURL[url]; was != nil && was.Node == is.Node && slices.Equal(was.Volumes, is.Volumes) {
			p.ByURL[url] = was
		}
	}
	return p
}
