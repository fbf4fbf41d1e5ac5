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

// Rewind asks for one step of bringing a folder back as it was at a time. A rewind only adds versions and
// delete markers. It keeps no state between its steps, and a step that is repeated changes nothing twice.
type Rewind struct {
	Bucket string    `json:"bucket"`
	Prefix string    `json:"prefix,omitempty"`
	Exact  bool      `json:"exact,omitempty"` // Prefix is the key of one object
	At     time.Time `json:"at"`              // without a fraction, it covers its second, as listings show times

	RemoveNewer    bool      `json:"remove_newer,omitempty"`
	UnchangedSince time.Time `json:"unchanged_since,omitzero"` // keys that were written later are left alone; zero for none
	Apply          bool      `json:"apply,omitempty"`          // false for a preview
	After          string    `json:"after,omitempty"`          // the Next of the step before
}

// RewindStep is the answer to a Rewind.
type RewindStep struct {
	// Now is the store's time before the step. A rewind to it undoes this step and all later ones.
	Now       time.Time      `json:"now"`
	Examined  int64          `json:"examined"`             // versions and delete markers
	Stored    int64          `json:"stored"`               // those of the whole bucket
	FreeBytes *int64         `json:"free_bytes,omitempty"` // in the bucket's quota, if it has one
	Changes   []RewindChange `json:"changes,omitempty"`
	Next      string         `json:"next,omitempty"` // "" after the last step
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

	err error
}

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
}

// RewindStep carries out one step with the rights of r's caller. A key that fails does not stop the others.
func (h *Handlers) RewindStep(r *s3request.Request, ask Rewind) (step RewindStep, err error) {
	w := &rewinder{Handlers: h, Rewind: ask, r: r}
	if err := w.readTime(); err != nil {
		return step, err
	}
	keys, more, err := w.listKeys()
	if err != nil {
		return step, err
	}
	changes := w.rewindKeys(keys)
	if len(changes) < len(keys) || more {
		step.Next = keys[len(changes)-1].latest.Key
	}
	for i, change := range changes {
		step.Examined += keys[i].versions
		if errors.Is(change.err, volume.ErrWayBack) { // so no key has changed, and the admin is warned
			return RewindStep{}, change.err
		}
		if change.err != nil {
			change.Action, change.Error = Failed, r.Explain(change.err).Message
		}
		if change.Action != "" {
			step.Changes = append(step.Changes, change)
		}
	}
	usage, quota := w.bucket.Usage, w.bucket.Quota
	step.Now, step.Stored = w.began, usage.Objects+usage.OldVersions+usage.DeleteMarkers
	if quota.Bytes > 0 {
		step.FreeBytes = new(max(quota.Bytes-usage.Bytes, 0))
	}
	return step, r.Context().Err()
}

// readTime notes the store's time and key, and checks the time to return to. All that the step finds is dated
// no later than the former, and metadata.Command.UndoableTo has all that it writes dated later.
func (w *rewinder) readTime() error {
	answer, err := w.metadata.Ask(w.r.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: &struct{}{}})
	if err != nil {
		return err
	}
	w.began, w.activeKey = answer.Summary.Now, answer.Summary.ActiveKey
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

// keyHistory is what a rewind needs to know of the versions of a key.
type keyHistory struct {
	latest   *metadata.Object
	then     *metadata.Object // the newest that is not dated after the time to return to; nil if there is none
	versions int64            // that were examined
}

// listKeys returns the keys in one page of versions, and whether more follow. A key that the page cuts off is left to
// the next step. But if it has filled the page, further pages are read until its version of that time is found.
func (w *rewinder) listKeys() (keys []keyHistory, more bool, err error) {
	list := metadata.ListVersions{Page: metadata.Page{Prefix: w.Prefix, After: w.After, Limit: metadata.MaxPage}}
	page, err := w.r.List(w.metadata, metadata.Query{ListVersions: &list}, metadata.MaxPage)
	if err != nil {
		return nil, false, err
	}
	w.bucket = page.Bucket
	if w.Apply && w.bucket.Replica.IsReadOnly() {
		return nil, false, rights.ErrReadOnlyReplica(w.bucket.Name)
	}
	if w.bucket.Versioning != metadata.VersioningEnabled {
		return nil, false, s3error.New(s3error.InvalidBucketState, "Versioning is not enabled in bucket %q, and a rewind needs it.", w.bucket.Name)
	}
	keys = addVersions(nil, page.Objects, w.At)
	for page.More && len(keys) == 1 && keys[0].then == nil {
		last := page.Objects[len(page.Objects)-1]
		list.Page.After, list.AfterVersion = last.Key, last.Version
		if page, err = w.ask(w.r, metadata.Query{ListVersions: &list}); err != nil {
			return nil, false, err
		}
		keys = addVersions(keys, page.Objects, w.At)
	}
	if w.Exact {
		return slices.DeleteFunc(keys, func(k keyHistory) bool { return k.latest.Key != w.Prefix }), false, nil
	}
	if page.More && len(keys) > 1 {
		keys = keys[:len(keys)-1]
	}
	return keys, page.More, nil
}

// addVersions adds a page of versions to the histories of their keys. Among versions of equal times, the order
// of the listing tells which was written last.
func addVersions(keys []keyHistory, page []metadata.Object, at time.Time) []keyHistory {
	for _, version := range page {
		if len(keys) == 0 || keys[len(keys)-1].latest.Key != version.Key {
			keys = append(keys, keyHistory{latest: &version})
		}
		k := &keys[len(keys)-1]
		k.versions++
		if k.then == nil && !version.Modified.After(at) {
			k.then = &version
		}
	}
	return keys
}

// rewindKeys returns a change for each of the first keys: for all, unless the step's time runs out.
func (w *rewinder) rewindKeys(keys []keyHistory) []RewindChange {
	changes := make([]RewindChange, len(keys))
	var workers errgroup.Group
	workers.SetLimit(rewindWorkers)
	begun, deadline := 0, time.Now().Add(rewindStepTime)
	for i, k := range keys {
		workers.Go(func() error {
			changes[i] = w.rewindKey(k)
			return nil
		})
		begun++
		if time.Now().After(deadline) || w.r.Context().Err() != nil {
			break
		}
	}
	_ = workers.Wait() // each change has its own error
	return changes[:begun]
}

// rewindKey decides what becomes of a key, and does it unless this is a preview. The change has no action if
// the key is as it was.
func (w *rewinder) rewindKey(k keyHistory) RewindChange {
	c := RewindChange{Key: k.latest.Key}
	c.Action, c.err = w.decide(k)
	if c.err != nil || c.Action == "" || c.Action == KeepNewer || c.Action == StaysDeleted {
		return c
	}
	if !w.UnchangedSince.IsZero() && k.latest.Modified.After(w.UnchangedSince) {
		return RewindChange{Key: c.Key, Action: Changed}
	}
	write := w.addMarker
	if c.Action == Replace || c.Action == Undelete {
		write = w.bringBack
		c.Version, c.Size, c.Modified = k.then.Version, k.then.Size, k.then.Modified
	}
	if w.Apply {
		c.err = write(k)
	}
	if code := s3error.CodeOf(c.err); code == s3error.PreconditionFailed || code == s3error.NoSuchKey {
		return RewindChange{Key: c.Key, Action: Changed}
	}
	return c
}

// decide returns the action that makes a key what it was; "" if it needs none.
func (w *rewinder) decide(k keyHistory) (RewindAction, error) {
	switch {
	case k.then == k.latest:
		return "", nil
	case k.then == nil && k.latest.DeleteMarker:
		return StaysDeleted, nil
	case k.then == nil && w.RemoveNewer:
		return RemoveNewer, nil
	case k.then == nil:
		return KeepNewer, nil
	case !k.then.Replaced.After(w.At): // what had replaced it by then is no longer listed
		return "", s3error.New(s3error.NoSuchVersion, "Its version of that time was deleted or has expired. The one before it is %s.", k.then.Version)
	case k.then.DeleteMarker && k.latest.DeleteMarker:
		return "", nil
	case k.then.DeleteMarker:
		return Remove, nil
	case k.latest.DeleteMarker:
		return Undelete, nil
	}
	same, err := w.isCopyOf(k.latest, k.then)
	if same {
		return "", nil
	}
	return Replace, err
}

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
	d.Int("Examined", step.Examined).Int("Stored", step.Stored).Optional("Next", keys.Encode(step.Next))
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
