// Package iam answers the part of Amazon's IAM that manages users, groups and their policies. A user is a key, and
// a managed policy is a named one. Only admin keys may call it. Package metadata checks that again for each command and query.
package iam

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// call is a call of an admin key, while it is answered.
type call struct {
	*queryapi.Call
	request *s3request.Request
	ctx     context.Context
	admin   manage.Admin
	result  *s3request.Document
}

// Answer answers a call that has passed CheckAction. It sets the caller of r, for the audit log.
func Answer(w http.ResponseWriter, r *s3request.Request, store metadata.Store, query *queryapi.Call) error {
	if err := query.Authenticate(r); err != nil {
		return err
	}
	if _, err := manage.Admit(r.Context(), store, &r.Caller, "IAM"); err != nil {
		return err
	}
	c := &call{Call: query, request: r, ctx: r.Context(), admin: manage.Admin{Store: store, Caller: r.Caller}, result: query.Result()}
	a := actions[query.Action]
	if err := a.checkParameters(query); err != nil {
		return err
	}
	if err := a.answer(c); err != nil {
		return withCodeOfIAM(err)
	}
	return queryapi.Send(w, r, c.result)
}

func (c *call) ask(q metadata.Query) (metadata.Answer, error) { return c.admin.Ask(c.ctx, q) }

func (c *call) do(command metadata.Command) error { return c.admin.Do(c.ctx, command) }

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

// writePage writes the page of items that the call asks for, as a list whose members write fills.
func writePage[T any](c *call, list string, items []T, id func(T) string, write func(*s3request.Document, T)) error {
	items, err := page(c, items, id)
	c.result.Open(list)
	for _, item := range items {
		write(c.result.Open("member"), item)
		c.result.Close()
	}
	c.result.Close()
	return err
}

func itself(name string) string { return name }

// isBelowPrefix reports whether a path, which is empty for the root, begins with the parameter PathPrefix.
func (c *call) isBelowPrefix(path string) bool {
	return strings.HasPrefix(cmp.Or(path, "/"), c.Values.Get("PathPrefix"))
}
