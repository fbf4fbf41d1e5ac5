package metadata

import (
	"cmp"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

const (
	maxURLLength    = 2 << 10
	maxTargetSecret = 4 << 10 // a token may be a JWT
	maxPosition     = 4 << 10

	maxWebhookBuckets = 100
)

// MaxCASize bounds Target.CA.
const MaxCASize = 16 << 10

// CheckTarget refuses a definition that no target can have. Its errors quote neither the URL nor the secret.
func CheckTarget(t Target) error {
	unprintable := func(c rune) bool { return c < ' ' || c > '~' }
	secret, oldSecret := t.Secrets()
	switch {
	case t.Name == "" || len(t.Name) > maxNameLength || !madeOf(t.Name, letters+digits+"._-") || !madeOf(t.Name[:1], letters+digits):
		return invalid("The name of a target must have 1 to %d letters, digits or characters of ._- and begin with a letter or digit.", maxNameLength)
	case !t.Kind.IsPermanent() && t.Kind != Watch:
		return invalid("The kind of target %.32q is unknown.", t.Kind)
	case t.Kind.IsChosenByRules() != (t.Bucket == BucketRef{}):
		return invalid("A mirror, replica or watch needs a source bucket, and a webhook has none.")
	case t.Kind.IsPermanent() && !isTargetURL(t.URL):
		return invalid("The URL of a target must begin with http:// or https://, name a host and no user, and have at most %d bytes.", maxURLLength)
	case t.Form != AmazonForm && t.Form != MinIOForm:
		return invalid("The form of messages %.32q is unknown.", t.Form)
	case t.Kind.IsCopy() && (t.RemoteBucket == "" || t.AccessKey == ""):
		return invalid("A mirror or replica needs a bucket at the other site, and an access key.")
	case len(t.AccessKey) > maxSecretLength || strings.ContainsFunc(t.AccessKey, unprintable):
		return invalid("An access key must have at most %d printable ASCII characters.", maxSecretLength)
	case max(len(secret), len(oldSecret)) > maxTargetSecret || strings.ContainsFunc(secret+oldSecret, unprintable):
		return invalid("The secret of a target must have at most %d printable ASCII characters.", maxTargetSecret)
	case len(t.CA) > MaxCASize:
		return invalid("The certificates of a target have %d bytes; the limit is %d.", len(t.CA), MaxCASize)
	case t.Prefix != "" && t.Kind.IsPermanent() || len(t.Prefix) > MaxKeyLength:
		return invalid("Only a watch has a prefix, of at most %d bytes.", MaxKeyLength)
	case t.Exact && t.Form != MinIOForm:
		return invalid("Only the form minio can be exact.")
	case !t.Kind.IsChosenByRules() && (len(t.Buckets) > 0 || !t.OverlapUntil.IsZero()):
		return invalid("Only a webhook has a list of buckets, or two secrets.")
	case len(t.Buckets) > maxWebhookBuckets:
		return invalid("A webhook can be limited to at most %d buckets.", maxWebhookBuckets)
	case t.BacklogLimit < 0 || t.BacklogLimit > MaxBacklog:
		return invalid("The limit of a backlog must be between 1 and %d.", MaxBacklog)
	}
	for _, name := range t.Buckets {
		if err := CheckBucketName(name); err != nil {
			return err
		}
	}
	return cmp.Or(checkName("region", t.Region), checkName("bucket at the other site", t.RemoteBucket))
}

func invalid(format string, args ...any) error {
	return s3error.New(s3error.InvalidArgument, format, args...)
}

// isTargetURL is part of Apply's decision, so it leaves out url.Parse, which differs between releases of Go.
func isTargetURL(text string) bool {
	scheme, rest, _ := strings.Cut(text, "://")
	host := rest[:strings.IndexAny(rest+"/", "/?#")]
	isBlank := func(c rune) bool { return c <= ' ' || c == 0x7f }
	return (scheme == "http" || scheme == "https") && host != "" && !strings.Contains(host, "@") &&
		len(text) <= maxURLLength && !strings.ContainsFunc(text, isBlank)
}

// secret returns the secret of t in the form of a Key, so that both are checked and counted by the same code.
func (t *Target) secret() Key { return Key{Secret: t.Secret, Sealed: t.Sealed} }

// countTargetSecret counts the secret of a target that gets its row, with n = 1, or that loses it, with n = -1.
func (s *state) countTargetSecret(t *Target, n int64) {
	if t.secret().hasSecret() {
		s.TargetSecrets += n
		s.KeysInUse.countSecrets(t.secret(), n)
	}
}

// putTarget adds a target, or replaces the definition of one. The feed of that one stays.
func putTarget(w *writer, c *PutTarget) error {
	t := c.Target
	old, exists := get[Target](w.reader, textKey(targetTable, t.Name))
	if !t.secret().hasSecret() {
		t.Secret, t.Sealed, t.OverlapUntil = old.Secret, old.Sealed, old.OverlapUntil
	} else if err := w.state.checkSecretSealed(t.secret()); err != nil {
		return err
	}
	if err := CheckTarget(t); err != nil {
		return err
	}
	switch {
	case (t.Kind.IsCopy() || t.Bearer) && !t.secret().hasSecret():
		return invalid("Target %q needs a secret.", t.Name)
	case exists && !c.Replace:
		return s3error.New(s3error.EntityAlreadyExists, "A target named %q exists already.", t.Name)
	case exists && (t.Kind != old.Kind || t.Bucket.Name != old.Bucket.Name):
		return invalid("The kind and the source bucket of target %q cannot change. Remove it, and add another.", t.Name)
	}
	if exists && len(t.Buckets) > 0 {
		if err := dropNotifications(w, t.Name, t.Buckets, c.WithRules); err != nil {
			return err
		}
	}
	f := &feed{name: t.Name}
	if exists {
		f, t.ID, t.Bucket = w.feed(t.Name), old.ID, old.Bucket
	} else if err := admitTarget(w, &t); err != nil {
		return err
	}
	f.follow(&t)
	if t.URL != old.URL || t.RemoteBucket != old.RemoteBucket {
		f.compareAnew()
	}
	if c.Restored {
		f.Paused = PausedAfterRestore
	}
	t.Revision, t.Feed = w.newID(), Feed{}
	w.state.countTargetSecret(&old, -1)
	w.state.countTargetSecret(&t, 1)
	put(w, textKey(targetTable, t.Name), t)
	w.state.renewWatch(t.Name)
	w.putSteered(f)
	return nil
}

// admitTarget checks that there is room for a new target. It then counts it, binds it to its bucket, and sets its ids.
func admitTarget(w *writer, t *Target) error {
	switch {
	case !t.Kind.IsPermanent() && len(w.state.Watches) >= MaxWatches:
		return s3error.New(s3error.InvalidRequest, "%d watches are running already, which is the limit.", MaxWatches)
	case t.Kind.IsPermanent() && w.state.Targets >= MaxTargets:
		return s3error.New(s3error.InvalidRequest, "There are %d targets already, which is the limit.", MaxTargets)
	}
	if !t.Kind.IsChosenByRules() {
		if err := bindTarget(w, t); err != nil {
			return err
		}
	}
	if t.Kind.IsPermanent() {
		w.state.Targets++
	} else {
		w.state.Watches = append(w.state.Watches, lease{Target: t.Name})
	}
	t.ID = TargetID(w.newID())
	return nil
}

// bindTarget makes a bucket feed a new mirror, replica or watch.
func bindTarget(w *writer, t *Target) error {
	a, err := openBucket(w.reader, w.who, t.Bucket)
	if err != nil {
		return err
	}
	b := a.bucket
	if err := checkCopyOf(b); err != nil && t.Kind.IsCopy() {
		return err
	}
	if t.Kind.CopiesVersions() && b.Versioning != VersioningEnabled {
		return s3error.New(s3error.InvalidBucketState, "A %s needs versioning. Enable it on bucket %q first.", t.Kind, b.name)
	}
	if t.Kind.IsPermanent() {
		if err := checkRoomForTargets(w, b, len(b.Webhooks)+1); err != nil {
			return err
		}
	}
	b.Bound, t.Bucket.ID = append(b.Bound, t.Name), b.ID
	w.putBucket(b)
	return nil
}

// checkRoomForTargets refuses if count targets and the bucket's mirrors and replicas together exceed its limit.
func checkRoomForTargets(w *writer, b *bucket, count int) error {
	if count+len(w.copiesOf(b)) > MaxBucketTargets {
		return s3error.New(s3error.InvalidRequest, "Bucket %q would feed more than %d targets, which is the limit.", b.name, MaxBucketTargets)
	}
	return nil
}

// checkReplicated refuses to suspend the versioning of a bucket that has a replica. A write would then replace the
// null version, which a replica never does.
func checkReplicated(r *reader, b *bucket, v Versioning) error {
	for _, f := range r.copiesOf(b) {
		if f.Kind.CopiesVersions() && v != VersioningEnabled {
			return s3error.New(s3error.InvalidBucketState, "Bucket %q has the %s %q, so its versioning cannot be suspended.", b.name, f.Kind, f.name)
		}
	}
	return nil
}

// deleteTarget removes a target. One deletion of a range removes its backlog, so that costs the same at any size.
func deleteTarget(w *writer, c *DeleteTarget) error {
	f, err := w.openFeed(c.Target)
	if err != nil {
		return err
	}
	t := w.target(f)
	if t.Kind.IsChosenByRules() {
		if err := dropNotifications(w, t.Name, nil, c.WithRules); err != nil {
			return err
		}
	} else if b, _ := w.bucket(t.Bucket.Name); !f.BucketGone {
		b.Bound = slices.DeleteFunc(b.Bound, func(name string) bool { return name == t.Name })
		w.putBucket(b)
	}
	if t.Kind.IsPermanent() {
		w.state.Targets--
	} else {
		w.state.Watches = slices.DeleteFunc(w.state.Watches, func(l lease) bool { return l.Target == t.Name })
	}
	if f.Backlog > 0 {
		w.batch.DeleteRange(changeKey(f.ID, f.First), prefixEnd(changeKey(f.ID, "")))
		w.batch.DeleteRange(reserveKey(f.ID, ""), prefixEnd(reserveKey(f.ID, "")))
		w.state.countFeedBytes(-f.BacklogBytes)
	}
	w.state.countTargetSecret(t, -1)
	w.batch.Delete(textKey(targetTable, t.Name))
	w.batch.Delete(textKey(feedTable, t.Name))
	w.wake(t.Name)
	w.wake(AllTargets)
	return nil
}

// unbindTargets notes in the targets of a bucket that it is deleted. Their backlogs stay.
func unbindTargets(w *writer, b *bucket) {
	for _, name := range b.Bound {
		f := w.feed(name)
		f.BucketGone = true
		w.putSteered(f)
	}
}

func steerTarget(w *writer, c *SteerTarget) error {
	f, err := w.openFeed(c.Target)
	if err != nil {
		return err
	}
	switch {
	case c.Pause:
		f.Paused = cmp.Or(f.Paused, PausedByOperator)
	case c.Resume && f.Paused != NotPaused:
		f.Paused = NotPaused
		f.compareAnew()
	}
	if c.Compare && f.Kind.IsCopy() {
		f.Wanted++
	}
	f.Dropped -= min(max(c.Acknowledge, 0), f.Dropped)
	w.putSteered(f)
	return nil
}

// pauseCopies pauses the mirrors and replicas among feeds. Their source may have been rolled back, and they may
// hold the only copy of what it has lost (rule N21).
func pauseCopies(w *writer, feeds []*feed, why Pause) {
	for _, f := range feeds {
		if f.Kind.IsCopy() && (f.Paused == NotPaused || f.Paused == PausedByOperator) {
			f.Paused = why
			w.putSteered(f)
		}
	}
}

// checkUnpaused refuses a query on behalf of a target that is paused or gone; see Query.ForTarget.
func checkUnpaused(r *reader, ref TargetRef) error {
	if ref == (TargetRef{}) {
		return nil
	}
	f, err := r.openFeed(ref)
	if err == nil && f.Paused != NotPaused {
		return s3error.New(s3error.ServiceUnavailable, "Target %q is paused.", ref.Name)
	}
	return err
}

// renewWatch begins the lease of a watch anew. It does nothing for another target.
func (s *state) renewWatch(name string) {
	if i := slices.IndexFunc(s.Watches, func(l lease) bool { return l.Target == name }); i >= 0 {
		s.Watches[i].Renewed = s.Now
	}
}

// endLapsedWatches removes the watches whose readers have gone. ResetTime may leave a renewal in the future.
func endLapsedWatches(w *writer) {
	for _, l := range slices.Clone(w.state.Watches) {
		if w.state.Now.Sub(l.Renewed).Abs() > WatchLease {
			w.fail(deleteTarget(w, &DeleteTarget{Target: TargetRef{Name: l.Target}}))
		}
	}
}

// resealTarget stores the same secret under the active key. The revision stays, and shows that the secret has not
// changed since the sender opened it.
func resealTarget(w *writer, resealed *Target) error {
	row := textKey(targetTable, resealed.Name)
	t, found := get[Target](w.reader, row)
	switch {
	case !found || t.Revision != resealed.Revision:
		return noSuchTarget(resealed.Name)
	case resealed.Sealed == "":
		return ErrEncryptionOff()
	}
	if err := w.state.checkSecretSealed(resealed.secret()); err != nil {
		return err
	}
	w.state.countTargetSecret(&t, -1)
	t.Secret, t.Sealed = "", resealed.Sealed
	w.state.countTargetSecret(&t, 1)
	put(w, row, t)
	return nil
}

// target returns the definition of a feed's target, with its secret and the state of that feed.
func (r *reader) target(f *feed) *Target {
	t := need[Target](r, textKey(targetTable, f.name))
	t.Feed = f.Feed
	return &t
}

func listTargets(r *reader) Answer {
	a := summarize(r)
	for _, f := range r.feeds() {
		if f.Kind.IsPermanent() {
			t := r.target(f)
			t.Secret, t.Sealed = "", ""
			a.Targets = append(a.Targets, *t)
		}
	}
	return a
}

func getTargetSecret(r *reader, ref TargetRef) (Answer, error) {
	f, err := r.openFeed(ref)
	if err != nil {
		return Answer{}, err
	}
	return Answer{Target: r.target(f)}, nil
}

func noSuchTarget(name string) error {
	return s3error.New(s3error.NoSuchEntity, "There is no target named %.64q.", name)
}
