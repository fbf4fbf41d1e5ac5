package server

import (
	"errors"
	"fmt"

	"weedd/volume"
	"weedd/volume/store"
)

// PartKind is what a holder is asked for.
type PartKind string

// The kinds of requests.
const (
	PartState PartKind = ""      // what it has
	PartShard PartKind = "shard" // Length bytes at At of Shard
	PartSeed  PartKind = "seed"  // what a new holder needs in addition to shards and rows
	PartRows  PartKind = "rows"  // up to Length bytes at At of the index of what is in shards
)

// PartAsk is a request to another holder of a volume of ours whose beginning is in
// shards. Generation, End, Data and Parity say which shards are meant; a holder that has
// different shards refuses with volume.ErrStale.
type PartAsk struct {
	Volume     volume.ID `json:"volume"`
	Generation uint32    `json:"generation"`
	End        int64     `json:"end"`
	Data       int       `json:"data"`
	Parity     int       `json:"parity"`
	What       PartKind  `json:"what,omitempty"`
	Shard      int       `json:"shard,omitempty"`
	At         int64     `json:"at,omitempty"`
	Length     int       `json:"length,omitempty"`
	Check      bool      `json:"check,omitempty"` // of a shard: first make sure that it is not damaged
}

// PartAnswer is a holder's response to a PartAsk.
type PartAnswer struct {
	Copy    volume.CopyID `json:"copy,omitempty"`
	Version uint64        `json:"version,omitempty"` // of the newest entry that it knows
	Epoch   volume.Epoch  `json:"epoch,omitempty"`   // the newest that it made durable
	InSync  bool          `json:"in_sync,omitempty"` // by that entry, and it can be written to
	Shards  uint32        `json:"shards,omitempty"`  // a bit for each shard that it has
	Seed    *store.Seed   `json:"seed,omitempty"`
	Bytes   []byte        `json:"-"`
}

// AskOf returns a question about the shards of e. The caller adds what the kind needs.
func AskOf(e volume.Entry, what PartKind) PartAsk {
	return PartAsk{Volume: e.Volume, Generation: e.Generation, End: e.Coding.End, Data: e.Coding.Data, Parity: e.Coding.Parity, What: what}
}

// Fits reports whether a copy of this generation has the shards that are asked about.
// Shards that were made in different runs are never combined (rule R17).
func (a PartAsk) Fits(generation uint32, st store.CodingState) bool {
	return generation == a.Generation && st.End == a.End && st.Data == a.Data && st.Parity == a.Parity
}

// PartHere answers another holder, only from what is on this node.
func (s *Server) PartHere(ask PartAsk) (a PartAnswer, err error) {
	r, err := s.here(ask.Volume)
	if err != nil {
		return a, err
	}
	v, err := s.inShards(ask.Volume)
	if err != nil {
		return a, err
	}
	st, epochs := v.Coding(), v.Epochs()
	if len(epochs) == 0 || !ask.Fits(epochs[len(epochs)-1].Generation, st) {
		return a, fmt.Errorf("%w: volume %d has no such shards on this node", volume.ErrStale, ask.Volume)
	}
	switch ask.What {
	case PartState:
		e := r.Entry()
		rep, _ := s.reportOf(ask.Volume) // this includes the state of its disk
		h, inSync, _ := e.Holder(s.opts.Node)
		a = PartAnswer{Copy: rep.Copy, Version: e.Version, Epoch: rep.Epoch, Shards: st.Here,
			InSync: inSync && h.Copy == rep.Copy && rep.State == volume.CopyHealthy}
	case PartShard:
		a.Bytes = make([]byte, ask.Length)
		if err = v.ShardAt(a.Bytes, ask.Shard, ask.At, ask.Check); err != nil {
			err = shardRefused(err)
		}
	case PartSeed:
		var seed store.Seed
		seed, err = v.Seed()
		a.Seed = &seed
	case PartRows:
		a.Bytes = make([]byte, ask.Length)
		var n int
		n, err = v.SeedRows(a.Bytes, ask.At)
		a.Bytes = a.Bytes[:n]
	default:
		err = fmt.Errorf("%w: this node does not support the request kind %q", volume.ErrBadRequest, ask.What)
	}
	if err != nil {
		return PartAnswer{}, fmt.Errorf("%s of volume %d: %w", ask.What, ask.Volume, err)
	}
	return a, nil
}

// shardRefused returns the error for a shard that cannot be read. It is never
// volume.ErrUnavailable, because other shards can still be had from this node.
func shardRefused(err error) error {
	switch {
	case errors.Is(err, volume.ErrCorrupt):
		return fmt.Errorf("%w: %v", volume.ErrCorrupt, err)
	case errors.Is(err, volume.ErrUnavailable):
		return fmt.Errorf("%w: %v", volume.ErrStale, err)
	}
	return err
}
