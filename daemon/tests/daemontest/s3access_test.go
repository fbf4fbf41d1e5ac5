package daemontest

import (
	"bytes"
	"net/http"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

// Each blob has one copy, so two of the gateways read it from another node.
func TestGatewaysNeedNoTokensForTheirBlobs(t *testing.T) {
	t.Parallel()
	Run(t, func(t *testing.T) {
		c := closed(t, WithS3, func(_ int, cfg *config.Config) { cfg.Limits.FileSize = config.KiB })
		open := metadata.Command{Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: "open"}, CreateBucket: &metadata.CreateBucket{ACL: rights.PublicReadWrite}}
		c.AwaitMetadata()
		if _, err := c.Nodes[0].Metadata().Do(t.Context(), open); err != nil {
			t.Fatal(err)
		}
		data := bytes.Repeat([]byte("0123456789"), 1000)
		if status, _, answer := c.ask(http.MethodPut, c.Nodes[0].Self.S3HTTP+"/open/a", "", data); status != http.StatusOK {
			t.Fatalf("put: %d %s", status, answer)
		}
		public := rights.PublicRead
		if _, err := c.Nodes[0].Metadata().Do(t.Context(), metadata.Command{Caller: open.Caller, Bucket: open.Bucket, UpdateObject: &metadata.UpdateObject{Key: "a", ACL: &public}}); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			if status, _, answer := c.ask(http.MethodGet, n.Self.S3HTTP+"/open/a", "", nil); status != http.StatusOK || !bytes.Equal(answer, data) {
				t.Errorf("get: %d %.200q", status, answer)
			}
		}
	})
}
