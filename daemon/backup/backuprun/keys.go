package backuprun

import (
	"context"
	"fmt"
	"slices"

	"weedd/daemon/s3/data/seal"
)

// askForKeys returns backup.Run.HeldKeys and AcceptedKeys. Without an answer no key counts as held, so that
// a prune removes too little rather than too much.
func (r *run) askForKeys(ctx context.Context) (held, accepted []seal.KeyID) {
	if r.s3.metadata == nil || len(r.s3.metadata.EncryptionKeys) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lateCallTimeout)
	defer cancel()
	saved, err := r.cluster.SavedKeys(ctx)
	if err != nil {
		r.options.Progress.Notice(fmt.Sprintf("warning: the masters have not said which encryption keys they have: %v", err))
	}
	for _, id := range r.s3.metadata.EncryptionKeys {
		if slices.Contains(r.options.AcceptedKeys, id) && !slices.Contains(saved, id) {
			accepted = append(accepted, id)
		}
	}
	return append([]seal.KeyID{}, saved...), accepted
}
