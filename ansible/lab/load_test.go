//go:build e2e

package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"weedd/volume/base/testkit"
)

const loadClients = 6

// The most bytes in one upload of a load. Most objects of up to largeObject bytes are written with direct I/O.
const (
	smallFile   = 40_000
	largeObject = 6 << 20
)

// A node holds a request for 10 s while something is missing, so a client waits longer.
var client = &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{
	DialContext:         (&net.Dialer{Timeout: time.Second}).DialContext,
	MaxIdleConnsPerHost: loadClients,
}}

// roundsPerSecond is about what the clients of a load finish together.
const roundsPerSecond = 20

// startLoad starts clients that upload, read and delete. A client that gets no answer at one
// address moves on to the next.
func (x *story) startLoad(at []string) *testkit.Load {
	return testkit.StartLoad(x.t, testkit.LoadOptions{
		Endpoints: endpoints(at), Client: client, MoveOn: true,
		Clients: loadClients, Pause: loadClients * time.Second / roundsPerSecond, MaxSize: smallFile, DeleteEvery: 5,
	})
}

func endpoints(addresses []string) (all []testkit.Endpoint) {
	for _, a := range addresses {
		all = append(all, testkit.Endpoint{Submit: "http://" + a + ":9333/submit", Files: "http://" + a + ":8080/"})
	}
	return all
}

// underLoad calls do while clients work at some addresses. No request may fail. Afterwards
// every host serves all that was acknowledged, and all copies are equal.
func (x *story) underLoad(at []string, do func(*testkit.Load)) {
	x.t.Helper()
	l := x.startLoad(at)
	_, verifyObjects := x.startObjectLoad(at, smallFile)
	l.Await(roundsPerSecond)
	do(l)
	l.Await(roundsPerSecond)
	l.Verify(endpoints(addresses)...)
	verifyObjects()
	x.copiesEqual()
}

// attempt sends one request.
func attempt(method, url, kind string, body []byte) (int, []byte, error) {
	req, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	if kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return res.StatusCode, b, err
}

func getJSON(url string, v any) error {
	code, b, err := attempt("GET", url, "", nil)
	if err != nil {
		return err
	}
	if code != http.StatusOK {
		return fmt.Errorf("%d: %s", code, b)
	}
	return json.Unmarshal(b, v)
}
