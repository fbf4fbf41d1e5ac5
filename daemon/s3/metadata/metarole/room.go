package metarole

import (
	"context"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/volume/base/pace"
)

// renewCheckpoints replaces the member's checkpoint whenever it still holds the tables of deleted rows, until ctx ends.
// It looks often, because each further compaction takes more of the disk until then.
func (r *runner) renewCheckpoints(ctx context.Context, m *metagroup.Member) {
	for pace.Sleep(ctx, pace.UntilTick(checkInterval)) {
		if !m.DB().IsCheckpointStale() {
			continue
		}
		// A checkpoint needs a later entry than the last one has. This command changes nothing.
		next := m.DB().Index() + 1
		_, err := r.role.client.Do(ctx, metadata.Command{Caller: metadata.Caller{Admin: true}, Collected: new(metadata.Collected)})
		if err == nil && m.Group().AwaitApplied(ctx, next) == nil {
			m.Group().RequestCheckpoint()
		}
	}
}

// limitFeeds commits the limit of all feeds that fits the members' disks, until ctx ends. The first limit prevents a
// downgrade to 0.4.0. So while that is still possible, it waits until a backlog is large enough to need one.
func (t *term) limitFeeds(ctx context.Context) {
	admin := metadata.Caller{Admin: true}
	for seen := uint64(0); pace.Sleep(ctx, pace.UntilTick(checkInterval)); {
		index, disk := t.member.DB().Index(), t.member.SmallestDisk()
		if index == seen || disk == 0 {
			continue
		}
		cat, _ := t.catalog.Catalog()
		limit := int64(disk / feedShare)
		due, err := t.isLimitDue(limit, cat.Version() >= metadata.FeedLimitVersion)
		if due {
			_, err = t.store.Do(ctx, metadata.Command{Caller: admin, LimitFeeds: &limit})
		}
		if err != nil {
			t.log.Debug("the feeds could not be limited yet", "err", err)
			continue
		}
		seen = index
	}
}

// feedShare is the part of a disk that the feeds get: an eighth. Their rows may be there twice during a compaction.
const feedShare = 8

func (t *term) isLimitDue(limit int64, usesVersion bool) (bool, error) {
	rows, err := t.member.DB().Snapshot()
	if err != nil {
		return false, err
	}
	defer rows.Close()
	return metadata.IsFeedLimitDue(rows, limit, usesVersion)
}
