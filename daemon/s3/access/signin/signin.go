// Package signin signs people in at the console by OpenID Connect. It is the code flow with PKCE. The
// page keeps what must be remembered between the two calls, so each may go to any master. A person
// gets sessions of keys, and never an admin's rights.
package signin

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/api/s3error"
	"weedd/volume"
	"weedd/volume/base/textfile"
	"weedd/volume/web"
)

const (
	maxBody = 16 << 10
	// maxExchanges bounds the calls to providers that strangers can have a master make at once.
	maxExchanges = 32
	// sessionName stands in the audit log.
	sessionName = "console"
)

// Handler has the page's one route. It is safe for concurrent use.
type Handler struct {
	sessions  sts.Service
	audit     *audit.Log
	exchanges chan struct{}
}

// New returns a Handler. The audit log may be nil.
func New(sessions sts.Service, auditLog *audit.Log) *Handler {
	return &Handler{sessions: sessions, audit: auditLog, exchanges: make(chan struct{}, maxExchanges)}
}

// Providers returns the names of the issuers at which people can sign in, by their URLs.
func (h *Handler) Providers() map[string]string {
	providers := map[string]string{}
	for _, provider := range h.sessions.Issuers.All() {
		if provider.ClientID != "" {
			providers[provider.URL] = nameOf(provider)
		}
	}
	return providers
}

// attempt is one sign-in. The page sends it first with the issuer and the redirect, and gets it back
// with the rest but for the code. It sends it again with the code that the provider has brought.
type attempt struct {
	Issuer   string `json:"issuer"`
	Redirect string `json:"redirect"` // the page's address, which the provider must know

	URL      string `json:"url,omitempty"` // where the person signs in
	State    string `json:"state,omitempty"`
	Nonce    string `json:"nonce,omitempty"`
	Verifier string `json:"verifier,omitempty"`

	Code string `json:"code,omitempty"`
}

// session is one that the person may use.
type session struct {
	Person    string `json:"person"`
	KeyName   string `json:"keyName"`
	AccessKey string `json:"accessKey"`
	Secret    string `json:"secret"`
	Token     string `json:"token"`
	Expires   int64  `json:"expires"` // in milliseconds since 1970
}

// Serve begins or finishes a sign-in. If it returns an error, it has sent nothing. No error has a code or a token.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	var a attempt
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&a) != nil {
		return fmt.Errorf("%w: the body must be one JSON object", volume.ErrBadRequest)
	}
	answer, err := h.answer(r, a)
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		web.WriteErrorStatus(w, r, refusal.Code.Status(), refusal.Message)
		return nil
	}
	if err == nil {
		w.Header().Set("Cache-Control", "no-store")
		web.WriteJSON(w, r, http.StatusOK, answer)
	}
	return err
}

func (h *Handler) answer(r *http.Request, a attempt) (any, error) {
	all := h.sessions.Issuers.All()
	i := slices.IndexFunc(all, func(i *issuer.Issuer) bool { return i.URL == a.Issuer && i.ClientID != "" })
	if i < 0 {
		return nil, s3error.New(s3error.InvalidRequest, "This master has no sign-in at %.200q. An admin must give all masters the same s3.issuers.", a.Issuer)
	}
	provider := all[i]
	endpoint, err := provider.Endpoint(r.Context())
	if err != nil {
		return nil, unreachable(provider) // the issuer's state has the cause
	}
	scopes := strings.Fields(oidc.ScopeOpenID + " " + cmp.Or(provider.Scopes, "email profile"))
	client := &oauth2.Config{ClientID: provider.ClientID, Endpoint: endpoint, RedirectURL: a.Redirect, Scopes: slices.Compact(scopes)}
	if a.Code == "" {
		a.State, a.Nonce, a.Verifier = rand.Text(), rand.Text(), oauth2.GenerateVerifier()
		a.URL = client.AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier))
		return a, nil
	}
	id, err := h.identify(r.Context(), provider, client, a)
	var sessions []session
	if err == nil {
		sessions, err = h.sessionsFor(r.Context(), id)
		h.record(r, id, err)
	}
	if err != nil {
		h.sessions.NoteRefusal(r, id, "", err)
	}
	return sessions, err
}

// identify returns who has signed in. The token must be for this console and for this attempt.
func (h *Handler) identify(ctx context.Context, provider *issuer.Issuer, client *oauth2.Config, a attempt) (*issuer.Identity, error) {
	select {
	case h.exchanges <- struct{}{}:
		defer func() { <-h.exchanges }()
	default:
		return nil, s3error.New(s3error.SlowDown, "Too many people are signing in at this moment. Try again.")
	}
	token, err := exchange(ctx, provider, client, a)
	refusal, answered := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case answered && refusal.ErrorCode == "invalid_client":
		return nil, s3error.New(s3error.AccessDenied, "%s does not accept this console. An admin must check client_id and client_secret_file in s3.issuers.", nameOf(provider))
	case answered && refusal.ErrorCode != "": // its description may quote the code
		return nil, s3error.New(s3error.AccessDenied, "%s has refused to finish the sign-in (%.40s). Sign in again.", nameOf(provider), refusal.ErrorCode)
	case answered:
		err = errors.New(refusal.Response.Status) // and so may its body
	}
	if err != nil {
		return nil, fmt.Errorf("%w (%v)", unreachable(provider), err) // only admins see the cause
	}
	id, err := h.sessions.Issuers.Verify(ctx, token)
	if err != nil {
		return nil, err
	}
	if id.Issuer != provider.URL || !id.Has("aud", provider.ClientID) || !id.Has("nonce", a.Nonce) {
		return nil, s3error.New(s3error.AccessDenied, "%s has sent a token that is not for this sign-in. Sign in again.", nameOf(provider))
	}
	return id, nil
}

// exchange gives the provider the code, and returns the ID token.
func exchange(ctx context.Context, provider *issuer.Issuer, client *oauth2.Config, a attempt) (string, error) {
	if provider.ClientSecretFile == "" {
		client.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	} else {
		secret, err := textfile.ReadSecret(provider.ClientSecretFile)
		if err != nil {
			return "", err
		}
		client.ClientSecret = secret
	}
	calls, err := provider.Client()
	if err != nil {
		return "", err
	}
	tokens, err := client.Exchange(oidc.ClientContext(ctx, calls), a.Code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return "", err
	}
	token, _ := tokens.Extra("id_token").(string) // Verify refuses an empty one
	return token, nil
}

// sessionsFor returns a session of each key that admits a person. The page keeps the one that the person chooses, and
// so never needs the provider's token.
func (h *Handler) sessionsFor(ctx context.Context, id *issuer.Identity) (sessions []session, _ error) {
	keys, err := h.sessions.KeysFor(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, s3error.New(s3error.AccessDenied, "You have signed in as %s, but no key admits you. %s", id.Person(), issuer.AskAnAdmin)
	}
	for _, key := range keys {
		c, err := h.sessions.Issue(ctx, id, sts.Wish{Key: key, Name: sessionName})
		if err != nil {
			return nil, err
		}
		sessions = append(sessions, session{id.Person(), c.KeyName, c.AccessKey, c.Secret, c.Token, c.Expires.UnixMilli()})
	}
	return sessions, nil
}

// record writes the audit log's line for a person whom a provider has vouched for.
func (h *Handler) record(r *http.Request, id *issuer.Identity, err error) {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	line := audit.Line{Actor: audit.Client, Session: sessionName, Issuer: id.Issuer, Subject: id.Subject, Address: address, Operation: "SignIn", Status: http.StatusOK}
	if err != nil {
		code := cmp.Or(s3error.CodeOf(err), s3error.ServiceUnavailable)
		line.Status, line.Error = code.Status(), string(code)
	}
	h.audit.Add(line)
}

// nameOf returns what people are shown of a provider.
func nameOf(provider *issuer.Issuer) string {
	if u, err := url.Parse(provider.URL); err == nil {
		return cmp.Or(provider.Name, u.Host)
	}
	return provider.URL
}

func unreachable(provider *issuer.Issuer) error {
	return s3error.New(s3error.IDPCommunicationError, "This master cannot reach %s. Try again later, or use a key. %s", nameOf(provider), issuer.AskAnAdmin)
}
