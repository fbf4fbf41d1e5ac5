package objects

import (
	"errors"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Rewind asks for one step of bringing a folder back as it was at a time. A rewind adds versions and delete
// markers, and what it displaces goes to the trash. It keeps no state between its steps, and a step that is repeated changes nothing twice.
type Rewind struct {
	Bucket string    `json:"bucket"`
	Prefix string    `json:"prefix,omitempty"`
	Exact  bool      `json:"exact,omitempty"` // Prefix is the key of one object
	At     time.Time `json:"at"`              // without a fraction, it covers its second, as listings show times

	RemoveNewer    bool      `json:"remove_newer,omitempty"`
	UnchangedSince time.Time `json:"unchanged_since,omitzero"` // keys that were written later are left alone; zero for none
	Apply          bool      `json:"apply,omitempty"`          // false for a preview
	After          string    `json:"after,omitempty"`          // the Next of the step before
	HasGaps        bool      `json:"has_gaps,omitempty"`       // a step before has had a key that LeavesGap
}

// RewindStep is the answer to a Rewind.
type RewindStep struct {
	// Now is the store's time before the step. A rewind to it undoes this step and all later ones.
	Now       time.Time      `json:"now"`
	Examined  int64          `json:"examined"`             // versions and delete markers
	Stored    int64          `json:"stored"`               // those of the whole bucket
	FreeBytes *int64         `json:"free_bytes,omitempty"` // in the bucket's quota, if it has one
	PublicBy  string         `json:"public_by,omitempty"`  // policy or acl, if that opens the bucket to everybody
	Changes   []RewindChange `json:"changes,omitempty"`
	Next      string         `json:"next,omitempty"`  // "" after the last step
	Trash     *RewindTrash   `json:"trash,omitempty"` // nil if the step has not used it
}

// RewindChange says what becomes of a key that is not as it was.
type RewindChange struct {
	Key    string       `json:"key"`
	Action RewindAction `json:"action"`
	Error  string       `json:"error,omitempty"`

	// These describe the version that comes back.
	Version  metadata.VersionID `json:"version,omitempty"`
	Size     int64              `json:"size,omitempty"`
	Modified time.Time          `json:"modified,omitzero"`

	FromTrash         bool `json:"from_trash,omitempty"`          // so no bytes are copied
	FromEarlierBucket bool `json:"from_earlier_bucket,omitempty"` // one of the same name, which was deleted

	history metadata.History
	err     error
}

// LeavesGap reports whether the key was to become as it was, and has not.
func (c RewindChange) LeavesGap() bool { return c.Action == Failed || c.Action == Changed }

func (c *RewindChange) bringsBack() bool { return c.Action == Replace || c.Action == Undelete }
func (c *RewindChange) needsCopy() bool  { return c.bringsBack() && !c.FromTrash }
func (c *RewindChange) deletes() bool    { return c.Action == Remove || c.Action == RemoveNewer }

// RewindAction is the kind of a RewindChange.
type RewindAction string

// The actions.
const (
	Replace      RewindAction = "replace"       // an older version becomes current
	Undelete     RewindAction = "undelete"      // likewise, for a key that is deleted now
	Remove       RewindAction = "remove"        // it was deleted at that time
	KeepNewer    RewindAction = "newer"         // it has no version that old, but one may have expired
	RemoveNewer  RewindAction = "remove-newer"  // likewise, with Rewind.RemoveNewer
	StaysDeleted RewindAction = "stays-deleted" // likewise, for a key that is deleted now
	Changed      RewindAction = "changed"       // after Rewind.UnchangedSince, or during the step
	Failed       RewindAction = "failed"
)

// A step works on so many keys at once, and begins no further one after rewindStepTime.
const (
	rewindWorkers  = 8
	rewindStepTime = 3 * time.Second
)

// rewinder carries out one step.
type rewinder struct {
	*Handlers
	Rewind
	r         *s3request.Request
	bucket    *metadata.Bucket
	began     time.Time  // by the store's time
	activeKey seal.KeyID // when it began
	hasTrash  bool       // the store

	// These are set by a step that uses the trash.
	trash     *RewindTrash
	trashRows int64
	dueBrake  *metadata.SetBrake // that the leader has not set yet; usually nil
}

// RewindStep carries out one step with the rights of r's caller. A key that fails does not stop the others.
func (h *Handlers) RewindStep(r *s3request.Request, ask Rewind) (step RewindStep, err error) {
	w := &rewinder{Handlers: h, Rewind: ask, r: r}
	if err := w.readStore(); err != nil {
		return step, err
	}
	keys, more, err := w.listKeys()
	if err != nil {
		return step, err
	}
	changes := w.rewindKeys(keys)
	if len(changes) < len(keys) || more {
		step.Next = keys[len(changes)-1].Key
	}
	for i, change := range changes {
		step.Examined += max(keys[i].Examined, 1)
		if errors.Is(change.err, volume.ErrWayBack) { // so no key has changed, and the admin is warned
			return RewindStep{}, change.err
		}
		if code := s3error.CodeOf(change.err); code == s3error.PreconditionFailed || code == s3error.NoSuchKey {
			change = RewindChange{Key: change.Key, Action: Changed}
		} else if change.err != nil {
			change.Action, change.Error = Failed, r.Explain(change.err).Message
		}
		if change.Action != "" {
			step.Changes = append(step.Changes, change)
		}
	}
	usage, quota := w.bucket.Usage, w.bucket.Quota
	step.Now, step.Stored = w.began, usage.Objects+usage.OldVersions+usage.DeleteMarkers+w.trashRows
	step.Trash, step.PublicBy = w.trash, w.bucket.PublicBy()
	if quota.Bytes > 0 {
		step.FreeBytes = new(max(quota.Bytes-usage.Bytes, 0))
	}
	hasGaps := w.HasGaps || slices.ContainsFunc(step.Changes, RewindChange.LeavesGap)
	if isDone := w.Apply && step.Next == "" && !hasGaps; isDone && w.trash != nil && w.trash.Warns {
		return step, w.answerBrake()
	}
	return step, r.Context().Err()
}

// readStore notes the store's time, key and trash, and checks the time to return to. All that the step finds is dated
// no later than the former, and metadata.Command.UndoableTo has all that it writes dated later.
func (w *rewinder) readStore() error {
	answer, err := w.metadata.Ask(w.r.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: &struct{}{}})
	if err != nil {
		return err
	}
	w.began, w.activeKey = answer.Summary.Now, answer.Summary.ActiveKey
	w.hasTrash = answer.Summary.Trash.IsUsable()
	if w.began.Nanosecond() == 0 { // it must not come back as an At that covers its whole second
		w.began = w.began.Add(time.Nanosecond)
	}
	switch now := w.r.Now(); {
	case w.At.IsZero():
		return s3error.New(s3error.InvalidArgument, "A rewind needs the time to return to.")
	case w.At.After(now) && w.At.After(w.began):
		return s3error.New(s3error.InvalidArgument, "The time %s is in the future; it is %s now.", w.At.Format(time.RFC3339), now.In(w.At.Location()).Format(time.RFC3339))
	case w.At.Nanosecond() == 0:
		w.At = w.At.Add(time.Second - time.Nanosecond)
	}
	return nil
}

// listKeys returns the histories of the keys of this step, and whether more follow. Only an admin's have the trash.
func (w *rewinder) listKeys() (keys []metadata.History, more bool, err error) {
	list, usesTrash := w.listVersions, w.r.Caller.Admin && w.hasTrash
	if usesTrash {
		list = w.listWithTrash
	}
	keys, more, err = list()
	switch {
	case err != nil:
		return nil, false, err
	case w.Apply && w.bucket.Replica.IsReadOnly():
		return nil, false, rights.ErrReadOnlyReplica(w.bucket.Name)
	case usesTrash || w.bucket.Versioning == metadata.VersioningEnabled:
		return keys, more, nil
	}
	otherWay := "The store has no trash."
	if w.hasTrash {
		otherWay = "With the admin's token, a rewind uses the trash instead."
	}
	return nil, false, s3error.New(s3error.InvalidBucketState, "Versioning is not enabled in bucket %q, and a rewind needs it. %s", w.bucket.Name, otherWay)
}

// rewindKeys returns a change for each of the first keys: for all, unless the step's time runs out.
func (w *rewinder) rewindKeys(keys []metadata.History) []RewindChange {
	changes := make([]RewindChange, len(keys))
	var workers errgroup.Group
	workers.SetLimit(rewindWorkers)
	begun, deadline := 0, time.Now().Add(rewindStepTime)
	for i, k := range keys {
		workers.Go(func() error {
			changes[i] = w.plan(k)
			if w.Apply && changes[i].needsCopy() {
				changes[i].err = w.bringBack(k)
			}
			return nil
		})
		begun++
		if time.Now().After(deadline) || w.r.Context().Err() != nil {
			break
		}
	}
	_ = workers.Wait() // each change has its own error
	if w.Apply {
		w.sendInBatches(changes[:begun])
	}
	return changes[:begun]
}

// plan returns what is to become of a key. The change has no action if the key is as it was.
func (w *rewinder) plan(k metadata.History) RewindChange {
	c := RewindChange{Key: k.Key, history: k}
	c.Action, c.err = w.decide(k)
	if !c.bringsBack() && !c.deletes() {
		return c
	}
	if !w.UnchangedSince.IsZero() && k.Latest != nil && k.Latest.Modified.After(w.UnchangedSince) {
		return RewindChange{Key: c.Key, Action: Changed}
	}
	if c.bringsBack() {
		c.Version, c.Size, c.Modified = k.Then.Version, k.Then.Size, k.Then.Modified
		c.FromTrash, c.FromEarlierBucket = k.Past == metadata.PastInTrash, k.InEarlierBucket
	}
	return c
}

// decide returns the action that makes a key what it was; "" if it needs none.
func (w *rewinder) decide(k metadata.History) (RewindAction, error) {
	switch isDeleted := isDeletedNow(k); {
	case k.Past == metadata.PastAsNow, k.Past == metadata.PastDeleted && isDeleted:
		return "", nil
	case k.Past == metadata.PastDeleted:
		return Remove, nil
	case k.Past == metadata.PastUnknown:
		return w.decideWithoutVersion(isDeleted), nil
	case k.Past == metadata.PastGone && w.trash != nil:
		return "", s3error.New(s3error.NoSuchVersion, "Its version of that time is neither in the bucket nor in the trash.")
	case k.Past == metadata.PastGone:
		return "", s3error.New(s3error.NoSuchVersion, "Its version of that time was deleted or has expired. The one before it is %s.", k.Then.Version)
	case isDeleted:
		return Undelete, nil
	case k.Past == metadata.PastInTrash:
		return Replace, nil
	}
	same, err := w.isCopyOf(k.Latest, k.Then)
	if same || err != nil {
		return "", err
	}
	return Replace, nil
}

func (w *rewinder) decideWithoutVersion(isDeleted bool) RewindAction {
	switch {
	case isDeleted:
		return StaysDeleted
	case w.RemoveNewer:
		return RemoveNewer
	}
	return KeepNewer
}

func isDeletedNow(k metadata.History) bool { return k.Latest == nil || k.Latest.DeleteMarker }

// Rewind answers weedd's own operation: a GET is the preview of one step, and a POST carries it out.
func (h *Handlers) Rewind(w http.ResponseWriter, r *s3request.Request) error {
	mayList := &metadata.ListVersions{Page: metadata.Page{Prefix: r.Query.Get("prefix")}} // of no versions
	if _, err := h.ask(r, metadata.Query{ListVersions: mayList}); err != nil {
		return err
	}
	if r.HTTP.Method == http.MethodPost { // before any bytes are copied; the metadata decides each key
		bucket, err := h.writableBucket(r, policy.PutObject, "")
		if err != nil {
			return err
		}
		if !bucket.ActiveKey.IsZero() { // its copies are encrypted, which a policy may demand
			r.Caller.Encryption = metadata.AES256
		}
	}
	ask, err := parseRewind(r)
	if err != nil {
		return err
	}
	var step RewindStep
	response := &slowResponse{w: w, r: r}
	response.keepAlive(func() { step, err = h.RewindStep(r, ask) })
	if err != nil {
		return response.fail(err)
	}
	const keys = s3request.KeyEncoding("url")
	d := s3request.NewDocument("RewindResult").Text("Now", step.Now.Format(time.RFC3339Nano))
	d.Int("Examined", step.Examined).Int("Stored", step.Stored).Optional("Next", keys.Encode(step.Next)).Optional("PublicBy", step.PublicBy)
	for _, c := range step.Changes {
		d.Open("Change").Text("Key", keys.Encode(c.Key)).Text("Action", string(c.Action)).Int("Size", c.Size).Optional("Error", c.Error)
		if c.Version != "" {
			d.Text("VersionId", string(c.Version)).Time("Modified", c.Modified)
		}
		d.Close()
	}
	return response.send(d)
}

// RewindParameters are those that Handlers.Rewind reads.
var RewindParameters = []string{"prefix", "at", "remove-newer", "unchanged-since", "after"}

func parseRewind(r *s3request.Request) (ask Rewind, err error) {
	ask = Rewind{
		Bucket: r.Bucket, Prefix: r.Query.Get("prefix"), After: r.Query.Get("after"),
		RemoveNewer: r.Query.Get("remove-newer") == "true", Apply: r.HTTP.Method == http.MethodPost,
	}
	if ask.At, err = parseTimeParameter(r, "at"); err != nil {
		return ask, err
	}
	if r.Query.Has("unchanged-since") {
		ask.UnchangedSince, err = parseTimeParameter(r, "unchanged-since")
	}
	return ask, err
}

func parseTimeParameter(r *s3request.Request, name string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, r.Query.Get(name))
	if err != nil {
		return t, s3request.InvalidArgument(name, r.Query.Get(name), "must be a time such as 2026-01-31T12:00:00Z")
	}
	return t, nil
}
