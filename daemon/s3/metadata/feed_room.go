package metadata

// FeedLimitVersion is the protocol version of Command.LimitFeeds. Until the first such command a feed has only
// its own limits, and no reserve.
const FeedLimitVersion = 5

// reserveShare bounds what one bucket has in the reserve of a webhook, as a part of the whole backlog.
const reserveShare = 32

// limitFeeds sets the bytes that all backlogs together may have. It drops nothing that they have already.
func limitFeeds(w *writer, limit int64) error {
	if limit <= 0 {
		return invalid("The limit of all backlogs must be above 0.")
	}
	w.state.FeedLimit, w.state.FeedBytes = limit, backlogBytes(w.feeds())
	return nil
}

func backlogBytes(feeds []*feed) (total int64) {
	for _, f := range feeds {
		total += f.BacklogBytes
	}
	return total
}

// countFeedBytes follows a change of any backlog. Older builds cannot read the sum, so it begins with the limit.
func (s *state) countFeedBytes(n int64) {
	if s.FeedLimit > 0 {
		s.FeedBytes += n
	}
}

// feedRoom returns the bytes up to which a backlog grows now. That is what the backlogs have left of three quarters
// of their limit, so the largest stops first, and leaves room for the others. The last quarter gives each feed a
// little, even if the limit has come too late.
func (s *state) feedRoom() int64 {
	if s.FeedLimit == 0 {
		return MaxBacklogBytes
	}
	least := s.FeedLimit / 4 / (2 * (MaxTargets + MaxWatches)) // a reserve may double it
	return min(max(s.FeedLimit/4*3-s.FeedBytes, least), MaxBacklogBytes)
}

// isBelow reports whether the backlog is below so many percent of its limits.
func (f *feed) isBelow(percent int64, s *state) bool {
	return 100*f.Backlog < percent*f.Limit && 100*f.BacklogBytes < percent*s.feedRoom()
}

// fitsReserve reports whether a full webhook still takes an event. It takes a few of each bucket, up to twice its
// limits, so that the bucket which has filled it does not cost the others their events.
func (w *writer) fitsReserve(f *feed, c Change) bool {
	if w.state.FeedLimit == 0 || !f.Kind.IsChosenByRules() || !f.isBelow(200, &w.state) {
		return false
	}
	used, _ := get[int64](w.reader, reserveKey(f.ID, c.Bucket))
	return used+int64(len(c.row())) <= f.BacklogBytes/reserveShare
}

// countBytes notes the bytes of a change that gets its row, or with n below 0 loses it.
func (w *writer) countBytes(f *feed, c Change, n int64) {
	w.state.countFeedBytes(n)
	if !c.InReserve {
		return
	}
	key := reserveKey(f.ID, c.Bucket)
	if used, _ := get[int64](w.reader, key); used+n == 0 {
		w.batch.Delete(key)
	} else {
		put(w, key, used+n)
	}
}

// IsFeedLimitDue reports whether the leader should commit this limit. Unless the first one is free, because the
// cluster uses FeedLimitVersion anyway, it is due only shortly before it, or a reserve, would matter.
func IsFeedLimitDue(table Reader, limit int64, isFree bool) (bool, error) {
	r := &reader{table: table}
	s := r.state()
	isClose := max(s.FeedLimit-limit, limit-s.FeedLimit) <= limit/16 // some file systems keep changing their size
	if isClose || s.Targets == 0 && len(s.Watches) == 0 {
		return false, r.err
	}
	feeds := r.feeds()
	due := isFree || backlogBytes(feeds) >= limit/4
	for _, f := range feeds {
		due = due || f.Kind.IsChosenByRules() && !f.isBelow(50, &s)
	}
	return due && r.err == nil, r.err
}
