//go:build e2e

package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/probe"
)

// buildRelease builds a released program from this repository. It uses today's versions of
// the modules, because the releases name a version of raft that is not approved.
func buildRelease(t *testing.T, release string) string {
	t.Helper()
	if out, err := exec.Command("git", "cat-file", "-e", release+"^{commit}").CombinedOutput(); err != nil {
		t.Skipf("commit %s, a release, is not in this clone: %s", release, out)
	}
	dir := t.TempDir()
	script := `cd "$(git rev-parse --show-toplevel)" && git archive "$1" | tar -x -C "$2" && cp go.mod go.sum "$2" && cd "$2" && go build -o released ./daemon/weedd`
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", script, "-", release, dir).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", release, err, out)
	}
	return filepath.Join(dir, "released")
}

// newConnections returns a client that uses each connection only once. The first
// release closes persistent connections as soon as it has handed over its volumes and
// leadership. A request sent at that very moment is lost. The current program gives
// clients time to leave.
func newConnections() *http.Client {
	return &http.Client{Transport: resetIsRefused{&http.Transport{DisableKeepAlives: true}}}
}

// resetIsRefused treats a reset as a refused connection. If a program closes its port
// while new connections wait there, the kernel resets them.
type resetIsRefused struct{ http.RoundTripper }

func (t resetIsRefused) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if errors.Is(err, syscall.ECONNRESET) {
		err = fmt.Errorf("%w: %w", syscall.ECONNREFUSED, err)
	}
	return resp, err
}

// upgrading tries every release.
func upgrading(t *testing.T, binary string) {
	for protocol := uint8(1); protocol < cluster.ProtocolVersion; protocol++ {
		release := cluster.FirstRelease(protocol)
		t.Run(release.Name, func(t *testing.T) { upgradingFrom(t, release, binary) })
	}
}

// upgradingFrom replaces the program on one node after another, under load at all three:
// first by this build, then by the released one again. One volume is in shards, if the release
// knows them.
func upgradingFrom(t *testing.T, release cluster.Release, binary string) {
	released := buildRelease(t, release.Name)
	nodes := threeHosts(t, released)
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes[:]...)
	files := filled(t, nodes[0], 1, 256<<10)
	if release.Protocol > 1 {
		await(t, readyWithin, "weedd code takes the volume", func() error {
			id, _, _ := strings.Cut(files[0].FID, ",")
			if code, _, said := tool(t, released, "code", "--master", nodes[0].master(), id); code != 0 {
				return errors.New(said)
			}
			return nil
		})
		awaitCoded(t, nodes[0], 1, nodes[:])
	}
	opt := probe.Options{Masters: []string{nodes[0].master(), nodes[1].master(), nodes[2].master()}, MoveOn: true, Replication: "001",
		Steady: time.Second, For: time.Second, Recover: wholeWithin, Progress: func(step string) { t.Log(step) }}
	var reports []*probe.Report
	for _, to := range []struct{ name, binary string }{{"upgrade", binary}, {"back", released}} {
		for i, n := range nodes {
			n.binary = to.binary
			if opt.Client = nil; to.binary == binary && release.Protocol == 1 {
				opt.Client = newConnections
			}
			reports = append(reports, probed(t, opt, probe.Fault{
				Name:   fmt.Sprintf("%s of node %d", to.name, i+1),
				Inject: func(ctx context.Context) error { return ended(syscall.SIGTERM)(ctx, n) },
				Heal:   func(ctx context.Context) error { return started(ctx, n) },
			}))
			serves(t, n, nodes)
			for _, f := range files {
				status, b, err := request(http.MethodGet, "http://"+n.volume()+"/"+f.FID)
				if sum := sha256.Sum256(b); err != nil || hex.EncodeToString(sum[:]) != f.SHA256 {
					t.Errorf("%s of node %d: %s, which the release stored: %d, %v", to.name, i+1, f.FID, status, err)
				}
			}
		}
		if to.binary == binary {
			if oldest := awaitWhole(t, nodes[0]).Oldest; oldest.Protocol == 0 || oldest.Protocol > release.Protocol {
				t.Fatalf("nothing new was used, but the oldest release is %s", oldest)
			}
		}
	}
	show(t, reports)
	v := awaitWhole(t, nodes[0])
	stop(t, nodes[:]...)
	v.Volumes = slices.DeleteFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Coding != nil })
	compareCopies(t, v, nodes)
}
