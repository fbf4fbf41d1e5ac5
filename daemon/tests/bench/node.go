//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// node holds the settings in which the weedd processes differ.
type node struct {
	masters int // that the cluster has; 0 if this node is none of them
	sync    string
	join    []string // gossip addresses of other nodes

	s3          bool
	tls         bool     // on the public ports
	more        []string // lines of TOML
	noLane      bool     // net/http serves all requests
	unthrottled bool     // backups and restores have no rate limit
}

// settings leaves out the keys that are not needed, since an older build may not know them.
func (n node) settings() []string {
	all := []string{`log.level = "warn"`, `limits.stop = "5s"`, fmt.Sprintf("volume.sync = %q", n.sync)}
	if n.masters > 0 {
		all = append(all, fmt.Sprint("master.expect = ", n.masters))
	}
	if n.masters > 1 {
		all = append(all, twoCopies)
	}
	if n.unthrottled {
		all = append(all, `volume.repair_rate = "0B"`)
	}
	if n.noLane {
		all = append(all, "limits.lane = false")
	}
	if n.tls {
		all = append(all, fmt.Sprintf("tls.cert = %q", certFile), fmt.Sprintf("tls.key = %q", keyFile))
	}
	return append(all, n.more...)
}

const twoCopies = `master.default_replication = "001"`

// launchNode runs weedd in a directory of its own.
func launchNode(weedd, dir string, n node) (*process, error) {
	weedd, err := filepath.Abs(weedd)
	if err != nil {
		return nil, err
	}
	ports, err := freePorts(5)
	if err != nil {
		return nil, err
	}
	const host = "127.0.0.1:"
	p := &process{tls: n.tls}
	p.Dir = dir
	p.Addresses = testkit.Addresses{Internal: host + ports[0], Gossip: host + ports[1], Volume: host + ports[2]}
	if n.masters > 0 {
		p.Master = host + ports[3]
	}
	if n.s3 {
		p.S3 = host + ports[4]
	}
	if n.tls {
		if err := writeCertificate(dir); err != nil {
			return nil, err
		}
	}
	if err := p.Configure(weedd, n.join, n.settings()...); err != nil {
		return nil, err
	}
	if err := p.Launch(); err != nil {
		return nil, err
	}
	return p, nil
}

// awaitReady waits until all roles of a node are ready.
func (p *process) awaitReady(ctx context.Context) error {
	if err := p.await(ctx, p.url(p.Volume)+"/readyz"); err != nil || p.Master == "" {
		return err
	}
	return p.await(ctx, p.url(p.Master)+"/readyz")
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
func startMasters(ctx context.Context, weedd, dir string, nodes int, s3 bool) (cluster, error) {
	return startCluster(ctx, weedd, dir, node{masters: nodes, sync: "group", s3: s3})
}

// startCluster is startMasters for n.masters nodes like n.
func startCluster(ctx context.Context, weedd, dir string, n node) (c cluster, err error) {
	for i := range n.masters {
		p, err := launchNode(weedd, filepath.Join(dir, strconv.Itoa(i+1)), n)
		if err != nil {
			return c, err
		}
		c = append(c, p)
		n.join = []string{c[0].Gossip}
	}
	for _, p := range c {
		if err := p.awaitReady(ctx); err != nil {
			return c, err
		}
	}
	if !n.s3 {
		return c, nil
	}
	if err := c[0].addKey(ctx, "bench", s3Signer); err != nil {
		return c, err
	}
	return c, c.createBucket(ctx)
}

// addKey gives a cluster of weedd a key of S3.
func (p *process) addKey(ctx context.Context, name string, key signature.Signer) error {
	secret := filepath.Join(p.Dir, "secret")
	if err := os.WriteFile(secret, []byte(key.Secret), 0o600); err != nil {
		return err
	}
	return p.retry(ctx, func(ctx context.Context) error {
		add := p.command(ctx, "s3", "key", "add", name, "--access-key", key.AccessKey, "--secret-file", secret)
		if out, err := add.CombinedOutput(); err != nil {
			return fmt.Errorf("weedd s3 key add: %w: %s", err, out)
		}
		return nil
	})
}

// command returns a command of the node's build of weedd, for its master.
func (p *process) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.Command[0], append(args, "--master", p.url(p.Master))...)
	if p.tls {
		cmd.Env = append(cmd.Environ(), "WEED_HTTPS_CLIENT_CA="+filepath.Join(p.Dir, certFile))
	}
	return cmd
}

// hasS3 reports whether a build of weedd has S3.
func hasS3(ctx context.Context, weedd string) bool {
	weedd, err := filepath.Abs(weedd)
	return err == nil && exec.CommandContext(ctx, weedd, "s3", "--help").Run() == nil
}
