package daemontest

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// AddS3Key waits for the metadata, and adds a key that may create buckets.
func (c *Cluster) AddS3Key(name string) signature.Signer {
	c.T.Helper()
	c.AwaitMetadata()
	key := metadata.Key{Name: name, AccessKey: "AK" + name, Secret: "secret-of-" + name, MayCreate: true}
	if _, err := c.Leader().Metadata().Do(context.Background(), metadata.Command{Caller: metadata.Caller{Admin: true}, PutKey: &metadata.PutKey{Key: key}}); err != nil {
		c.T.Fatal(err)
	}
	return signature.Signer{AccessKey: key.AccessKey, Secret: key.Secret}
}

// S3Request returns a signed request to the node's S3 port, for a target such as "/bucket/key".
func (n *Node) S3Request(key signature.Signer, method, target string, body io.Reader) *http.Request {
	req, err := http.NewRequest(method, "http://"+n.Self.S3HTTP+target, body)
	if err != nil {
		panic(err) // the test's own target is wrong
	}
	key.Sign(req, n.cluster.now())
	return req
}

// S3 sends such a request, and returns status and body.
func (n *Node) S3(key signature.Signer, method, target string, body []byte) (status int, answer []byte, err error) {
	r, err := testkit.Do(n.cluster.HTTP, n.S3Request(key, method, target, bytes.NewReader(body)))
	return r.Status, r.Body, err
}
