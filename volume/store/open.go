package store

import (
	"errors"
	"fmt"
	"os"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// opened is the result of opening the files of a volume.
type opened struct {
	volumedir.Location
	id   volume.ID
	copy volume.CopyID // may be noCopy
	v    Served        // nil if opening failed
	err  error
}

// ours returns the copy of ours that was opened. If the files turned out to be foreign, it closes them
// and returns an error.
func (o opened) ours() (*Volume, error) {
	if o.err != nil {
		return nil, o.err
	}
	if v, ok := o.v.(*Volume); ok {
		return v, nil
	}
	return nil, errors.Join(errCheckpointMismatch, closeFiles(o.v))
}

// openAny opens the files at a location: as a copy of ours if there is a copy file that matches
// them, and else as a foreign volume. If it fails the files are unchanged, and must be set aside.
func openAny(at volumedir.Location, id volume.ID, collection string, opts *Options) opened {
	copy, epochs, err := format.ReadCopyFile(opts.FS, at.Base, id)
	if errors.Is(err, format.ErrCopyFileDamaged) {
		err = fmt.Errorf("%w; if the volume has no other copy in sync, stop weedd on that host, run weedd volume fix %s --volume %d there, and start weedd again",
			err, volume.ShellQuote(at.Dir.Path), id)
	}
	o := opened{Location: at, id: id, copy: copy, err: err}
	if err != nil {
		return o
	}
	if copy == noCopy {
		return o.asForeign(foreign.Open(foreignOptions(at, id, collection, opts)))
	}
	v := unopenedVolume(env{id: id, copy: copy, dir: at.Dir, base: at.Base, opts: opts, log: opts.Log}, epochs)
	header, err := v.load(collection)
	switch {
	case err == nil:
		o.v = v
	case errors.Is(err, errCheckpointMismatch) && v.isWhole(): // another program has changed .dat, and no part is only in shards
		return o.asForeign(disown(v, header, err))
	default:
		o.err = errors.Join(err, v.closeFiles())
	}
	return o
}

// asForeign returns o with the result of opening its files as foreign ones.
func (o opened) asForeign(v *foreign.Volume, err error) opened {
	o.copy, o.err = noCopy, err
	if err == nil {
		o.v = v
	}
	return o
}

func foreignOptions(at volumedir.Location, id volume.ID, collection string, opts *Options) foreign.Options {
	return foreign.Options{
		ID: id, Collection: collection, Dir: at.Dir, FS: at.Dir.ForeignFS(), Base: at.Base,
		Small: opts.Small, Cache: opts.cache, Log: opts.Log, Now: opts.Now, ShardDirs: dirPaths(opts.Dirs),
	}
}

// disown turns v, whose .dat another program has changed, into a foreign volume that serves the same
// file for reads (rule R15). It closes the other files of v, which is of no use afterwards.
func disown(v *Volume, header reader.DatHeader, reason error) (*foreign.Volume, error) {
	v.log.Warn("volume is served for reads only", "volume", v.id, "copy", v.copy, "err", reason)
	o := foreignOptions(v.Location(), v.id, v.spec.Collection, v.opts)
	o.FS, o.Former = v.opts.FS, foreign.FormerCopy{ID: v.copy, Frozen: v.frozen, Failed: v.Failed()}
	dat := v.dat().File
	if err := errors.Join(v.idx.file.Close(), v.coder.shards.Load().Close()); err != nil {
		return nil, errors.Join(err, dat.Close())
	}
	f, err := foreign.Load(o, dat, header)
	if err != nil {
		return nil, errors.Join(err, dat.Close())
	}
	return f, nil
}

// load opens the files of a copy, recovers them, and finishes what a crash has interrupted. After
// an error the caller must close the files.
func (v *Volume) load(collection string) (header reader.DatHeader, err error) {
	if err := v.recallFailure(); err != nil { // a copy that failed in an earlier run stays failed
		return header, err
	}
	if err := v.compactor.resume(); err != nil {
		return header, err
	}
	if header, err = v.openFiles(); err != nil {
		return header, err
	}
	if header.Info.Wide {
		return header, errors.New("volume info: 5-byte index offsets are not supported in a weedd copy")
	}
	v.super, v.spec = header.Super, header.Spec(collection, v.dir.Disk)
	v.modified, v.markedReadOnly = header.Modified, header.Info.ReadOnly
	v.Reader = reader.New(reader.Options{ID: v.id, Version: needle.V3, TTL: v.super.TTL, Cache: v.opts.cache}, &v.files)
	v.epochs, v.skippedEpochs = format.CurrentEpochs(v.epochs, v.super.Revision) // without those of other generations
	if err := v.recover(); err != nil {
		return header, err
	}
	v.coder.cleanUp()
	return header, v.compactor.cleanUp()
}

// openFiles opens the shards, the data file and .idx of v, and reads the super block and the volume info.
// It refuses files that SeaweedFS is still copying or has erasure-coded. The error is reader.ErrUnfinished
// if the creation of the copy was interrupted. After an error the caller closes what was opened.
func (v *Volume) openFiles() (header reader.DatHeader, err error) {
	fs := v.opts.FS
	shards, hasShedPrefix, err := reader.LoadShards(v.id, v.copy, v.coder.shardOptions())
	if err != nil {
		return header, err
	}
	v.coder.shards.Store(shards)
	if err := reader.CheckNotCopying(fs, v.base); err != nil {
		return header, err
	}
	if shards == nil {
		if err := checkNotErasureCoded(fs, v.base); err != nil {
			return header, err
		}
	}
	var prefix *reader.Shards
	if hasShedPrefix { // the first part of the data file is only in shards, and the file has another suffix
		prefix = shards
	}
	ext := reader.DatExt(prefix)
	dat, err := v.openOrFreeze(ext, os.O_RDWR)
	if err != nil {
		return header, v.unfinishedOr(err)
	}
	v.files.Store(reader.NewFiles(reader.WrapDat(dat, prefix), index.New(0)))               // recovery replaces the empty index
	if v.idx.file, err = v.openOrFreeze(format.ExtIdx, os.O_RDWR|os.O_CREATE); err != nil { // recovery rebuilds a missing .idx
		return header, err
	}
	stat, err := fs.Stat(v.base + ext)
	if err != nil {
		return header, err
	}
	if stat.Size <= format.SuperBlockSize { // a copy without records is unfinished unless it has a checkpoint
		if err := v.unfinishedOr(nil); err != nil {
			return header, err
		}
	}
	return reader.ReadDatHeader(fs, v.base, v.dat(), stat)
}

// checkNotErasureCoded returns an error if a copy without shards of its own has an index of shards.
func checkNotErasureCoded(fs vfs.FS, base string) error {
	path := base + format.ExtShardIndex
	if there, err := vfs.Exists(fs, path); err != nil || there {
		return errors.Join(err, fmt.Errorf("%s exists: another program has erasure-coded this weedd copy, or has begun to", path))
	}
	return nil
}

// unfinishedOr returns reader.ErrUnfinished if the copy has no checkpoint, which is the last file that
// Create writes. Otherwise it returns err, which may be nil.
func (v *Volume) unfinishedOr(err error) error {
	if there, e := vfs.Exists(v.opts.FS, v.base+format.ExtCheckpoint); there || e != nil {
		return errors.Join(err, e)
	}
	return reader.ErrUnfinished
}
