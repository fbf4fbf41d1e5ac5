package sts

import (
	"context"
	"errors"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

const (
	// ConsoleSession is the name of the console's sessions in the audit log.
	ConsoleSession = "console"
	adminDuration  = time.Hour
)

// ErrNoSession says that the caller is right, but must go on signing with its access key.
var ErrNoSession = errors.New("an access key with a policy begins no session")

// BeginAtConsole gives a key that has signed in at the console a session. The session of an admin key is an
// admin too, so no action of STS may call this. The session of any other key has no field that older masters lack.
func (s Service) BeginAtConsole(ctx context.Context, caller metadata.Caller) (_ Credentials, isAdmin bool, _ error) {
	if caller.Session != nil { // it could renew itself for ever, and an admin key's session from STS would become an admin
		return Credentials{}, false, s3error.New(s3error.AccessDenied, "Access denied: a session cannot sign in. Use the key itself.")
	}
	key, err := s.confirm(ctx, caller)
	if err != nil {
		return Credentials{}, false, err
	}
	if key.Terms.Policy != "" {
		return Credentials{}, false, ErrNoSession
	}
	wish := Wish{Name: ConsoleSession, Duration: maxDuration}
	if key.Admin {
		wish.Duration = adminDuration
	}
	caller.Session = &metadata.Session{Generation: key.Generation, Admin: key.Admin}
	credentials, err := s.begin(ctx, caller, s3request.Holder{}, wish)
	return credentials, key.Admin, err
}
