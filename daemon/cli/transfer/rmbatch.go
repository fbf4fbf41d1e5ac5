package transfer

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/daemon/internal/failover"
	"weedd/volume"
)

const (
	batchFiles   = 1000 // the most that a volume server accepts
	batchJobs    = 8
	batchTimeout = 30 * time.Second
	batchRest    = time.Minute // how long a server that has failed gets no batch
)

// batchDeleter deletes many files with few requests. It makes one attempt, and leaves every file whose
// outcome is not certain to its caller. Safe for concurrent use.
type batchDeleter struct {
	client *client.Client
	http   *http.Client
	scheme string
	health failover.Health
}

func newBatchDeleter(ctx context.Context, c *client.Client) (*batchDeleter, error) {
	env := command.EnvOf(ctx)
	security, asAdmin, err := command.Credentials(env)
	if err != nil {
		return nil, err
	}
	t := &http.Transport{TLSClientConfig: security.Config, DialContext: env.Dial, MaxIdleConnsPerHost: batchJobs}
	if env.Dial == nil {
		t.DialContext, t.Proxy = (&net.Dialer{Timeout: 3 * time.Second}).DialContext, http.ProxyFromEnvironment
	}
	scheme, _, _ := strings.Cut(c.Masters()[0], "://")
	return &batchDeleter{client: c, http: &http.Client{Transport: asAdmin(t), Timeout: batchTimeout}, scheme: scheme, health: failover.Health{AvoidFor: batchRest}}, nil
}

// Close closes the idle connections.
func (b *batchDeleter) Close() { b.http.CloseIdleConnections() }

// Delete returns how many of the files it has deleted, how many were not there, and the others.
func (b *batchDeleter) Delete(ctx context.Context, ids []volume.FileID) (deleted, missing int, rest []volume.FileID) {
	byVolume := map[volume.ID][]volume.FileID{}
	for _, id := range ids {
		byVolume[id.Volume] = append(byVolume[id.Volume], id)
	}
	var g errgroup.Group
	g.SetLimit(batchJobs)
	var results sync.Mutex
	for _, ids := range byVolume {
		for batch := range slices.Chunk(ids, batchFiles) {
			g.Go(func() error {
				statuses := b.deleteBatch(ctx, batch)
				results.Lock()
				defer results.Unlock()
				for i, id := range batch {
					switch {
					case statuses != nil && statuses[i] == http.StatusAccepted:
						deleted++
					case statuses != nil && statuses[i] == http.StatusNotFound:
						missing++
					default:
						rest = append(rest, id)
					}
				}
				return nil
			})
		}
	}
	_ = g.Wait() // its functions never return an error
	return deleted, missing, rest
}

// deleteBatch returns the status of each file of one volume, or nil if no holder has told.
func (b *batchDeleter) deleteBatch(ctx context.Context, ids []volume.FileID) []int {
	holders, _ := b.client.Lookup(ctx, ids[0].Volume) // the caller meets the error again
	var servers []string
	for _, h := range holders {
		servers = append(servers, h.PublicURL, h.URL) // the public port may only serve reads
	}
	for _, server := range slices.Compact(servers) {
		if b.health.IsAvoided(server) {
			continue
		}
		statuses := b.post(ctx, server, ids)
		if statuses == nil || statuses[0] == http.StatusUnauthorized { // each file needs a token of its own
			b.health.Record(server, true)
			continue
		}
		return statuses
	}
	return nil
}

// post sends one request to delete the files, and returns the status of each. It returns nil after
// any failure of the request.
func (b *batchDeleter) post(ctx context.Context, server string, ids []volume.FileID) (statuses []int) {
	form := url.Values{}
	for _, id := range ids {
		form.Add("fid", id.String())
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, b.scheme+"://"+server+"/delete", strings.NewReader(form.Encode()))
	if err != nil {
		return nil
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := b.http.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var results []struct {
		Status int `json:"status"`
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
	if err != nil || resp.StatusCode != http.StatusAccepted || json.Unmarshal(body, &results) != nil || len(results) != len(ids) {
		return nil
	}
	for _, r := range results {
		statuses = append(statuses, r.Status)
	}
	return statuses
}
