package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"weedd/daemon/s3/api/s3error"
)

// Apply carries out the entry at a log index, and returns one outcome for each command. It skips
// an entry at or below Applied, and returns no outcomes then. After an error the caller must
// discard the batch, and stop (rule N9).
//
// Members of different builds apply the same log. So whatever changes a decision here, even a
// limit, needs a new field in Command, with its line in commandKinds or laterFeatures.
func Apply(b Batch, index uint64, e Entry) ([]Outcome, error) {
	w := &writer{reader: &reader{table: b}, batch: b, entryTime: e.Now}
	w.state = w.reader.state()
	if w.err != nil || index <= w.state.Index {
		return nil, w.err
	}
	if err := w.state.advance(index, e); err != nil {
		return nil, err
	}
	forgetRequests(w, len(e.Commands))
	endLapsedWatches(w)
	outcomes := make([]Outcome, len(e.Commands))
	for i := range e.Commands {
		outcomes[i] = applyOnce(w, &e.Commands[i])
		outcomes[i].Woken, w.woken = w.woken, nil
	}
	w.saveTrashes()
	if w.err != nil {
		return nil, fmt.Errorf("apply entry %d: %w", index, w.err)
	}
	put(w, stateKey(), w.state)
	return outcomes, nil
}

// Applied returns the index of the last entry that was applied, or 0.
func Applied(table Reader) (uint64, error) {
	r := &reader{table: table}
	s := r.state()
	return s.Index, r.err
}

// advance moves the state to the index and the time of an entry, and drops the holds that have lapsed
// by then. The first entry gives the rows their store id, and an entry of another store is an error.
func (s *state) advance(index uint64, e Entry) error {
	s.Store = cmp.Or(s.Store, e.Store)
	if e.Store != s.Store {
		return fmt.Errorf("entry %d is of store %q, but the rows are of store %q", index, e.Store, s.Store)
	}
	s.Format, s.Index = format, index
	if e.Now.After(s.Now) {
		s.Now = e.Now.UTC()
	}
	s.Holds = unexpired(s.Holds, s.Now)
	return nil
}

// applyOnce carries out a command and records its outcome under the id of the request. A repeated
// command gets the recorded outcome and changes nothing. If the record may have been forgotten
// already, the outcome is unknown, and the command is not carried out (rule N3).
func applyOnce(w *writer, c *Command) Outcome {
	switch {
	case c.Store != w.state.Store:
		// Its blobs are in another store's collection, so they are not this store's garbage.
		return Outcome{Refusal: s3error.New(s3error.ServiceUnavailable, "The request is for store %.32q, but this is store %q.", c.Store, w.state.Store)}
	case c.Request == RequestID{}:
		return Outcome{Refusal: s3error.New(s3error.InternalError, "The command has no request id.")}
	case !w.state.Requests.covers(c.After, w.state.Index):
		return Outcome{Unknown: true}
	}
	key := requestKey(c.After, c.Request)
	outcome, found := get[Outcome](w.reader, key)
	if found {
		return outcome
	}
	result, err := execute(w, c)
	if err == nil {
		outcome.Result = result
	} else if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		outcome.Refusal = refusal
		discardRefused(w, c.Blobs())
	} else {
		w.fail(err)
	}
	put(w, key, outcome)
	return outcome
}

// execute identifies the caller, checks its rights, and carries out a command as its row of commandKinds says. Each
// command makes all its checks before its first change, so a refusal leaves the rows as they were.
func execute(w *writer, c *Command) (Result, error) {
	name, err := oneOperation(c)
	if err != nil {
		return Result{}, err
	}
	who, err := identify(w.reader, c.Caller)
	if err != nil {
		return Result{}, err
	}
	// A command without Revised is decided by the rules of older builds, so that all members reach the same outcome.
	who.Unrevised = !c.Revised && who.Policies == nil // no older build has seen a key with policies
	w.who, w.via, w.caller = who, c.Via, &c.Caller
	w.remover = Remover{Key: who.Name, Admin: who.Admin}
	w.rewinds = !c.UndoableTo.IsZero()
	w.policyVersion = max(basePolicyVersion, c.PolicyVersion)
	switch kind := commandKinds[name]; {
	case c.Caller.Manages:
		return executeForAdminKey(w, c, kind)
	case kind.inBucket != nil:
		return executeInBucket(w, c, kind)
	case who.Admin || kind.checksRights:
		return kind.inStore(w, c)
	}
	return Result{}, adminsOnly()
}

// executeInBucket carries out a command in an existing bucket, if that bucket's rights allow it.
func executeInBucket(w *writer, c *Command, kind commandKind) (Result, error) {
	a, err := openBucket(w.reader, w.who, c.Bucket)
	if err != nil {
		return Result{}, err
	}
	a.now = w.state.Now
	if err := cmp.Or(a.authorizeCommand(c), a.checkAdminInReplica(c), checkImporting(a.bucket, c)); err != nil {
		return Result{}, err
	}
	if err := checkReachable(a.bucket, c.newKey()); err != nil {
		return Result{}, err
	}
	if err := checkTime(a.bucket, c); err != nil { // no retention or lifecycle period begins while clocks disagree
		return Result{}, err
	}
	if err := checkUndoable(w, a.bucket, c.UndoableTo); err != nil {
		return Result{}, err
	}
	result, err := kind.inBucket(w, &a, c)
	if err == nil {
		announceExpiry(w, a.bucket, c, &result) // adds when a lifecycle rule will delete what was written
	}
	if err == nil && c.restores() {
		forbidDeletions(w, a.bucket)
	}
	return result, err
}

// inBucket reports whether c is about a bucket that exists.
func (c *Command) inBucket() bool {
	name, _ := oneOperation(c)
	return commandKinds[name].inBucket != nil
}

// Blobs returns the uploaded blobs that c hands over to the metadata. They become garbage if c is refused.
func (c *Command) Blobs() []Blob { return c.content().Blobs }

// content returns the content that c brings, or the zero value.
func (c *Command) content() *Content {
	switch {
	case c.PutObject != nil:
		return &c.PutObject.Content
	case c.PutPart != nil:
		return &c.PutPart.Content
	case c.RestoreObject != nil:
		return &c.RestoreObject.Content
	case c.SwapBlobs != nil:
		return &c.SwapBlobs.New
	case c.Replicate != nil:
		return &c.Replicate.Content
	case c.Import != nil:
		return &c.Import.Content
	}
	return &Content{}
}

// operations returns the names of the pointers that are set in a command or a query.
func operations[M Command | Query | ChangeTrash](m *M) (set []string) {
	v := reflect.ValueOf(m).Elem()
	for i := range v.NumField() {
		if field := v.Field(i); field.Kind() == reflect.Pointer && !field.IsNil() {
			set = append(set, v.Type().Field(i).Name)
		}
	}
	return set
}

// oneOperation returns the name of the pointer that is set. It refuses a command or a query that has none, or several.
func oneOperation[M Command | Query | ChangeTrash](m *M) (string, error) {
	set := operations(m)
	if len(set) != 1 {
		return "", s3error.New(s3error.InternalError, "The request names %d operations instead of one.", len(set))
	}
	return set[0], nil
}
