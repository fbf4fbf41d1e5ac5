package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store/foreign"
)

// parallelVolumeDeletions is how many volumes have files deleted in parallel.
const parallelVolumeDeletions = 256

// Delete deletes a file, at the primary of its volume on whichever node, and returns the
// size of the record's body. If a retry does not find the file, an earlier attempt has
// deleted it, and the size is 0.
//
// The time of the tombstone is the primary's; modified is not kept, as the format has no
// place for it in a record without data.
//
// A volume in shards has no primary: any node with some of them deletes.
func (s *Server) Delete(ctx context.Context, id volume.FileID, modified uint64) (size int64, err error) {
	out := make([]volume.Deleted, 1)
	s.deletePending(ctx, &pendingDeletions{singleDeletion(id, 0), []int{0}, out})
	return outcomeOf(id, out[0])
}

func singleDeletion(id volume.FileID, after volume.Epoch) volume.Deletions {
	return volume.Deletions{Volume: id.Volume, Files: []volume.Deletion{{Key: id.Key, Cookie: id.Cookie}}, After: after}
}

// outcomeOf returns the outcome for one file, with the file's id in the error.
func outcomeOf(id volume.FileID, d volume.Deleted) (size int64, err error) {
	if d.Err == volume.ErrNotFound || d.Err == volume.ErrCookie { // a batch returns these without naming the file
		return 0, fmt.Errorf("%w: file %s", d.Err, id)
	}
	return d.Size, d.Err
}

// DeleteMany deletes files of any volumes, those of one volume together. It returns the
// outcomes in the order of ids, each as Delete would.
func (s *Server) DeleteMany(ctx context.Context, ids []volume.FileID, rule volume.DeleteRule) []volume.Deleted {
	out := make([]volume.Deleted, 0, len(ids))
	for part := range slices.Chunk(ids, deleteBatch) {
		out = append(out, s.deleteTogether(ctx, part, rule)...)
	}
	return out
}

// deleteTogether groups ids by volume, and deletes from the volumes in parallel.
func (s *Server) deleteTogether(ctx context.Context, ids []volume.FileID, rule volume.DeleteRule) []volume.Deleted {
	places := map[volume.ID][]int{}
	for i, id := range ids {
		places[id.Volume] = append(places[id.Volume], i)
	}
	out := make([]volume.Deleted, len(ids))
	var g errgroup.Group
	g.SetLimit(parallelVolumeDeletions)
	for id, at := range places {
		g.Go(func() error {
			files := make([]volume.Deletion, len(at))
			for i, n := range at {
				files[i] = volume.Deletion{Key: ids[n].Key, Cookie: ids[n].Cookie}
			}
			s.deletePending(ctx, &pendingDeletions{Volume: id, Files: files, Rule: rule, at: at, out: out})
			return nil
		})
	}
	_ = g.Wait() // each file has its own outcome
	return out
}

// deleteInVolume deletes files of one volume for weedd itself, and returns the outcomes in their order.
func (s *Server) deleteInVolume(ctx context.Context, d volume.Deletions) []volume.Deleted {
	at, out := make([]int, len(d.Files)), make([]volume.Deleted, len(d.Files))
	for i := range at {
		at[i] = i
	}
	s.deletePending(volume.WithReservedAccess(ctx), &pendingDeletions{d, at, out})
	return out
}

// pendingDeletions lists the files to delete from one volume that have no outcome yet.
type pendingDeletions struct {
	volume.Deletions
	at  []int            // out[at[i]] is for the outcome of Files[i]
	out []volume.Deleted // the outcomes of the whole request, which may cover other volumes too
}

// recordOutcomes takes the results of one attempt, one for each pending file. A file with a final result
// gets its outcome, and is no longer pending. The other files stay for the next attempt, and the
// error is that of one of them. An unknown outcome is preferred, because it restricts the retry.
//
// afterUnknown says that an earlier attempt may have deleted the files. "Not found" is a success then.
func (d *pendingDeletions) recordOutcomes(results []volume.Deleted, afterUnknown bool) error {
	var stillPending []int
	var unknown, retryable error
	for i, r := range results {
		switch {
		case errors.Is(r.Err, volume.ErrOutcomeUnknown):
			stillPending = append(stillPending, i)
			unknown = r.Err
		case holders.IsRetryable(r.Err):
			stillPending = append(stillPending, i)
			retryable = cmp.Or(retryable, r.Err)
		case afterUnknown && errors.Is(r.Err, volume.ErrNotFound):
			d.out[d.at[i]] = volume.Deleted{Size: r.Size}
		default:
			d.out[d.at[i]] = r
		}
	}
	d.keepOnly(stillPending)
	return cmp.Or(unknown, retryable)
}

// keepOnly reduces the pending files to those at the given indexes, which must ascend.
func (d *pendingDeletions) keepOnly(indexes []int) {
	for to, from := range indexes {
		d.Files[to], d.at[to] = d.Files[from], d.at[from]
	}
	d.Files, d.at = d.Files[:len(indexes)], d.at[:len(indexes)]
}

// failAll sets err as the outcome of all files that are left.
func (d *pendingDeletions) failAll(err error) {
	for _, i := range d.at {
		d.out[i] = volume.Deleted{Err: err}
	}
}

// deletePending deletes the files of d, and records an outcome for each. A volume in SeaweedFS's shards
// has no primary, so any node with shards deletes from it. For all other volumes the primary does.
func (s *Server) deletePending(ctx context.Context, d *pendingDeletions) {
	if v := s.foreignShards.Find(d.Volume); v != nil {
		if done := s.deleteInOwnShards(ctx, v, d); done {
			return
		}
	}
	if handled, err := s.deleteAtShardHolder(ctx, d); handled {
		d.failAll(err)
		return
	}
	err := s.router.Write(ctx, d.Volume, func(ctx context.Context, t holders.Target, after volume.Epoch) (err error) {
		d.After = after
		var results []volume.Deleted
		if t.Local != nil {
			results, err = s.deleteLocal(ctx, t.Local, d.Deletions)
		} else {
			results, err = s.opts.Remote.DeleteMany(ctx, t.Node, d.Deletions)
		}
		if err != nil {
			return err
		}
		isRetry := after != 0 // after is the epoch of an earlier attempt whose outcome is unknown
		return d.recordOutcomes(results, isRetry)
	})
	d.failAll(s.explainForeign(d.Volume, err))
}

// deleteInOwnShards deletes the pending files of d from SeaweedFS's shards v on this node, records their outcomes in
// d.out, and reports whether all are final. If the cluster has adopted the volume meanwhile, the files that this
// affects stay pending in d, and the caller must send them to the volume's primary.
func (s *Server) deleteInOwnShards(ctx context.Context, v *foreign.Volume, d *pendingDeletions) (done bool) {
	results, err := s.foreignShards.DeleteMany(ctx, v, d.Deletions) // one result for each file, even beside an error
	adoptedForAll := errors.Is(err, holders.ErrAdopted)
	if err != nil && !adoptedForAll {
		d.failAll(err)
		return true
	}
	var stillPending []int
	for i, r := range results {
		d.out[d.at[i]] = r // d.at[i] is the file's place in the whole request; a later attempt may overwrite this
		if adoptedForAll || errors.Is(r.Err, holders.ErrAdopted) {
			stillPending = append(stillPending, i)
		}
	}
	d.keepOnly(stillPending)
	return len(stillPending) == 0
}

// DeleteManyHere deletes files if a copy on this node leads, or if shards of their volume
// are here.
func (s *Server) DeleteManyHere(ctx context.Context, d volume.Deletions) ([]volume.Deleted, error) {
	if v := s.foreignShards.Find(d.Volume); v != nil {
		return s.foreignShards.DeleteMany(ctx, v, d)
	}
	r, err := s.volumes.requireCopy(d.Volume)
	if err != nil {
		return nil, err
	}
	return s.deleteLocal(ctx, r, d)
}

// DeleteHere is DeleteManyHere for one file.
func (s *Server) DeleteHere(ctx context.Context, id volume.FileID, after volume.Epoch) (size int64, err error) {
	res, err := s.DeleteManyHere(ctx, singleDeletion(id, after))
	if err != nil {
		return 0, err
	}
	return outcomeOf(id, res[0])
}

// deleteLocal deletes from a copy of this node.
func (s *Server) deleteLocal(ctx context.Context, r *replica.Replica, d volume.Deletions) ([]volume.Deleted, error) {
	if err := cmp.Or(s.router.CheckNotRestoring(ctx, r), checkWritable(r), s.health(d.Volume).Fenced); err != nil {
		return nil, err
	}
	res, err := r.Delete(ctx, d)
	return res, retryableIfReplaceable(r, err)
}

// deleteAtShardHolder passes the deletions for a foreign volume on to the nodes that may have its shards, one
// after another until one gives a final answer. If handled is true, err is the outcome of the files that are
// still pending. If it is false, the volume is not in SeaweedFS's shards, and the caller must turn to its
// primary.
func (s *Server) deleteAtShardHolder(ctx context.Context, d *pendingDeletions) (handled bool, err error) {
	if s.volumes.Copy(d.Volume) != nil {
		return false, nil
	}
	known, err := s.router.AwaitLocation(ctx, d.Volume)
	if err != nil || !known.Entry.Foreign() && !known.Entry.Adopting() {
		return false, nil // the volume is ours; or the search for its primary will meet the same error
	}
	return s.deleteAtEach(ctx, d, known)
}

// deleteAtEach sends the pending deletions of d to the nodes that may have SeaweedFS's shards of the volume, one after
// another until one gives a final answer. If handled is true, err is the outcome of the files that are still pending.
// If it is false, the caller must turn to the volume's primary: there was no node to ask, or the cluster has adopted
// the volume and no attempt may have been carried out.
func (s *Server) deleteAtEach(ctx context.Context, d *pendingDeletions, known holders.Route) (handled bool, err error) {
	var last, unknown error // the last error that is worth a retry, and the last unknown outcome
	adopted := known.Entry.Adopting()
	for _, n := range s.router.OtherHolders(known.Entry, known.Nodes) {
		results, err := s.opts.Remote.DeleteMany(ctx, n, d.Deletions)
		if err == nil {
			afterUnknown := unknown != nil
			err = d.recordOutcomes(results, afterUnknown) // nil once no file is pending
		}
		switch {
		case errors.Is(err, volume.ErrNoVolume): // it has no shards, or not any more; that is no error to return
			adopted = true
			continue
		case errors.Is(err, volume.ErrNotPrimary): // it has a copy of ours instead of shards
			adopted = true
		case errors.Is(err, volume.ErrOutcomeUnknown):
			unknown = fmt.Errorf("%w: delete from volume %d: %v", volume.ErrOutcomeUnknown, d.Volume, err)
		case !holders.IsRetryable(err): // a success, or a final refusal
			return true, err
		}
		last = err
	}
	if adopted && unknown == nil { // the search for a primary waits for the adoption to end
		return false, nil
	}
	return last != nil, cmp.Or(unknown, last)
}
