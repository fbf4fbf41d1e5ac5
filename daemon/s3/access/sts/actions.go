package sts

import (
	"context"
	"net/http"
	"strings"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/queryapi"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Answer answers a call that has passed CheckAction. It sets the caller and the holder of r as it learns them, for the audit log.
func (s Service) Answer(w http.ResponseWriter, r *s3request.Request, c *queryapi.Call) error {
	if err := check(c); err != nil {
		return err
	}
	switch c.Action {
	case assumeRole:
		return s.assumeRole(w, r, c)
	case assumeRoleWithWebIdentity:
		return s.assumeRoleWithWebIdentity(w, r, c)
	}
	return s.getCallerIdentity(w, r, c)
}

// authenticate sets the caller of r from its signature, and returns that caller's key.
func (s Service) authenticate(r *s3request.Request, c *queryapi.Call) (*metadata.Key, error) {
	if err := c.Authenticate(r); err != nil {
		return nil, err
	}
	return s.confirm(r.Context(), r.Caller)
}

func (s Service) getCallerIdentity(w http.ResponseWriter, r *s3request.Request, c *queryapi.Call) error {
	key, err := s.authenticate(r, c)
	if err != nil {
		return err
	}
	id, arn := key.Name, queryapi.UserARN(key)
	if r.Caller.Session != nil {
		id, arn = sessionIdentity(key.Name, r.Holder.Session)
	}
	return queryapi.Send(w, r, c.Result().Text("UserId", id).Text("Account", queryapi.Account).Text("Arn", arn))
}

func sessionIdentity(key, session string) (id, arn string) {
	return key + ":" + session, "arn:aws:sts::" + queryapi.Account + ":assumed-role/" + key + "/" + session
}

// assumeRole gives a key a session of itself.
func (s Service) assumeRole(w http.ResponseWriter, r *s3request.Request, c *queryapi.Call) error {
	key, err := s.authenticate(r, c)
	if err != nil {
		return err
	}
	wish, err := wishOf(c)
	switch {
	case err != nil:
		return err
	case r.Caller.Session != nil: // it would never end, and could drop its policy
		return s3error.New(s3error.AccessDenied, "Access denied: a session cannot begin another.")
	}
	if err := s.checkRole(r.Context(), key.Name, wish); err != nil {
		return err
	}
	r.Caller.Session = &metadata.Session{Generation: key.Generation}
	result, err := s.beginFor(r, c, wish)
	if err != nil {
		return err
	}
	return queryapi.Send(w, r, result)
}

// checkRole refuses a role that is not the caller's key. But catalogs of tables must fill that field, and narrow
// their sessions by a policy. So a role passes if it names no key and comes with a policy.
func (s Service) checkRole(ctx context.Context, own string, wish Wish) error {
	if wish.Key == "" || wish.Key == own {
		return nil
	}
	if wish.Policy != "" {
		if other, err := s.keyNamed(ctx, wish.Key); other == nil {
			return err
		}
	}
	return s3error.New(s3error.AccessDenied, "Access denied: a key can only assume itself, which is arn:aws:iam:::role/%s.", own)
}

func (s Service) assumeRoleWithWebIdentity(w http.ResponseWriter, r *s3request.Request, c *queryapi.Call) error {
	wish, err := wishOf(c)
	if err != nil {
		return err
	}
	id, err := s.Issuers.Verify(r.Context(), c.Values.Get("WebIdentityToken"))
	var result *s3request.Document
	if err == nil {
		result, err = s.exchange(r, c, id, wish)
	}
	if err != nil {
		s.NoteRefusal(r.HTTP, id, wish.Key, err)
		return err
	}
	return queryapi.Send(w, r, result.Text("SubjectFromWebIdentityToken", id.Subject).Text("Provider", id.Issuer).Text("Audience", strings.Join(id.Claims["aud"], ",")))
}

// exchange begins a session for the holder of a valid token.
func (s Service) exchange(r *s3request.Request, c *queryapi.Call, id *issuer.Identity, wish Wish) (_ *s3request.Document, err error) {
	r.Holder = s3request.Holder{Issuer: id.Issuer, Subject: id.Subject}
	if wish.Key == "" {
		if wish.Key, err = s.onlyKeyFor(r.Context(), id); err != nil {
			return nil, err
		}
	}
	if r.Caller, err = s.admit(r.Context(), id, wish.Key); err != nil {
		return nil, err
	}
	r.CallerName = wish.Key
	return s.beginFor(r, c, wish)
}

// onlyKeyFor returns the key for a client that names no role, as minio-go may.
func (s Service) onlyKeyFor(ctx context.Context, id *issuer.Identity) (string, error) {
	keys, err := s.KeysFor(ctx, id)
	switch {
	case err != nil:
		return "", err
	case len(keys) == 0:
		return "", s3error.New(s3error.AccessDenied, "Access denied: no enabled key has a rule that admits this token of %q. %s", id.Subject, issuer.AskAnAdmin)
	case len(keys) > 1:
		return "", s3error.New(s3error.ValidationError, "Several keys admit this token. Name one in RoleArn, as in arn:aws:iam:::role/%s.", keys[0])
	}
	return keys[0], nil
}

// beginFor begins the session of r's caller, and returns the result that has its credentials.
func (s Service) beginFor(r *s3request.Request, c *queryapi.Call, wish Wish) (*s3request.Document, error) {
	session, err := s.begin(r.Context(), r.Caller, r.Holder, wish)
	if err != nil {
		return nil, err
	}
	r.Holder.Session = wish.name()
	id, arn := sessionIdentity(session.KeyName, wish.name())
	d := c.Result().Open("Credentials")
	d.Text("AccessKeyId", session.AccessKey).Text("SecretAccessKey", session.Secret).Text("SessionToken", session.Token).Time("Expiration", session.Expires).Close()
	return d.Open("AssumedRoleUser").Text("AssumedRoleId", id).Text("Arn", arn).Close(), nil
}
