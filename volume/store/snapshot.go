package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/snapshot"
)

// Snapshot describes what is committed now, without opening the files.
func (v *Volume) Snapshot() *snapshot.Snapshot {
	v.idx.mu.Lock()
	defer v.idx.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	info := snapshot.Info{
		Spec: v.Spec(), Version: v.super.Version, Revision: v.super.Revision, Modified: v.modified, Files: v.counts.Files,
		Live: v.counts.Files - v.counts.Deleted, Garbage: v.counts.DeletedBytes,
		Dat: v.committed, Idx: v.idx.size + int64(len(v.unflushedRows)), ReadOnly: v.markedReadOnly,
	}
	if n := len(v.epochs); n > 0 {
		info.Generation = v.epochs[n-1].Generation
	}
	if v.lastPublishedTime > 0 {
		info.Modified = time.Unix(0, int64(v.lastPublishedTime)) // v.modified may be that of a pending record
	}
	src := snapshot.Source{ID: v.id, FS: v.opts.FS, Base: v.base, Files: v.files.Load(), Reader: v.Reader, Now: v.opts.Now, Current: v.Snapshot, Closed: v.closed.Load}
	return snapshot.OfCopy(info, src, slices.Clip(v.unflushedRows), v.sumsAtLocked(v.committed, v.committedSum))
}

// OpenSnapshot is Snapshot with open files; see snapshot.Snapshot.Open.
func (v *Volume) OpenSnapshot() (*snapshot.Snapshot, error) {
	v.checkpoints.mu.Lock() // so no Switch is under way
	defer v.checkpoints.mu.Unlock()
	s := v.Snapshot()
	if err := s.Open(); err != nil {
		return nil, err
	}
	return s, nil
}

// ReadVif reads the volume info; see format.ReadVifBytes.
func (v *Volume) ReadVif() ([]byte, time.Time, error) { return format.ReadVifBytes(v.opts.FS, v.base) }

// Contents lists the newest committed state of each key of a copy of ours, by
// key. It reads all of .dat, which may be written to meanwhile. The error is
// volume.ErrStale if the volume was compacted meanwhile.
func (v *Volume) Contents(ctx context.Context) ([]foreign.SurveyRow, error) {
	f := v.files.Load()
	w := &format.Walker{F: f.Dat, Version: needle.V3, Size: v.Committed(), Pos: format.SuperBlockSize}
	newest := map[volume.Key]foreign.SurveyRow{}
	err := w.Each(ctx, func(pos int64, rec []byte) error {
		n := &w.Needle
		if err := n.Decode(rec, needle.V3); err != nil {
			return err
		}
		size := format.RowOf(n, pos, needle.ParseHeader(rec).Size).Size
		newest[n.Key] = foreign.SurveyRow{Key: n.Key, Time: n.AppendedAt, Offset: pos, Size: size, Cookie: n.Cookie, Sum: n.Checksum}
		return nil
	})
	if f != v.files.Load() {
		return nil, fmt.Errorf("%w: volume %d was compacted while it was read", volume.ErrStale, v.id)
	}
	if err != nil {
		return nil, fmt.Errorf("read volume %d at %d: %w", v.id, w.Pos, err)
	}
	rows := slices.AppendSeq(make([]foreign.SurveyRow, 0, len(newest)), maps.Values(newest))
	slices.SortFunc(rows, func(a, b foreign.SurveyRow) int { return cmp.Compare(a.Key, b.Key) })
	return rows, nil
}
