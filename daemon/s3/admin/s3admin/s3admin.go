// Package s3admin is the HTTP API with which admins manage S3. Its routes are on the master's port,
// which checks who is an admin, and which routes an admin key may use.
//
// Each request is safe to repeat, because a command tries another master if one does not respond.
package s3admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/web"
)

// Options is what the routes need of their master.
type Options struct {
	Metadata Audited // the only store that a route gets, so that none can forget the audit log
	Blobs    func() blobs.Store
	Volumes  func(storeID string) collector.Volumes
	Masters  Masters
	Issuers  *issuer.Set
	Now      func() time.Time // the masters' time
	Targets  TargetOptions
	// MayTrashLackData reports whether objects might come back unreadable. It may be nil.
	MayTrashLackData func(context.Context) bool
}

// server answers the routes. Each topic has a file, which lists its routes.
type server struct {
	admin
	Options
}

// Routes returns all routes.
func Routes(o Options) []web.Route {
	s := server{admin{o.Metadata}, o}
	return slices.Concat(s.keyRoutes(), s.policyRoutes(), s.bucketRoutes(), s.trashRoutes(), s.storeRoutes(), s.encryptionRoutes(), s.targetRoutes())
}

// Action is what a change does to a key, a bucket or a target.
type Action string

// The actions.
const (
	Add    Action = "add"
	Set    Action = "set"
	Remove Action = "remove"
)

func unknownAction(a Action) error {
	return fmt.Errorf("%w: action %q is none of add, set and remove", volume.ErrBadRequest, a)
}

// admin is the metadata with the rights of whoever asks.
type admin struct{ store metadata.Store }

// callerOf returns the admin key that has signed a request. The master's port admits an unsigned one only of an admin.
func callerOf(ctx context.Context) metadata.Caller {
	if signer := s3request.SignerOf(ctx); signer != nil {
		return signer.Caller
	}
	return metadata.Caller{Admin: true}
}

func (s admin) ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	q.Caller = callerOf(ctx)
	return s.store.Ask(ctx, q)
}

func (s admin) do(ctx context.Context, c metadata.Command) error {
	c.Caller = callerOf(ctx)
	_, err := s.store.Do(ctx, c)
	return err
}

func withoutBody[Out any](f func(context.Context) (Out, error)) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		out, err := f(r.Context())
		if err == nil {
			web.WriteJSON(w, r, http.StatusOK, out)
		}
		return volumeError(err)
	}
}

const maxBody = 1 << 20

func withBody[In, Out any](f func(context.Context, In) (Out, error)) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		var in In
		dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
		dec.DisallowUnknownFields()
		if err := dec.Decode(&in); err != nil {
			return fmt.Errorf("%w: the body must be one JSON object: %v", volume.ErrBadRequest, err)
		}
		return withoutBody(func(ctx context.Context) (Out, error) { return f(ctx, in) })(w, r)
	}
}

// volumeError turns a refusal of the metadata into the error of package volume that has a like status.
func volumeError(err error) error {
	refusal, ok := errors.AsType[*s3error.Error](err)
	if !ok {
		return err
	}
	kind := volume.ErrBadRequest
	switch refusal.Code.Status() {
	case http.StatusNotFound:
		kind = volume.ErrNotFound
	case http.StatusConflict:
		kind = volume.ErrExists
	case http.StatusInternalServerError, http.StatusServiceUnavailable:
		kind = volume.ErrUnavailable
	case http.StatusInsufficientStorage:
		kind = volume.ErrNoSpace
	}
	return volume.FromCode(volume.Code(kind), refusal.Message)
}

// Right is the text of a rights.Right.
type Right string

// The rights.
const (
	None  Right = "none"
	Read  Right = "read"
	Write Right = "write"
	Own   Right = "own"
)

var rightTexts = []Right{rights.None: None, rights.Read: Read, rights.Write: Write, rights.Own: Own}

func (r Right) parse() (rights.Right, error) {
	if i := slices.Index(rightTexts, r); i >= 0 {
		return rights.Right(i), nil
	}
	return 0, fmt.Errorf("%w: right %q is none of none, read, write and own", volume.ErrBadRequest, r)
}

const private = "private"

func parseACL(text string) (rights.ACL, error) {
	known := []string{private, string(rights.PublicRead), string(rights.PublicReadWrite), string(rights.AuthenticatedRead)}
	switch {
	case text == private:
		return rights.Private, nil
	case slices.Contains(known, text):
		return rights.ACL(text), nil
	}
	return "", fmt.Errorf("%w: ACL %q is none of %s", volume.ErrBadRequest, text, strings.Join(known, ", "))
}
