package secondsite

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
)

// Compare implements feed.Comparer. A promoted replica fails, since it would take nothing.
func (s *Sender) Compare(ctx context.Context, t metadata.Target) error {
	if err := s.Test(ctx); err != nil {
		return err
	}
	return s.Comparison.Compare(ctx, t)
}

// Look implements feed.Comparer.
func (s *Sender) Look(ctx context.Context, t metadata.Target) (sight feed.Sight, err error) {
	sight.Loss, err = s.SpotCheck(ctx, t, func(ctx context.Context, versions []metadata.Object) ([]mirror.Verdict, error) {
		resp, verdicts, err := s.proving().find(ctx, versions)
		sight.Unproved = err == nil && resp.Proof == nil
		if resp.Proof != nil {
			sight.Steady = resp.Proof.Steady
		}
		if !resp.Promoted.IsZero() {
			err = feed.ErrPromoted
		}
		return verdicts, err
	})
	return sight, err
}

// Check implements mirror.Remote.
func (s *Sender) Check(ctx context.Context, versions []metadata.Object) ([]mirror.Verdict, error) {
	resp, verdicts, err := s.proving().find(ctx, versions)
	for i, v := range verdicts {
		if v == mirror.Same && resp.Proof == nil && versions[i].Size > 0 {
			verdicts[i] = mirror.Unproved
		}
	}
	return verdicts, err
}

// find asks the replica for versions, and judges each. One that has lost bytes is missing.
func (s *Sender) find(ctx context.Context, versions []metadata.Object) (response, []mirror.Verdict, error) {
	refs := make([]metadata.VersionRef, len(versions))
	for i, o := range versions {
		refs[i] = metadata.VersionRef{Key: o.Key, Version: o.Version}
	}
	resp, err := s.call(ctx, request{Find: refs})
	if err != nil {
		return resp, nil, err
	}
	if len(resp.Objects) != len(refs) {
		return resp, nil, errNotWeedd
	}
	verdicts := make([]mirror.Verdict, len(refs))
	for i, has := range resp.Objects {
		verdicts[i] = s.judge(versions[i], has)
		if resp.Proof != nil && slices.Contains(resp.Proof.Lost, i) {
			verdicts[i] = mirror.Missing
		}
	}
	return resp, verdicts, nil
}

// judge compares a version with what the replica has under its id. A stronger lock there is no difference.
func (s *Sender) judge(o, has metadata.Object) mirror.Verdict {
	switch {
	case has.Key == "", has.DeleteMarker && (!o.DeleteMarker || has.Place != o.Place):
		return mirror.Missing
	case has.DeleteMarker != o.DeleteMarker, has.ETag != o.ETag, has.Size != o.Size:
		return mirror.OtherBytes
	case !slices.Equal(has.Meta.Tags, o.Meta.Tags), !has.Meta.Lock.Grown(o.Meta.Lock, s.client.Now()).Equal(has.Meta.Lock):
		return mirror.OtherMeta
	}
	return mirror.Same
}

// List implements mirror.Remote.
func (s *Sender) List(ctx context.Context, cursor string) ([]metadata.Object, string, error) {
	resp, next, err := s.list(ctx, cursor)
	return resp.Objects, next, err
}

// list returns a page of the replica's versions. A cursor is VERSION/KEY.
func (s *Sender) list(ctx context.Context, cursor string) (resp response, next string, err error) {
	version, key, _ := strings.Cut(cursor, "/")
	resp, err = s.call(ctx, request{List: &metadata.VersionRef{Key: key, Version: metadata.VersionID(version)}})
	if n := len(resp.Objects); n > 0 && resp.More {
		next = string(resp.Objects[n-1].Version) + "/" + resp.Objects[n-1].Key
	}
	return resp, next, err
}

// Conflict is a key of a promoted replica whose latest change at the source has not arrived.
type Conflict struct {
	Key  string `json:"key"`
	Both bool   `json:"both"` // it was also changed after the promotion
	// OtherTags says that the source's latest version has arrived, but has other tags or a weaker lock there.
	OtherTags bool `json:"other_tags"`
	// These describe the version that is current once both sites have all versions.
	Current      metadata.VersionID `json:"current"`
	DeleteMarker bool               `json:"delete_marker"`
	IsFromHere   bool               `json:"from_here"`
}

// ConflictPage is what one step of the search has found.
type ConflictPage struct {
	Conflicts []Conflict `json:"conflicts"`
	Next      string     `json:"next"` // the cursor of the next step; "" after the last
}

// Conflicts searches a page of a promoted replica's keys, the first for "". It compares the latest versions of both
// sites, so it must run before the replica sends its own back.
func (s *Sender) Conflicts(ctx context.Context, cursor string) (page ConflictPage, _ error) {
	listed, next, err := s.list(ctx, cursor)
	if err != nil {
		return page, err
	}
	if listed.Promoted.IsZero() {
		return page, errors.New("it is not promoted, so no client changes it")
	}
	theirs := slices.DeleteFunc(listed.Objects, func(o metadata.Object) bool { return !o.Replaced.IsZero() })
	refs := make([]metadata.VersionRef, len(theirs))
	for i, o := range theirs {
		refs[i].Key = o.Key
	}
	ours, err := s.Metadata.Ask(ctx, metadata.Query{Caller: admin, Bucket: s.Target.Bucket, FindVersions: &refs})
	if err != nil {
		return page, err
	}
	_, verdicts, err := s.find(ctx, ours.Objects)
	if err != nil {
		return page, err
	}
	page = ConflictPage{Conflicts: []Conflict{}, Next: next}
	for i, there := range theirs {
		here, isChangedThere := ours.Objects[i], !there.Modified.Before(listed.Promoted)
		isUnsent := here.Key != "" && verdicts[i] != mirror.Same
		isGoneAtBoth := here.Key == "" && there.DeleteMarker
		isRemovedHere := !isChangedThere && !isGoneAtBoth && isAbove(there, here)
		if isUnsent || isRemovedHere {
			c := conflictOf(here, there)
			c.Both, c.OtherTags = isChangedThere, verdicts[i] == mirror.OtherMeta
			page.Conflicts = append(page.Conflicts, c)
		}
	}
	return page, nil
}

func conflictOf(here, there metadata.Object) Conflict {
	if isAbove(here, there) {
		return Conflict{Key: here.Key, Current: here.Version, DeleteMarker: here.DeleteMarker, IsFromHere: true}
	}
	return Conflict{Key: there.Key, Current: there.Version, DeleteMarker: there.DeleteMarker}
}

// isAbove reports whether a version is newer than another of its key. Ids sort as their versions do.
func isAbove(o, other metadata.Object) bool {
	return cmp.Or(o.Place, o.Version) > cmp.Or(other.Place, other.Version)
}
