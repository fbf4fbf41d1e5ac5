package admin

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"weedd/volume/bulk"
)

// ListFiles calls page with the files of a collection, until there are no more or page fails. With
// withChunks, the chunks of files are listed as files. The error is volume.ErrNotFound if there is no
// such collection.
func (c *Cluster) ListFiles(ctx context.Context, collection string, filter bulk.Filter, withChunks bool, page func(bulk.Page) error) error {
	q := url.Values{
		"collection": {collection}, "limit": {strconv.Itoa(bulk.MaxListed)}, "chunks": {strconv.FormatBool(withChunks)},
		"name": {filter.Name}, "min_size": {strconv.FormatInt(filter.MinSize, 10)},
	}
	if !filter.Since.IsZero() {
		q.Set("since", filter.Since.UTC().Format(time.RFC3339))
	}
	for {
		var p bulk.Page
		if err := c.Get(ctx, "/cluster/files", q, &p); err != nil {
			return err
		}
		if err := page(p); err != nil || p.Next == "" {
			return err
		}
		q.Set("cursor", p.Next)
	}
}

// DeleteCollection deletes all volumes of a collection, and returns the nodes that are down and do not
// know yet. The error is volume.ErrNotFound if it has none, also if an attempt without a response has
// deleted them.
func (c *Cluster) DeleteCollection(ctx context.Context, name string) (away []string, err error) {
	var response struct {
		Away []string `json:"away"`
	}
	err = c.request(ctx, http.MethodDelete, "/cluster/collection?collection="+url.QueryEscape(name), nil, &response)
	return response.Away, err
}
