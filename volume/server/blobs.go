package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/progress"
	"weedd/volume/replica"
)

// Put stores n under id, at the primary of its volume on whichever node, and waits while
// there is none. n and its bytes must not change until Put has returned.
// volume.ErrOutcomeUnknown means that n may have been stored.
//
// If a retry after an unknown outcome finds the file deleted, it stays deleted: the first
// attempt may have stored it, and a client may have deleted it since and been told so. n
// is then not stored, and will not be. Put returns volume.ErrUnavailable, so that the
// client can repeat the write.
func (s *Server) Put(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool) (res volume.PutResult, err error) {
	n.Key, n.Cookie = id.Key, id.Cookie
	if s.coded(id.Volume) != nil {
		return res, fmt.Errorf("%w: volume %d is erasure-coded: its files can be read and deleted, but not written", volume.ErrReadOnly, id.Volume)
	}
	deleted := false
	err = s.write(ctx, id.Volume, func(ctx context.Context, t target, after volume.Epoch) (err error) {
		if t.local != nil {
			res, err = s.put(ctx, t.local, n, createOnly, after)
		} else {
			res, err = s.opts.Remote.Put(ctx, t.node, id, n, createOnly, after)
		}
		if deleted = after != 0 && errors.Is(err, volume.ErrNotFound); deleted {
			return nil
		}
		return err
	})
	if deleted {
		return res, fmt.Errorf("%w: file %s was deleted, and the primary of its volume changed during this write; the file is not stored, so repeat the write if you still want it", volume.ErrUnavailable, id)
	}
	return res, s.explain(id.Volume, err)
}

// explain replaces volume.ErrNoVolume by a clearer error if the volume is here, but only
// read.
func (s *Server) explain(id volume.ID, err error) error {
	if !errors.Is(err, volume.ErrNoVolume) {
		return err
	}
	if v, e := s.opts.Store.Volume(id); e == nil && foreign(v) {
		return errForeign(id)
	}
	return err
}

// Get reads a file; the caller calls Release on it. *volume.ElsewhereError names the nodes
// to ask if this one has no copy, or its copy cannot answer.
func (s *Server) Get(ctx context.Context, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	if err := s.ended(id.Volume); err != nil {
		return nil, err
	}
	if reach := s.reach(id.Volume); reach.Unread {
		return nil, s.elsewhere(ctx, id.Volume, reach.Fenced)
	}
	r := s.copy(id.Volume)
	if r == nil {
		return s.getForeign(ctx, id, readDeleted)
	}
	if err := s.behind(ctx, r, id.Volume); err != nil {
		if now := s.copy(id.Volume); now != r { // another copy on this node took its place
			return s.Get(ctx, id, readDeleted)
		}
		return nil, err
	}
	if r.Entry().Coding != nil && s.opts.Elsewhere != nil {
		defer progress.Watch(ctx, s.opts.Elsewhere.lastArrived)()
	}
	n, err := r.Get(ctx, id.Key, id.Cookie, readDeleted)
	if err != nil && again(err) {
		n, err = s.getHeld(ctx, r, id, readDeleted)
	}
	if s.corrupt(id, err) {
		return nil, s.elsewhere(ctx, id.Volume, err)
	}
	return n, err
}

// behind sends readers to other nodes if the copy here may lack acknowledged writes, as it
// catches up or its disk is full. If no other copy in sync looks alive, they are served
// here: that is better than nothing.
func (s *Server) behind(ctx context.Context, r *replica.Replica, id volume.ID) error {
	if r.Standing() == replica.Unknown {
		_, _ = s.target(ctx, id, true) // the copy learns the entry, if a master can be asked
	}
	if s.awaitComparison(ctx, r, id); r.Standing() != replica.Behind {
		return nil
	}
	e := r.Entry()
	if !slices.ContainsFunc(e.InSync, func(h volume.Holder) bool { return h.Node != s.opts.Node && s.opts.Peers.Alive(h.Node) }) {
		return nil
	}
	return &volume.ElsewhereError{Volume: id, Nodes: s.others(e, nil), Behind: true}
}

// corrupt reports whether err says that the bytes of a file fail their check. If so it
// logs that and has the file repaired.
func (s *Server) corrupt(id volume.FileID, err error) bool {
	if !errors.Is(err, volume.ErrCorrupt) || errors.Is(err, volume.ErrLost) {
		return false
	}
	s.metrics.corrupt.Inc()
	s.log.Error("cannot read a file from this copy", "volume", id.Volume, "blob", id, "err", err)
	s.mendLater(id.Volume, err)
	return true
}

// getHeld repeats a read that the local copy could not answer without a primary. If the
// copy is in sync the read waits, else the reader is sent to other nodes.
func (s *Server) getHeld(ctx context.Context, r *replica.Replica, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	for wait := holdFirst; ; {
		// The outcome does not matter: what could not be learned is asked again.
		_, _ = s.target(ctx, id.Volume, true)
		if now := s.copy(id.Volume); now != nil { // another copy on this node may have taken its place
			r = now
		}
		n, err := r.Get(ctx, id.Key, id.Cookie, readDeleted)
		if err == nil || !again(err) {
			return n, err
		}
		rep := r.Report()
		h, inSync, _ := r.Entry().Holder(s.opts.Node)
		if e := r.Entry(); e.Epoch != 0 && (!inSync || h.Copy != rep.Copy || rep.State == volume.CopyFailed) {
			return nil, s.elsewhere(ctx, id.Volume, err)
		}
		if err := tooFewShards(ctx, s, r.Entry()); err != nil {
			return nil, err
		}
		if !s.pause(ctx, id.Volume, &wait) {
			return nil, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id.Volume, err)
		}
	}
}

// getForeign reads from a volume of which this node has no copy of ours. It reads foreign
// files if there are any here, and otherwise names other nodes.
func (s *Server) getForeign(ctx context.Context, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	v, err := s.opts.Store.Volume(id.Volume)
	if err == nil && !foreign(v) && s.oursSoon(ctx, id.Volume) {
		return s.Get(ctx, id, readDeleted)
	}
	if err != nil || !foreign(v) || s.isLeft(ctx, id.Volume) {
		return nil, s.elsewhere(ctx, id.Volume, nil)
	}
	if err := needle.Reserve(ctx, v.Memory(id.Key, readDeleted)); err != nil {
		return nil, err
	}
	if v.Coded() {
		n, err := s.getCoded(ctx, v, id, readDeleted)
		s.corrupt(id, err)
		return n, err
	}
	n, missed := v.Get(id.Key, id.Cookie, s.opts.Now(), readDeleted)
	if missed == nil || v.Disowned() && errors.Is(missed, volume.ErrNotFound) { // the other copies are like this one
		return n, missed
	}
	if errors.Is(missed, volume.ErrClosed) && s.oursSoon(ctx, id.Volume) {
		return s.Get(ctx, id, readDeleted)
	}
	s.corrupt(id, missed)
	var there *volume.ElsewhereError
	if err := s.elsewhere(ctx, id.Volume, missed); errors.As(err, &there) {
		return nil, err
	}
	return nil, missed
}

// elsewhere returns an error that names the other nodes that hold a volume in sync, the
// primary first. If there are none it returns cause.
func (s *Server) elsewhere(ctx context.Context, id volume.ID, cause error) error {
	known, err := s.located(ctx, id)
	e := known.entry
	if r := s.copy(id); r != nil {
		if own := r.Entry(); own.Version > e.Version {
			e = own
		}
	}
	if e.Foreign() && (errors.Is(cause, volume.ErrNotFound) || errors.Is(cause, volume.ErrCookie)) {
		return cause // no copy of a foreign volume knows better than another
	}
	if there := s.others(e, known.nodes); len(there) > 0 && !errors.Is(err, volume.ErrNoVolume) {
		return &volume.ElsewhereError{Volume: id, Nodes: there}
	}
	switch {
	case cause != nil:
		return cause
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: no other holder of volume %d is known", volume.ErrUnavailable, id)
}

// others returns the addresses of the other holders in sync, the primary first.
func (s *Server) others(e volume.Entry, nodes []volume.Node) (there []volume.Node) {
	for _, id := range e.Readers() {
		if id == s.opts.Node {
			continue
		}
		n, ok := s.opts.Peers.Node(id)
		for i := 0; !ok && i < len(nodes); i++ {
			n, ok = nodes[i], nodes[i].ID == id
		}
		switch {
		case !ok:
		case id == e.Primary:
			there = append([]volume.Node{n}, there...)
		default:
			there = append(there, n)
		}
	}
	return there
}
