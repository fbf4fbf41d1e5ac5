package client

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"weedd/volume"
)

// Location is a volume server that holds a volume.
type Location struct {
	URL        string `json:"url"`       // host:port for other servers of the cluster
	PublicURL  string `json:"publicUrl"` // host:port for clients
	DataCenter string `json:"dataCenter"`
}

// places is a cached lookup.
type places struct {
	at    []Location
	until time.Time
}

// Lookup returns the volume servers that hold a volume. The answer may be cached. It
// returns ErrNotFound if no master knows the volume.
func (c *Client) Lookup(ctx context.Context, id volume.ID) ([]Location, error) {
	at, _, err := c.lookup(ctx, id)
	return at, err
}

// lookup also says whether the answer is fresh from a master.
func (c *Client) lookup(ctx context.Context, id volume.ID) (at []Location, fresh bool, err error) {
	c.mu.Lock()
	known := c.places[id]
	c.mu.Unlock()
	if time.Now().Before(known.until) {
		return known.at, false, nil
	}
	at, _, err = c.askWhere(ctx, id, "volumeId="+id.String())
	return at, err == nil, err
}

// lookupFile is lookup for a request for one file. It also returns the Authorization
// header for it, "" as long as no server has required one.
func (c *Client) lookupFile(ctx context.Context, id volume.FileID, write bool) (at []Location, auth string, fresh bool, err error) {
	if !c.asksTokens(write).Load() {
		at, fresh, err = c.lookup(ctx, id.Volume)
		return at, "", fresh, err
	}
	query := "fileId=" + url.QueryEscape(id.String())
	if !write {
		query += "&read=yes"
	}
	at, auth, err = c.askWhere(ctx, id.Volume, query)
	return at, auth, err == nil, err
}

func (c *Client) asksTokens(write bool) *atomic.Bool {
	if write {
		return &c.closed.writes
	}
	return &c.closed.reads
}

// askWhere asks the masters who holds a volume, and caches the answer.
func (c *Client) askWhere(ctx context.Context, id volume.ID, query string) (at []Location, auth string, err error) {
	asked := 0
	err = c.retry(ctx, "look up volume "+id.String(), func(ctx context.Context, master string) error {
		asked++
		var said struct {
			Locations []Location `json:"locations"`
		}
		header, err := c.getJSON(ctx, master+"/dir/lookup?"+query, &said)
		if errors.Is(err, volume.ErrNotFound) && asked < len(c.masters) {
			return &verdict{err, true} // this master may not know a new volume yet
		}
		at, auth = said.Locations, header.Get("Authorization")
		return err
	})
	if err != nil {
		return nil, "", err
	}
	c.mu.Lock()
	c.places[id] = places{at, time.Now().Add(c.opt.Remember)}
	c.mu.Unlock()
	return at, auth, nil
}

// forget removes a volume from the cache.
func (c *Client) forget(id volume.ID) {
	c.mu.Lock()
	delete(c.places, id)
	c.mu.Unlock()
}

// servers returns the base URLs to try for a volume in random order, with recently
// unreachable ones last.
func (c *Client) servers(at []Location) []string {
	var good, bad []string
	seen := map[string]bool{}
	now := time.Now()
	for _, i := range rand.Perm(len(at)) {
		for _, a := range []string{at[i].PublicURL, at[i].URL} {
			base := c.scheme + "://" + a
			if a == "" || seen[base] {
				continue
			}
			seen[base] = true
			if c.isDown(base, now) {
				bad = append(bad, base)
			} else {
				good = append(good, base)
			}
		}
	}
	return append(good, bad...)
}

// Object is a stored file as sent by a volume server.
type Object struct {
	Name     string // "" if none was stored
	Type     string
	ETag     string
	Size     int64 // -1 if the server did not say
	Modified time.Time
	SHA256   []byte // of the whole file; nil if not requested, or not known to the server
	Chunked  bool   // the file is split into chunks, which are files of their own
	From     string // base URL of the server
	Body     io.Reader

	// Only Stat sets these. Collection is nil if the server did not say, and Expires is then
	// unknown as well. Otherwise a zero Expires means never.
	Collection *string
	Expires    time.Time
}

// Get passes a file to read. If one holder does not have it, or the transfer is aborted,
// Get tries the next. So read may be called several times, each time with the file from
// its beginning, and must start over. If read returns volume.ErrCorrupt, the bytes are
// wrong and the next holder is tried; any other error ends Get and is returned. If no
// holder has the file, the error is volume.ErrNotFound.
func (c *Client) Get(ctx context.Context, id volume.FileID, read func(Object) error) error {
	return c.get(ctx, http.MethodGet, id, nil, read)
}

// wantDigest asks for a digest of the whole file (RFC 9530).
var wantDigest = http.Header{"Want-Repr-Digest": {"sha-256=10"}}

// GetWithDigest is Get with Object.SHA256. The server may have to compute it.
func (c *Client) GetWithDigest(ctx context.Context, id volume.FileID, read func(Object) error) error {
	return c.get(ctx, http.MethodGet, id, wantDigest, read)
}

// Stat returns what is known about a file. Object.Body is empty.
func (c *Client) Stat(ctx context.Context, id volume.FileID) (o Object, err error) {
	err = c.get(ctx, http.MethodHead, id, wantDigest, func(got Object) error { o = got; return nil })
	return o, err
}

func (c *Client) get(ctx context.Context, method string, id volume.FileID, header http.Header, read func(Object) error) error {
	return c.atHolders(ctx, "get "+id.String(), id, false, func(ctx context.Context, base string, auth http.Header) error {
		ctx, stall := c.watch(ctx)
		defer stall.stop()
		where, all := base+"/"+id.String(), http.Header{}
		if method == http.MethodHead {
			where += "?stat=true"
		}
		maps.Copy(all, header)
		maps.Copy(all, auth)
		return c.do(ctx, request{method: method, url: where, header: all, stall: stall}, func(resp *http.Response) error {
			err := read(object(resp, base))
			if errors.Is(err, volume.ErrCorrupt) {
				return &RequestError{Method: method, URL: where, Status: resp.StatusCode, Err: err}
			}
			return err
		})
	})
}

func object(resp *http.Response, base string) Object {
	o := Object{Type: resp.Header.Get("Content-Type"), ETag: resp.Header.Get("Etag"), Size: resp.ContentLength, From: base, Body: resp.Body,
		Chunked: resp.Header.Get("X-File-Store") == "chunked"}
	if text, ok := strings.CutPrefix(resp.Header.Get("Repr-Digest"), "sha-256=:"); ok {
		if sum, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(text, ":")); err == nil && len(sum) == sha256.Size {
			o.SHA256 = sum
		}
	}
	if _, params, err := mime.ParseMediaType(resp.Header.Get("Content-Disposition")); err == nil {
		o.Name = params["filename"]
	}
	if t, err := http.ParseTime(resp.Header.Get("Last-Modified")); err == nil {
		o.Modified = t
	}
	if name := resp.Header.Get(volume.HeaderCollection); name != "" {
		if o.Collection = new(string); name != volume.NoCollection {
			*o.Collection = name
		}
		o.Expires, _ = http.ParseTime(resp.Header.Get(volume.HeaderExpires)) // zero without one
	}
	return o
}

// Delete deletes a file. A missing file is no error: an earlier attempt whose answer was
// lost may have deleted it.
func (c *Client) Delete(ctx context.Context, id volume.FileID) error {
	if err := c.Remove(ctx, id); !errors.Is(err, volume.ErrNotFound) {
		return err
	}
	return nil
}

// Remove is Delete for a file that is known to exist. It returns volume.ErrNotFound if
// the file was missing from the start.
func (c *Client) Remove(ctx context.Context, id volume.FileID) error {
	unsure := false // an attempt without an answer may have deleted it
	err := c.atHolders(ctx, "delete "+id.String(), id, true, func(ctx context.Context, base string, auth http.Header) error {
		ctx, stall := c.watch(ctx)
		defer stall.stop()
		r := request{method: http.MethodDelete, url: base + "/" + id.String(), header: auth, stall: stall}
		err := c.do(ctx, r, func(resp *http.Response) error { return nil })
		unsure = unsure || Temporary(err)
		return err
	})
	if unsure && errors.Is(err, volume.ErrNotFound) {
		return nil
	}
	return err
}

// atHolders calls try for each holder of a file until one succeeds. If all fail, it looks
// up the holders again and repeats, as long as that may help. Once a server has required
// a token, it gets one for every request.
func (c *Client) atHolders(ctx context.Context, what string, id volume.FileID, write bool, try func(ctx context.Context, base string, auth http.Header) error) error {
	return c.retry(ctx, what, func(ctx context.Context, _ string) error {
		asked := c.asksTokens(write).Load()
		at, auth, fresh, err := c.lookupFile(ctx, id, write)
		if err != nil {
			return &verdict{err, false} // lookup has already retried
		}
		var header http.Header
		if auth != "" {
			header = http.Header{"Authorization": {auth}}
		}
		err = c.oneRound(ctx, c.servers(at), func(ctx context.Context, base string) error { return try(ctx, base, header) })
		if errors.Is(err, volume.ErrUnauthorized) && !asked {
			c.asksTokens(write).Store(true)
			return &verdict{err, true}
		}
		var all *allFailed
		if !errors.As(err, &all) {
			return err
		}
		c.forget(id.Volume)
		return &verdict{err, len(all.errs) == 0 || all.temporary() || !fresh}
	})
}

// oneRound tries every server once. The error is an *allFailed if none succeeded but
// other servers may; any other error is final.
func (c *Client) oneRound(ctx context.Context, servers []string, try func(ctx context.Context, base string) error) error {
	all := &allFailed{}
	for _, base := range servers {
		err := try(ctx, base)
		if err == nil {
			return nil
		}
		corrupt, missing := errors.Is(err, volume.ErrCorrupt), errors.Is(err, volume.ErrNotFound)
		if ctx.Err() != nil || !Temporary(err) && !missing && !corrupt {
			return err
		}
		all.errs = append(all.errs, err)
	}
	return all
}

// allFailed holds the errors of all holders of a volume.
type allFailed struct{ errs []error }

func (e *allFailed) Error() string {
	if len(e.errs) == 0 {
		return "the volume currently has no holder"
	}
	s := ""
	for i, err := range e.errs {
		if i > 0 {
			s += "; "
		}
		s += err.Error()
	}
	return s
}

func (e *allFailed) Unwrap() []error { return e.errs }

// temporary reports whether some holder may have the file but could not answer.
func (e *allFailed) temporary() bool {
	for _, err := range e.errs {
		if Temporary(err) && !errors.Is(err, volume.ErrCorrupt) {
			return true
		}
	}
	return false
}
