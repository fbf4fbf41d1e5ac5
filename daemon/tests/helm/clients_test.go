//go:build e2e

package helm

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// key is what the Secret declares.
var key = signature.Signer{AccessKey: "access-key-of-the-test", Secret: "secret-key-of-the-test"}

// dial connects to one of the pods behind a Service, as kube-proxy does. The connection stays with that pod.
func (k *kubelet) dial(ctx context.Context, _, address string) (net.Conn, error) {
	service, _, _ := net.SplitHostPort(address)
	k.routes.RLock()
	defer k.routes.RUnlock()
	endpoints := k.services[service]
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("the Service %s has no pod", service)
	}
	e := endpoints[rand.N(len(endpoints))]
	return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(e.IP, strconv.Itoa(e.port)))
}

// bucket is a client of S3 that repeats no request that has got any response.
type bucket struct {
	url     string
	http    *http.Client
	objects atomic.Int64 // they are numbered from 1
}

func (k *kubelet) bucket(url string, trust *tls.Config) *bucket {
	return &bucket{url: url, http: &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: k.dial, TLSClientConfig: trust}}}
}

func (b *bucket) do(method string, object int64, body []byte) ([]byte, error) {
	req, err := http.NewRequest(method, fmt.Sprintf("%s/%d", b.url, object), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	key.Sign(req, time.Now())
	req.Header["Idempotency-Key"] = nil // net/http then takes a new connection if the server has closed an idle one
	req.Close = rand.N(10) == 0         // so that new pods get requests
	return fetch(b.http, req)
}

// contentOf is too large to be kept in the metadata.
func contentOf(object int64) []byte { return bytes.Repeat(fmt.Appendf(nil, "%07d ", object), 8<<10) }

func (b *bucket) read(object int64) error {
	got, err := b.do(http.MethodGet, object, nil)
	if err == nil && !bytes.Equal(got, contentOf(object)) {
		err = fmt.Errorf("object %d has other bytes", object)
	}
	return err
}

// round stores a new object, and reads it and an older one.
func (b *bucket) round() error {
	object := b.objects.Add(1)
	if _, err := b.do(http.MethodPut, object, contentOf(object)); err != nil {
		return err
	}
	if err := b.read(object); err != nil {
		return err
	}
	return b.read(1 + rand.N(object))
}

// underLoad runs f while rounds follow one another. Any request that fails, fails the test.
func (b *bucket) underLoad(t *testing.T, f func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()
	client.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			if err := b.round(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	began := b.objects.Load()
	awaitRounds := func() {
		goal := b.objects.Load() + 20
		testkit.AwaitWithin(t, patience, "the client has done some rounds", func() error {
			if done := b.objects.Load(); done < goal && !t.Failed() {
				return fmt.Errorf("%d of %d", done, goal)
			}
			return nil
		})
	}
	awaitRounds()
	f()
	awaitRounds()
	t.Logf("%d requests", 3*(b.objects.Load()-began))
}

func (b *bucket) readAll(t *testing.T) {
	t.Helper()
	for object := range b.objects.Load() {
		must(t, b.read(object+1))
	}
}
