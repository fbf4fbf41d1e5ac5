package s3client

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"
	"time"
)

// Listed is an object in a listing.
type Listed struct {
	Key          string
	Size         int64
	LastModified time.Time
}

// Page is a page of a listing.
type Page struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	Contents              []Listed
	Folders               []string `xml:"CommonPrefixes>Prefix"`
	EncodingType          string
	IsTruncated           bool
	NextContinuationToken string // "" on the last page
}

// List returns the page of ListObjectsV2 that begins at token, or the first for "". It adds to query. A listing
// that breaks off is an error.
func (c *Client) List(ctx context.Context, query url.Values, token string) (p Page, err error) {
	query.Set("list-type", "2")
	if token != "" {
		query.Set("continuation-token", token)
	}
	if _, err := c.Do(ctx, Request{Method: http.MethodGet, Query: query}, &p); err != nil {
		return Page{}, err
	}
	if !p.IsTruncated {
		p.NextContinuationToken = ""
	} else if p.NextContinuationToken == "" || p.NextContinuationToken == token {
		return Page{}, ErrNotS3
	}
	return p, nil
}
