package volumehttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/chunked"
	"weedd/volume/needle"
)

// parseManifestContent parses c as a chunk manifest, and adds the memory for that to charge. It returns nil and no
// error if c is not a manifest. The caller must have charged c.gunzipMemory.
func parseManifestContent(ctx context.Context, charge *membudget.GateCharge, c content) (*chunked.Manifest, error) {
	if err := c.gunzipIfCompressed(ctx); err != nil || c.size > chunked.MaxManifest {
		return nil, err
	}
	if err := charge.Add(ctx, chunked.ManifestMemory(c.size)); err != nil {
		return nil, err
	}
	data, err := c.readAll()
	if err != nil {
		return nil, err
	}
	if m, err := chunked.ParseManifest(data); err == nil {
		return &m, nil
	}
	return nil, nil
}

// parseManifestNeedle is parseManifestContent for a needle.
func parseManifestNeedle(ctx context.Context, charge *membudget.GateCharge, n *needle.Needle) (*chunked.Manifest, error) {
	var c content
	if err := c.load(n, n.Long); err != nil {
		return nil, err
	}
	if err := charge.Add(ctx, c.gunzipMemory()); err != nil {
		return nil, err
	}
	return parseManifestContent(ctx, charge, c)
}

// findManifest returns the chunk manifest that is stored under id, on this node or another. It returns nil if the
// file is an ordinary one, or cannot be read. An error means that it is not known whether there is a manifest.
func (a *API) findManifest(s *readSlot, id volume.FileID) (*chunked.Manifest, error) {
	n, err := a.blobs.Get(s, id, false)
	if e, ok := errors.AsType[*volume.ElsewhereError](err); ok {
		return a.fetchRemoteManifest(s, id, e)
	}
	if errors.Is(err, volume.ErrBusy) {
		return nil, err
	}
	if err != nil {
		return nil, s.Err() // deleting it will tell why
	}
	defer n.Release()
	if !n.Has(needle.FlagManifest) {
		return nil, nil
	}
	return parseManifestNeedle(s, s.charge, n)
}

// fetchRemoteManifest is findManifest at the other nodes that e names. It sends HEAD first and GET only for a
// manifest, because an ordinary file may be large. A file that is damaged here, and that no other holder can read,
// counts as no manifest. Otherwise it could never be deleted.
func (a *API) fetchRemoteManifest(s *readSlot, id volume.FileID, e *volume.ElsewhereError) (*chunked.Manifest, error) {
	for _, method := range []string{http.MethodHead, http.MethodGet} {
		n, resp, err := a.fetchFromHolders(s, id, false, e, func(host string) (*http.Request, error) { return newStoredFileRequest(s, method, host, id) })
		if e.Damaged && volume.IsAny(err, volume.ErrUnavailable, volume.ErrCorrupt) {
			return nil, s.Err()
		}
		if err != nil {
			return nil, err
		}
		if n != nil { // this node has the file by now
			n.Release()
			return a.findManifest(s, id)
		}
		defer resp.Body.Close()
		if resp.Header.Get(headerFileStore) != storeManifest || resp.ContentLength < 0 || resp.ContentLength > chunked.MaxManifest {
			return nil, nil
		}
		if method == http.MethodHead {
			continue
		}
		if err := s.charge.Add(s, chunked.ManifestMemory(resp.ContentLength)); err != nil {
			return nil, err
		}
		data := make([]byte, resp.ContentLength)
		if _, err := io.ReadFull(resp.Body, data); err != nil {
			return nil, fmt.Errorf("%w: read the manifest of %s: %v", volume.ErrUnavailable, id, err)
		}
		if m, err := chunked.ParseManifest(data); err == nil {
			return &m, nil
		}
	}
	return nil, nil
}
