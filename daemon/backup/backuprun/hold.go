package backuprun

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

const (
	// holdFor is how long a hold outlasts its last renewal. A killed backup keeps garbage that long.
	holdFor        = 30 * time.Minute
	renewEvery     = time.Minute
	releaseTimeout = 5 * time.Second
)

// errHoldLapsed says that S3 may have deleted blobs that the run needs.
var errHoldLapsed = errors.New("the backup's hold on the objects of S3 has lapsed, because it could not be renewed for " + holdFor.String() +
	", or because the metadata was recovered; run the backup again")

// hold keeps the blobs of all objects from its beginning on, also if they are replaced or deleted.
type hold struct {
	store metadata.Store
	id    string

	stopRenewing context.CancelFunc // nil until it has begun
	renewing     sync.WaitGroup
}

func newHold(store metadata.Store) *hold { return &hold{store: store, id: "backup-" + rand.Text()} }

// begin commits the hold, and renews it in the background until release. It calls lapsed if the
// metadata refuses a renewal.
func (h *hold) begin(ctx context.Context, patience time.Duration, lapsed context.CancelCauseFunc) error {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := h.store.Do(limited, metadata.Command{Hold: &metadata.Hold{ID: h.id, For: holdFor}}); err != nil {
		return err
	}
	ctx, h.stopRenewing = context.WithCancel(ctx)
	h.renewing.Go(func() {
		for {
			if !pace.Sleep(ctx, renewEvery) {
				return
			}
			if err := h.renew(ctx); err == errHoldLapsed {
				lapsed(err)
				return
			}
		}
	})
	return nil
}

// renew extends the hold. It returns errHoldLapsed if the hold has not lasted until now.
func (h *hold) renew(ctx context.Context) error {
	_, err := h.store.Do(ctx, metadata.Command{Hold: &metadata.Hold{ID: h.id, For: holdFor, Renew: true}})
	if s3error.CodeOf(err) == s3error.PreconditionFailed {
		return errHoldLapsed
	}
	return err
}

// release ends the hold, also if ctx has ended. If that fails, the hold expires by itself.
func (h *hold) release(ctx context.Context) {
	if h.stopRenewing != nil {
		h.stopRenewing()
		h.renewing.Wait()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, _ = h.store.Do(ctx, metadata.Command{Hold: &metadata.Hold{ID: h.id}})
}
