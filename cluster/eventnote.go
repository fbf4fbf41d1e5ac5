package cluster

import (
	"context"
	"time"

	"weedd/volume"
)

// Note is an Event as the masters store and exchange it. Nodes are named by id, and one
// note can cover many volumes.
type Note struct {
	ID       string      `json:"id"`
	Time     time.Time   `json:"time"`
	Kind     string      `json:"kind"`
	Severity string      `json:"severity"`
	Volumes  []volume.ID `json:"volumes,omitempty"` // the volumes that it is about, sorted
	More     int         `json:"more,omitempty"`    // how many more volumes there are than Volumes lists
	What     string      `json:"what"`              // a sentence, without the volumes that are its subject
	Nodes    []NodeID    `json:"nodes,omitempty"`   // appended to What if the note is about volumes
	Why      string      `json:"why,omitempty"`
	By       string      `json:"by,omitempty"`
	// Topic names what an observation is about, and State is its state from then on. A
	// leader, also a new one, adds a note only when the state changes.
	Topic string `json:"topic,omitempty"`
	State string `json:"state,omitempty"`
}

// NotesRequest requests the notes that a master has added since its last response.
type NotesRequest struct {
	Run   uint64    `json:"run"`
	Next  uint64    `json:"next"`
	Since time.Time `json:"since,omitzero"` // only notes since then; for a master that has not answered yet, or was restarted since
	// LastBackup is when the last good backup that the caller knows of began. Older releases ignore it.
	LastBackup time.Time `json:"last_backup,omitzero"`
}

// Notes are a master's notes in the order in which it made them, and where the next request
// continues.
type Notes struct {
	Run   uint64            `json:"run"` // identifies the master's process
	Next  uint64            `json:"next"`
	Notes []Note            `json:"notes,omitempty"`
	Names map[NodeID]string `json:"names,omitempty"` // host:port of volume servers
}

// Cause says why something is proposed, and who asked for it.
type Cause struct {
	Why string
	By  string // an address; "" for the cluster itself
}

// Causes maps the volumes of a command to their causes. The entry for volume 0 applies to
// all others.
type Causes map[volume.ID]Cause

// Of returns the cause for one volume.
func (c Causes) Of(id volume.ID) Cause {
	if cause, ok := c[id]; ok {
		return cause
	}
	return c[0]
}

type causesKey struct{}

// WithCauses attaches causes to everything proposed with the returned context. Only the event
// log uses them; they affect no decision.
func WithCauses(ctx context.Context, causes Causes) context.Context {
	return context.WithValue(ctx, causesKey{}, causes)
}

// WithRequester is WithCauses with the address of whoever asked, and no reason.
func WithRequester(ctx context.Context, address string) context.Context {
	return WithCauses(ctx, Causes{0: {By: address}})
}

// CausesFrom returns the causes that WithCauses attached.
func CausesFrom(ctx context.Context) Causes {
	causes, _ := ctx.Value(causesKey{}).(Causes)
	return causes
}
