//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

// store is a server of S3 on three hosts or on several disks, which goes on with reads if one of them is lost.
type store struct {
	name     string
	dir      string
	network  *network
	nodes    cluster
	floating cluster       // the node that has the floating address, with that for S3
	all      cluster       // where clients go that use all nodes
	leadIn   time.Duration // of each turn, which does not count
	stored   map[int]int64 // objects so far, by their size
}

// unsyncedGarage names a second Garage, for uploads only. It syncs nothing, which is its default.
const unsyncedGarage = "Garage, no syncs"

// startStores returns weedd, and after it those of the others whose programs are named.
func startStores(ctx context.Context, b *testing.B) (stores []*store) {
	dir := scratchDir(b, *keptDir)
	for _, kind := range []struct {
		name, program string
		network       int
		start         func(*store, context.Context, *testing.B, string)
	}{
		{"weedd", weeddProgram(b), 0, (*store).startWeedd},
		{"MinIO", os.Getenv("E2E_MINIO"), minioNetwork, (*store).startMinIO},
		{"Garage", os.Getenv("E2E_GARAGE"), 2, (*store).startGarage},
		{unsyncedGarage, os.Getenv("E2E_GARAGE"), 3, (*store).startGarage},
		{"old", *figuresOld, 4, (*store).startWeedd},
	} {
		if kind.program != "" {
			s := &store{name: kind.name, dir: filepath.Join(dir, strconv.Itoa(kind.network)), network: newNetwork(b, kind.network), stored: map[int]int64{}}
			kind.start(s, ctx, b, kind.program)
			must(b, s.nodes.createBucket(ctx))
			s.all = s.nodes
			stores = append(stores, s)
		}
	}
	return stores
}

// newNode returns the node of a host, with its directory. The caller starts it.
func (s *store) newNode(b *testing.B, host int, tls bool) *process {
	p := &process{tls: tls}
	p.Dir, p.S3 = filepath.Join(s.dir, strconv.Itoa(host)), s.network.address(host+1)+":9000"
	p.LogFile = filepath.Join(p.Dir, "log")
	must(b, writeCertificate(p.Dir))
	s.nodes = append(s.nodes, p)
	return p
}

func (s *store) float(host int) {
	s.network.float(host)
	holder := *s.nodes[host]
	holder.S3 = s.network.address(floatingHost) + ":9000"
	s.floating = cluster{&holder}
}

// startWeedd starts the store of INSTALL.md. A master that does not lead gets the floating address: that is the likelier
// case, and the slower one.
func (s *store) startWeedd(ctx context.Context, b *testing.B, program string) {
	settings := node{masters: 3, sync: "group", more: []string{
		fmt.Sprintf("s3.access_key = %q", s3Signer.AccessKey),
		"s3.signature_v2 = false", "access.s3_only = true", fmt.Sprintf("access.monitor = [%q]", s.network.address(clientHost)),
	}}.settings()
	for host := range 3 {
		p := s.newNode(b, host, true)
		p.Addresses = s3StoreAt(s.network.address(host + 1))
		listening := testkit.Node{Process: p.Process, Addresses: p.Addresses}
		listening.S3 = "0.0.0.0:9000"
		must(b, listening.Configure(program, []string{s.nodes[0].Gossip}, settings...))
		must(b, os.WriteFile(filepath.Join(p.Dir, "secret"), []byte(s3Signer.Secret), 0o600))
		p.Command = append(s.network.on(host), listening.Command...)
		for key, file := range map[string]string{"DATA": "data", "CLUSTER_KEY": "secret", "S3_SECRET_KEY_FILE": "secret", "TLS_CERT": certFile, "TLS_KEY": keyFile} {
			p.Env = append(p.Env, "WEEDD_"+key+"="+filepath.Join(p.Dir, file)) // beyond loopback, paths must be absolute
		}
		p.Start(b)
	}
	for _, p := range s.nodes {
		must(b, p.awaitReady(ctx))
	}
	followers, err := s.nodes.withRole(ctx, "follower")
	must(b, err)
	s.float(slices.Index(s.nodes, followers[0]))
}

// behindHAProxy returns the same store, with an HAProxy at the switch through which clients use all nodes. That has the
// packaged configuration of S3, with TLS on both sides and open connections, as the playbook sets it up.
func (s store) behindHAProxy(ctx context.Context, b *testing.B) *store {
	packaged, err := os.ReadFile("../../../packaging/haproxy/weedd.cfg")
	must(b, err)
	p := &process{tls: true}
	p.Dir, p.S3 = filepath.Join(s.dir, "haproxy"), s.network.address(clientHost)+":443"
	p.Command, p.LogFile = []string{"haproxy", "-f", "haproxy.cfg"}, filepath.Join(p.Dir, "log")
	config := string(packaged)
	for _, edit := range [][2]string{
		{`(?s)frontend weedd_files.*\nglobal`, "global"},
		{`.*# until stop_delay`, ""},
		{`bind :80`, fmt.Sprintf("bind %s ssl crt %s", p.S3, certFile)},
		{`#tls default-server.*`, "default-server ssl verify required ca-file " + certFile},
		{`weedd1 [\d.]+:9000`, "weedd1 " + s.nodes[0].S3},
		{`weedd2 [\d.]+:9000`, "weedd2 " + s.nodes[1].S3},
		{`weedd3 [\d.]+:9000`, "weedd3 " + s.nodes[2].S3},
	} {
		pattern := regexp.MustCompile(edit[0])
		if !pattern.MatchString(config) {
			b.Fatalf("the configuration of HAProxy lacks %s", pattern)
		}
		config = pattern.ReplaceAllLiteralString(config, edit[1])
	}
	must(b, writeCertificate(p.Dir))
	must(b, os.Rename(filepath.Join(p.Dir, keyFile), filepath.Join(p.Dir, certFile+".key"))) // where HAProxy looks
	must(b, os.WriteFile(filepath.Join(p.Dir, "haproxy.cfg"), []byte(config), 0o600))
	p.Start(b)
	must(b, p.await(ctx, p.url(p.S3)+"/_health"))
	s.name, s.all = "weedd, HAProxy", cluster{p}
	s.leadIn = *figuresTurn // for new clients, HAProxy first makes new connections to all nodes
	return &s
}

// startMinIO starts a MinIO with one drive on each host. It then keeps two shards of data and one of parity.
func (s *store) startMinIO(_ context.Context, b *testing.B, program string) {
	command := []string{program, "server", "--address", ":9000"}
	for host := range 3 {
		p := s.newNode(b, host, true)
		command = append(command, p.url(p.S3)+filepath.Join(p.Dir, "data"))
	}
	for host, p := range s.nodes {
		p.Command = slices.Concat(s.network.on(host), command, []string{"--certs-dir", p.Dir})
		p.Env = []string{
			"MINIO_ROOT_USER=" + s3Signer.AccessKey, "MINIO_ROOT_PASSWORD=" + s3Signer.Secret,
			"MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off",
			"MINIO_ROOTDRIVE_THRESHOLD_SIZE=1MiB", // or it refuses the disk of the system
		}
		p.Start(b)
	}
	s.float(0)
}

// garageConfig has three copies, since Garage with two takes no writes without a host.
// Compression would only cost time here.
const garageConfig = `metadata_dir = "meta"
data_dir = "data"
replication_factor = 3
metadata_fsync = %[3]t
data_fsync = %[3]t
compression_level = "none"
rpc_secret = %[1]q
rpc_bind_addr = "%[2]s:3901"
rpc_public_addr = "%[2]s:3901"
s3_api = { api_bind_addr = "0.0.0.0:9000", s3_region = "us-east-1" }
`

// startGarage starts a Garage. It has no TLS for clients.
func (s *store) startGarage(ctx context.Context, b *testing.B, program string) {
	// Garage leaves Nagle's algorithm on, so the end of a small answer would wait 40 ms for a delayed acknowledgement.
	s.network.acknowledgeAtOnce()
	garage := func(p *process, args ...string) (said string) {
		must(b, p.retry(ctx, func(ctx context.Context) error {
			cmd := exec.CommandContext(ctx, program, append([]string{"--config", "garage.toml"}, args...)...)
			cmd.Dir, cmd.Env = p.Dir, append(os.Environ(), p.Env...)
			out, err := cmd.CombinedOutput()
			said = strings.TrimSpace(string(out))
			if err != nil {
				return fmt.Errorf("garage %s: %w: %s", args, err, said)
			}
			return nil
		}))
		return said
	}
	for host := range 3 {
		p := s.newNode(b, host, false)
		config := fmt.Appendf(nil, garageConfig, s3Signer.Secret, s.network.address(host+1), s.name != unsyncedGarage)
		must(b, os.WriteFile(filepath.Join(p.Dir, "garage.toml"), config, 0o600))
		p.Command, p.Env = append(s.network.on(host), program, "--config", "garage.toml", "server"), []string{"RUST_LOG=warn"}
		p.Start(b)
		at := garage(p, "node", "id", "--quiet")
		for _, earlier := range s.nodes[:host] {
			garage(earlier, "node", "connect", at)
		}
		id, _, _ := strings.Cut(at, "@")
		garage(s.nodes[0], "layout", "assign", "--zone", fmt.Sprint("host", host), "--capacity", "100G", id)
	}
	garage(s.nodes[0], "layout", "apply", "--version", "1")
	garage(s.nodes[0], "key", "import", "--yes", s3Signer.AccessKey, s3Signer.Secret)
	garage(s.nodes[0], "key", "allow", "--create-bucket", s3Signer.AccessKey)
	s.float(0)
}
