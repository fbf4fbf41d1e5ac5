package mirror

import (
	"context"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
)

// Look implements feed.Comparer.
func (c Comparison) Look(ctx context.Context, t metadata.Target) (sight feed.Sight, err error) {
	sight.Loss, err = c.SpotCheck(ctx, t, c.Remote.Check)
	return sight, err
}

// SpotCheck returns a sign that a target has lost something, or "". It calls check once, for two objects at most. It takes them
// from the page that the routine comparison comes to next. That comparison is slow, so if it nears a large loss, the spot
// check finds the loss first, and a fast comparison takes over.
func (c Comparison) SpotCheck(ctx context.Context, t metadata.Target, check func(context.Context, []metadata.Object) ([]Verdict, error)) (string, error) {
	position := t.Feed.Running.Position
	if strings.HasPrefix(position, inTarget) {
		position = ""
	}
	listed, _, err := c.listSource(ctx, position)
	if err != nil {
		return "", err
	}
	feeds, err := c.Metadata.Ask(ctx, metadata.Query{Caller: admin, Changes: &metadata.ChangePage{Target: t.Ref(), Limit: 1}})
	if err != nil {
		return "", err
	}
	samples := chooseSamples(listed, feeds.Feed)
	verdicts, err := check(ctx, samples)
	if s3client.HasCode(err, "NoSuchBucket") || s3client.HasCode(err, "InvalidAccessKeyId") {
		return "its bucket or its key is gone", nil
	}
	if err != nil || !slices.Contains(verdicts, Missing) {
		return "", err
	}
	found, err := c.find(ctx, samples)
	for i, o := range found {
		if verdicts[i] == Missing && o.Modified.Equal(samples[i].Modified) { // it was not deleted meanwhile
			return "it lacks an object that it had got", nil
		}
	}
	return "", err
}

// chooseSamples returns the oldest and the newest of the objects that the target must have by the state of its feed, which
// was read after them. A target that was emptied lacks the first, and one that was rolled back the second.
func chooseSamples(objects []metadata.Object, f *metadata.Feed) []metadata.Object {
	mayBeAbsent := func(o metadata.Object) bool {
		// An object that is older than the backlog was delivered, unless a comparison has queued it again since.
		wasDelivered := f.Backlog == 0 || o.Modified.Before(f.Oldest) && f.Compared.Ended.Before(f.Oldest)
		return !wasDelivered || o.DeleteMarker // a replica's lifecycle rules remove lone markers
	}
	objects = slices.DeleteFunc(objects, mayBeAbsent)
	slices.SortStableFunc(objects, func(a, b metadata.Object) int { return a.Modified.Compare(b.Modified) })
	if len(objects) < 2 || f.Backlog > 0 { // a change may be dated before its row, so the newest may wait after all
		return objects[:min(len(objects), 1)]
	}
	return []metadata.Object{objects[0], objects[len(objects)-1]}
}
