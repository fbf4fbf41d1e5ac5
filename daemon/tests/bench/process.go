//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"weedd/volume/testkit"
)

const startLimit = 30 * time.Second

// process is one server.
type process struct {
	testkit.Process
	master string // host:port, of those that give out file ids
	volume string // host:port, where files are
	gossip string // host:port, of weedd
	files  string // directory that is served, of a peer that takes no uploads
}

// spawn runs a command in a directory, which also gets its log. stdout may be nil.
func spawn(dir string, stdout *os.File, command ...string) (*process, error) {
	p := &process{Process: testkit.Process{Command: command, Dir: dir, LogFile: filepath.Join(dir, "log"), Stdout: stdout}}
	if err := p.Launch(); err != nil {
		return nil, err
	}
	return p, nil
}

// stop ends the process and those that it started.
func (p *process) stop() error {
	if err := testkit.Stop(&p.Process); err != nil && p.gossip != "" { // other servers may end as they like
		return fmt.Errorf("%w\n%s", err, p.Tail())
	}
	return nil
}

// await asks until the response is 200, the process has ended, or it takes too long.
func (p *process) await(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	var err error
	_, _ = testkit.Poll(startLimit, func() error { // err has the result
		if _, err = get(ctx, url); ctx.Err() != nil || p.Ended() != nil {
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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return body, err
}
