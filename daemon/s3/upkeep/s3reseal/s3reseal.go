// Package s3reseal carries the calls that move a store to its active encryption key.
package s3reseal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/admincall"
	"weedd/daemon/s3/upkeep/rewrite"
	"weedd/volume"
	"weedd/volume/base/progress"
)

const (
	resealCall  = "reseal"
	compactCall = "compact"
)

// Calls is a master's side of the calls.
var Calls = map[string]admincall.Func{resealCall: admincall.WithMessage(reseal), compactCall: compact}

type resealReply struct {
	Bytes int64 `json:"bytes"`
	admincall.Reply
}

// Content has the master give a content new blobs, which are sealed with the active key, and returns their size. That is 0 if
// the content has lost its name. A refusal concerns only this content, and volume.ErrNoSpace may pass.
func Content(ctx context.Context, send admincall.Client, id metadata.ContentID) (size int64, _ error) {
	var r resealReply
	if err := send(ctx, admincall.Call{Name: resealCall, Head: admincall.Head(metadata.Query{GetContent: &id}), Result: &r}); err != nil {
		return 0, err
	}
	if r.Refusal != nil {
		return 0, r.Refusal
	}
	return r.Bytes, nil
}

// reseal reseals the content that a query names, or else the secrets.
func reseal(ctx context.Context, m admincall.Master, q metadata.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.GetContent == nil {
		return resealSecrets(ctx, m)
	}
	size, err := m.Move(ctx, *q.GetContent)
	switch {
	case errors.Is(err, volume.ErrRoomComing): // another master would do no better
		return nil, fmt.Errorf("%w: %v", volume.ErrNoSpace, err)
	case s3error.CodeOf(err) != s3error.InvalidRequest && s3error.CodeOf(err) != "": // such as a change of the key meanwhile
		return nil, fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	case err != nil:
		return admincall.ReplyWith(metadata.Result{}, err)
	}
	return resealReply{Bytes: size}, nil
}

// ResealedSecrets is the result of keyring.ResealSecrets.
type ResealedSecrets struct {
	Sealed   int      `json:"sealed"`
	Unopened []string `json:"unopened,omitempty"`
}

// Secrets has the master seal all secrets with the active key.
func Secrets(ctx context.Context, send admincall.Client) (r ResealedSecrets, err error) {
	err = send(ctx, admincall.Call{Name: resealCall, Head: admincall.Head(metadata.Query{ListKeys: new(struct{})}), Result: &r})
	return r, err
}

func resealSecrets(ctx context.Context, m admincall.Master) (r ResealedSecrets, err error) {
	defer progress.Watch(ctx, time.Now)() // each call to the names has a limit of its own
	r.Sealed, r.Unopened, err = keyring.ResealSecrets(ctx, deferring{m.Metadata, m})
	return r, err
}

// deferring is a store that leaves a secret to another master, if only that one can open it.
type deferring struct {
	metadata.Store
	master admincall.Master
}

// Ask implements metadata.Store. Without an answer, the error ends the call, and the client tries the next master.
func (d deferring) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	answer, err := d.Store.Ask(ctx, q)
	if rewrite.IsKeyMissing(err) && d.master.LostKey(err).IsZero() {
		return metadata.Answer{}, err
	}
	return answer, err
}

// Compact has the leader compact each volume of the store that has deleted blobs, and returns when it has.
func Compact(ctx context.Context, send admincall.Client) error {
	return send(ctx, admincall.Call{Name: compactCall, Result: new(struct{})})
}

func compact(ctx context.Context, m admincall.Master, _ io.Reader, _ io.Writer) (any, error) {
	answer, err := m.Metadata.Ask(ctx, metadata.Query{Caller: admincall.Admin, Summary: new(struct{})})
	if err != nil {
		return nil, err
	}
	defer progress.Watch(ctx, time.Now)() // the leader reports no progress, and gives up a compaction that fails
	return struct{}{}, m.Compact(ctx, cluster.Compact{Collection: volume.ReservedCollection(answer.Summary.Store)})
}
