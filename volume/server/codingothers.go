package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"weedd/volume"
)

// deleteOthers writes deletions to the volume's log that SeaweedFS has made in the shards
// while it had the disk. It returns how long to wait before a retry, 0 if nothing is left
// to do.
func (s *Server) deleteOthers(ctx context.Context, v shardStore, e volume.Entry) time.Duration {
	keys := v.DeletedByOthers()
	if _, named := e.Names(volume.Holder{Node: s.opts.Node, Copy: v.CopyID()}); len(keys) == 0 || !named || e.Coding == nil {
		return 0
	}
	wait := time.Duration(0)
	for part := range slices.Chunk(keys, deleteFiles) {
		d := &doomed{volume.Deletions{Volume: e.Volume, Rule: volume.DeleteCoded}, nil, make([]volume.Deleted, len(part))}
		for i, key := range part {
			d.Files, d.at = append(d.Files, volume.Deletion{Key: key}), append(d.at, i)
		}
		ctx, cancel := context.WithTimeout(ctx, codedLimit)
		s.deleteFrom(ctx, d)
		cancel()
		for _, f := range d.out {
			if f.Err != nil && wait == 0 && !errors.Is(f.Err, volume.ErrNotFound) {
				s.log.Warn("cannot apply the deletions that SeaweedFS made in the shards yet", "volume", e.Volume, "err", f.Err)
				wait = codingWaits
			}
		}
	}
	return wait
}
