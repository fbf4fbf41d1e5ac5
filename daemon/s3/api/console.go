package api

import (
	"bytes"
	"errors"
	"io"
	"net/http"

	"weedd/cluster"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/web"
)

// Besides its requests to S3, the console signs two other kinds: a sign-in, and a request to a route for admins.
// They arrive only at the master's port.

const (
	// consoleService is the service in their signatures, so that none of these is valid for a request to S3.
	consoleService = "weedd"
	// maxConsoleBody bounds the body, which is read before the signature is verified.
	maxConsoleBody = 256 << 10
)

// consoleSession is the answer to a sign-in. If it has only the name, the page goes on signing with the key.
type consoleSession struct {
	KeyName   string `json:"keyName"`
	Admin     bool   `json:"admin,omitempty"`
	AccessKey string `json:"accessKey,omitempty"`
	Secret    string `json:"secret,omitempty"`
	Token     string `json:"token,omitempty"`
	Expires   int64  `json:"expires,omitempty"` // in milliseconds since 1970
}

// ServeSignIn answers a request that a key has signed with a session of that key. It gives none while the
// cluster can still be downgraded to a release without sessions, since the session's first write would rule that out.
func (g *Gateway) ServeSignIn(rw http.ResponseWriter, hr *http.Request) {
	g.runForConsole(rw, hr, "SignIn", func(w *response, r *s3request.Request) error {
		answer := consoleSession{KeyName: r.CallerName}
		c, isAdmin, err := g.sts.BeginAtConsole(cluster.KeepWayBack(r.Context()), r.Caller)
		switch _, tooOld := errors.AsType[*cluster.UpgradeError](err); {
		case err == nil:
			answer = consoleSession{c.KeyName, isAdmin, c.AccessKey, c.Secret, c.Token, c.Expires.UnixMilli()}
		case !tooOld && !volume.IsAny(err, volume.ErrWayBack, sts.ErrNoSession):
			return err
		}
		web.WriteJSON(w, r.HTTP, http.StatusOK, answer)
		return nil
	})
}

// ServeAdminKey passes a request on to next, if an admin key or the console's session of one has signed it. The
// leader confirms that each time. next finds the signer with s3request.SignerOf.
func (g *Gateway) ServeAdminKey(rw http.ResponseWriter, hr *http.Request, next http.Handler) {
	g.runForConsole(rw, hr, "Manage", func(w *response, r *s3request.Request) error {
		r.Caller.Manages = true
		if _, err := g.metadata.Ask(r.Context(), metadata.Query{Caller: r.Caller, Secret: &r.Caller.AccessKey}); err != nil {
			return err
		}
		next.ServeHTTP(w, r.HTTP.WithContext(s3request.WithSigner(r.Context(), r)))
		return nil
	})
}

// runForConsole verifies the signature of a request, which covers its body, and then calls serve.
func (g *Gateway) runForConsole(rw http.ResponseWriter, hr *http.Request, operation string, serve func(*response, *s3request.Request) error) {
	g.run(newResponse(hr.Context(), rw), hr, address{}, func(w *response, r *s3request.Request, _ address) error {
		w.operation = operation
		if err := g.admit(w, hr); err != nil {
			return err
		}
		body, err := io.ReadAll(io.LimitReader(hr.Body, maxConsoleBody+1))
		if err != nil || len(body) > maxConsoleBody {
			return s3error.New(s3error.InvalidRequest, "The body must be complete, and have at most %d bytes.", maxConsoleBody)
		}
		claim, err := signature.ParseService(hr, consoleService, body, r.Now())
		if err != nil {
			return err
		}
		r.HTTP = hr.WithContext(&w.calls)
		r.HTTP.Body = io.NopCloser(bytes.NewReader(body))
		if err := r.Authenticate(claim); err != nil {
			return err
		}
		return serve(w, r)
	}, sendError)
}
