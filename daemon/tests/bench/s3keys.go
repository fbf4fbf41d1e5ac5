//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"
)

const keysPrefix = "keys"

// One client lists, since each page needs the one before. Three delete, one at each node if there are three.
var (
	listWork   = s3Work{name: "list", size: 1 << 10, connections: []int{1}}
	deleteWork = s3Work{name: "delete", size: 1 << 10, connections: []int{3}}
)

// measureKeys stores many small objects. It lists all of them in each round, and then deletes a part in each round.
func (m *measured) measureKeys(ctx context.Context, o options, s s3Server, c cluster, err error) {
	keys := 0
	if err == nil {
		o.progress("S3/%d %s: storing up to %d keys", s.Nodes, s.Name, o.keys)
		keys, err = c.storeKeys(ctx, o)
	}
	measure := func(w s3Work, rounds func(*turn) error) {
		if !s.chosen(o, w) {
			return
		}
		t := &turn{series: s.series(w, c), connections: w.connections[0], keys: keys}
		m.keys = append(m.keys, t)
		if t.fail(o, err); err == nil {
			o.progress("%s, %d keys", t, keys)
			t.fail(o, rounds(t))
		}
	}
	measure(listWork, func(t *turn) error { return t.listRounds(ctx, o) })
	measure(deleteWork, func(t *turn) error { return t.deleteRounds(ctx, o) })
}

// storeKeys returns how many keys it has stored, once every node has the last one.
func (c cluster) storeKeys(ctx context.Context, o options) (int, error) {
	body := content(listWork.size)
	keys, err := c.storeObjects(ctx, o, keysPrefix, body, o.keys, o.fill)
	if err != nil {
		return 0, fmt.Errorf("store keys: %w", err)
	}
	for _, p := range c {
		if err := p.awaitObject(ctx, appendKey(nil, keysPrefix, int64(keys-1)), body); err != nil {
			return 0, err
		}
	}
	return keys, errors.Join(syncDisk(o.dir), c.awaitQuiet(ctx, quietLimit))
}

func (t *turn) listRounds(ctx context.Context, o options) error {
	for range o.rounds {
		err := t.timeKeys(t.keys, func(latency *hdr.Histogram) error { return t.at.checkListing(ctx, t.keys, latency) })
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteRounds has fewer rounds than -rounds if some connection would get no batch otherwise,
// or if they take longer than -fill. A listing must then find what is left.
func (t *turn) deleteRounds(ctx context.Context, o options) error {
	batches := (t.keys + s3Batch - 1) / s3Batch
	rounds := min(o.rounds, max(batches/t.connections, 1))
	began, deleted := time.Now(), 0
	for round := range rounds {
		end := min(batches*(round+1)/rounds*s3Batch, t.keys)
		err := t.timeKeys(end-deleted, func(latency *hdr.Histogram) error { return t.at.deleteKeys(ctx, deleted, end, t.connections, latency) })
		if err != nil {
			return err
		}
		if deleted = end; o.fill > 0 && time.Since(began) > o.fill {
			break
		}
	}
	return t.at[0].retry(ctx, func(ctx context.Context) error { return t.at.checkListing(ctx, t.keys-deleted, newLatency()) })
}

// timeKeys adds a run of work on so many keys. Its rate and its processor time are for one key.
func (t *turn) timeKeys(keys int, work func(*hdr.Histogram) error) error {
	before, err := t.at.cpu()
	if err != nil {
		return err
	}
	began, latency := time.Now(), newLatency()
	if err := work(latency); err != nil {
		return err
	}
	took := time.Since(began)
	after, err := t.at.cpu()
	t.runs = append(t.runs, result{rate: float64(keys) / took.Seconds(), cpu: (after - before) / time.Duration(keys), latency: latency})
	return err
}

// checkListing lists all keys, each page at the next node, and checks their number.
// It only searches the pages: a parser of XML would take longer than the server.
func (c cluster) checkListing(ctx context.Context, want int, latency *hdr.Histogram) error {
	query, keys := url.Values{"list-type": {"2"}, "prefix": {keysPrefix + "/"}, "max-keys": {strconv.Itoa(s3Batch)}}, 0
	for i := 0; keys <= want; i++ {
		began := time.Now()
		page, err := c[i%len(c)].callS3(ctx, http.MethodGet, "?"+query.Encode(), nil)
		if err != nil {
			return err
		}
		recordLatency(latency, time.Since(began))
		keys += bytes.Count(page, []byte("<Key>"))
		if element(page, "IsTruncated") != "true" {
			break
		}
		query.Set("continuation-token", element(page, "NextContinuationToken"))
	}
	if keys != want {
		return fmt.Errorf("the listing has %d keys, want %d", keys, want)
	}
	return nil
}

// element returns the text of the first element of a name; "" if there is none.
func element(xml []byte, name string) string {
	_, rest, _ := bytes.Cut(xml, []byte("<"+name+">"))
	text, _, _ := bytes.Cut(rest, []byte("<"))
	return html.UnescapeString(string(text))
}

// deleteKeys deletes the keys with numbers from first up to end, in batches that are spread over the nodes.
func (c cluster) deleteKeys(ctx context.Context, first, end, connections int, latency *hdr.Histogram) error {
	var mu sync.Mutex // guards latency
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(connections)
	for i := first; i < end; i += s3Batch {
		g.Go(func() error {
			began := time.Now()
			err := c[i/s3Batch%len(c)].deleteBatch(ctx, i, min(i+s3Batch, end))
			mu.Lock()
			defer mu.Unlock()
			recordLatency(latency, time.Since(began))
			return err
		})
	}
	return g.Wait()
}

func (p *process) deleteBatch(ctx context.Context, first, end int) error {
	body := []byte(`<Delete xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for i := first; i < end; i++ {
		body = append(appendKey(append(body, "<Object><Key>"...), keysPrefix, int64(i)), "</Key></Object>"...)
	}
	outcome, err := p.callS3(ctx, http.MethodPost, "?delete=", append(body, "</Delete>"...))
	if err != nil {
		return err
	}
	if deleted := bytes.Count(outcome, []byte("<Deleted>")); deleted != end-first || bytes.Contains(outcome, []byte("<Error>")) {
		return fmt.Errorf("%d of %d keys were deleted: %s", deleted, end-first, element(outcome, "Code"))
	}
	return nil
}
