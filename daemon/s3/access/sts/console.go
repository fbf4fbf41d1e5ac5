package sts

import (
	"context"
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

// BeginAtConsole gives a key that has signed in at the console a session. No action of STS leads here, because that of
// an admin key is an admin too. That of another key has nothing that older masters do not know.
func (s Service) BeginAtConsole(ctx context.Context, caller metadata.Caller) (_ Credentials, isAdmin bool, _ error) {
	if caller.Session != nil { // it would never end, and one of STS would become an admin
		return Credentials{}, false, s3error.New(s3error.AccessDenied, "Access denied: a session cannot sign in. Use the key itself.")
	}
	key, err := s.confirm(ctx, caller)
	if err != nil {
		return Credentials{}, false, err
	}
	wish := Wish{Name: ConsoleSession, Duration: maxDuration}
	if key.Admin {
		wish.Duration = adminDuration
	}
	caller.Session = &metadata.Session{Generation: key.Generation, Admin: key.Admin}
	credentials, err := s.begin(ctx, caller, s3request.Holder{}, wish)
	return credentials, key.Admin, err
}
