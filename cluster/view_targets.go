package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// S3Target is how far a target has got with its feed. It has no URL, since not only admins see the view.
type S3Target struct {
	Name   string `json:"name"`
	Kind   string `json:"kind"`             // webhook, mirror or replica
	Bucket string `json:"bucket,omitempty"` // that a mirror or replica copies
	// BucketGone says that this bucket was deleted. A new one of its name is not copied.
	BucketGone bool `json:"bucket_gone,omitempty"`
	// Paused is PausedByOperator, or another cause such as "after a restore"; "" while it gets its changes.
	Paused        string `json:"paused,omitempty"`
	Backlog       int64  `json:"backlog"`           // changes that it has yet to get
	OldestSeconds int64  `json:"oldest_seconds"`    // the age of the oldest of them
	Dropped       int64  `json:"dropped,omitempty"` // events that a webhook will never get
	// Incomplete says that a first copy or a comparison has not finished. It may then lack more than the backlog.
	Incomplete bool `json:"incomplete,omitempty"`
	// Compared is when the last comparison of a mirror or replica has ended. What that found lacking went into the backlog.
	Compared time.Time `json:"compared,omitzero"`
	// Extra counts the objects that only the target had at its last comparison. It is 0 unless that follows deletions.
	Extra int64 `json:"extra,omitempty"`
	S3Delivery
}

// PausedByOperator is the cause of a pause that somebody has asked for.
const PausedByOperator = "by an operator"

// S3Delivery describes the failures that the present leader of the metadata has seen at a target.
type S3Delivery struct {
	LastError      string `json:"last_error,omitempty"`
	FailingSeconds int64  `json:"failing_seconds,omitempty"` // for how long it has taken no change; 0 while it does
	Rejected       int64  `json:"rejected,omitempty"`        // keys whose changes it refuses, while it takes others
	SecretUnopened bool   `json:"secret_unopened,omitempty"` // the leader lacks the encryption key of its secret
	Promoted       bool   `json:"promoted,omitempty"`        // the replica takes no changes of this cluster any more
	Unproved       bool   `json:"unproved,omitempty"`        // the replica runs 0.4.0, which cannot tell whether it has the bytes of its versions
}

// UnprovedNote explains S3Delivery.Unproved.
const UnprovedNote = "whether it still has their data is not checked until that site is upgraded; weedd s3 check there does that now"

// ObjectNote separates the cause in a LastError from the name of the object that has failed.
const ObjectNote = " (key "

// WithoutObjectNames returns a copy of s for monitors, who may not see the names of objects. s may be nil.
func (s *ViewS3) WithoutObjectNames() *ViewS3 {
	if s == nil {
		return nil
	}
	public := *s
	public.Targets = slices.Clone(s.Targets)
	for i, t := range s.Targets {
		public.Targets[i].LastError, _, _ = strings.Cut(t.LastError, ObjectNote)
	}
	return &public
}

// Title names the target, as in "mirror offsite of bucket photos".
func (t S3Target) Title() string {
	if t.Bucket == "" {
		return t.Kind + " " + t.Name
	}
	return t.Kind + " " + t.Name + " of bucket " + t.Bucket
}

// Describe says what the target lacks, and why.
func (t S3Target) Describe() string {
	parts := []string{"no backlog"}
	if t.Backlog > 0 {
		parts[0] = fmt.Sprintf("lacks %s, the oldest for %v", volume.Count(t.Backlog, "change"), time.Duration(t.OldestSeconds)*time.Second)
	}
	if t.Incomplete {
		parts = append(parts, "a failover may lose more, until its first copy or comparison has finished")
	}
	if !t.Compared.IsZero() {
		parts = append(parts, "last compared at "+t.Compared.UTC().Format(time.RFC3339))
	}
	if t.Unproved {
		parts = append(parts, UnprovedNote)
	}
	if t.Dropped > 0 {
		parts = append(parts, volume.Count(t.Dropped, "event")+" dropped")
	}
	if t.Paused != "" {
		parts = append(parts, "paused "+t.Paused)
	}
	if t.LastError != "" {
		parts = append(parts, "last error: "+t.LastError)
	}
	return strings.Join(parts, "; ")
}

// maxTargetFacts is how many targets a summary has room for.
const maxTargetFacts = 10

// targetFacts describes the targets that are furthest behind.
func (s ViewS3) targetFacts() (facts []ViewFact) {
	byAge := func(a, b S3Target) int { return cmp.Compare(b.OldestSeconds, a.OldestSeconds) }
	for i, t := range slices.SortedStableFunc(slices.Values(s.Targets), byAge) {
		if i == maxTargetFacts {
			return append(facts, ViewFact{"targets", fmt.Sprintf("%d more; weedd s3 target list shows each", len(s.Targets)-i)})
		}
		title := t.Title()
		if !s.IsServed() {
			title += ", when S3 was last served"
		}
		facts = append(facts, ViewFact{"target", title + ": " + t.Describe()})
	}
	return facts
}
