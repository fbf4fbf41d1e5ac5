package backuprun

import (
	"context"

	"weedd/cluster/names"
	"weedd/cluster/s3/s3backup"
	"weedd/daemon/backupnames"
	"weedd/volume"
	"weedd/volume/backup"
)

// noteAcceptance finds out whether saved lacks only blobs whose loss the operator has accepted. A locked
// version cannot be deleted, so its loss would otherwise fail every backup until its retention ends.
func (s *savedNames) noteAcceptance(ctx context.Context, store s3backup.Client, dir *backup.Dir, saved pass) error {
	if s.names == nil || !s.names.Missing.Any() {
		return nil
	}
	for _, v := range saved {
		wasRead := v.Log.End > 0 && v.CarriedFrom.IsZero()
		hasOnlyBlobs := v.Spec.Collection == volume.ReservedCollection(s.names.Store) // the names say which of them matter
		if !v.Complete() && !(wasRead && hasOnlyBlobs) {
			return nil
		}
	}
	rows, allAccepted := &acceptedBlobs{store: store}, true
	err := backupnames.EachAbsent(ctx, dir, s.names, saved, func(id volume.FileID) {
		allAccepted = allAccepted && rows.has(ctx, id)
	})
	if err != nil {
		return directoryError(err)
	}
	s.accepted = allAccepted
	return nil
}

// acceptedBlobs asks the names which blobs of a volume are an accepted loss.
type acceptedBlobs struct {
	store  s3backup.Client
	volume volume.ID // that was asked for last
	keys   map[volume.Key]bool
}

// has reports whether the loss of a blob is accepted. It is false if the names do not answer.
func (a *acceptedBlobs) has(ctx context.Context, id volume.FileID) bool {
	if id.Volume != a.volume {
		a.load(ctx, id.Volume)
	}
	return a.keys[id.Key]
}

func (a *acceptedBlobs) load(ctx context.Context, id volume.ID) {
	a.volume, a.keys = id, map[volume.Key]bool{}
	for after := (volume.FileID{Volume: id}); after.Volume == id; {
		answer, err := a.store.Ask(ctx, names.Query{BlobRows: &names.BlobRows{After: after, Bare: true}})
		for _, row := range answer.BlobRows {
			if after = row.Blob.ID; after.Volume == id && row.Accepted {
				a.keys[after.Key] = true
			}
		}
		if err != nil || !answer.More {
			return
		}
	}
}
