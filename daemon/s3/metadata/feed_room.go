package metadata

// FeedLimitVersion is the protocol version of Command.LimitFeeds. Until the first such command a feed has only
// its own limits, and no reserve; see fitsReserve.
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

// countFeedBytes adds a change of one backlog to the sum of all. Older builds cannot decode that sum, so it is kept only
// once a limit is set.
func (s *state) countFeedBytes(n int64) {
	if s.FeedLimit > 0 {
		s.FeedBytes += n
	}
}

// feedRoom returns the size up to which any one backlog may grow now. It is what all backlogs together have left of
// three quarters of FeedLimit. So the largest backlog stops first, while the smaller ones still grow. The last quarter
// is divided among all possible feeds, so that each has some room even if the backlogs were above the limit when it was set.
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

// fitsReserve reports whether a webhook with a full backlog still takes an event, into its reserve. One busy bucket must
// not cost the others their events. So each bucket may add its reserveShare, until the backlog is at twice its limits.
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

// IsFeedLimitDue reports whether the leader should commit this limit. That command prevents a downgrade to a release
// before FeedLimitVersion. So unless the cluster uses that version already, the limit is due only once the backlogs
// have a quarter of it, or that of a webhook is half full.
func IsFeedLimitDue(table Reader, limit int64, usesVersion bool) (bool, error) {
	r := &reader{table: table}
	s := r.state()
	isClose := max(s.FeedLimit-limit, limit-s.FeedLimit) <= limit/16 // some file systems keep changing their size
	if isClose || s.Targets == 0 && len(s.Watches) == 0 {
		return false, r.err
	}
	feeds := r.feeds()
	due := usesVersion || backlogBytes(feeds) >= limit/4
	for _, f := range feeds {
		due = due || f.Kind.IsChosenByRules() && !f.isBelow(50, &s)
	}
	return due && r.err == nil, r.err
}
