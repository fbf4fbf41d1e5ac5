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
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"weedd/daemon/internal/failover"
	"weedd/volume"
)

// Location is a volume server that holds a volume.
type Location struct {
	URL        string `json:"url"`       // host:port for other servers of the cluster
	PublicURL  string `json:"publicUrl"` // host:port for clients
	DataCenter string `json:"dataCenter"`
}

// cachedLookup holds the locations of one volume for a while.
type cachedLookup struct {
	locations  []Location
	validUntil time.Time
}

// Lookup returns the volume servers that hold a volume. The response may be cached. It
// returns ErrNotFound if no master knows the volume.
func (c *Client) Lookup(ctx context.Context, id volume.ID) ([]Location, error) {
	locations, _, err := c.lookup(ctx, id)
	return locations, err
}

// lookup is Lookup. fresh is true if the locations come from a master, and not from the cache.
func (c *Client) lookup(ctx context.Context, id volume.ID) (locations []Location, fresh bool, err error) {
	c.mu.Lock()
	cached := c.lookups[id]
	c.mu.Unlock()
	if time.Now().Before(cached.validUntil) {
		return cached.locations, false, nil
	}
	locations, _, err = c.lookupAtMasters(ctx, id, "volumeId="+id.String())
	return locations, err == nil, err
}

// lookupFile is lookup for a request for one file. It also returns the Authorization
// header for it, "" as long as no server has required one.
func (c *Client) lookupFile(ctx context.Context, id volume.FileID, write bool) (locations []Location, auth string, fresh bool, err error) {
	if !c.tokenRequired(write).Load() {
		locations, fresh, err = c.lookup(ctx, id.Volume)
		return locations, "", fresh, err
	}
	query := "fileId=" + url.QueryEscape(id.String())
	if !write {
		query += "&read=yes"
	}
	locations, auth, err = c.lookupAtMasters(ctx, id.Volume, query)
	return locations, auth, err == nil, err
}

// tokenRequired returns the flag that is set once a volume server has required a token for a write, or
// for a read.
func (c *Client) tokenRequired(write bool) *atomic.Bool {
	if write {
		return &c.needsToken.writes
	}
	return &c.needsToken.reads
}

// lookupAtMasters asks the masters who holds a volume, and caches the response.
func (c *Client) lookupAtMasters(ctx context.Context, id volume.ID, query string) (locations []Location, auth string, err error) {
	attempts := 0
	err = c.retry(ctx, "look up volume "+id.String(), func(ctx context.Context, master string) error {
		attempts++
		var response struct {
			Locations []Location `json:"locations"`
		}
		header, err := c.getJSON(ctx, master+"/dir/lookup?"+query, &response)
		if errors.Is(err, volume.ErrNotFound) && attempts < len(c.masters) {
			return &retryDecision{err, true} // this master may not know a new volume yet
		}
		locations, auth = response.Locations, header.Get("Authorization")
		return err
	})
	if err != nil {
		return nil, "", err
	}
	c.mu.Lock()
	c.lookups[id] = cachedLookup{locations, time.Now().Add(c.opt.Remember)}
	c.mu.Unlock()
	return locations, auth, nil
}

// dropLookup removes a volume from the cache.
func (c *Client) dropLookup(id volume.ID) {
	c.mu.Lock()
	delete(c.lookups, id)
	c.mu.Unlock()
}

// serverOrder returns the base URLs to try for a volume in random order, with recently
// unreachable ones last.
func (c *Client) serverOrder(locations []Location) []string {
	var preferred, avoided []string
	seen := map[string]bool{}
	for _, i := range rand.Perm(len(locations)) {
		for _, a := range []string{locations[i].PublicURL, locations[i].URL} {
			base := c.scheme + "://" + a
			if a == "" || seen[base] {
				continue
			}
			seen[base] = true
			if c.health.IsAvoided(base) {
				avoided = append(avoided, base)
			} else {
				preferred = append(preferred, base)
			}
		}
	}
	return append(preferred, avoided...)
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

// get sends a GET or HEAD to the holders of a file, until read has accepted the response of one.
func (c *Client) get(ctx context.Context, method string, id volume.FileID, header http.Header, read func(Object) error) error {
	return c.retryAtHolders(ctx, "get "+id.String(), id, false, func(ctx context.Context, base string, auth http.Header) error {
		target, all := base+"/"+id.String(), http.Header{}
		if method == http.MethodHead {
			target += "?stat=true"
		}
		maps.Copy(all, header)
		maps.Copy(all, auth)
		return c.do(ctx, request{method: method, url: target, header: all}, func(resp *http.Response) error {
			err := read(parseObject(resp, base))
			if errors.Is(err, volume.ErrCorrupt) {
				return &RequestError{Method: method, URL: target, Status: resp.StatusCode, Err: err}
			}
			return err
		})
	})
}

// parseObject describes the file in a response of the server base. It ignores malformed headers.
func parseObject(resp *http.Response, base string) Object {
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
		o.Collection = new(string)
		if name != volume.NoCollection {
			*o.Collection = name
		}
		o.Expires, _ = http.ParseTime(resp.Header.Get(volume.HeaderExpires)) // zero without one
	}
	return o
}

// Delete deletes a file. A missing file is no error: an earlier attempt whose response was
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
	mayHaveDeleted := false // an attempt without a response may have deleted it
	err := c.retryAtHolders(ctx, "delete "+id.String(), id, true, func(ctx context.Context, base string, auth http.Header) error {
		r := request{method: http.MethodDelete, url: base + "/" + id.String(), header: auth}
		err := c.do(ctx, r, func(resp *http.Response) error { return nil })
		mayHaveDeleted = mayHaveDeleted || Temporary(err)
		return err
	})
	if mayHaveDeleted && errors.Is(err, volume.ErrNotFound) {
		return nil
	}
	return err
}

// retryAtHolders calls try for each holder of a file until one succeeds. If all fail, it looks
// up the holders again and repeats, as long as that may help. Once a server has required
// a token, it gets one for every request.
func (c *Client) retryAtHolders(ctx context.Context, what string, id volume.FileID, write bool, try func(ctx context.Context, base string, auth http.Header) error) error {
	return c.retry(ctx, what, func(ctx context.Context, _ string) error {
		withToken := c.tokenRequired(write).Load()
		locations, auth, fresh, err := c.lookupFile(ctx, id, write)
		if err != nil {
			return &retryDecision{err, false} // lookup has already retried
		}
		var header http.Header
		if auth != "" {
			header = http.Header{"Authorization": {auth}}
		}
		err = c.tryEachServer(ctx, c.serverOrder(locations), func(ctx context.Context, base string) error { return try(ctx, base, header) })
		if errors.Is(err, volume.ErrUnauthorized) && !withToken {
			c.tokenRequired(write).Store(true)
			return &retryDecision{err, true}
		}
		var all *holdersError
		if !errors.As(err, &all) {
			return err
		}
		c.dropLookup(id.Volume)
		return &retryDecision{err, len(all.errs) == 0 || all.temporary() || !fresh}
	})
}

// tryEachServer tries every server once. The error is a *holdersError if none succeeded but
// other servers may; any other error is final.
func (c *Client) tryEachServer(ctx context.Context, servers []string, try func(ctx context.Context, base string) error) error {
	all := &holdersError{}
	for i, base := range servers {
		err := try(ctx, base)
		if err == nil {
			return nil
		}
		othersCanTell := i < len(servers)-1 || len(all.errs) > 0
		if isReadOnlyPort(err) && othersCanTell {
			continue
		}
		corrupt, missing := errors.Is(err, volume.ErrCorrupt), errors.Is(err, volume.ErrNotFound)
		if ctx.Err() != nil || !Temporary(err) && !missing && !corrupt {
			return err
		}
		all.errs = append(all.errs, err)
	}
	return all
}

// holdersError holds the errors of all holders of a volume.
type holdersError struct{ errs []error }

func (e *holdersError) Error() string {
	if len(e.errs) == 0 {
		return "the volume currently has no holder"
	}
	return failover.Join(e.errs)
}

func (e *holdersError) Unwrap() []error { return e.errs }

// temporary reports whether some holder may have the file but could not respond.
func (e *holdersError) temporary() bool {
	return slices.ContainsFunc(e.errs, func(err error) bool { return Temporary(err) && !errors.Is(err, volume.ErrCorrupt) })
}
