package s3admin

import (
	"context"
	"fmt"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/secondsite"
	"weedd/volume"
)

// The actions on a replica.
const (
	Accept  Action = "accept"
	Promote Action = "promote"
)

// Replica is a metadata.ReplicaRole as admins see it.
type Replica struct {
	Key      string    `json:"key"`
	Source   string    `json:"source,omitempty"`
	Promoted time.Time `json:"promoted,omitzero"`
}

// ReplicaChange is the body of a POST to ReplicaPath. The response is a ChangedBucket.
type ReplicaChange struct {
	Action Action `json:"action"`
	Bucket string `json:"bucket"`
	Key    string `json:"key,omitempty"`  // for Accept: the name of the source's key
	Lock   bool   `json:"lock,omitempty"` // for Accept: turn object lock on
}

func (s server) changeReplica(ctx context.Context, c ReplicaChange) (out ChangedBucket, err error) {
	old, err := s.bucket(ctx, c.Bucket)
	if err != nil {
		return out, err
	}
	var update *metadata.UpdateBucket
	switch c.Action {
	case Accept:
		update, err = s.planAccept(ctx, c, old)
	case Promote:
		update, err = s.planPromote(ctx, old)
	default:
		err = fmt.Errorf("%w: action %q is neither accept nor promote", volume.ErrBadRequest, c.Action)
	}
	if update == nil || err != nil {
		return ChangedBucket{Bucket: s.bucketOf(old)}, err
	}
	if err := s.do(ctx, metadata.Command{Bucket: metadata.BucketRef{Name: old.Name, ID: old.ID}, UpdateBucket: update}); err != nil {
		return out, err
	}
	next, err := s.bucket(ctx, c.Bucket)
	return ChangedBucket{Bucket: s.bucketOf(next), Changed: true}, err
}

// planAccept returns the change that makes b the replica of whichever store first signs with the key.
func (s admin) planAccept(ctx context.Context, c ReplicaChange, b metadata.Bucket) (*metadata.UpdateBucket, error) {
	update := &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Replica: &metadata.ReplicaRole{Key: c.Key}}
	if c.Lock && b.Lock == nil {
		update.Lock = &metadata.BucketLock{}
	}
	_, err := s.ask(ctx, metadata.Query{GetKey: &c.Key})
	return update, err
}

// planPromote returns the change that makes b writable, or nil if it was promoted before.
func (s admin) planPromote(ctx context.Context, b metadata.Bucket) (*metadata.UpdateBucket, error) {
	if b.Replica.Key == "" {
		return nil, fmt.Errorf("%w: bucket %s is no replica", volume.ErrBadRequest, b.Name)
	}
	a, err := s.ask(ctx, metadata.Query{Summary: &struct{}{}})
	if err != nil || !b.Replica.IsReadOnly() {
		return nil, err
	}
	b.Replica.Promoted = a.Summary.Now // no later write has an earlier time
	return &metadata.UpdateBucket{Replica: &b.Replica}, nil
}

// ConflictSearch is the body of a POST to ConflictsPath. The response is a secondsite.ConflictPage.
type ConflictSearch struct {
	Target string `json:"target"`
	After  string `json:"after,omitempty"`
}

func (s targets) conflicts(ctx context.Context, c ConflictSearch) (page secondsite.ConflictPage, _ error) {
	t, err := s.find(ctx, c.Target)
	if err != nil {
		return page, err
	}
	if t.Kind != metadata.Replica {
		return page, badTarget("%s is a %s, not a replica", t.Name, t.Kind)
	}
	sender, err := s.open(ctx, t)
	if err != nil {
		return page, err
	}
	defer sender.Close()
	page, err = sender.(*secondsite.Sender).Conflicts(ctx, c.After)
	return page, failure(t, err)
}
