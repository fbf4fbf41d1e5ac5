package server

import (
	"context"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// The methods in this file and in local.go serve a volume's files, or records by their offset, to backups
// and to tools that compare copies. Only a node with a copy can respond. Requests are not
// forwarded, because offsets differ from node to node.

// Newest reads the newest file of a key, whatever its cookie, and leaves long data out. The caller calls
// Release on it. If there is no file the error is volume.ErrNotFound, and the row says whether one was deleted.
// Before it reports that, or uses a record that is not committed, it lets the copy catch up.
func (s *Server) Newest(ctx context.Context, id volume.ID, key volume.Key) (n *needle.Needle, row store.Row, err error) {
	v, err := s.LocalVolume(ctx, id)
	if err != nil {
		return nil, row, err
	}
	row, ok := v.Latest(key)
	if (!ok || row.Deleted() || row.Pending) && store.AsForeignShards(v) == nil {
		if v, err = s.CaughtUpVolume(ctx, id); err != nil {
			return nil, row, err
		}
		row, ok = v.Lookup(key)
	}
	switch shards := store.AsForeignShards(v); {
	case !ok || row.Deleted():
		err = volume.ErrNotFound
	case shards != nil:
		n, err = s.foreignShards.Newest(ctx, shards, key)
	default:
		n, err = v.ReadWithoutData(row)
	}
	if err == nil && v.Expired(n, s.opts.Now()) {
		n.Release()
		return nil, row, volume.ErrNotFound
	}
	s.repairFileIfCorrupt(volume.FileID{Volume: id, Key: key}, err)
	return n, row, err
}

// Throttle waits until a backup may read n more bytes. Backups and copies that catch up share
// one limit.
func (s *Server) Throttle(ctx context.Context, n int64) { s.throttle.Wait(ctx, n) }
