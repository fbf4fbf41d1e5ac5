//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"weedd/volume/base/testkit"
)

const startLimit = 90 * time.Second // the masters of SeaweedFS may need several elections

// process is one server. Only a node of weedd has the addresses Internal and Gossip. Another
// server has an address for Master if it gives out file ids.
type process struct {
	testkit.Node
	files string // directory that is served, of a peer that takes no uploads
	tls   bool   // its public ports have serverCert

	amzHeader http.Header // that the requests of new lanes for objects get; the names must sort after x-amz-date
}

// url returns the beginning of the URLs at one of the server's addresses.
func (p *process) url(addr string) string {
	if p.tls {
		return "https://" + addr
	}
	return "http://" + addr
}

// spawn runs a command in a directory, which also gets its log. stdout may be nil.
func spawn(dir string, stdout *os.File, command ...string) (*process, error) {
	p := new(process)
	p.Process = testkit.Process{Command: command, Dir: dir, LogFile: filepath.Join(dir, "log"), Stdout: stdout}
	if err := p.Launch(); err != nil {
		return nil, err
	}
	return p, nil
}

// stop ends the process and those that it started.
func (p *process) stop() error {
	if err := testkit.Stop(&p.Process); err != nil && p.Gossip != "" { // other servers may end as they like
		return fmt.Errorf("%w\n%s", err, p.Tail())
	}
	return nil
}

// await asks until the response is 200.
func (p *process) await(ctx context.Context, url string) error {
	return p.retry(ctx, func(ctx context.Context) error {
		_, err := get(ctx, url)
		return err
	})
}

// retry calls try until it succeeds, the process has ended, or it takes too long.
func (p *process) retry(ctx context.Context, try func(context.Context) error) error {
	return p.retryFor(ctx, startLimit, try)
}

func (p *process) retryFor(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var err error
	_, _ = testkit.Poll(limit, func() error { // err has the result
		err = try(ctx)
		if ctx.Err() != nil || p.Ended() != nil {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", errors.Join(err, p.Ended()), p.Tail())
	}
	return nil
}

// get fetches a URL; other statuses than 200 are errors.
func get(ctx context.Context, url string) ([]byte, error) {
	return testkit.Get(ctx, httpClient, url)
}

// portsTried makes sure that no port is handed out twice.
var portsTried atomic.Int64

// freePorts returns ports that nobody uses. They are below those that Linux gives to outgoing
// connections, so they stay free while a server starts. So are the gRPC ports, 10,000 above them.
func freePorts(n int) (ports []string, err error) {
	const first, count = 12_000, 10_000
	for range count {
		port := strconv.Itoa(first + (os.Getpid()*499+int(portsTried.Add(1)))%count)
		var l net.Listener
		if l, err = net.Listen("tcp", "127.0.0.1:"+port); err != nil {
			continue
		}
		_ = l.Close() // nothing was sent
		ports = append(ports, port)
		if len(ports) == n {
			return ports, nil
		}
	}
	return nil, fmt.Errorf("no free port: %w", err)
}
