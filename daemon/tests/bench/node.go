//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"weedd/volume/testkit"
)

// node holds the settings in which the weedd processes differ.
type node struct {
	master bool
	sync   string
	join   string // gossip address of another node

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
http = %s
sync = %q
%s
[limits]
stop = "5s"
`

// startNode runs weedd in a directory of its own and waits until it is ready.
func startNode(ctx context.Context, weedd, dir string, n node) (*process, error) {
	weedd, err := filepath.Abs(weedd)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	ports, err := testkit.FreePorts(4)
	if err != nil {
		return nil, err
	}
	roles, master, join := `"volume"`, "", ""
	if n.master {
		roles, master = `"master", "volume"`, "[master]\nexpect = 1\nhttp = "+ports[2]
	}
	if n.join != "" {
		join = fmt.Sprintf("%q", n.join)
	}
	rate := ""
	if n.unthrottled {
		rate = `repair_rate = "0B"`
	}
	text := fmt.Sprintf(config, filepath.Join(dir, "data"), roles, ports[0], ports[1], join, master, ports[3], n.sync, rate)
	file := filepath.Join(dir, "weedd.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return nil, err
	}
	p, err := spawn(dir, nil, weedd, "run", "--config", file)
	if err != nil {
		return nil, err
	}
	p.gossip, p.volume = "127.0.0.1:"+ports[1], "127.0.0.1:"+ports[3]
	urls := []string{"http://" + p.volume + "/readyz"}
	if n.master {
		p.master = "127.0.0.1:" + ports[2]
		urls = append(urls, "http://"+p.master+"/readyz")
	}
	for _, u := range urls {
		if err := p.await(ctx, u); err != nil {
			return p, err
		}
	}
	return p, nil
}
