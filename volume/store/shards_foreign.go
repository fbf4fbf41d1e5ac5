package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/volumedir"
	"weedd/volume/vfs"
)

// The files of a volume that SeaweedFS has erasure-coded: the shards .ec00,
// .ec01 and so on are .dat in pieces, .ecx is its index, sorted by key, .ecj
// has the keys deleted since, and .ecsum has checksums of the shards. Such a
// volume is foreign, and is read like any other once .dat is put together
// (package erasure).

// coded is the state of a volume in SeaweedFS's shards.
type coded struct {
	shards *erasure.File // .dat as a file; nil for volumes that are not in shards
	run    int64         // of the encoder, as in vif
	from   []string      // without suffix, of the shards that are here
	places []string      // without suffix, of each .ecx on this node, which has its .ecj beside it; the volume's own first
	gone   []volume.Key  // deleted keys, in the order in which this node learned of them; guarded by mu, as is sum
	sum    uint64        // of gone, see volume.Shards.Deleted
	held   []string      // nodes for which deletions are refused, see Hold; guarded by mu
	// blind says that the super block is in a shard on another node; learned is what it says.
	blind   bool
	learned atomic.Pointer[volume.Spec]
}

// isCoded reports whether the volume at base is in shards. If there is a .dat
// as well, and all shards are shorter than those of that .dat would be, they
// are of an encoding that was not finished, and .dat is the volume.
func isCoded(fs vfs.FS, base string) (bool, error) {
	if there, err := vfs.Exists(fs, base+format.ExtShardIndex); err != nil || !there {
		return false, err
	}
	info, err := fs.Stat(base + format.ExtDat)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size <= format.SuperBlockSize {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if copying, err := vfs.Exists(fs, base+format.ExtNote); err != nil || copying {
		return true, err // that .dat is not all of it
	}
	vi, err := format.ReadVif(fs, base)
	if err != nil {
		return false, err
	}
	lengths := map[int64]bool{}
	for i := range erasure.MaxShards {
		shard, err := fs.Stat(base + format.ShardExt(i))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return false, err
		}
		if err == nil {
			lengths[shard.Size] = true
		}
	}
	data, _ := vi.ShardCounts()
	return len(lengths) > 1 || len(lengths) == 1 && slices.Max(slices.Collect(maps.Keys(lengths))) >= erasure.Layout{Data: data, Size: info.Size}.Length(), nil
}

// loadShards opens an erasure-coded volume.
func (v *Volume) loadShards() error {
	vi, err := format.ReadVif(v.opts.FS, v.base)
	if err != nil {
		return err
	}
	info, err := v.opts.FS.Stat(v.base + format.ExtShardIndex)
	if err != nil {
		return err
	}
	v.modified = info.Modified
	if err := v.openShards(vi); err != nil {
		return err
	}
	v.files.Store(newFiles(v.alien.shards, index.New(0)))
	if err := v.readSuper(vi); err != nil {
		return err
	}
	if n := needle.Version(vi.Version); n >= needle.V1 && n <= needle.V3 {
		v.super.Version = n
	}
	v.alien.expires, v.alien.marked, v.alien.run = vi.Expires, vi.ReadOnly, vi.EncoderRun
	if err := v.loadHeld(); err != nil {
		return err
	}
	return v.loadShardIndex(vi.DatSize)
}

// IsErasureCoded reports whether v is in SeaweedFS's shards.
func (v *Volume) IsErasureCoded() bool { return v.alien.shards != nil }

// Shards describes the shards of v that are here; it is the zero value if IsErasureCoded
// is false.
func (v *Volume) Shards() volume.Shards {
	f := v.alien.shards
	if f == nil {
		return volume.Shards{}
	}
	s := volume.Shards{Here: f.Here(), Length: f.Length(), Run: v.alien.run}
	s.Data, s.Parity = f.Counts()
	s.Decodes = v.checkDecodable() == nil
	v.mu.Lock()
	defer v.mu.Unlock()
	s.Deleted = v.alien.sum
	return s
}

// ReadShard reads from a shard that is here, for another node; see erasure.File.
func (v *Volume) ReadShard(p []byte, shard int, at int64, check bool) error {
	if err := v.alien.shards.ReadShard(p, shard, at, check); err != nil {
		return fmt.Errorf("%w: volume %d: read shard %d at %d: %v", volume.ErrUnavailable, v.id, shard, at, err)
	}
	return nil
}

// GetRemote is Get for a volume in shards, where far reads those on other nodes.
func (v *Volume) GetRemote(ctx context.Context, far erasure.Far, key volume.Key, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	r, ok := v.lookupRemote(ctx, far, key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	return v.GetRow(r, cookie, now, readDeleted)
}

// ReadRemote is GetRemote without a check of the cookie or of the time to live.
func (v *Volume) ReadRemote(ctx context.Context, far erasure.Far, key volume.Key) (*needle.Needle, error) {
	r, ok := v.lookupRemote(ctx, far, key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	return v.Read(r)
}

func (v *Volume) lookupRemote(ctx context.Context, far erasure.Far, key volume.Key) (Row, bool) {
	r, ok := v.Lookup(key)
	if ok {
		r.in = newFiles(v.alien.shards.With(ctx, far), r.in.Index)
	}
	return r, ok
}

// errBareIndex is what SeaweedFS may leave when it moves or deletes the last shard of a node.
var errBareIndex = errors.New("it is the index of an erasure-coded volume that has no shard on this node")

// openShards opens the shards, in whichever directories of this node they are.
func (v *Volume) openShards(vi format.VolumeInfo) (err error) {
	o := erasure.Options{FS: v.opts.FS, Layout: erasure.Layout{Size: vi.DatSize, Small: v.opts.Small}, Shards: map[int]string{}, Far: vi.DatSize > 0}
	o.Data, o.Parity = vi.ShardCounts()
	v.alien.places = []string{v.base}
	for _, d := range append([]Dir{{Path: filepath.Dir(v.base)}}, v.opts.Dirs...) {
		base := filepath.Join(d.Path, filepath.Base(v.base))
		there, index := v.findShardsAt(base, vi.EncoderRun, o.Data+o.Parity)
		for i, there := range there {
			if there && o.Shards[i] == "" {
				o.Shards[i] = base + format.ShardExt(i)
				v.alien.from = append(v.alien.from, base)
			}
		}
		if index && !slices.Contains(v.alien.places, base) {
			v.alien.places = append(v.alien.places, base)
		}
	}
	if len(o.Shards) == 0 && !o.Far {
		return errBareIndex
	}
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtShardSums)
	if err == nil {
		o.Sums, err = erasure.ParseSums(b)
	}
	if vfs.NoDescriptors(err) {
		return err
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // it works without them
		v.log.Warn("checksums of the shards cannot be used", "volume", v.id, "err", err)
	}
	v.alien.shards, err = erasure.Open(o)
	return err
}

// strayShards finds shards with neither an index nor a .dat next to them.
func strayShards(d *volumedir.Dir, names []string) (stray []aside) {
	known := format.VolumeNames(names)
	for _, name := range names {
		base := strings.TrimSuffix(name, filepath.Ext(name))
		_, id, isVolume := format.ParseBase(base)
		if !format.IsShard(name) || !isVolume || slices.Contains(known, base) {
			continue
		}
		known = append(known, base)
		stray = append(stray, aside{id: id, dir: d, base: filepath.Join(d.Path, base), path: filepath.Join(d.Path, name),
			reason: "shards of an erasure-coded volume without their index: " + base + format.ExtShardIndex + " is not in any directory of this node"})
	}
	return stray
}

// isRead reports whether shards without an index next to them are read by way of an
// index elsewhere on this node. s.mu is held.
func (s *Store) isRead(a aside) bool {
	v := s.volumes[a.id]
	return v != nil && slices.Contains(v.alien.from, a.base)
}

// isPart reports whether other is the same volume in shards as v, opened by another of its
// indexes or from another directory. v has then read what is there.
func (v *Volume) isPart(other *Volume) bool {
	return v.IsErasureCoded() && other.IsErasureCoded() && (slices.Contains(v.alien.places, other.base) || slices.Contains(v.alien.from, other.base))
}

// findShardsAt returns which of n shards are at base, of the encoder's run encoded,
// and whether an index is. On a disk that fails, or on another disk that does
// not answer, it finds nothing: the other shards may be enough.
func (v *Volume) findShardsAt(base string, encoded int64, n int) (there []bool, index bool) {
	type found struct {
		there []bool
		index bool
	}
	look := func() (f found) {
		f.there = make([]bool, n)
		if other, err := format.ReadVif(v.opts.FS, base); err == nil && (other.EncoderRun == 0 || encoded == 0 || other.EncoderRun == encoded) {
			for i := range f.there {
				f.there[i], err = vfs.Exists(v.opts.FS, base+format.ShardExt(i))
				f.there[i] = f.there[i] && err == nil
			}
			f.index, err = vfs.Exists(v.opts.FS, base+format.ExtShardIndex)
			f.index = f.index && err == nil
		}
		return f
	}
	if base == v.base {
		f := look()
		return f.there, f.index
	}
	answer := make(chan found, 1)
	go func() { answer <- look() }()
	select {
	case f := <-answer:
		return f.there, f.index
	case <-time.After(volumedir.ResponseLimit):
		v.log.Warn("not searching for shards on a disk that does not answer", "volume", v.id, "dir", filepath.Dir(base))
		return nil, false
	}
}

// loadShardIndex reads .ecx, and what was deleted since. end is the length of .dat, or 0 if it is
// not known.
func (v *Volume) loadShardIndex(end int64) error {
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtShardIndex)
	if err != nil {
		return err
	}
	size, err := v.dat().Size()
	if err != nil {
		return err
	}
	rows, wide, err := format.ParseSortedRows(b)
	if err != nil {
		return err
	}
	x := index.New(len(rows))
	v.alien.wide = wide
	end = max(end, format.SuperBlockSize)
	for _, r := range rows {
		if r.End(v.super.Version) > size {
			return fmt.Errorf("%s%s: key %d is at %d, past the end of the volume at %d", v.base, format.ExtShardIndex, r.Key, r.Offset, size)
		}
		v.counts.EnterPaged(x, r)
		end = max(end, r.End(v.super.Version))
	}
	v.files.Store(newFiles(v.dat(), x))
	v.end, v.durable, v.committed = end, end, end
	for _, r := range rows {
		if r.Size < 0 {
			v.noteDeleted(r.Key)
		}
	}
	return v.loadDeleted()
}
