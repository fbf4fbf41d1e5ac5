package volumehttp

import (
	"fmt"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/trace"
	"weedd/volume/wire"
)

// mayWrite parses the target of a write or delete, and checks the client's permission.
func (a *API) mayWrite(x *exchange) (target, error) {
	if x.inner {
		return parseTarget(x.r.URL.Path)
	}
	if err := a.mayStore(x); err != nil {
		return target{}, err
	}
	t, err := parseTarget(x.r.URL.Path)
	if err != nil {
		return t, err
	}
	trace.From(x.r.Context()).File(t.id)
	return t, a.opts.Access.Check(x.r, t.text, true)
}

// mayStore checks where a request to write or delete comes from. Without Options.Origins
// all web pages may send one.
func (a *API) mayStore(x *exchange) error {
	if len(a.opts.Origins) > 0 {
		if err := a.opts.Origins.CheckPage(x.r); err != nil {
			return err
		}
	}
	return a.opts.Access.CheckAddress(x.r)
}

// monitor restricts h to callers that may see the state of the cluster.
func (a *API) monitor(h handler) handler {
	return func(x *exchange) error {
		if err := a.opts.Access.CheckMonitor(x.r); err != nil {
			return err
		}
		return h(x)
	}
}

func (a *API) mayRead(x *exchange, t target) error {
	if x.inner {
		return nil
	}
	return a.opts.Access.Check(x.r, t.text, false)
}

// readPublic is read for the public port, which serves no deleted files.
func (a *API) readPublic(x *exchange) error {
	q, err := wire.Query(x.r)
	if err != nil {
		return err
	}
	if q.Get("readDeleted") == "true" {
		return fmt.Errorf("%w: readDeleted does not work on this read-only port; use the url from /dir/lookup", volume.ErrUnauthorized)
	}
	return a.read(x)
}

// mayName checks that the client may use the chunks that a manifest names. This is the
// only check: there is none when the file is read or deleted.
func (a *API) mayName(x *exchange, n *needle.Needle) error {
	if x.inner || !n.Has(needle.FlagManifest) {
		return nil
	}
	m, err := manifestIn(n)
	if err != nil {
		return err
	}
	return a.opts.Access.CheckChunks(x.r, m)
}
