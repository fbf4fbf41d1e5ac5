package masterhttp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"weedd/cluster/master"
	"weedd/volume"
	"weedd/volume/web"
)

// assignResponse is the response of /dir/assign.
type assignResponse struct {
	FileID    string `json:"fid,omitempty"`
	URL       string `json:"url,omitempty"`
	PublicURL string `json:"publicUrl,omitempty"`
	Count     uint64 `json:"count,omitempty"`
}

// handleAssign serves /dir/assign: it returns a file id, the server to upload it to, and a token if writes
// need one.
func (a *API) handleAssign(w http.ResponseWriter, r *http.Request, q url.Values) error {
	req, err := a.parsePlacementParams(q)
	if err != nil {
		return err
	}
	if r.Method == http.MethodHead { // a HEAD response has no body, so it must not use up an id
		return writeOK(w, r, assignResponse{})
	}
	if err := a.hold(); err != nil {
		return err
	}
	defer a.release()
	as, err := a.opts.Master.Assign(r.Context(), req)
	if err != nil {
		return err
	}
	fid := as.ID.String()
	putToken(w, a.opts.Access.AssignedToken(fid, as.Count))
	return writeOK(w, r, assignResponse{fid, as.Node.URL, as.Node.PublicURL, as.Count})
}

func putToken(w http.ResponseWriter, token string) {
	if token != "" {
		w.Header()["Authorization"] = []string{token}
	}
}

// parsePlacementParams parses the parameters that /dir/assign, /vol/grow and /submit share. Its errors are
// volume.ErrBadSpec.
func (a *API) parsePlacementParams(q url.Values) (req master.Request, err error) {
	if req.Spec, err = volume.ParseSpec(q.Get("replication"), q.Get("ttl"), q.Get("collection"), q.Get("disk"), a.opts.DefaultReplication); err != nil {
		return req, err
	}
	if err := a.checkCopies(req.Spec.Placement); err != nil {
		return req, err
	}
	if req.Count, err = parseCount(q); err != nil {
		return req, err
	}
	for _, name := range []string{"preallocate", "memoryMapMaxSizeMb", "writableVolumeCount", "dataSize"} { // checked, but without effect
		if s := q.Get(name); s != "" {
			if _, err := strconv.ParseUint(s, 10, 63); err != nil {
				return req, fmt.Errorf("%w: %s %q is not a number", volume.ErrBadSpec, name, s)
			}
		}
	}
	req.Usual = q.Get("replication") == ""
	req.DataCenter, req.Rack, req.Node = q.Get("dataCenter"), q.Get("rack"), volume.NodeID(q.Get("dataNode"))
	return req, nil
}

// checkCopies refuses a single copy on a host that promises to survive the loss of any disk.
func (a *API) checkCopies(p volume.Placement) error {
	if p.Copies() > 1 || a.opts.IsOnDisks == nil || !a.opts.IsOnDisks() {
		return nil
	}
	return fmt.Errorf("%w: replication %s is a single copy, which would be lost with its disk; a host with several disks needs 001 or more", volume.ErrBadSpec, p)
}

// parseCount parses the number of ids wanted. Without one, and for 0 and less, it is 1.
func parseCount(q url.Values) (uint64, error) {
	s := q.Get("count")
	if s == "" {
		return 1, nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: count %q is not a number", volume.ErrBadSpec, s)
	}
	return uint64(max(n, 1)), nil
}

// location is one holder in the response of /dir/lookup.
type location struct {
	URL        string `json:"url"`
	PublicURL  string `json:"publicUrl"`
	DataCenter string `json:"dataCenter"`
}

// lookupResponse is the response of /dir/lookup.
type lookupResponse struct {
	ID        string     `json:"volumeOrFileId,omitempty"`
	Locations []location `json:"locations,omitempty"`
	Error     string     `json:"error,omitempty"`
}

// handleLookup serves /dir/lookup: the servers that have a volume. If the request names a file, the response
// also has a token for it.
func (a *API) handleLookup(w http.ResponseWriter, r *http.Request, q url.Values) error {
	asked, fid := q.Get("volumeId"), q.Get("fileId")
	isFile := strings.Contains(fid, ",")
	if isFile {
		asked = fid
	}
	vid, _, _ := strings.Cut(asked, ",")
	text := volume.Clip(vid)
	nodes, err := a.lookupVolume(r.Context(), text, q.Get("collection"))
	if err != nil {
		status, _ := web.StatusOf(err)
		web.RetryLater(w.Header(), status)
		web.WriteJSON(w, r, status, lookupResponse{ID: text, Error: err.Error()})
		return nil
	}
	if isFile {
		putToken(w, a.opts.Access.Token(fid, !web.IsYes(q.Get("read"))))
	}
	out := lookupResponse{ID: text}
	for _, n := range nodes {
		out.Locations = append(out.Locations, location{n.URL, n.PublicURL, n.DataCenter})
	}
	return writeOK(w, r, out)
}

// lookupVolume returns the nodes of the volume whose number is text. A text that is no number counts as a
// volume that does not exist.
func (a *API) lookupVolume(ctx context.Context, text, collection string) ([]volume.Node, error) {
	id, err := volume.ParseID(text)
	if err != nil {
		return nil, fmt.Errorf("%w: Unknown volume id %s", volume.ErrNoVolume, volume.Clip(text))
	}
	return a.opts.Master.Lookup(ctx, id, collection)
}

// handleRedirect sends a client that asks a master for a file to a node that has it. Status 307 keeps
// method and body, so POST and DELETE can be repeated there, and tells the client that it may be
// another node next time.
func (a *API) handleRedirect(w http.ResponseWriter, r *http.Request) error {
	fid := strings.TrimPrefix(r.URL.Path, "/")
	vid, rest, ok := strings.Cut(fid, ",")
	if !ok {
		return fmt.Errorf("%w: volume id %s not found: Unknown volume id %s", volume.ErrNoVolume, volume.Clip(vid), volume.Clip(vid))
	}
	if _, _, err := volume.ParseKeyCookie(strings.TrimSuffix(rest, path.Ext(rest))); err != nil {
		return err
	}
	nodes, err := a.lookupVolume(r.Context(), vid, r.URL.Query().Get("collection"))
	if err != nil {
		return err
	}
	to := url.URL{Scheme: a.scheme(), Host: nodes[rand.IntN(len(nodes))].PublicURL, Path: r.URL.Path, RawQuery: r.URL.RawQuery}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Content-Length", "0") // so that the response can precede the end of an upload
	}
	http.Redirect(w, r, to.String(), http.StatusTemporaryRedirect)
	return nil
}
