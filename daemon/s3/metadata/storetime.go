package metadata

import (
	"time"

	"weedd/daemon/s3/api/s3error"
)

// checkTime refuses a command that would begin a default retention, or a lifecycle rule's count of
// days, while the masters' clocks disagree. The store's time may then be behind, and those periods
// would end too early once it has caught up.
func checkTime(b *bucket, c *Command) error {
	writesMeta := c.UpdateObject != nil && c.UpdateObject.Meta != nil
	writes := c.PutObject != nil || c.CompleteUpload != nil || c.CreateUpload != nil || c.ReturnVersions != nil || writesMeta
	replaces := c.DeleteObjects != nil && b.Versioning != Unversioned || c.Expire != nil || c.Replicate != nil // a version may become an old one
	beginsRetention := writes && b.Lock != nil && b.Lock.Mode != ""
	beginsLifecycle := (writes || replaces) && b.HasLifecycle
	if c.TimeInDoubt && (beginsRetention || beginsLifecycle) {
		return s3error.New(s3error.ServiceUnavailable,
			"The masters' clocks disagree, and bucket %q counts days for its retention or lifecycle rules. An admin must set the clock that weedd doctor shows to be wrong.", b.name)
	}
	return nil
}

// checkUndoable refuses a write that a return to the time to could not undo: one that may overwrite a version,
// or whose version would not be dated later. An admin can undo an overwrite from the trash. The zero time asks for nothing.
func checkUndoable(w *writer, b *bucket, to time.Time) error {
	hasTrash := w.who.Admin && w.keepsTrash(b)
	switch {
	case to.IsZero():
		return nil
	case b.Versioning != VersioningEnabled && !hasTrash:
		return s3error.New(s3error.InvalidBucketState, "The versioning of bucket %q is no longer enabled, so this change could not be undone.", b.name)
	case !w.state.Now.After(to):
		return s3error.New(s3error.ServiceUnavailable, "The store's time stands still, so this change could not be undone. An admin finds the cause with weedd status.")
	}
	return nil
}

// resetTime takes the store's time back to that of the log entry which carries c. It does nothing unless the store's
// time is ahead, and refuses while the masters' clocks disagree. The dates of objects stay, so each retention and each
// lifecycle rule's count of days only ends later. Holds, which keep garbage from being collected, move back.
func resetTime(w *writer, c *Command) error {
	s := &w.state
	switch {
	case c.TimeInDoubt || w.entryTime.IsZero():
		return s3error.New(s3error.InvalidBucketState, "The masters' clocks disagree. Set them first; weedd doctor shows which is wrong.")
	case !w.entryTime.Before(s.Now):
		return nil
	}
	// Each hold keeps the time that it has left, and must begin early enough to cover the garbage from now on.
	back := func(t time.Time) time.Time { return w.entryTime.Add(t.Sub(s.Now)).UTC() }
	for i, h := range s.Holds {
		s.Holds[i].Expires = back(h.Expires)
		if h.Began.After(w.entryTime) {
			s.Holds[i].Began = w.entryTime.UTC()
		}
	}
	s.Now = w.entryTime.UTC()
	// Two waits begin again, since their starts would lie in the future: the one before the outcomes of requests
	// are forgotten, and the one before the noted ceiling of file keys becomes the floor.
	s.Requests.NextSince = s.Now
	if !s.CeilingNoted.IsZero() {
		s.CeilingNoted = s.Now
	}
	return nil
}
