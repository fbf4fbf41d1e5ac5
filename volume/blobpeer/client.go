package blobpeer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

const (
	dialTimeout = 5 * time.Second
	// maxSilence is how long a node may send nothing in the middle of a response. A frozen process keeps
	// its sockets open.
	maxSilence = 2 * time.Second
	// copyBuffer is the memory that a stream takes at the gateway.
	copyBuffer   = 64 << 10
	maxErrorText = 1 << 10
)

// Client calls the Handlers of other nodes. Safe for concurrent use.
type Client struct{ transport *http.Transport }

// NewClient returns a Client. dial connects to the internal port of the node whose id is the host of
// addr.
func NewClient(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *Client {
	return &Client{&http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return dial(ctx, network, addr)
		},
		MaxIdleConnsPerHost: 64, IdleConnTimeout: 30 * time.Second, DisableCompression: true,
	}}
}

// Node returns the calls of a node. Their contexts limit the wait for a response to begin.
func (c *Client) Node(id volume.NodeID) Node { return remote{c.transport, id} }

// Close closes the idle connections.
func (c *Client) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}

// remote is the Node of another process.
type remote struct {
	transport *http.Transport
	id        volume.NodeID
}

// Open implements Node.
func (n remote) Open(ctx context.Context, r Range) (Stream, error) {
	body, err := n.get(ctx, fmt.Sprintf("%s%s/%d/%d/%d", readPath, r.Blob, r.Size, r.Offset, r.Length))
	if err != nil {
		return nil, err
	}
	if body.length != r.Length {
		body.Close()
		return nil, fmt.Errorf("%w: the response has %d bytes instead of %d", volume.ErrUnavailable, body.length, r.Length)
	}
	return body, nil
}

// Keys implements Node.
func (n remote) Keys(ctx context.Context, id volume.ID, from volume.Key) (KeyPage, error) {
	body, err := n.get(ctx, fmt.Sprintf("%s%d/%d", keysPath, uint32(id), uint64(from)))
	if err != nil {
		return KeyPage{}, err
	}
	defer body.Close()
	b, err := io.ReadAll(body)
	if err != nil {
		return KeyPage{}, err
	}
	return decodePage(b)
}

// get sends a call to the node, and returns the body of its response. If the node reports a failure, the error has
// the identity that it had there.
func (n remote) get(ctx context.Context, path string) (*responseBody, error) {
	ctx, cancel := context.WithCancel(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(n.id)+path, nil)
	var resp *http.Response
	if err == nil {
		resp, err = n.transport.RoundTrip(req)
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	body := &responseBody{body: resp.Body, length: resp.ContentLength, cancel: cancel, silence: time.AfterFunc(maxSilence, cancel)}
	body.silence.Stop()
	if resp.StatusCode == http.StatusOK {
		return body, nil
	}
	defer body.Close()
	text, _ := io.ReadAll(io.LimitReader(body, maxErrorText)) // a part of it is better than none
	if code := resp.Header.Get(errorHeader); code != "" {
		return nil, volume.FromCode(code, string(text))
	}
	return nil, fmt.Errorf("%w: status %d: %s", volume.ErrUnavailable, resp.StatusCode, text)
}

// responseBody is a response that ends when its sender falls silent. Time that is spent on a slow
// client does not count.
type responseBody struct {
	body    io.ReadCloser
	length  int64
	cancel  context.CancelFunc // ends the call
	silence *time.Timer        // calls cancel; it runs only during Read
}

// Read implements io.Reader.
func (b *responseBody) Read(p []byte) (int, error) {
	b.silence.Reset(maxSilence)
	defer b.silence.Stop()
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: the response broke off: %v", volume.ErrUnavailable, err)
	}
	return n, err
}

// CopyTo implements Stream. It fills its buffer for each write, since a read returns only one record of TLS.
func (b *responseBody) CopyTo(w io.Writer) error {
	pooled, buf := needle.Get(int(max(min(b.length, copyBuffer), 1)))
	defer pooled.Release()
	for left := b.length; left > 0; {
		n, readErr := io.ReadFull(b, buf[:min(int64(len(buf)), left)])
		if n == 0 {
			return readErr
		}
		_, writeErr := w.Write(buf[:n])
		if err := cmp.Or(writeErr, readErr); err != nil {
			return err
		}
		left -= int64(n)
	}
	return nil
}

// Close implements Stream.
func (b *responseBody) Close() {
	_ = b.body.Close() // nothing more is wanted of it
	b.cancel()
}
