package metadata

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata/positional"
)

// feed is a feed's row with the name of its target.
type feed struct {
	name string
	feedRow
}

func (r *reader) feed(name string) *feed {
	return &feed{name, need[feedRow](r, textKey(feedTable, name))}
}

func (r *reader) openFeed(ref TargetRef) (*feed, error) {
	row, found := get[feedRow](r, textKey(feedTable, ref.Name))
	if !found || ref.ID != 0 && ref.ID != row.ID {
		return nil, noSuchTarget(ref.Name)
	}
	return &feed{ref.Name, row}, nil
}

// feeds returns all feeds, by name.
func (r *reader) feeds() (all []*feed) {
	for key, value := range r.under(feedTable) {
		all = append(all, &feed{string(key[1:]), decode[feedRow](r, key, value)})
	}
	return all
}

// copiesOf returns the feeds of a bucket's mirrors and replicas.
func (r *reader) copiesOf(b *bucket) (copies []*feed) {
	for _, name := range b.Bound {
		if f := r.feed(name); f.Kind.IsCopy() {
			copies = append(copies, f)
		}
	}
	return copies
}

func (w *writer) putFeed(f *feed) { put(w, textKey(feedTable, f.name), f.feedRow) }

// putSteered writes a feed of which more than the backlog has changed.
func (w *writer) putSteered(f *feed) {
	w.putFeed(f)
	w.wake(f.name)
	w.wake(AllTargets)
}

func (w *writer) wake(target string) {
	if !slices.Contains(w.woken, target) {
		w.woken = append(w.woken, target)
	}
}

// follow copies into the feed what announce needs of the target's definition.
func (f *feed) follow(t *Target) {
	f.ID, f.Kind, f.Form, f.Prefix = t.ID, t.Kind, t.Form, t.Prefix
	f.Exact = t.Exact
	f.Limit = cmp.Or(t.BacklogLimit, MaxBacklog)
}

// compareAnew makes a mirror or replica want a comparison from its first key.
func (f *feed) compareAnew() {
	if f.Kind.IsCopy() {
		f.Wanted++
		f.Running = Comparison{}
	}
}

// newSequencer returns a sequencer above all earlier ones. Its time orders it after those that a recovery has lost, and
// does not follow ResetTime back.
func (w *writer) newSequencer() Sequencer {
	w.state.Sequenced = max(w.state.Sequenced, rankAt(w.state.Now).Time)
	return Sequencer(strings.ToUpper(string(rank{w.state.Sequenced, w.newID()}.id())))
}

// announce adds an event to the feeds of a bucket, in the batch of the change itself (rule N20). The version o is
// the one that was written, changed or removed. Call it after the command's last check. It cannot refuse.
// It also notes an upload that the bucket expects.
func (w *writer) announce(b *bucket, event Event, key string, o *object) {
	w.noteUpload(b, event, key)
	if len(b.Bound)+len(b.Webhooks) == 0 {
		return
	}
	listed := o.listed(b, key)
	c := Change{Sequencer: w.newSequencer(), Event: event, Time: w.state.Now,
		Bucket: b.name, Key: key, Version: listed.Version, DeleteMarker: o.Marker, Size: o.Size, ETag: listed.ETag}
	for _, name := range b.Bound {
		if f := w.feed(name); strings.HasPrefix(key, f.Prefix) {
			w.offer(f, f.detailed(c, w.who, b, o))
		}
	}
	for _, rule := range w.cachedNotifications(b) {
		if rule.matches(event, key) {
			f := w.feed(rule.Target)
			c.RuleID = rule.ID
			w.offer(f, f.detailed(c, w.who, b, o))
		}
	}
}

// detailed adds to c what the messages of this target need. They cannot read it later, when the object may be gone.
func (f *feed) detailed(c Change, who rights.Principal, b *bucket, o *object) Change {
	if f.Kind.IsCopy() {
		return c
	}
	c.Principal, c.Address, c.BucketOwner, c.Region = who.Name, who.Address, b.Owner, b.Region
	if f.Form == MinIOForm {
		c.User = o.Meta.User
		if i := slices.IndexFunc(o.Meta.Headers, func(h Pair) bool { return h.Name == "Content-Type" }); i >= 0 {
			c.ContentType = o.Meta.Headers[i].Value
		}
	}
	if f.Exact {
		c.Headers = o.Meta.Headers
	}
	return c
}

// offer adds a change to a feed, or notes that the feed had no room for it.
func (w *writer) offer(f *feed, c Change) {
	switch {
	case f.isBelow(100, &w.state):
		w.enqueue(f, c)
	case w.fitsReserve(f, c):
		c.InReserve = true
		w.enqueue(f, c)
	case f.Kind.IsCopy():
		f.Wanted++
	default:
		f.Dropped++
	}
	w.putFeed(f)
	w.wake(f.name)
}

// enqueue writes the row of a change. The caller writes that of the feed.
func (w *writer) enqueue(f *feed, c Change) {
	row := c.row()
	w.batch.Set(changeKey(f.ID, c.Sequencer), row)
	f.count(c, len(row))
	w.countBytes(f, c, int64(len(row)))
}

func (c Change) row() []byte { return positional.Append(make([]byte, 0, 256), &c) }

// count adds the newest change to the counters of the feed.
func (f *feed) count(c Change, size int) {
	if f.Backlog == 0 {
		f.First, f.Oldest = c.Sequencer, c.Time
	}
	f.Backlog++
	f.BacklogBytes += int64(size)
}

// announceUpdate announces an UpdateObject. A change of the ACL alone is no event.
func (w *writer) announceUpdate(b *bucket, c *UpdateObject, o *object) {
	switch {
	case w.via == ViaRestore && w.who.Admin:
		pauseCopies(w, w.copiesOf(b), PausedAfterRestore)
	case c.Meta != nil:
		w.announce(b, CreatedByCopy, c.Key, o)
	case len(orZero(c.Tags)) > 0 || c.PutsNoTags:
		w.announce(b, TagsPut, c.Key, o)
	case c.Tags != nil:
		w.announce(b, TagsDeleted, c.Key, o)
	case c.Retention != nil || c.LegalHold != nil:
		w.announce(b, LockChanged, c.Key, o)
	}
}

// creation returns the event of a PutObject.
func (v Via) creation() Event {
	switch v {
	case ViaCopy:
		return CreatedByCopy
	case ViaForm:
		return CreatedByPost
	}
	return CreatedByPut
}

// announceDeletion announces what a deletion has done to the stack: the delete marker that it has added, or else the
// version that it has removed, or nothing.
func (s *stack) announceDeletion(removal, marking Event) {
	switch {
	case s.marker != nil:
		s.w.announce(s.bucket, marking, s.key, s.marker)
	case s.removed != nil:
		s.w.announce(s.bucket, removal, s.key, s.removed)
	}
}

func checkChangeCount(count, limit int) error {
	if count > limit {
		return invalid("The command names %d changes; the limit is %d.", count, limit)
	}
	return nil
}

// delivered removes changes from a feed.
func delivered(w *writer, c *Delivered) error {
	f, err := w.openFeed(c.Target)
	if err := cmp.Or(err, checkChangeCount(len(c.Changes), MaxDelivered)); err != nil {
		return err
	}
	w.removeChanges(f, c.Changes)
	w.state.renewWatch(f.name)
	return nil
}

// dropEvents removes the events of a bucket from one page of a webhook's feed, also while that is paused.
func dropEvents(w *writer, c *DropEvents) (Result, error) {
	f, err := w.openFeed(c.Target)
	if err != nil {
		return Result{}, err
	}
	if !f.Kind.IsChosenByRules() {
		return Result{}, invalid("Target %q is no webhook.", f.name)
	}
	var unwanted []Sequencer
	page, more := w.changesFrom(f, c.After+"\x00", MaxDelivered)
	for _, change := range page {
		if change.Bucket == c.Bucket {
			unwanted = append(unwanted, change.Sequencer)
		}
	}
	w.removeChanges(f, unwanted)
	if more {
		return Result{DroppedEvents: len(unwanted), DroppedUntil: page[len(page)-1].Sequencer}, nil
	}
	t := w.target(f)
	t.Revision, t.Feed = w.newID(), Feed{} // its delivery begins anew, and forgets these events
	put(w, textKey(targetTable, t.Name), *t)
	w.wake(AllTargets)
	return Result{DroppedEvents: len(unwanted)}, nil
}

// removeChanges removes those of the changes that a feed has, and finds its new first one if that is among them.
func (w *writer) removeChanges(f *feed, changes []Sequencer) {
	for _, sequencer := range changes {
		key := changeKey(f.ID, sequencer)
		if row, found := w.value(key); found {
			w.batch.Delete(key)
			f.Backlog--
			f.BacklogBytes -= int64(len(row))
			w.countBytes(f, decode[Change](w.reader, key, row), -int64(len(row)))
		}
	}
	if slices.Contains(changes, f.First) {
		left, _ := w.changesFrom(f, "", 1)
		f.First, f.Oldest = "", time.Time{}
		if len(left) > 0 {
			f.First, f.Oldest = left[0].Sequencer, left[0].Time
		}
	}
	w.putFeed(f)
}

// requeue adds the changes that a comparison has found, and notes its progress. The backlog may then exceed
// half of its limit by one page.
func requeue(w *writer, c *Requeue) error {
	f, err := w.openFeed(c.Target)
	if err := cmp.Or(err, checkChangeCount(len(c.Changes), MaxPage)); err != nil {
		return err
	}
	t := w.target(f)
	switch {
	case !f.Kind.IsCopy():
		return invalid("Target %q is neither a mirror nor a replica.", f.name)
	case len(orZero(c.Progress).Position) > maxPosition:
		return invalid("The position of a comparison must have at most %d bytes.", maxPosition)
	case c.Revision != 0 && c.Revision != t.Revision:
		return s3error.New(s3error.PreconditionFailed, "Target %q was changed during the comparison.", f.name)
	case len(c.Changes) > 0 && !f.isBelow(50, &w.state):
		return s3error.New(s3error.SlowDown, "The backlog of target %q is half full.", f.name)
	}
	for _, again := range c.Changes {
		event := Requeued
		if again.Event == Unwanted {
			event = Unwanted
		}
		w.enqueue(f, Change{Sequencer: w.newSequencer(), Event: event, Time: w.state.Now,
			Bucket: t.Bucket.Name, Key: again.Key, Version: again.Version, DeleteMarker: again.DeleteMarker, Size: again.Size})
	}
	switch {
	case c.Progress == nil:
	case c.Ends:
		f.Running, f.Compared = Comparison{}, *c.Progress
		f.Compared.Ended = w.state.Now
	default:
		f.Running = *c.Progress
	}
	w.putFeed(f)
	w.wake(f.name)
	return nil
}

// changesFrom returns up to limit changes of a feed from a sequencer on, and whether more follow. It crosses no tombstone before the
// feed's first change.
func (r *reader) changesFrom(f *feed, from Sequencer, limit int) (changes []Change, more bool) {
	if f.Backlog == 0 {
		return nil, false
	}
	for key, value := range r.between(changeKey(f.ID, max(from, f.First)), prefixEnd(changeKey(f.ID, ""))) {
		if len(changes) == limit {
			return changes, true
		}
		changes = append(changes, decode[Change](r, key, value))
	}
	return changes, false
}

func listChanges(r *reader, q *ChangePage) (Answer, error) {
	f, err := r.openFeed(q.Target)
	if err != nil {
		return Answer{}, err
	}
	a := Answer{Feed: &f.Feed}
	if f.Paused == NotPaused { // rule N21
		next := q.After + "\x00" // the least text above it
		a.Changes, a.More = r.changesFrom(f, cmp.Or(q.From, next), limitOrMax(q.Limit))
	}
	size := 0
	for i := range a.Changes {
		if size > maxPageBytes {
			a.Changes, a.More = a.Changes[:i], true
			break
		}
		size += encodedSize(&a.Changes[i])
	}
	return a, nil
}
