package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/bulk"
	"weedd/volume/needle"
	"weedd/volume/server/holders"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/logstream"
	"weedd/volume/store/reader"
)

// foreignReader reads foreign volumes for backups, together with the other nodes that have files of them.
type foreignReader struct {
	*env
}

// foreignCopies are the copies of a foreign volume that is not in shards.
type foreignCopies struct {
	distinct []volume.Source // one for each fingerprint; the copy on this node is the first
	twins    []volume.Source // other copies with the fingerprint of the first
	skipped  []volume.NodeID // nodes whose copies cannot be used
	why      []string        // for each of them
}

func (c *foreignCopies) skip(node volume.NodeID, why error) {
	c.skipped = append(c.skipped, node)
	c.why = append(c.why, fmt.Sprintf("the copy on node %s may have more files, and is left out: %v", node, why))
}

// fingerprint identifies the content of all copies together, so that a backup can tell whether the volume has
// changed. It is the same on every node that finds the same copies.
func (c *foreignCopies) fingerprint() uint64 {
	h := fnv.New64a() // a hash never fails
	for _, src := range slices.SortedFunc(slices.Values(c.distinct), func(a, b volume.Source) int { return cmp.Compare(a.Print, b.Print) }) {
		h.Write(binary.BigEndian.AppendUint64(nil, src.Print))
	}
	for _, node := range c.skipped {
		h.Write([]byte(node))
	}
	return h.Sum64()
}

// describe tells a backup the state of the foreign volume v: how many files it has, and a fingerprint that shows
// whether the content has changed. The fingerprint of a volume in shards ignores deletions, so these are fetched from
// all holders and counted. That of any other volume covers its copies on all nodes, and d.Lost.Why names the copies
// that had to be left out.
func (fr *foreignReader) describe(ctx context.Context, v *foreign.Volume) (d bulk.Description, err error) {
	if v.IsErasureCoded() {
		deleted, err := fr.foreignShards.DeletedKeys(ctx, v)
		if err != nil {
			return d, err
		}
		d.Fingerprint, d.Deleted = v.Report().Print(), uint64(len(deleted))
	} else {
		copies, err := fr.findCopies(ctx, v)
		if err != nil {
			return d, err
		}
		d.Fingerprint, d.Lost.Why = copies.fingerprint(), strings.Join(copies.why, "; ")
	}
	stats := v.Stats()
	d.Files = stats.Files - stats.Deleted
	return d, nil
}

// findCopies asks the other nodes with files of the foreign volume v what they have, since SeaweedFS may have left
// different files on each and a backup must have them all. By their fingerprints it groups the copies into twins, which
// equal v, and distinct ones, of which v is the first. A copy that cannot be asked or is of another kind is skipped. It
// fails if the holders are not known, or if an adoption has replaced the files on some node.
func (fr *foreignReader) findCopies(ctx context.Context, v *foreign.Volume) (c foreignCopies, err error) {
	own := v.Report()
	c.distinct = []volume.Source{{Node: fr.opts.Node, Print: own.Print()}}
	known, err := fr.router.Locate(ctx, v.ID(), false)
	switch e := known.Entry; {
	case err != nil && !errors.Is(err, volume.ErrNoVolume):
		return c, err
	case err != nil, v.Disowned(): // the masters know no other copy, or the others are like this one
		return c, nil
	case !e.Foreign() && !e.Adopting():
		return c, fmt.Errorf("%w: volume %d: the files on this node are not the cluster's any more", volume.ErrUnavailable, v.ID())
	}
	for _, node := range slices.Sorted(slices.Values(known.Entry.Readers())) {
		if node == fr.opts.Node {
			continue
		}
		other, err := fr.reportOf(ctx, v.ID(), node)
		switch src := (volume.Source{Node: node, Print: other.Print()}); {
		case errors.Is(err, volume.ErrNoVolume) && known.Entry.Adopting():
			return c, fmt.Errorf("%w: volume %d is being adopted on node %s", volume.ErrUnavailable, v.ID(), node)
		case err != nil:
			c.skip(node, err)
		case other.Shards.Data > 0: // it has only shards, which SeaweedFS has made of a .dat like this one
		case !other.Spec.MayBeSameVolume(own.Spec) || other.Version != own.Version:
			c.skip(node, errors.New("it has another collection, TTL or version"))
		case src.Print == own.Print():
			c.twins = append(c.twins, src)
		case !slices.ContainsFunc(c.distinct, func(s volume.Source) bool { return s.Print == src.Print }):
			c.distinct = append(c.distinct, src)
		}
	}
	return c, nil
}

// reportOf returns the report on the foreign copy of another node.
func (fr *foreignReader) reportOf(ctx context.Context, id volume.ID, node volume.NodeID) (volume.CopyReport, error) {
	if !fr.opts.Peers.Alive(node) {
		return volume.CopyReport{}, errors.New("the node is down")
	}
	ctx, cancel := progress.Limit(ctx, holders.StallTimeout)
	defer cancel()
	got, err := fr.holders.Verify(ctx, id, volume.Holder{Node: node}, 0)
	if err != nil || got.Foreign == nil {
		return volume.CopyReport{}, fmt.Errorf("it is gone, or the node needs an upgrade: %w", cmp.Or(err, volume.ErrNoVolume))
	}
	return *got.Foreign, nil
}

// writeFiles writes the live files of the foreign volume v to w as a new log, oldest first, for a backup. They come
// from the volume's shards, or else from its copies here and on other nodes. The result lists the files that could not
// be read, and its Why also names the copies that were left out.
func (fr *foreignReader) writeFiles(ctx context.Context, v *foreign.Volume, w io.Writer) (bulk.Missing, error) {
	src := logstream.Source{ID: v.ID(), Version: v.Version(), ExpiresAt: v.ExpiresAt}
	listAndSetReaders := fr.listCopies
	if v.IsErasureCoded() {
		listAndSetReaders = fr.listShards
	}
	picks, leftOut, err := listAndSetReaders(ctx, v, &src) // sets src.Read and src.Cookie
	if err != nil {
		return bulk.Missing{}, err
	}
	picks = v.InAppendOrder(picks)
	src.Super = format.SuperBlock{Placement: v.Spec().Placement, TTL: v.Spec().TTL}
	src.Each = func(do func(foreign.Pick) error) error {
		for _, p := range picks {
			if err := do(p); err != nil {
				return err
			}
		}
		return nil
	}
	missing, err := logstream.WriteFiles(ctx, w, src, fr.reserveMemory)
	if missing.Why != "" {
		leftOut = append(leftOut, missing.Why)
	}
	missing.Why = strings.Join(leftOut, "; ")
	return missing, err
}

// listShards lists the files of a volume in SeaweedFS's shards, and sets how src reads them.
func (fr *foreignReader) listShards(ctx context.Context, v *foreign.Volume, src *logstream.Source) (picks []foreign.Pick, why []string, err error) {
	if _, err := fr.foreignShards.DeletedKeys(ctx, v); err != nil { // this fetches the other holders' deletions
		return nil, nil, err
	}
	d := fr.foreignShards.Decoding(v, func(ctx context.Context, _ int64) { progress.Made(ctx) }) // what is written is throttled
	src.Read = d.Record
	src.Cookie = func(p foreign.Pick) (volume.Cookie, bool) {
		return logstream.ReadCookie(p, func(b []byte, offset int64) error { return d.ReadAt(ctx, b, offset) })
	}
	picks, err = d.Files(ctx)
	return picks, nil, err
}

// listCopies lists the files of v, merged with those of its differing copies on other nodes, and sets src.Read and
// src.Cookie to read them. If the copies cannot be merged, it lists only the files of v. why says which copies are left
// out, and for what reason.
func (fr *foreignReader) listCopies(ctx context.Context, v *foreign.Volume, src *logstream.Source) (picks []foreign.Pick, why []string, err error) {
	copies, err := fr.findCopies(ctx, v)
	if err != nil {
		return nil, nil, err
	}
	readLocal := func(b []byte, offset int64) error { return v.ReadFull(nil, b, offset) }
	src.Read = func(ctx context.Context, p foreign.Pick) ([]byte, error) { return fr.readRecord(ctx, v, copies, p) }
	src.Cookie = func(p foreign.Pick) (volume.Cookie, bool) {
		if p.Source != 0 { // the record is on another node, whose list had the cookie
			return p.Cookie, true
		}
		return logstream.ReadCookie(p, readLocal)
	}
	if len(copies.distinct) > 1 {
		picks, err = fr.merge(ctx, v, copies.distinct[1:])
		unmergeable := volume.IsAny(err, volume.ErrExists, volume.ErrCorrupt, volume.ErrReadOnly) // these would stop an adoption, too
		if !unmergeable {
			return picks, copies.why, err
		}
		copies.why = append(copies.why, fmt.Sprintf("the copies differ and cannot be merged, so only that on node %s is saved: %v", fr.opts.Node, err))
	}
	picks, err = v.Files(ctx)
	return picks, copies.why, err
}

// merge lists the files of v and of the other copies together (rule R16).
func (fr *foreignReader) merge(ctx context.Context, v *foreign.Volume, others []volume.Source) ([]foreign.Pick, error) {
	own, err := v.Survey(ctx)
	if err != nil {
		return nil, err
	}
	picks, _, err := fr.holders.MergeSurveys(ctx, v.ID(), own, others)
	return picks, err
}

// readRecord reads the record p from the copy that it was picked from; source 0 is v, on this node. If the record in v
// cannot be read or decoded, the twins are tried: the copies on other nodes that equal v. If none has it, the bytes or
// the error from v are returned, so the caller must check the record.
func (fr *foreignReader) readRecord(ctx context.Context, v *foreign.Volume, copies foreignCopies, p foreign.Pick) ([]byte, error) {
	if p.Source != 0 {
		return fr.holders.ForeignRecord(ctx, v.ID(), copies.distinct[p.Source], p.SurveyRow)
	}
	record := make([]byte, needle.Length(p.Size, v.Version()))
	err := v.ReadFull(nil, record, p.Offset)
	if errors.Is(err, syscall.EIO) {
		err = &volume.CorruptError{Volume: v.ID(), Offset: p.Offset, Reason: err.Error()}
	}
	if len(copies.twins) == 0 || err == nil && reader.Decode(new(needle.Needle), record, p.Size, v.Version()) == nil {
		return record, err
	}
	for _, twin := range copies.twins {
		if good, err := fr.holders.ForeignRecord(ctx, v.ID(), twin, p.SurveyRow); err == nil {
			return good, nil
		}
	}
	return record, err
}
