package metadata

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/rights"
)

// Report is what the audit log and the cluster's events say of an admin's command. It has no secret and no access key.
type Report struct {
	Operation string // by default the name of the command's field
	Bucket    string // by default Command.Bucket
	Object    string
	Version   VersionID
	Event     string // a sentence; "" if the command is no event

	isRoutine bool // it is too frequent for the audit log
}

// Report describes c, and says whether it belongs in the audit log if an admin sends it.
func (c *Command) Report() (r Report, audited bool) {
	name := strings.Join(operations(c), "+") // a command with several is refused, and that is logged too
	kind := commandKinds[name]
	if kind.report != nil {
		r = kind.report(c)
	}
	r.Operation, r.Bucket = cmp.Or(r.Operation, name), cmp.Or(r.Bucket, c.Bucket.Name)
	return r, !kind.unaudited && !r.isRoutine
}

func event(format string, args ...any) Report { return Report{Event: fmt.Sprintf(format, args...)} }

func reportCreateBucket(c *Command) Report {
	if mark := c.CreateBucket.Import; mark.IsOpen() && mark.checkNew() == nil {
		return event("Bucket %q was created for an import from %s", c.Bucket.Name, mark.Source)
	}
	return event("Bucket %q was created with %s", c.Bucket.Name, describeSettings(&UpdateBucket{Owner: &c.CreateBucket.Owner, ACL: &c.CreateBucket.ACL}))
}

func reportUpdateBucket(c *Command) Report {
	return event("Bucket %q now has %s", c.Bucket.Name, describeSettings(c.UpdateBucket))
}

func reportGrant(c *Command) Report {
	return event("S3 key %q now has the right %s on bucket %q", c.Grant.Key, c.Grant.Right, c.Bucket.Name)
}

func reportRestoreObject(c *Command) Report {
	return Report{Operation: "RestoreBackup", Object: c.RestoreObject.Object.Key, Version: c.RestoreObject.Object.Version}
}

// reportImport leaves out the steps for single objects, unless they end a lock.
func reportImport(c *Command) Report {
	switch step := c.Import; step.Step {
	case ImportSettings:
		return Report{Operation: "ImportSettings", Event: fmt.Sprintf("Bucket %q now has %s, as its source", c.Bucket.Name, describeSettings(&step.Settings))}
	case FinishImport:
		return Report{Operation: "FinishImport", Event: fmt.Sprintf("The import of bucket %q was finished", c.Bucket.Name)}
	case AbortImport:
		return Report{Operation: "AbortImport", Event: fmt.Sprintf("The import of bucket %q was aborted, which removes the bucket", c.Bucket.Name)}
	case RemoveImported, ImportTagsAndLock:
		return Report{Operation: "ImportEndsLock", Object: step.Object.Key, Version: step.Object.Version, isRoutine: !step.Unanimous}
	case ImportUpload, ImportPart, DropImportUpload, ImportVersion, SaveImportRecord:
		return Report{isRoutine: true}
	}
	return Report{}
}

func reportChangeTrash(c *Command) (r Report) {
	change := c.ChangeTrash
	switch {
	case change.KeepFor != nil && *change.KeepFor == 0:
		r = event("S3 keeps no trash")
	case change.KeepFor != nil:
		r = event("S3 keeps deleted objects in the trash for %s", cluster.Period(int64(*change.KeepFor/time.Second)))
	case change.Empty != nil:
		r = event("The trash of bucket %q was emptied, in whole or in part", c.Bucket.Name)
		r.Operation, r.Object = "EmptyTrash", change.Empty.Prefix
	}
	return r
}

func reportUseKey(c *Command) Report {
	return Report{Operation: "UseEncryptionKey", Event: fmt.Sprintf("S3 encrypts new objects and secrets with the encryption key %s", c.UseKey.ID)}
}

// WatchPrefix begins the name of each watch, so that the route for watches can touch no other target.
const WatchPrefix = "watch."

// IsWatchName reports whether the name of a target is that of a watch.
func IsWatchName(name string) bool { return strings.HasPrefix(name, WatchPrefix) }

// reportPutTarget names only the host of the URL, since its path may hold a token, and monitors read the events.
func reportPutTarget(c *Command) Report {
	t, verb := c.PutTarget.Target, "was added"
	if IsWatchName(t.Name) { // a watch only looks, so it is no event
		return Report{Bucket: t.Bucket.Name}
	}
	if c.PutTarget.Replace {
		verb = "was changed"
	}
	u, _ := url.Parse(t.URL)
	what := fmt.Sprintf("S3 target %q %s: a %s at %q", t.Name, verb, t.Kind, cmp.Or(u, &url.URL{}).Host)
	if t.Bucket.Name != "" {
		what += fmt.Sprintf(", of bucket %q", t.Bucket.Name)
	}
	if t.Deletes {
		what += "; it follows deletions"
	}
	if len(t.Buckets) > 0 {
		what += "; it is limited to " + strings.Join(t.Buckets, ", ")
	}
	if t.Exact {
		what += "; it has MinIO's exact form"
	}
	if t.Secret != "" && !t.OverlapUntil.IsZero() {
		what += "; its old secret signs too until " + t.OverlapUntil.UTC().Format(time.RFC3339)
	}
	return Report{Bucket: t.Bucket.Name, Event: what}
}

func reportDeleteTarget(c *Command) Report {
	if IsWatchName(c.DeleteTarget.Target.Name) {
		return Report{}
	}
	return event("S3 target %q was removed", c.DeleteTarget.Target.Name)
}

func reportSteerTarget(c *Command) Report {
	switch steer := c.SteerTarget; {
	case steer.Pause:
		return event("S3 target %q was paused", steer.Target.Name)
	case steer.Resume:
		return event("S3 target %q was resumed; dropped events that were acknowledged: %d", steer.Target.Name, steer.Acknowledge)
	}
	return Report{}
}

func reportDropEvents(c *Command) Report {
	drop := c.DropEvents
	return Report{Bucket: drop.Bucket, Event: fmt.Sprintf("S3 target %q has dropped the events of bucket %q", drop.Target.Name, drop.Bucket)}
}

func reportPutKey(command *Command) Report {
	c := command.PutKey
	verb := "was added"
	if c.Replace && c.Key.Secret != "" {
		verb = "got a secret"
	} else if c.Replace && orZero(c.Was).Disabled && !c.Key.Disabled {
		verb = "was enabled"
	} else if c.Replace {
		verb = "was changed"
	}
	what := fmt.Sprintf("S3 key %q %s, and may create buckets", c.Key.Name, verb)
	if !c.Key.MayCreate {
		what += " only if a policy allows it"
	}
	if c.Key.RequestLimit > 0 {
		what += fmt.Sprintf("; its limit is %d requests a second", c.Key.RequestLimit)
	}
	if c.Key.BucketLimit > 0 {
		what += fmt.Sprintf("; its bucket limit is %d", c.Key.BucketLimit)
	}
	if c.Key.OwnerlessBuckets {
		what += "; its new buckets get no owner"
	}
	if c.Key.AllBuckets != rights.None {
		what += fmt.Sprintf("; it has the right %s on all buckets", c.Key.AllBuckets)
	}
	for _, rule := range c.Key.Trust {
		what += "; it trusts " + rule.String()
	}
	if was := orZero(c.Was); c.Key.sharesPolicies() || was.sharesPolicies() {
		what += fmt.Sprintf("; it has the named policies %q and the groups %q", c.Key.Attached, c.Key.Groups)
	}
	if c.Key.Admin {
		what += "; it is an admin key"
	}
	if c.Key.Disabled {
		what += "; it is disabled"
	}
	return Report{Event: what}
}

func reportAddAccessKey(c *Command) Report {
	report, terms := event("S3 key %q got a further access key", c.AddAccessKey.Key), c.AddAccessKey.AccessKey.Terms
	if !terms.Expires.IsZero() {
		report.Event += "; it expires at " + terms.Expires.UTC().Format(time.RFC3339)
	}
	if terms.Policy != "" {
		report.Event += "; a policy narrows it"
	}
	return report
}

func reportChangePolicy(command *Command) Report {
	c := command.ChangePolicy
	return event("S3 policy %q %s", c.Policy.Name, describeChange(c.Policy.Revision, c.Remove))
}

func reportChangeGroup(command *Command) Report {
	g := command.ChangeGroup.Group
	report := event("S3 group %q %s", g.Name, describeChange(g.Revision, command.ChangeGroup.Remove))
	if !command.ChangeGroup.Remove {
		report.Event += fmt.Sprintf("; it has the named policies %q, and %d of its own", g.Attached, len(g.Policies))
	}
	if g.Disabled {
		report.Event += "; it is disabled"
	}
	return report
}

func describeChange(revision uint64, remove bool) string {
	switch {
	case remove:
		return "was removed"
	case revision == 0:
		return "was added"
	}
	return "was changed"
}

func reportSetAccessKey(c *Command) Report {
	if c.SetAccessKey.Inactive {
		return event("An access key of S3 key %q was deactivated", c.SetAccessKey.Key)
	}
	return event("An access key of S3 key %q was activated", c.SetAccessKey.Key)
}

func reportDeleteAccessKey(c *Command) Report {
	return event("An access key of S3 key %q was removed", c.DeleteAccessKey.Key)
}

// describeSettings describes the settings that c changes.
func describeSettings(c *UpdateBucket) string {
	owner, acl := c.Owner, c.ACL
	var parts []string
	if owner != nil && *owner == "" {
		parts = append(parts, "no owner")
	} else if owner != nil {
		parts = append(parts, fmt.Sprintf("the owner %q", *owner))
	}
	if acl != nil {
		parts = append(parts, "the ACL "+cmp.Or(string(*acl), "private"))
	}
	if c.Quota != nil && *c.Quota == (Quota{}) {
		parts = append(parts, "no quota")
	} else if c.Quota != nil {
		parts = append(parts, "a quota of "+c.Quota.String())
	}
	if c.Versioning != nil {
		parts = append(parts, "versioning "+strings.ToLower(string(*c.Versioning)))
	}
	if c.CORS != nil {
		parts = append(parts, "other CORS rules")
	}
	if orZero(c.LikeMinIO) {
		parts = append(parts, `the mark "like MinIO"`)
	} else if c.LikeMinIO != nil {
		parts = append(parts, `no mark "like MinIO"`)
	}
	if orZero(c.NoTrash) {
		parts = append(parts, "no trash")
	} else if c.NoTrash != nil {
		parts = append(parts, "a trash")
	}
	if c.Expect != nil {
		parts = append(parts, "the setting to expect "+c.Expect.String())
	}
	if c.Replica != nil && c.Replica.IsReadOnly() {
		parts = append(parts, fmt.Sprintf("the role of a replica for key %q", c.Replica.Key))
	} else if c.Replica != nil {
		parts = append(parts, "the role of a promoted replica")
	}
	return cmp.Or(strings.Join(parts, " and "), "other settings")
}
