package metadata

// TargetKind names a kind of target. Ask it for a property instead of comparing it, so that your code serves a new kind too.
type TargetKind string

// The kinds.
const (
	Webhook TargetKind = "webhook"
	Mirror  TargetKind = "mirror"
	Replica TargetKind = "replica"
	Watch   TargetKind = "watch" // its reader fetches the events of one bucket itself; see WatchLease
)

// TargetKinds has the kinds that admins can add. Apply decides by these rows, so a released one never changes.
var TargetKinds = map[TargetKind]struct {
	gets  int
	since uint8 // the protocol version that introduced it; an older master would refuse what the others apply
}{
	Webhook: {getsEvents, 4},
	Mirror:  {getsCurrent, 4},
	Replica: {getsVersions, 4},
}

const (
	getsEvents   = iota + 1
	getsCurrent  // a change means only "look at this key again", whatever its event is
	getsVersions // a change means only "look at this version again"
)

// IsChosenByRules reports whether such a target has no source bucket, and gets the events that notification rules choose.
func (k TargetKind) IsChosenByRules() bool { return TargetKinds[k].gets == getsEvents }

// CopiesCurrent reports whether such a target keeps only the current object of each key of its bucket.
func (k TargetKind) CopiesCurrent() bool { return TargetKinds[k].gets == getsCurrent }

// CopiesVersions reports whether such a target keeps each version and delete marker. Its bucket needs versioning.
func (k TargetKind) CopiesVersions() bool { return TargetKinds[k].gets == getsVersions }

// IsCopy reports whether such a target keeps a copy of a bucket.
func (k TargetKind) IsCopy() bool { return k.CopiesCurrent() || k.CopiesVersions() }

// IsPermanent reports whether such a target has a URL, is listed and backed up, and stays until it is removed. A watch is not.
func (k TargetKind) IsPermanent() bool { return TargetKinds[k].gets != 0 }
