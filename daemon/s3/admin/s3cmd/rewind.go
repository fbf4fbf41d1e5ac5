package s3cmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/backup"
	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/s3import"
	"weedd/volume"
)

type rewindOptions struct {
	common
	at, since          string
	removeNewer, apply bool
	limit              int
}

func newRewindCommand() *cobra.Command {
	var o rewindOptions
	cmd := &cobra.Command{
		Use:   "rewind s3://BUCKET/PREFIX/",
		Short: "Roll a bucket, a prefix or an object back to an earlier time",
		Long: `Roll objects back to the time in --at. The versions that were current at that time become
current again, and objects that had been deleted by then are deleted again. Without
--apply, the command only shows what it would do.

It takes the versions from the trash, also after their bucket was deleted. That needs no
disk space. An old version that is still in its bucket is copied instead; if the store
lacks the space for that, nothing is changed. In a store without a trash, the bucket must
have versioning enabled.

A rewind prints the command that undoes it. If it is interrupted, run it again; the first
run has then printed the command that undoes both.

An object that has no version that old is listed separately and left alone, because its
old version may have expired. --remove-newer deletes these objects too.

A rewind does not take back what weedd restore has added, since those objects keep their
old dates. Nor does it change a bucket's policy or ACL; it warns if they are public.` + adminHelp,
		Example: `  weedd s3 rewind s3://photos/2026/ --at 2h
  weedd s3 rewind s3://photos --at "2026-01-31 14:30" --remove-newer --apply
  weedd s3 rewind s3://photos/cat.jpg --at 2026-01-31T14:30:00+01:00 --apply`,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0]) },
	}
	o.addFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.at, "at", "", "the `time` to return to, in local time unless it has a zone; a date or a minute means its end, and 2h means two hours ago")
	f.BoolVar(&o.apply, "apply", false, "make the changes")
	f.BoolVar(&o.removeNewer, "remove-newer", false, "also delete the objects that have no version that old")
	f.StringVar(&o.since, "unchanged-since", "", "skip objects that were written after this `time`; a run without --apply prints the value to use")
	f.IntVar(&o.limit, "limit", 20, "list at most this many objects of each kind; 0 for all")
	return cmd
}

// rewindResult is the output of rewind --json.
type rewindResult struct {
	URL       string                               `json:"url"`
	At        time.Time                            `json:"at"`
	Applied   bool                                 `json:"applied"`
	Examined  int64                                `json:"examined"` // versions and delete markers
	Actions   map[objects.RewindAction]rewoundKeys `json:"actions"`
	Bytes     int64                                `json:"bytes"`                // that are copied
	FromTrash int64                                `json:"from_trash,omitempty"` // the bytes that come back without a copy
	Trash     *objects.RewindTrash                 `json:"trash,omitempty"`
	PublicBy  string                               `json:"public_by,omitempty"` // policy or acl
	Apply     string                               `json:"apply,omitempty"`     // the command that carries out a preview
	Undo      string                               `json:"undo,omitempty"`      // the command that undoes the changes

	first  objects.RewindStep
	room   s3import.Room // of the store, for the copies
	writes int

	bucket           string
	isOfBucket       bool // and not of a prefix or an object
	undoKeepsUploads bool // that come after the rewind

	fromEarlierBucket bool
	create            string // the command that creates the bucket, if it was deleted
	refusal           error  // of checkRecipient
}

// rewoundKeys are the keys that have one action.
type rewoundKeys struct {
	Count int                    `json:"count"`
	Keys  []objects.RewindChange `json:"keys"` // the first ones; see --limit
}

func (o *rewindOptions) run(cmd *cobra.Command, url string) error {
	ask, err := o.request(url)
	if err != nil {
		return err
	}
	var result *rewindResult
	err = o.call(cmd, func(c *admin.Cluster) (err error) {
		result, err = o.rewind(cmd, c, ask)
		return err
	})
	if err != nil {
		return err
	}
	if err := o.print(cmd, result, result.text()); err != nil {
		return err
	}
	return cmp.Or(result.refusal, result.failure())
}

// checkRecipient returns why --apply may not bring the objects of a deleted bucket back yet. Anybody may have taken its
// name, so the admin must have seen a preview, whose command has --unchanged-since.
func (o *rewindOptions) checkRecipient(preview *rewindResult) error {
	switch {
	case !o.apply:
	case preview.create != "":
		return errors.New("nothing was changed, because the bucket must be created first")
	case preview.fromEarlierBucket && (o.since == "" || preview.Trash.IsUnseen):
		return errors.New("nothing was changed; check who would get these objects, and then run the command above")
	}
	return nil
}

// parseFolder reads an operand that names a bucket, a prefix or an object.
func parseFolder(url string) (backup.Scope, error) {
	scope, err := backup.ParseURL(url)
	if err != nil || scope.Bucket == "" {
		return scope, command.UsageError("%q names no folder; examples: s3://photos, s3://photos/2026/", url)
	}
	return scope, nil
}

func (o *rewindOptions) request(url string) (ask objects.Rewind, err error) {
	scope, err := parseFolder(url)
	if err != nil {
		return ask, err
	}
	ask = objects.Rewind{Bucket: scope.Bucket, Prefix: scope.Prefix, Exact: scope.Exact, RemoveNewer: o.removeNewer}
	if ask.At, err = command.ParsePast(o.at, time.Now()); err != nil {
		return ask, command.UsageError("--at %w", err)
	}
	if o.since == "" {
		return ask, nil
	}
	if ask.UnchangedSince, err = command.ParsePast(o.since, time.Now()); err != nil {
		return ask, command.UsageError("--unchanged-since %w", err)
	}
	return ask, nil
}

// rewind makes a preview, and with --apply then the changes. The preview comes first in any case. It shows
// whether the quota and the store have room, and its time is the one that undoes the changes.
func (o *rewindOptions) rewind(cmd *cobra.Command, c *admin.Cluster, ask objects.Rewind) (*rewindResult, error) {
	preview, err := o.walk(cmd, c, ask, "examining", 0)
	if err != nil {
		return nil, err
	}
	trash := cmp.Or(preview.Trash, &objects.RewindTrash{})
	endsWarning := trash.Warns && !trash.NoBucket && !preview.hasGaps()
	if preview.writes == 0 && !endsWarning {
		return preview, nil
	}
	if trash.NoBucket {
		words := []string{"s3", "bucket", "add", ask.Bucket}
		if trash.Owner != "" {
			words = append(words, "--owner", trash.Owner)
		}
		preview.create = o.cluster.CommandLine(cmd, words...)
	}
	if ask.UnchangedSince.IsZero() || preview.fromEarlierBucket && trash.IsUnseen { // this is the preview that counts
		ask.UnchangedSince = preview.first.Now
	}
	preview.Apply = o.commandLine(cmd, ask)
	if preview.room, err = s3import.MeasureRoom(cmd.Context(), c, preview.Bytes); err != nil {
		return nil, err
	}
	preview.refusal = o.checkRecipient(preview)
	if !o.apply || preview.checkRoom() != nil || preview.refusal != nil {
		return preview, nil
	}
	undo := objects.Rewind{Bucket: ask.Bucket, Prefix: ask.Prefix, At: preview.first.Now}
	fmt.Fprintf(cmd.ErrOrStderr(), "changing %s; if that is interrupted, this takes back all changes from now on, also those of clients:\n  %s\n",
		volume.Count(preview.writes, "key"), o.commandLine(cmd, undo))
	ask.Apply = true
	result, err := o.walk(cmd, c, ask, "rewinding", preview.Examined)
	if err != nil {
		return nil, fmt.Errorf("%w\nthis goes on with it:\n  %s", err, preview.Apply)
	}
	undo.UnchangedSince = timeOfStore(cmd, c, ask)
	result.Undo, result.undoKeepsUploads = o.commandLine(cmd, undo), !undo.UnchangedSince.IsZero()
	return result, nil
}

// timeOfStore returns the time of the store's last change, by a preview of one key; zero if no master answers.
func timeOfStore(cmd *cobra.Command, c *admin.Cluster, ask objects.Rewind) time.Time {
	ask.Apply, ask.Exact = false, true
	var step objects.RewindStep
	_ = c.Post(cmd.Context(), s3admin.RewindPath, ask, &step) // the rewind is done, and its undo works without that time
	return step.Now
}

// commandLine returns the command that carries out a rewind.
func (o *rewindOptions) commandLine(cmd *cobra.Command, ask objects.Rewind) string {
	words := []string{"s3", "rewind", backup.URL(ask.Bucket, ask.Prefix), "--at", ask.At.Format(time.RFC3339Nano)}
	if !ask.UnchangedSince.IsZero() {
		words = append(words, "--unchanged-since", ask.UnchangedSince.Format(time.RFC3339Nano))
	}
	if ask.RemoveNewer {
		words = append(words, "--remove-newer")
	}
	return o.cluster.CommandLine(cmd, append(words, "--apply")...)
}

// walk has the masters take all steps, and adds them up. versions is how many they will examine; 0 if that is not known.
func (o *rewindOptions) walk(cmd *cobra.Command, c *admin.Cluster, ask objects.Rewind, what string, versions int64) (*rewindResult, error) {
	result := &rewindResult{URL: backup.URL(ask.Bucket, ask.Prefix), At: ask.At, Applied: ask.Apply, Actions: map[objects.RewindAction]rewoundKeys{}}
	result.bucket, result.isOfBucket = ask.Bucket, ask.Prefix == ""
	progress, shown := command.NewProgress(cmd.ErrOrStderr(), what, 100, false), int64(0)
	defer progress.Done()
	for more := true; more; more = ask.After != "" {
		var step objects.RewindStep
		if err := c.Post(cmd.Context(), s3admin.RewindPath, ask, &step); err != nil {
			return nil, err
		}
		if ask.After == "" {
			result.first, result.Trash, result.PublicBy = step, step.Trash, step.PublicBy
		}
		result.add(step, o.limit)
		ask.HasGaps = result.Trash != nil && result.hasGaps() // an older master has no trash, and may refuse the field
		percent := min(100*result.Examined/cmp.Or(versions, step.Stored, 1), 100)
		progress.Add(percent - shown)
		shown, ask.After = percent, step.Next
	}
	return result, nil
}

func (r *rewindResult) add(step objects.RewindStep, limit int) {
	r.Examined += step.Examined
	if r.Trash != nil && step.Trash != nil && step.Trash.Incomplete { // a release may come between two steps
		r.Trash.Incomplete = true
	}
	for _, change := range step.Changes {
		keys := r.Actions[change.Action]
		keys.Count++
		if limit == 0 || keys.Count <= limit {
			keys.Keys = append(keys.Keys, change)
		}
		r.Actions[change.Action] = keys
		switch change.Action {
		case objects.Replace, objects.Undelete, objects.Remove, objects.RemoveNewer:
			r.writes++
			r.addBytes(change)
		}
	}
}

func (r *rewindResult) addBytes(change objects.RewindChange) {
	if change.FromTrash {
		r.FromTrash += change.Size
	} else {
		r.Bytes += change.Size
	}
	r.fromEarlierBucket = r.fromEarlierBucket || change.FromEarlierBucket
}

// checkRoom returns an error if the store or the bucket's quota lacks room for the copies. Half a rewind would fill the
// store with copies that a lock may keep for long.
func (r *rewindResult) checkRoom() error {
	need := command.FormatBytes(r.Bytes)
	if r.Bytes > 0 && r.room.IsSurelyTooSmall() {
		return fmt.Errorf("the copies need %s, and the store has room for %s; add a disk, or rewind a smaller folder",
			need, command.FormatBytes(*r.room.Usable))
	}
	if free := r.first.FreeBytes; free != nil && r.Bytes > *free {
		return fmt.Errorf("the copies need %s, and the bucket's quota has room for %s; raise it first with weedd s3 bucket set",
			need, command.FormatBytes(*free))
	}
	return nil
}

// failure returns why the folder is not, or would not be, as it was.
func (r *rewindResult) failure() error {
	if err := r.checkRoom(); err != nil && !r.Applied {
		return err
	}
	switch failed := r.Actions[objects.Failed].Count; {
	case failed > 0:
		return fmt.Errorf("%s cannot be brought back", volume.Count(failed, "key"))
	case r.Applied && r.mayBeUnreadable():
		return errors.New("some of these objects may be unreadable; weedd status and weedd s3 check say more, and the command above undoes the rewind")
	case r.Examined == 0 && r.isOfBucket:
		return fmt.Errorf("%s has no versions, and nothing in the trash", r.URL)
	case r.Examined == 0:
		return fmt.Errorf("%s has no versions, and nothing in the trash; a prefix must end with a slash", r.URL)
	}
	return nil
}

func (r *rewindResult) hasGaps() bool {
	return r.Actions[objects.Failed].Count+r.Actions[objects.Changed].Count > 0
}

func (r *rewindResult) mayBeUnreadable() bool { return r.FromTrash > 0 && r.Trash.LacksData }

var rewindHeadings = []struct {
	action objects.RewindAction
	text   string
}{
	{objects.Replace, "back to an older version"},
	{objects.Undelete, "back from deletion"},
	{objects.Remove, "deleted, as at that time"},
	{objects.RemoveNewer, "deleted, without a version that old"},
	{objects.KeepNewer, "kept, without a version that old, which may have expired (--remove-newer deletes them)"},
	{objects.StaysDeleted, "still deleted, without a version that old, which may have expired"},
	{objects.Changed, "kept, because written after the preview"},
	{objects.Failed, "failed"},
}

func (r *rewindResult) text() string {
	var b strings.Builder
	for _, heading := range rewindHeadings {
		keys := r.Actions[heading.action]
		if keys.Count > 0 {
			fmt.Fprintf(&b, "%s: %d\n", heading.text, keys.Count)
		}
		for _, change := range keys.Keys {
			fmt.Fprintln(&b, command.EscapeLine(strings.TrimSuffix("  "+change.Key+": "+change.Error, ": ")))
		}
		if unlisted := keys.Count - len(keys.Keys); unlisted > 0 {
			fmt.Fprintf(&b, "  and %d more; --limit 0 lists all\n", unlisted)
		}
	}
	r.writeNotesOnTrash(&b)
	r.warnIfPublic(&b)
	what := fmt.Sprintf("%s as of %s", command.EscapeLine(r.URL), r.At.Format(time.RFC3339Nano))
	switch keys, bytes := volume.Count(r.writes, "key"), command.FormatBytes(r.Bytes); {
	case r.Applied:
		fmt.Fprintf(&b, "%s: changed %s, and copied %s; this goes back to just before this run", what, keys, bytes)
		if r.undoKeepsUploads {
			b.WriteString(", but keeps what is uploaded from now on")
		}
		fmt.Fprintf(&b, ":\n  %s\n", r.Undo)
	case r.writes == 0 && r.Apply != "":
		fmt.Fprintf(&b, "%s: nothing to change. This ends the status's warning of the loss:\n  %s\n", what, r.Apply)
	case r.writes == 0:
		fmt.Fprintf(&b, "%s: nothing to change\n", what)
	case r.create != "":
		fmt.Fprintf(&b, "%s: would change %s; nothing was changed yet. These do it:\n  %s\n  %s\n", what, keys, r.create, r.Apply)
	case r.checkRoom() != nil:
		fmt.Fprintf(&b, "%s: would change %s, and copy %s; nothing was changed yet. Once there is room, this does it:\n  %s\n", what, keys, bytes, r.Apply)
	default:
		fmt.Fprintf(&b, "%s: would change %s, and copy %s; nothing was changed yet. This does it:\n  %s\n", what, keys, bytes, r.Apply)
	}
	return b.String()
}

func (r *rewindResult) writeNotesOnTrash(b *strings.Builder) {
	trash := r.Trash
	if trash == nil {
		return
	}
	if r.FromTrash > 0 {
		fmt.Fprintf(b, "from the trash, without a copy: %s\n", command.FormatBytes(r.FromTrash))
	}
	if r.mayBeUnreadable() && !r.Applied {
		fmt.Fprintln(b, "WARNING: some data is lost, or on disks that are down, so objects may come back unreadable, also in place of readable ones")
	}
	if trash.Off {
		fmt.Fprintln(b, "this may be incomplete: the bucket's trash is off")
	} else if trash.Incomplete {
		fmt.Fprintln(b, "this may be incomplete: the trash does not have all that was deleted or overwritten since that time; a backup may have the rest")
	}
	if trash.NoBucket {
		fmt.Fprintln(b, "the bucket was deleted; its settings do not come back, and its objects return private; if its owner's key was stolen, give the new one another owner")
	} else if r.fromEarlierBucket {
		fmt.Fprintf(b, "these objects are from a deleted bucket of the same name; the present one %s\n", r.describeAccess())
	}
}

// warnIfPublic says that objects come back into a public bucket. Whoever has deleted them may have opened it.
func (r *rewindResult) warnIfPublic(b *strings.Builder) {
	if r.PublicBy == "" || r.Actions[objects.Replace].Count+r.Actions[objects.Undelete].Count == 0 {
		return
	}
	closing := "weedd s3 bucket set " + r.bucket + " --acl private"
	if r.PublicBy == "policy" {
		closing = "aws s3api delete-bucket-policy --bucket " + r.bucket
	}
	fmt.Fprintf(b, "WARNING: the bucket is PUBLIC by its %s, so anybody may have access to what comes back; a rewind does not change that\n", r.PublicBy)
	fmt.Fprintf(b, "if that is not meant, close it with %s; if a key was stolen, follow \"A leaked secret\" in BUCKETS.md\n", closing)
}

// describeAccess says who gets what a rewind brings into a bucket.
func (r *rewindResult) describeAccess() string {
	owner := "has no owner"
	if r.Trash.Owner != "" {
		owner = "belongs to key " + r.Trash.Owner
	}
	if r.PublicBy != "" {
		return owner + ", and is PUBLIC by its " + r.PublicBy
	}
	return owner + ", and is not public"
}
