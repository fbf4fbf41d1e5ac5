package restore

import (
	"context"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// restoreTrash gives a new store the old one's choice of trash, because the old one may have promised to delete sooner.
// A store with objects or trash keeps its own choice, since a shorter time would release what its admins count on.
// This comes before the first object, so an interrupted restore has done it.
func (r *settingsRestore) restoreTrash(ctx context.Context, summary *metadata.Summary) error {
	saved, present := time.Duration(r.selection.run.Metadata.TrashSeconds)*time.Second, summary.Trash.For
	if r.selection.Scope.Bucket != "" || r.sameStore || saved == present {
		return nil
	}
	warn := func(format string, args ...any) {
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf(format, args...))
	}
	isInUse := summary.Usage.Objects+summary.Usage.OldVersions+summary.Trash.Usage.Rows > 0
	if isInUse {
		warn("This store is in use, so it keeps %s, although the backup's had %s. s3.trash_for changes that.",
			describeTrash(present), describeTrash(saved))
		return nil
	}
	err := r.do(ctx, metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: &saved}})
	switch {
	case volume.IsAny(err, admin.ErrUpgrade, volume.ErrBadRequest):
		warn("The backup's store had %s, which this one has refused (%v). Set s3.trash_for once all masters are upgraded.",
			describeTrash(saved), err)
	case err != nil:
		return err
	default:
		warn("This store gets %s, like the backup's, unless its configuration says otherwise.", describeTrash(saved))
	}
	return nil
}

func describeTrash(keep time.Duration) string {
	if keep == 0 {
		return "no trash"
	}
	return "a trash for " + cluster.Period(int64(keep/time.Second))
}
