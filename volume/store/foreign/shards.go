package foreign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// The files of a volume that SeaweedFS has erasure-coded: the shards .ec00,
// .ec01 and so on are .dat in pieces, .ecx is its index, sorted by key, .ecj
// has the keys deleted since, and .ecsum has checksums of the shards. Such a
// volume is foreign, and is read like any other once .dat is put together
// (package erasure).

type shardState struct {
	file       *erasure.File // .dat as a file; nil for other volumes
	shardBases []string      // without suffix, of the shards that are here
	indexBases []string      // without suffix, of each .ecx on this node, which has its .ecj beside it; the volume's own first

	// These fields are guarded by Volume.mu.
	deleted    []volume.Key // deleted keys, in the order in which this node learned of them
	deletedSum uint64       // of the deleted keys; see volume.Shards.Deleted
	pausedBy   []string     // nodes for which deletions are refused; see PauseDeletions

	superIsRemote bool                        // the super block is in a shard on another node
	fetchedSpec   atomic.Pointer[volume.Spec] // what it says; see FetchSuperBlock
}

// IsErasureCoded reports whether the volume at base is to be read from shards and not from .dat. Without an .ecx it is
// not. With one it is, if .dat is missing, empty or still being copied. If there is also a .dat with records, SeaweedFS
// may have stopped while it encoded that, and the shards here decide. The encoding counts as unfinished, so that .dat
// is used, if there are no shards or all have one length that is too short for that .dat.
func IsErasureCoded(fs vfs.FS, base string) (bool, error) {
	if there, err := vfs.Exists(fs, base+format.ExtShardIndex); err != nil || !there {
		return false, err
	}
	dat, err := fs.Stat(base + format.ExtDat)
	if errors.Is(err, os.ErrNotExist) || err == nil && dat.Size <= format.SuperBlockSize {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if copying, err := vfs.Exists(fs, base+format.ExtNote); err != nil || copying {
		return true, err // .dat is still being copied, so only the shards are complete
	}
	vi, err := format.ReadVif(fs, base)
	if err != nil {
		return false, err
	}
	lengths := map[int64]bool{} // of the shards
	for i := range erasure.MaxShards {
		shard, err := fs.Stat(base + format.ShardExt(i))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return false, err
		}
		if err == nil {
			lengths[shard.Size] = true
		}
	}
	if len(lengths) != 1 { // no shards: false; several lengths, which no unfinished encoding leaves: true
		return len(lengths) > 1, nil
	}
	dataShards, _ := vi.ShardCounts()
	length := slices.Collect(maps.Keys(lengths))[0]
	return length >= erasure.Layout{Data: dataShards, Size: dat.Size}.Length(), nil
}

// OpenShards opens an erasure-coded volume. Once it has read the volume info, its error is a
// ShardsError.
func OpenShards(o Options) (*Volume, error) {
	info, err := format.ReadVif(o.FS, o.Base)
	if err != nil {
		return nil, err
	}
	stat, err := o.FS.Stat(o.Base + format.ExtShardIndex)
	if err != nil {
		return nil, err
	}
	v := &Volume{opts: o, header: reader.DatHeader{Info: info, Modified: stat.Modified}}
	if err := v.openShardFiles(info); err != nil {
		return nil, ShardsError{err}
	}
	if err := v.loadFromShards(); err != nil {
		return nil, ShardsError{errors.Join(err, v.Close())}
	}
	return v, nil
}

// loadFromShards reads the super block and the index of an erasure-coded volume, and which nodes have
// paused its deletions.
func (v *Volume) loadFromShards() error {
	h := &v.header
	v.files.Store(reader.NewFiles(v.shards.file, index.New(0))) // loadShardIndex replaces the empty index
	var b [format.SuperBlockSize]byte
	switch _, err := v.shards.file.ReadAt(b[:], 0); {
	case errors.Is(err, volume.ErrUnavailable): // it is in a shard on another node
		h.Super = format.SuperBlock{Version: needle.V3}
		v.shards.superIsRemote = true
	case err != nil:
		return err
	default:
		if h.Super, err = format.DecodeSuperBlock(b[:]); err != nil {
			return err
		}
	}
	if n := needle.Version(h.Info.Version); n >= needle.V1 && n <= needle.V3 { // a version in the volume info wins
		h.Super.Version = n
	}
	v.Reader = reader.New(reader.Options{ID: v.opts.ID, Version: h.Super.Version, ExpiresAt: h.Info.Expires, ReadWhole: true}, &v.files)
	if err := v.loadPausedBy(); err != nil {
		return err
	}
	return v.loadShardIndex(h.Info.DatSize)
}

// ShardFile returns .dat as the shards on this node give it; nil unless v is erasure-coded.
func (v *Volume) ShardFile() *erasure.File { return v.shards.file }

// ShardBases lists where an erasure-coded volume has an index or shards on this node, as paths
// without a suffix. A path may be listed more than once.
func (v *Volume) ShardBases() []string {
	return slices.Concat(v.shards.indexBases, v.shards.shardBases)
}

// ReadsShardsAt reports whether v reads shards at base.
func (v *Volume) ReadsShardsAt(base string) bool { return slices.Contains(v.shards.shardBases, base) }

// IsErasureCoded reports whether v is in SeaweedFS's shards.
func (v *Volume) IsErasureCoded() bool { return v.shards.file != nil }

// Shards describes the shards of v that are here; it is the zero value if IsErasureCoded
// is false.
func (v *Volume) Shards() volume.Shards {
	f := v.shards.file
	if f == nil {
		return volume.Shards{}
	}
	s := volume.Shards{Here: f.Here(), Length: f.Length(), Run: v.header.Info.EncoderRun}
	s.Data, s.Parity = f.Counts()
	s.Decodes = v.checkDecodable() == nil
	v.mu.Lock()
	defer v.mu.Unlock()
	s.Deleted = v.shards.deletedSum
	return s
}

// ReadShard reads from a shard that is here, for another node; see erasure.File.
func (v *Volume) ReadShard(p []byte, shard int, at int64, check bool) error {
	if err := v.shards.file.ReadShard(p, shard, at, check); err != nil {
		return fmt.Errorf("%w: volume %d: read shard %d at %d: %v", volume.ErrUnavailable, v.opts.ID, shard, at, err)
	}
	return nil
}

// GetRemote is Get for a volume in shards, where remote reads those on other nodes.
func (v *Volume) GetRemote(ctx context.Context, remote erasure.Remote, key volume.Key, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error) {
	r, ok := v.lookupRemote(ctx, remote, key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	return v.GetRow(r, cookie, now, readDeleted)
}

// ReadRemote is GetRemote without a check of the cookie or of the time to live.
func (v *Volume) ReadRemote(ctx context.Context, remote erasure.Remote, key volume.Key) (*needle.Needle, error) {
	r, ok := v.lookupRemote(ctx, remote, key)
	if !ok {
		return nil, volume.ErrNotFound
	}
	return v.Read(r)
}

func (v *Volume) lookupRemote(ctx context.Context, remote erasure.Remote, key volume.Key) (reader.Row, bool) {
	r, ok := v.Lookup(key)
	if ok {
		r = r.Through(v.shards.file.With(ctx, remote))
	}
	return r, ok
}

// ErrBareIndex is what SeaweedFS may leave when it moves or deletes the last shard of a node.
var ErrBareIndex = errors.New("it is the index of an erasure-coded volume that has no shard on this node")

// openShardFiles opens the shards of v as v.shards.file, with their checksums if these can be read. It searches the
// volume's own directory and then the others of this node, and takes the first of a shard that is there twice. It notes
// in v.shards where it found shards and indexes. With no shard here, the volume can be opened only if vi gives the
// length of .dat; otherwise the error is ErrBareIndex.
func (v *Volume) openShardFiles(vi format.VolumeInfo) (err error) {
	canOpenWithoutShards := vi.DatSize > 0
	o := erasure.Options{FS: v.opts.FS, Size: vi.DatSize, Small: v.opts.Small, Shards: map[int]string{}, Remote: canOpenWithoutShards}
	o.Data, o.Parity = vi.ShardCounts()
	v.shards.indexBases = []string{v.opts.Base}
	for _, dir := range append([]string{filepath.Dir(v.opts.Base)}, v.opts.ShardDirs...) {
		base := filepath.Join(dir, filepath.Base(v.opts.Base))
		hasShard, hasIndex := v.findShardsAt(base, vi.EncoderRun, o.Data+o.Parity)
		for i, there := range hasShard {
			if there && o.Shards[i] == "" {
				o.Shards[i] = base + format.ShardExt(i)
				v.shards.shardBases = append(v.shards.shardBases, base)
			}
		}
		if hasIndex && !slices.Contains(v.shards.indexBases, base) {
			v.shards.indexBases = append(v.shards.indexBases, base)
		}
	}
	if len(o.Shards) == 0 && !o.Remote {
		return ErrBareIndex
	}
	o.Sums, err = vfs.Decode(v.opts.FS, v.opts.Base+format.ExtShardSums, erasure.ParseSums)
	if vfs.NoDescriptors(err) { // the checksums may be fine, so do not go on without them
		return err
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // the shards can be read without checksums
		v.opts.Log.Warn("checksums of the shards cannot be used", "volume", v.opts.ID, "err", err)
	}
	v.shards.file, err = erasure.Open(o)
	return err
}

// findShardsAt reports which of n shards are at base, and whether an index is. It ignores files of
// another run of the encoder than run. It finds nothing on a disk that fails, or on another disk
// that does not respond, since the other shards may be enough.
func (v *Volume) findShardsAt(base string, run int64, n int) (there []bool, hasIndex bool) {
	exists := func(ext string) bool {
		ok, err := vfs.Exists(v.opts.FS, base+ext)
		return ok && err == nil
	}
	found, foundIndex := make([]bool, n), false
	scan := func() {
		info, err := format.ReadVif(v.opts.FS, base)
		isOtherRun := info.EncoderRun != 0 && run != 0 && info.EncoderRun != run // 0 is not known
		if err != nil || isOtherRun {
			return
		}
		for i := range found {
			found[i] = exists(format.ShardExt(i))
		}
		foundIndex = exists(format.ExtShardIndex)
	}
	if base == v.opts.Base {
		scan()
	} else if !volumedir.ReturnsInTime(scan) {
		v.opts.Log.Warn("not searching for shards on a disk that does not answer", "volume", v.opts.ID, "dir", filepath.Dir(base))
		return nil, false
	}
	return found, foundIndex
}

// loadShardIndex builds the index in memory from .ecx, the sorted index of a volume in shards, and applies the
// deletions made since. It also sets v.end. recordedSize is the length of .dat by the volume info, or 0 if that does
// not say. The shards may then end with padding, so the volume ends with its last indexed record.
func (v *Volume) loadShardIndex(recordedSize int64) error {
	rows, wide, err := format.ReadSortedRows(v.opts.FS, v.opts.Base)
	if err != nil {
		return err
	}
	readableSize, err := v.dat().Size() // recordedSize, or without one all data blocks of the shards
	if err != nil {
		return err
	}
	idx := index.New(len(rows))
	v.header.Info.Wide = wide // its offsets have 5 bytes
	end := max(recordedSize, format.SuperBlockSize)
	for _, r := range rows {
		if r.End(v.header.Super.Version) > readableSize {
			return fmt.Errorf("%s%s: key %d is at %d, past the end of the volume at %d", v.opts.Base, format.ExtShardIndex, r.Key, r.Offset, readableSize)
		}
		v.counts.EnterPaged(idx, r)
		end = max(end, r.End(v.header.Super.Version))
	}
	v.files.Store(reader.NewFiles(v.dat(), idx))
	v.end = end
	for _, r := range rows {
		if r.Deleted() {
			v.noteDeleted(r.Key) // for the list that other nodes are told of
		}
	}
	return v.loadDeleted()
}

// RemoteDat returns the .dat of a volume in shards, where remote reads those on other nodes.
func (v *Volume) RemoteDat(ctx context.Context, remote erasure.Remote) vfs.File {
	return v.shards.file.With(ctx, remote)
}
