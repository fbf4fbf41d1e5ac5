// Package iam answers the part of Amazon's IAM that manages users. A user is a key, with its access keys and its inline
// policies. Only admin keys may call it. Package metadata checks that again for each command and query.
package iam

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// call is a call of an admin key, while it is answered.
type call struct {
	*queryapi.Call
	request  *s3request.Request
	metadata metadata.Store
	result   *s3request.Document
}

// Answer answers a call that has passed CheckAction. It sets the caller of r, for the audit log.
func Answer(w http.ResponseWriter, r *s3request.Request, store metadata.Store, query *queryapi.Call) error {
	c, a := &call{Call: query, request: r, metadata: store, result: query.Result()}, actions[query.Action]
	if err := c.admit(); err != nil {
		return err
	}
	if err := a.checkParameters(query); err != nil {
		return err
	}
	if err := a.answer(c); err != nil {
		return withCodeOfIAM(err)
	}
	return queryapi.Send(w, r, c.result)
}

// admit refuses every caller but an admin key, and refuses the sessions of that too. It sets Caller.Manages only
// afterwards, because an older leader cannot decode that field. If an admin key exists, all masters can.
func (c *call) admit() error {
	if err := c.Authenticate(c.request); err != nil {
		return err
	}
	caller := &c.request.Caller
	signer, err := c.ask(metadata.Query{Secret: &caller.AccessKey})
	switch {
	case err != nil:
		return err
	case caller.Session != nil:
		return s3error.New(s3error.AccessDenied, "Access denied: temporary credentials cannot call IAM. Sign with an admin key itself.")
	case !signer.Key.Admin:
		return s3error.New(s3error.AccessDenied, "Access denied: IAM needs an admin key, and key %q is none. "+
			"An admin can add one with weedd s3 key add NAME --admin, once all masters have 0.5.0 or later.", signer.Key.Name)
	}
	caller.Manages = true
	return nil
}

func (c *call) ask(q metadata.Query) (metadata.Answer, error) {
	q.Caller = c.request.Caller
	return c.metadata.Ask(c.request.Context(), q)
}

func (c *call) do(command metadata.Command) error {
	command.Caller = c.request.Caller
	_, err := c.metadata.Do(c.request.Context(), command)
	return err
}

// userName returns the user that the call is about. Without the parameter, that is the caller.
func (c *call) userName() string {
	if c.Values.Has("UserName") {
		return c.Values.Get("UserName")
	}
	return c.request.CallerName
}

// user returns the key that the call is about, with its policies and without its secrets.
func (c *call) user() (metadata.Answer, error) {
	return c.ask(metadata.Query{GetKey: new(c.userName())})
}

// codes translates the error codes of package metadata into those of IAM.
var codes = map[s3error.Code]s3error.Code{
	s3error.InvalidArgument:    s3error.ValidationError,
	s3error.InvalidRequest:     s3error.LimitExceeded,
	s3error.InvalidTag:         s3error.InvalidInput,
	s3error.MalformedPolicy:    s3error.MalformedPolicyDocument,
	s3error.PreconditionFailed: s3error.ConcurrentModification,
}

func withCodeOfIAM(err error) error {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok && codes[refusal.Code] != "" {
		return s3error.New(codes[refusal.Code], "%s", refusal.Message)
	}
	return err
}

// Amazon's sizes of a page.
const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// page returns the items that the call asks for, in the order of their ids, and tells the client whether more follow.
// A marker is the id at which the next page begins, so no change between two pages hides another item.
func page[T any](c *call, items []T, id func(T) string) ([]T, error) {
	size := defaultPageSize
	if c.Values.Has("MaxItems") {
		size, _ = strconv.Atoi(c.Values.Get("MaxItems")) // what is no number gives 0
		if size < 1 || size > maxPageSize {
			return nil, s3error.New(s3error.ValidationError, "MaxItems must be between 1 and %d.", maxPageSize)
		}
	}
	items = slices.DeleteFunc(slices.Clone(items), func(item T) bool { return id(item) < c.Values.Get("Marker") })
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(id(a), id(b)) })
	c.result.Bool("IsTruncated", len(items) > size)
	if len(items) <= size {
		return items, nil
	}
	c.result.Text("Marker", id(items[size]))
	return items[:size], nil
}
