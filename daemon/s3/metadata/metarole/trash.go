package metarole

import (
	"context"
	"errors"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

// trashChooser keeps the store's choice of a trash in step with the masters' configurations. It goes by
// all of them, so that a failover changes nothing.
type trashChooser struct {
	role  *Role
	store metadata.Store
}

// begin gives a store its trash before it is first opened. One that succeeds a lost store gets none unless
// it is configured, since the lost one may have promised to delete. Nor does any while a master is too old.
func (c trashChooser) begin(ctx context.Context) error {
	state := c.role.State(ctx)
	seconds, isSet, _ := state.WantedTrash()
	if _, setsOwn := c.role.opts.Config.S3.Trash(); !isSet && !setsOwn && !c.succeedsLostStore() {
		seconds = wholeSeconds(config.DefaultTrashFor)
	}
	_, err := c.choose(ctx, seconds)
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); tooOld {
		return nil
	}
	return err
}

func (c trashChooser) succeedsLostStore() bool {
	cat, _ := c.role.opts.Catalog.Catalog()
	return len(c.role.leftovers.in(cat)) > 0 || cat.Inherited().BeganWithTakeover()
}

// run stores what the configurations ask for, until ctx ends. A shorter trash destroys data, so all masters must ask for it.
func (c trashChooser) run(ctx context.Context) {
	for wasSuccessor := c.succeedsLostStore(); pace.Sleep(ctx, pace.UntilTick(checkInterval)); {
		view := c.role.latest.Load()
		if view == nil || view.Contents == nil {
			continue
		}
		have := view.Contents.Trash
		seconds, isSet, isAgreed := view.WantedTrash()
		isSuccessor := c.succeedsLostStore()
		isTakenOver := isSuccessor && !wasSuccessor && !isSet && have.RowBytes == 0 // just after it was founded
		if seconds > have.Seconds || seconds < have.Seconds && (isAgreed || isTakenOver) {
			if err := c.change(ctx, seconds); err != nil {
				c.role.opts.Log.Debug("the trash could not be changed yet", "err", err)
				continue
			}
		}
		wasSuccessor = isSuccessor
	}
}

// change stores a choice, and records that as an admin's change is recorded.
func (c trashChooser) change(ctx context.Context, seconds int64) error {
	done, err := c.choose(ctx, seconds)
	if done != nil && c.role.opts.Note != nil {
		report, _ := done.Report()
		c.role.opts.Note(ctx, report)
	}
	return err
}

// choose stores a choice, and returns the command that has. It sends none if the store behaves so already, since
// any would rule out a downgrade.
func (c trashChooser) choose(ctx context.Context, seconds int64) (*metadata.Command, error) {
	admin, keep := metadata.Caller{Admin: true}, time.Duration(seconds)*time.Second
	answer, err := c.store.Ask(ctx, metadata.Query{Caller: admin, Summary: new(struct{})})
	if err != nil || answer.Summary.Trash.For == keep {
		return nil, err
	}
	command := metadata.Command{Caller: admin, ChangeTrash: &metadata.ChangeTrash{KeepFor: &keep}}
	if _, err := c.store.Do(ctx, command); err != nil {
		return nil, err
	}
	return &command, nil
}

// wholeSeconds rounds up, so that only 0 means no trash.
func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

// The rows of the trash get a sixteenth of the smallest disk of metadata. While full disks stop
// writes, they keep only so little that its release would hardly help.
const (
	trashShare         = 16
	trashShareWhenFull = 256
)

// TrashRowLimit returns how many bytes the rows of the trash may take; 0 unless this master leads, and knows the disks.
func (r *Role) TrashRowLimit() int64 {
	m := r.member()
	switch {
	case m == nil:
		return 0
	case m.RefusesData():
		return int64(m.SmallestDisk() / trashShareWhenFull)
	}
	return int64(m.SmallestDisk() / trashShare)
}
