package mirror

import (
	"context"
	"slices"
	"strings"

	"weedd/cluster/names"
	"weedd/cluster/s3/feed"
	"weedd/cluster/s3/s3client"
)

// Look implements feed.Comparer.
func (c Comparison) Look(ctx context.Context, t names.Target) (sight feed.Sight, err error) {
	sight.Loss, err = c.SpotCheck(ctx, t, c.Remote.Check)
	return sight, err
}

// SpotCheck returns a sign that a target has lost something, or "". It calls check once, for two objects at most. They are
// of the page that a routine comparison comes to next, so that this is not left alone with a large loss.
func (c Comparison) SpotCheck(ctx context.Context, t names.Target, check func(context.Context, []names.Object) ([]Verdict, error)) (string, error) {
	position := t.Feed.Running.Position
	if strings.HasPrefix(position, inTarget) {
		position = ""
	}
	listed, _, err := c.listSource(ctx, position)
	if err != nil {
		return "", err
	}
	feeds, err := c.Metadata.Ask(ctx, names.Query{Caller: admin, Changes: &names.ChangePage{Target: t.Ref(), Limit: 1}})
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
// was read after them. A target that was emptied lacks the first, and one that went back in time the second.
func chooseSamples(objects []names.Object, f *names.Feed) []names.Object {
	mayBeAbsent := func(o names.Object) bool {
		mayWait := f.Backlog > 0 && !(o.Modified.Before(f.Oldest) && f.Compared.Ended.Before(f.Oldest)) // a comparison queues old objects
		return mayWait || o.DeleteMarker                                                                // a replica's lifecycle rules remove lone markers
	}
	objects = slices.DeleteFunc(objects, mayBeAbsent)
	slices.SortStableFunc(objects, func(a, b names.Object) int { return a.Modified.Compare(b.Modified) })
	if len(objects) < 2 || f.Backlog > 0 { // a change may be dated before its row, so the newest may wait after all
		return objects[:min(len(objects), 1)]
	}
	return []names.Object{objects[0], objects[len(objects)-1]}
}
