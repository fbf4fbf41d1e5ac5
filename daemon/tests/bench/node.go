//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// node holds the settings in which the weedd processes differ.
type node struct {
	masters int // that the cluster has; 0 if this node is none of them
	sync    string
	join    string // gossip address of another node

	s3          bool
	noLane      bool // net/http serves all requests
	unthrottled bool // backups and restores have no rate limit
}

const config = `data = %q
address = "127.0.0.1"
roles = [%s]
[log]
level = "warn"
[internal]
port = %s
[gossip]
port = %s
join = [%s]
%s
[volume]
http = "127.0.0.1:%s"
sync = %q
%s
[limits]
stop = "5s"
%s
`

// configuration returns the text of the node's file. ports has five.
func (n node) configuration(dir string, ports []string) string {
	roles, master, join, rate, lane := `"volume"`, "", "", "", ""
	if n.masters > 0 {
		roles, master = `"master", "volume"`, fmt.Sprintf("[master]\nexpect = %d\nhttp = \"127.0.0.1:%s\"\n", n.masters, ports[2])
	}
	if n.masters > 1 {
		master += "default_replication = \"001\"\n"
	}
	if n.s3 {
		master += fmt.Sprintf("[s3]\nhttp = \"127.0.0.1:%s\"", ports[4])
	}
	if n.join != "" {
		join = fmt.Sprintf("%q", n.join)
	}
	if n.unthrottled {
		rate = `repair_rate = "0B"`
	}
	if n.noLane {
		lane = "lane = false"
	}
	return fmt.Sprintf(config, filepath.Join(dir, "data"), roles, ports[0], ports[1], join, master, ports[3], n.sync, rate, lane)
}

// launchNode runs weedd in a directory of its own.
func launchNode(weedd, dir string, n node) (*process, error) {
	weedd, err := filepath.Abs(weedd)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	ports, err := freePorts(5)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "weedd.toml")
	if err := os.WriteFile(file, []byte(n.configuration(dir, ports)), 0o600); err != nil {
		return nil, err
	}
	p, err := spawn(dir, nil, weedd, "run", "--config", file)
	if err != nil {
		return nil, err
	}
	p.gossip, p.volume = "127.0.0.1:"+ports[1], "127.0.0.1:"+ports[3]
	if n.masters > 0 {
		p.master = "127.0.0.1:" + ports[2]
	}
	if n.s3 {
		p.s3 = "127.0.0.1:" + ports[4]
	}
	return p, nil
}

// awaitReady waits until all roles of a node are ready.
func (p *process) awaitReady(ctx context.Context) error {
	if err := p.await(ctx, "http://"+p.volume+"/readyz"); err != nil || p.master == "" {
		return err
	}
	return p.await(ctx, "http://"+p.master+"/readyz")
}

// startNode is launchNode, and waits until the node is ready.
func startNode(ctx context.Context, weedd, dir string, n node) (*process, error) {
	p, err := launchNode(weedd, dir, n)
	if err != nil {
		return nil, err
	}
	return p, p.awaitReady(ctx)
}

// startMasters starts a cluster whose nodes have both roles. With S3 it gets the key and the bucket.
func startMasters(ctx context.Context, weedd, dir string, nodes int, s3 bool) (c cluster, err error) {
	n := node{masters: nodes, sync: "group", s3: s3}
	for i := range nodes {
		p, err := launchNode(weedd, filepath.Join(dir, strconv.Itoa(i+1)), n)
		if err != nil {
			return c, err
		}
		c = append(c, p)
		n.join = c[0].gossip
	}
	for _, p := range c {
		if err := p.awaitReady(ctx); err != nil {
			return c, err
		}
	}
	if !s3 {
		return c, nil
	}
	if err := c[0].addKey(ctx); err != nil {
		return c, err
	}
	return c, c.createBucket(ctx)
}

// addKey gives a cluster of weedd the key that signs all requests.
func (p *process) addKey(ctx context.Context) error {
	secret := filepath.Join(p.Dir, "secret")
	if err := os.WriteFile(secret, []byte(s3Signer.Secret), 0o600); err != nil {
		return err
	}
	return p.retry(ctx, func(ctx context.Context) error {
		args := []string{"s3", "key", "add", "bench", "--access-key", s3Signer.AccessKey, "--secret-file", secret, "--master", p.master}
		if out, err := exec.CommandContext(ctx, p.Command[0], args...).CombinedOutput(); err != nil {
			return fmt.Errorf("weedd s3 key add: %w: %s", err, out)
		}
		return nil
	})
}

// hasS3 reports whether a build of weedd has S3.
func hasS3(ctx context.Context, weedd string) bool {
	weedd, err := filepath.Abs(weedd)
	return err == nil && exec.CommandContext(ctx, weedd, "s3", "--help").Run() == nil
}
