package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store"
)

// Piece names one record of one copy: Length bytes of .dat at Offset, padding included.
// Offsets are only valid within one generation.
type Piece struct {
	Copy       volume.CopyID `json:"copy"`
	Generation uint32        `json:"generation"`
	Offset     int64         `json:"offset"`
	Length     int64         `json:"length"`
}

// FetchHere reads one committed record of the copy p.Copy on this node, to repair a
// damaged copy on another one. It returns the record only if its own checksum and that of
// the MiB around it are right; volume.ErrCorrupt means that it is damaged here, too.
func (s *Server) FetchHere(id volume.ID, p Piece) ([]byte, error) {
	r, err := s.here(id)
	if err != nil {
		return nil, err
	}
	v, err := s.opts.Store.Volume(id)
	if err != nil {
		return nil, fmt.Errorf("fetch from volume %d: %w", id, err)
	}
	is := func() error {
		if rep := r.Report(); rep.Copy != p.Copy || rep.Generation != p.Generation || rep.State != volume.CopyHealthy || p.Offset+p.Length > rep.Committed {
			return fmt.Errorf("%w: volume %d: copy %s on this node is %s and has generation %d with %d committed bytes", volume.ErrStale, id, rep.Copy, rep.State, rep.Generation, rep.Committed)
		}
		return nil
	}
	if err := is(); err != nil {
		return nil, err
	}
	b, err := v.Record(p.Generation, p.Offset, p.Length)
	if err != nil {
		return nil, fmt.Errorf("fetch from volume %d: %w", id, err)
	}
	return b, nil
}

// fetch reads a record from another copy in sync by e; see replica.Options. Joining copies
// are asked last: one that was away may have the only good bytes, and cannot join without
// the repair.
func (s *Server) fetch(ctx context.Context, e volume.Entry, generation uint32, offset, length int64) ([]byte, error) {
	var errs []error
	unavailable, holders := store.ErrOthersDown, e.InSync
	if e.Fork == nil && e.Coding == nil {
		holders = slices.Concat(holders, e.Joining)
	}
	for i, h := range holders {
		if h.Node == s.opts.Node {
			continue
		}
		n, err := s.node(ctx, e.Volume, h.Node)
		if err == nil {
			var b []byte
			if b, err = s.opts.Remote.Fetch(ctx, n, e.Volume, Piece{h.Copy, generation, offset, length}); err == nil {
				return b, nil
			}
		}
		if i >= len(e.InSync) && volume.IsAny(err, volume.ErrStale, volume.ErrNoVolume) { // it has not got that far
			continue
		}
		if !errors.Is(err, volume.ErrCorrupt) && s.opts.Peers.Alive(h.Node) {
			unavailable = volume.ErrUnavailable
		}
		errs = append(errs, fmt.Errorf("node %s: %w", h.Node, err))
	}
	if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, volume.ErrCorrupt) }) {
		return nil, fmt.Errorf("%w: volume %d: cannot fetch the record at offset %d from any other copy: %v", unavailable, e.Volume, offset, errors.Join(errs...))
	}
	return nil, &volume.CorruptError{Volume: e.Volume, Offset: offset, Reason: fmt.Sprintf("no other copy has an intact record (%d asked)", len(errs))}
}
