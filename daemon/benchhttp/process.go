//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	startLimit = 30 * time.Second
	stopLimit  = 30 * time.Second
)

// process is one server.
type process struct {
	cmd    *exec.Cmd
	exited chan error // its end, sent once
	log    string     // file with what it said
	master string     // host:port, of those that give out file ids
	volume string     // host:port, where files are
	gossip string     // host:port, of weedd
	files  string     // directory that is served, of a peer that takes no uploads
}

// spawn runs a command with its standard error in a file.
func spawn(dir string, stdout io.Writer, name string, args ...string) (*process, error) {
	p := &process{cmd: exec.Command(name, args...), exited: make(chan error, 1), log: filepath.Join(dir, "log")}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own
	p.cmd.Stdout, p.cmd.Stderr = stdout, log
	p.cmd.Dir = dir
	// A group of its own, for all that it starts; and nothing is left behind if we are killed.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() { p.exited <- p.cmd.Wait() }()
	return p, nil
}

// stop asks the process and those that it started to end, and kills them if they do not.
func (p *process) stop() error {
	group := -p.cmd.Process.Pid
	_ = unix.Kill(group, unix.SIGTERM)                    // it may have ended; then Wait says how
	defer func() { _ = unix.Kill(group, unix.SIGKILL) }() // mostly none is left
	select {
	case err := <-p.exited:
		if err != nil && p.gossip != "" { // other servers may end as they like
			return fmt.Errorf("%s: %w\n%s", strings.Join(p.cmd.Args, " "), err, p.tail())
		}
		return nil
	case <-time.After(stopLimit):
		_ = p.cmd.Process.Kill()
		<-p.exited
		return fmt.Errorf("%s did not stop within %s", strings.Join(p.cmd.Args, " "), stopLimit)
	}
}

// tail returns the end of the process's output.
func (p *process) tail() string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-2000):])
}

// await asks until the response is 200, the process has ended, or it takes too long.
func (p *process) await(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		_, last := get(ctx, url)
		if last == nil {
			return nil
		}
		select {
		case err := <-p.exited:
			p.exited <- err
			return fmt.Errorf("%s exited: %v\n%s", strings.Join(p.cmd.Args, " "), err, p.tail())
		case <-ctx.Done():
			return fmt.Errorf("%s: %w\n%s", url, last, p.tail())
		case <-tick.C:
		}
	}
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

// freePorts finds n ports that nobody uses at the moment, for TCP and for UDP.
func freePorts(n int) (ports []string, err error) {
	var held []io.Closer
	defer func() {
		for _, c := range held {
			err = errors.Join(err, c.Close())
		}
	}()
	for len(ports) < n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		held = append(held, l)
		u, err := net.ListenPacket("udp", l.Addr().String())
		if err != nil {
			continue // taken; the next will do
		}
		held = append(held, u)
		_, port, err := net.SplitHostPort(l.Addr().String())
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
	}
	return ports, nil
}
