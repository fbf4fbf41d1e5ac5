package mirror

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

// pageSize bounds the objects of a page, which are held with their Meta.
const pageSize = metadata.MaxFoundVersions

// Verdict says how the target's copy of an object or version relates to the source.
type Verdict string

// The verdicts.
const (
	Same       Verdict = ""
	Missing    Verdict = "missing"
	OtherBytes Verdict = "other_bytes"
	OtherMeta  Verdict = "other_metadata" // headers, tags or lock
	Unreadable Verdict = "unreadable"     // the target refuses to describe it
	Unlisted   Verdict = "unlisted"       // the server has it, but leaves it out of its listings
	Untagged   Verdict = "untagged"       // it lacks only its tags, at a server that keeps none
	Trimmed    Verdict = "trimmed"        // it lacks Expires or its redirect, which the server has dropped
	Unproved   Verdict = "unproved"       // a replica lists it, and cannot tell whether it has its bytes
	Changed    Verdict = "changed"        // at the source, during the comparison; the feed has that change
	Extra      Verdict = "extra"          // only the target has it
)

// IsLacking reports whether the object must be sent again. If that fails, the status says why.
func (v Verdict) IsLacking() bool {
	return slices.Contains([]Verdict{Missing, OtherBytes, OtherMeta, Unreadable, Unlisted}, v)
}

// Remote is the target's side of a comparison.
type Remote interface {
	// Check returns a verdict for each of the source's objects, which have Meta but no Parts.
	Check(ctx context.Context, objects []metadata.Object) ([]Verdict, error)
	// List returns a page of what the target has, in any order. Only Key, Version and DeleteMarker count. The
	// cursor of the first page is "", and so is next after the last.
	List(ctx context.Context, cursor string) (page []metadata.Object, next string, err error)
}

// Difference is an object or version whose verdict is not Same.
type Difference struct {
	Verdict      Verdict            `json:"verdict"`
	Key          string             `json:"key"`
	Version      metadata.VersionID `json:"version,omitempty"`
	DeleteMarker bool               `json:"delete_marker,omitempty"`
	Size         int64              `json:"size,omitempty"`
}

func differenceOf(o metadata.Object, v Verdict) Difference {
	return Difference{v, o.Key, o.Version, o.DeleteMarker, o.Size}
}

// Change returns the row that ends the difference. That of an Extra removes it.
func (d Difference) Change() metadata.Change {
	c := metadata.Change{Event: metadata.Requeued, Key: d.Key, Version: d.Version, DeleteMarker: d.DeleteMarker, Size: d.Size}
	if d.Verdict == Extra {
		c.Event = metadata.Unwanted
	}
	return c
}

// Page is what one step of a comparison has found.
type Page struct {
	Checked     int64        `json:"checked"` // of the source's objects
	Differences []Difference `json:"differences"`
	Next        string       `json:"next"` // the position of the next step; "" after the last
}

// Comparison compares a bucket with its copy, and is the feed.Comparer of the Sender that embeds it. It walks the source
// and asks the target for each object, and then the other way round. So it relies on no order of the target's listing.
type Comparison struct {
	Metadata metadata.Store
	Target   metadata.Target
	Remote   Remote
	// An object that differs counts as Changed if it was written after Began, or during the step. With zero, none does.
	Began time.Time
}

// A position in the source is VERSION/KEY. One in the target is this prefix and its cursor.
const inTarget = ">"

// Step compares the page at a position, or the first for "". It changes neither side.
func (c Comparison) Step(ctx context.Context, position string) (Page, error) {
	if cursor, found := strings.CutPrefix(position, inTarget); found {
		return c.findExtras(ctx, cursor)
	}
	listed, next, err := c.listSource(ctx, position)
	if err != nil {
		return Page{}, err
	}
	objects, err := c.find(ctx, listed)
	if err != nil {
		return Page{}, err
	}
	objects = slices.DeleteFunc(objects, c.isAbsent)
	verdicts, err := c.Remote.Check(ctx, objects)
	if err != nil {
		return Page{}, err
	}
	afterwards, err := c.find(ctx, objects)
	if err != nil {
		return Page{}, err
	}
	page := Page{Checked: int64(len(objects)), Next: next}
	for i, o := range objects {
		isNew := o.Modified.After(c.Began) && time.Until(o.Modified) < time.Minute // a wrong clock may have dated it far ahead
		switch {
		case verdicts[i] == Same:
		case !c.Began.IsZero() && (isNew || !reflect.DeepEqual(o, afterwards[i])):
			page.Differences = append(page.Differences, differenceOf(o, Changed))
		default:
			page.Differences = append(page.Differences, differenceOf(o, verdicts[i]))
		}
	}
	return page, nil
}

// listSource returns the versions that a replica must have, or the current objects for a mirror.
func (c Comparison) listSource(ctx context.Context, position string) (_ []metadata.Object, next string, _ error) {
	version, key, _ := strings.Cut(position, "/")
	q, page := metadata.Query{Caller: admin, Bucket: c.Target.Bucket}, metadata.Page{After: key, Limit: pageSize}
	if c.Target.Kind.CopiesVersions() {
		q.ListVersions = &metadata.ListVersions{Page: page, AfterVersion: metadata.VersionID(version)}
	} else {
		q.ListObjects = &page
	}
	answer, err := c.Metadata.Ask(ctx, q)
	if err != nil || !answer.More {
		return answer.Objects, inTarget, err
	}
	last := answer.Objects[len(answer.Objects)-1]
	return answer.Objects, string(last.Version) + "/" + last.Key, nil
}

// find returns the source's present state of each object.
func (c Comparison) find(ctx context.Context, objects []metadata.Object) (found []metadata.Object, _ error) {
	for some := range slices.Chunk(objects, pageSize) {
		refs := make([]metadata.VersionRef, len(some))
		for i, o := range some {
			refs[i].Key = o.Key
			if c.Target.Kind.CopiesVersions() {
				refs[i].Version = o.Version
			}
		}
		answer, err := c.Metadata.Ask(ctx, metadata.Query{Caller: admin, Bucket: c.Target.Bucket, FindVersions: &refs})
		if err != nil {
			return nil, err
		}
		found = append(found, answer.Objects...)
	}
	return found, nil
}

func (c Comparison) isAbsent(found metadata.Object) bool {
	return found.Key == "" || found.DeleteMarker && c.Target.Kind.CopiesCurrent()
}

func (c Comparison) findExtras(ctx context.Context, cursor string) (page Page, _ error) {
	listed, next, err := c.Remote.List(ctx, cursor)
	if err != nil {
		return page, err
	}
	found, err := c.find(ctx, listed)
	for i, o := range found {
		if c.isAbsent(o) {
			page.Differences = append(page.Differences, differenceOf(listed[i], Extra))
		}
	}
	if next != "" {
		page.Next = inTarget + next
	}
	return page, err
}

// Compare implements feed.Comparer. It adds what the target lacks to its feed,
// and only counts what the source lacks. Each page is noted in the same commit, so the next leader goes on there.
func (c Comparison) Compare(ctx context.Context, t metadata.Target) error {
	for run := new(t.Feed.NextStep()); ; {
		requeue, err := c.advance(ctx, t.Revision, run)
		if err != nil {
			return err
		}
		if err := requeueWhenRoom(ctx, c.Metadata, requeue); err != nil || requeue.Ends {
			return err
		}
	}
}

// CompareStep implements feed.Comparer. While the feed has no room, the page stays to be done.
func (c Comparison) CompareStep(ctx context.Context, t metadata.Target) error {
	requeue, err := c.advance(ctx, t.Revision, new(t.Feed.NextStep()))
	if err == nil {
		_, err = c.Metadata.Do(ctx, metadata.Command{Caller: admin, Requeue: requeue})
	}
	if s3error.CodeOf(err) == s3error.SlowDown {
		return nil
	}
	return err
}

// advance takes the next step of a run, and returns the command that notes it for that revision of the target.
func (c Comparison) advance(ctx context.Context, revision uint64, run *metadata.Comparison) (*metadata.Requeue, error) {
	page, err := c.Step(ctx, run.Position)
	if err != nil {
		return nil, err
	}
	requeue := &metadata.Requeue{Target: c.Target.Ref(), Revision: revision, Progress: run, Ends: page.Next == ""}
	for _, d := range page.Differences {
		if d.Verdict.IsLacking() {
			requeue.Changes = append(requeue.Changes, d.Change())
		} else if d.Verdict == Extra {
			run.Extra++
		}
	}
	run.Position = page.Next
	run.Checked += page.Checked
	run.Lacking += int64(len(requeue.Changes))
	return requeue, nil
}

func requeueWhenRoom(ctx context.Context, store metadata.Store, requeue *metadata.Requeue) error {
	for pause := time.Second; ; pause = pace.NextPause(pause, time.Second, time.Minute) {
		_, err := store.Do(ctx, metadata.Command{Caller: admin, Requeue: requeue})
		if s3error.CodeOf(err) != s3error.SlowDown || !pace.Sleep(ctx, pause) {
			return err
		}
	}
}
