package masterhttp

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/bulk"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

// listedCluster implements listingCluster.
type listedCluster struct {
	master Master
	nodes  func(cluster.NodeID) bulkhttp.Node
}

func (c listedCluster) Lists(node cluster.NodeID) bulk.Lists { return c.nodes(node) }

func (c listedCluster) Inventory(ctx context.Context, q cluster.InventoryQuery) (cluster.Inventory, error) {
	out, err := c.master.Operate(ctx, cluster.Operation{Inventory: &q})
	if err != nil {
		return cluster.Inventory{}, err
	}
	if out.Inventory == nil {
		return cluster.Inventory{}, fmt.Errorf("%w: the leading master %v", volume.ErrBadRequest, bulkhttp.ErrUpgrade)
	}
	return *out.Inventory, nil
}

// handleListing sends a page of the files of a collection. The route also accepts POST for the status page:
// over plain HTTP, a browser says which page is calling only with POST.
func (a *API) handleListing(w http.ResponseWriter, r *http.Request, params url.Values) error {
	q, err := parseListingQuery(params)
	if err != nil {
		return err
	}
	page, err := a.listings.Page(r.Context(), q)
	if err != nil {
		return err
	}
	return writeOK(w, r, page)
}

// parseListingQuery reads the parameters of /cluster/files. Its errors are volume.ErrBadRequest.
func parseListingQuery(params url.Values) (q listingQuery, err error) {
	q = listingQuery{
		Collection: params.Get("collection"), Cursor: params.Get("cursor"), WithChunks: web.IsYes(params.Get("chunks")),
		Filter: bulk.Filter{Name: params.Get("name")},
	}
	invalid := func(name, want string) error {
		return fmt.Errorf("%w: %s %s is not %s", volume.ErrBadRequest, name, volume.Clip(params.Get(name)), want)
	}
	if q.Limit, err = strconv.Atoi(cmp.Or(params.Get("limit"), "1000")); err != nil {
		return q, invalid("limit", "a number")
	}
	if s := params.Get("since"); s != "" {
		if err := q.Filter.Since.UnmarshalText([]byte(s)); err != nil {
			return q, invalid("since", "a time such as 2026-01-31T12:00:00Z")
		}
	}
	q.Filter.MinSize, err = strconv.ParseInt(cmp.Or(params.Get("min_size"), "0"), 10, 64)
	if err != nil || q.Filter.MinSize < 0 {
		return q, invalid("min_size", "a number of bytes")
	}
	return q, nil
}

// handleRemoveCollection is /col/delete for an admin, whatever else restricts the callers of this master.
func (a *API) handleRemoveCollection(w http.ResponseWriter, r *http.Request) error {
	name := r.URL.Query().Get("collection")
	if name == "" {
		return fmt.Errorf("%w: collection is required", volume.ErrBadRequest)
	}
	away, err := a.opts.Master.DeleteCollection(r.Context(), name)
	if volume.IsAny(err, volume.ErrNotFound, volume.ErrNoVolume) {
		return fmt.Errorf("%w: there is no collection %s", volume.ErrNotFound, volume.Clip(name))
	} else if err != nil {
		return err
	}
	return writeOK(w, r, struct {
		Away []string `json:"away"`
	}{append([]string{}, away...)})
}
