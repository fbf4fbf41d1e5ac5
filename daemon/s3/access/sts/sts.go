// Package sts gives out sessions of keys. A role is a key, and a session is that key for a while,
// perhaps narrowed by a policy. Nothing is stored for a session, so it works at every master.
package sts

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Amazon's limits.
const (
	minDuration     = 15 * time.Minute
	defaultDuration = time.Hour
	maxDuration     = 12 * time.Hour
	maxPolicySize   = 2048 // characters
)

var sessionName = regexp.MustCompile(`^[\w+=,.@-]{2,64}$`)

// Service gives out sessions. All its fields are needed.
type Service struct {
	Metadata metadata.Store
	Issuers  *issuer.Set
	Now      func() time.Time // by which sessions expire
}

// Wish describes a session that somebody asks for.
type Wish struct {
	Key      string        // the name of its key
	Name     string        // for the audit log; "" for "session"
	Duration time.Duration // 0 for an hour
	Policy   string        // "" for all that the key may do
}

// Credentials sign the requests of a session.
type Credentials struct {
	AccessKey, Secret, Token string
	Expires                  time.Time
	KeyName                  string
}

var admin = metadata.Caller{Admin: true}

// KeysFor returns the names of the enabled keys whose rules admit id, sorted.
func (s Service) KeysFor(ctx context.Context, id *issuer.Identity) (keys []string, _ error) {
	answer, err := metadata.ListKeys(ctx, s.Metadata, admin, metadata.KeyPage{WithoutTags: true})
	for _, key := range answer.Keys {
		if _, admitted := callerFor(&key, id); admitted {
			keys = append(keys, key.Name)
		}
	}
	return keys, err
}

// Issue begins a session for the holder of a verified token, if a rule of the key admits it.
func (s Service) Issue(ctx context.Context, id *issuer.Identity, wish Wish) (Credentials, error) {
	caller, err := s.admit(ctx, id, wish.Key)
	if err != nil {
		return Credentials{}, err
	}
	return s.begin(ctx, caller, s3request.Holder{Issuer: id.Issuer, Subject: id.Subject}, wish)
}

// admit returns the caller that id becomes by a rule of the named key. Anybody can get a token from a shared
// issuer, so its refusal does not tell whether the key exists.
func (s Service) admit(ctx context.Context, id *issuer.Identity, keyName string) (metadata.Caller, error) {
	key, err := s.keyNamed(ctx, keyName)
	if err != nil && !errors.Is(err, volume.ErrBadRequest) { // a leader that is too old for that query has no rules
		return metadata.Caller{}, err
	}
	if key != nil {
		if caller, admitted := callerFor(key, id); admitted {
			return caller, nil
		}
	}
	return metadata.Caller{}, s3error.New(s3error.AccessDenied, "Access denied: no enabled key named %.64q has a rule that admits this token of %q. %s", keyName, id.Subject, issuer.AskAnAdmin)
}

// keyNamed returns nil if there is no such key.
func (s Service) keyNamed(ctx context.Context, name string) (*metadata.Key, error) {
	answer, err := s.Metadata.Ask(ctx, metadata.Query{Caller: admin, GetKey: &name})
	if s3error.CodeOf(err) == s3error.NoSuchEntity {
		return nil, nil
	}
	return answer.Key, err
}

// callerFor returns the session that the first fitting rule of key gives to id.
func callerFor(key *metadata.Key, id *issuer.Identity) (_ metadata.Caller, admitted bool) {
	i := slices.IndexFunc(key.Trust, func(rule metadata.TrustRule) bool { return admits(rule, id) })
	if i < 0 || key.Disabled {
		return metadata.Caller{}, false
	}
	session := &metadata.Session{Generation: key.Generation, Rule: key.Trust[i].ID, Claims: key.SessionClaims(id.Single)}
	return metadata.Caller{AccessKey: key.AccessKey, Serial: key.Serial, Session: session}, true
}

// begin returns the credentials for a caller that has a session.
func (s Service) begin(ctx context.Context, caller metadata.Caller, holder s3request.Holder, wish Wish) (Credentials, error) {
	c := claims{AccessKey: caller.AccessKey, Session: *caller.Session, Holder: holder}
	if err := wish.applyTo(&c, s.Now()); err != nil {
		return Credentials{}, err
	}
	key, err := s.confirm(ctx, caller)
	if err != nil {
		return Credentials{}, err
	}
	if key.Terms.CheckTime(c.Expires) != nil {
		c.Expires = key.Terms.Expires
	}
	credentials := c.credentials(key)
	if len(credentials.Token) > maxTokenSize {
		return Credentials{}, s3error.New(s3error.PackedPolicyTooLarge, "The policy and the claims of the session do not fit into a token of %d bytes.", maxTokenSize)
	}
	return credentials, nil
}

// confirm returns the caller's key, or the error with which every request of that caller would be refused.
func (s Service) confirm(ctx context.Context, caller metadata.Caller) (*metadata.Key, error) {
	answer, err := s.Metadata.Ask(ctx, metadata.Query{Caller: caller, Secret: &caller.AccessKey})
	return answer.Key, err
}

func (w Wish) name() string { return cmp.Or(w.Name, "session") }

// applyTo checks the wish, and writes it into the claims of a session that begins now.
func (w Wish) applyTo(c *claims, now time.Time) (err error) {
	duration := cmp.Or(w.Duration, defaultDuration)
	switch {
	case duration < minDuration || duration > maxDuration:
		return errDuration()
	case !sessionName.MatchString(w.name()):
		return s3error.New(s3error.ValidationError, "RoleSessionName must have 2 to 64 letters, digits or characters of _+=,.@-")
	case utf8.RuneCountInString(w.Policy) > maxPolicySize:
		return s3error.New(s3error.PackedPolicyTooLarge, "The policy of a session may have at most %d characters.", maxPolicySize)
	}
	c.Holder.Session, c.Expires = w.name(), now.Add(duration).Truncate(time.Second).UTC()
	if w.Policy == "" {
		return nil
	}
	c.Session.Policy, err = policy.ParseSession(w.Policy)
	if err := cmp.Or(policy.CheckSyntax(w.Policy), err); err != nil {
		return s3error.New(s3error.MalformedPolicyDocument, "%v", err)
	}
	return nil
}

func errDuration() error {
	return s3error.New(s3error.ValidationError, "DurationSeconds must be between %.0f and %.0f.", minDuration.Seconds(), maxDuration.Seconds())
}
