//go:build e2e

package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/volume"
)

// coding has volumes coded into shards, and some of them decoded, while clients read and
// delete. Meanwhile processes are killed, a host is lost, and a disk flips a bit.
func coding(t *testing.T, binary string) {
	t.Parallel()
	const volumes, file = 20, 64 << 10
	hosts := threeHosts(t, binary)
	for _, n := range hosts {
		n.env = append(n.env, "WEEDD_MASTER_VOLUME_SIZE_LIMIT=64MiB", "WEEDD_MASTER_WRITABLE_VOLUMES=1", "WEEDD_MASTER_CODE_SHARDS=4+2", "WEEDD_MASTER_REPAIR_AFTER=4s", "WEEDD_MASTER_BALANCE=off", "WEEDD_VOLUME_REPAIR_RATE=0B")
		n.start()
	}
	awaitReady(t, hosts[:]...)
	nodes := append(hosts[:], fourth(t, hosts[0]))
	nodes[3].start()
	awaitReady(t, nodes[3])
	files := filled(t, hosts[0], volumes, file)
	p := startPatrons(t, files, nodes)
	code := func(args ...string) { // the masters may not know yet how large the volumes are
		t.Helper()
		await(t, readyWithin, "weedd code takes the volumes", func() error {
			if code, _, said := tool(t, binary, append([]string{"code", "--master", hosts[0].master()}, args...)...); code != 0 {
				return fmt.Errorf("%v: exit code %d: %s", args, code, said)
			}
			return nil
		})
	}
	var all []string
	for id, n := range volumesOf(t, files) {
		if n*file == volumeSize { // smaller ones may take as much space in shards as copies do
			all = append(all, fmt.Sprint(id))
		}
	}
	code(all...)
	p.restart(victim(t, nodes, "makes shards", func(v cluster.ViewVolume, c cluster.ViewCopy, _ *node) bool {
		e := v.Entry.Coding
		return e.Stage == volume.CodingBegun && c.Report.Shards.Here&e.Shards(c.Report.Copy) == 0
	}))
	p.restart(victim(t, nodes, "gives the beginning of a volume up", func(v cluster.ViewVolume, _ cluster.ViewCopy, n *node) bool {
		return v.Entry.Coding.Stage == volume.CodingDone && fileOf(n, v, ".dat") != ""
	}))
	coded := awaitCoded(t, nodes[0], volumes, nodes)
	forgetBit(t, coded[0], nodes)

	lost := nodes[2]
	p.kill(lost)
	rest := slices.Delete(slices.Clone(nodes), 2, 3)
	awaitCoded(t, nodes[0], volumes, rest)

	args := []string{"--undo"}
	for _, v := range coded[:4] {
		args = append(args, fmt.Sprint(v.Entry.Volume))
	}
	code(args...)
	p.restart(victim(t, rest, "writes back what was in shards", func(v cluster.ViewVolume, c cluster.ViewCopy, _ *node) bool {
		e := v.Entry.Coding
		return e.Stage == volume.CodingPlain && slices.Contains(e.Whole, c.Report.Copy) && c.Report.Whole < v.Entry.Version
	}))
	await(t, wholeWithin, "four volumes are copies again", func() error {
		v, err := view(t.Context(), rest[0])
		if err != nil {
			return err
		}
		for _, was := range coded[:4] {
			if e := v.Volumes[slices.IndexFunc(v.Volumes, func(o cluster.ViewVolume) bool { return o.Entry.Volume == was.Entry.Volume })].Entry; e.Coding != nil {
				return fmt.Errorf("volume %d: %+v", e.Volume, e.Coding)
			}
		}
		return nil
	})
	p.stop()
	stop(t, rest...)
}

// volumeSize is the size of a volume whose six shards of 1 MiB take less space than its
// two copies.
const volumeSize = 7 << 19

// filled fills volumes with random files, usually one volume per collection, and returns
// the files.
func filled(t *testing.T, at *node, volumes, size int) (files []manifestEntry) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{18})
	var uploads errgroup.Group
	uploads.SetLimit(4)
	manifests := make([]string, volumes)
	for v := range volumes {
		tree := t.TempDir()
		manifests[v] = filepath.Join(t.TempDir(), "manifest.jsonl")
		for i := range volumeSize / size {
			b := make([]byte, size)
			_, _ = random.Read(b)
			if err := os.WriteFile(filepath.Join(tree, fmt.Sprint(i)), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		uploads.Go(func() error {
			if status, b, err := request(http.MethodPost, fmt.Sprintf("http://%s/vol/grow?collection=cold%d&replication=001&count=1", at.master(), v)); err != nil || status != http.StatusOK {
				return fmt.Errorf("grow: %d %s, %w", status, b, err)
			}
			code, _, said := tool(t, at.binary, "upload", "--master", at.master(), "--collection", fmt.Sprint("cold", v), "--replication", "001", "--manifest", manifests[v], tree)
			if code != 0 {
				return errors.New(said)
			}
			return nil
		})
	}
	if err := uploads.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, path := range manifests {
		files = append(files, manifestLines(t, path)...)
	}
	return files
}

// volumesOf returns the volumes of the files, with the number of files in each.
func volumesOf(t *testing.T, files []manifestEntry) map[volume.ID]int {
	t.Helper()
	in := map[volume.ID]int{}
	for _, f := range files {
		id, err := volume.ParseFileID(f.FID)
		if err != nil {
			t.Fatal(err)
		}
		in[id.Volume]++
	}
	return in
}

// fourth prepares one more node for a cluster, with the settings of n.
func fourth(t *testing.T, n *node) *node {
	next := *n
	next.cmd, next.exited, next.addr = nil, nil, n.addr[:len(n.addr)-1]+"4"
	next.data, next.log = filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "log")
	next.env = append(slices.Clip(next.env), "WEEDD_ADDRESS="+next.addr, "WEEDD_DATA="+next.data)
	t.Cleanup(func() { cleanUp(t, &next) })
	return &next
}

// victim waits until a node reports one of its copies in the given state, and returns the
// node.
func victim(t *testing.T, nodes []*node, at string, is func(cluster.ViewVolume, cluster.ViewCopy, *node) bool) (found *node) {
	t.Helper()
	await(t, wholeWithin, "a node "+at, func() error {
		v, err := view(t.Context(), nodes[0])
		names := v.Names()
		for _, vol := range v.Volumes {
			for _, c := range vol.Copies {
				i := slices.IndexFunc(nodes, func(n *node) bool { return n.volume() == names.Of(c.Node) })
				if i >= 0 && vol.Entry.Coding != nil && c.Report != nil && is(vol, c, nodes[i]) {
					found = nodes[i]
					return nil
				}
			}
		}
		return errors.Join(err, errors.New("none does"))
	})
	return found
}

// awaitCoded waits until the given number of volumes is only in shards, with all shards
// on these nodes, and no others are being coded.
func awaitCoded(t *testing.T, at *node, volumes int, nodes []*node) (coded []cluster.ViewVolume) {
	t.Helper()
	await(t, wholeWithin, fmt.Sprintf("%d volumes are in shards on %d nodes", volumes, len(nodes)), func() error {
		v, err := view(t.Context(), at)
		if err != nil {
			return err
		}
		coded = nil
		names := v.Names()
		for _, vol := range v.Volumes {
			e, here := vol.Entry, uint32(0)
			if e.Coding == nil {
				continue
			}
			for _, c := range vol.Copies {
				i := slices.IndexFunc(nodes, func(n *node) bool { return n.volume() == names.Of(c.Node) })
				if i < 0 || c.Report == nil || fileOf(nodes[i], vol, ".dat") != "" {
					return fmt.Errorf("volume %d: the copy on %s: %+v", e.Volume, names.Of(c.Node), c.Report)
				}
				here |= c.Report.Shards.Here
			}
			if e.Coding.Stage != volume.CodingDone || len(e.Joining) > 0 || here != e.Coding.All() {
				return fmt.Errorf("volume %d is in stage %s, %d joining, with shards %b", e.Volume, e.Coding.Stage, len(e.Joining), here)
			}
			coded = append(coded, vol)
		}
		if len(coded) < volumes || v.Coding.Waiting > 0 {
			return fmt.Errorf("%d are, %d wait", len(coded), v.Coding.Waiting)
		}
		return nil
	})
	return coded
}

// fileOf returns the path of a volume's file on a node; "" if it does not exist.
func fileOf(n *node, v cluster.ViewVolume, ext string) string {
	if path := filepath.Join(n.data, "volumes", fmt.Sprintf("%s_%d%s", v.Entry.Spec.Collection, v.Entry.Volume, ext)); exists(path) {
		return path
	}
	return ""
}

// forgetBit flips a bit in a shard, and lets its node scrub for it.
func forgetBit(t *testing.T, v cluster.ViewVolume, nodes []*node) {
	t.Helper()
	at := nodes[slices.IndexFunc(nodes, func(n *node) bool { return fileOf(n, v, ".ec00") != "" })]
	path := fileOf(at, v, ".ec00")
	was, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	shard, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = shard.WriteAt([]byte{was[len(was)/3] ^ 4}, int64(len(was)/3))
		err = errors.Join(err, shard.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	_, said, _ := tool(t, at.binary, "volume", "check", "--server", at.volume(), "--volume", fmt.Sprint(v.Entry.Volume))
	t.Log(said)
	await(t, wholeWithin, "the bit is as it was", func() error {
		if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, was) {
			return fmt.Errorf("%s is not repaired, %v: %s", path, err, said)
		}
		return nil
	})
}

// patrons are clients that read and delete the files of a manifest at running nodes, and
// tolerate no failure.
type patrons struct {
	t       *testing.T
	quit    chan struct{}
	workers sync.WaitGroup

	at    sync.RWMutex // held during each request, so that no request is in flight to a node that is about to be killed
	nodes []*node

	mu      sync.Mutex
	files   []manifestEntry // those left at the end
	deleted []string
	reads   int
	failed  []error
}

func startPatrons(t *testing.T, files []manifestEntry, nodes []*node) *patrons {
	p := &patrons{t: t, quit: make(chan struct{}), nodes: slices.Clone(nodes)}
	const workers = 3
	for w := range workers {
		var mine []manifestEntry
		for i := w; i < len(files); i += workers {
			mine = append(mine, files[i])
		}
		p.workers.Go(func() { p.work(mine) })
	}
	t.Cleanup(p.end)
	return p
}

func (p *patrons) end() {
	p.mu.Lock()
	defer p.workers.Wait()
	defer p.mu.Unlock()
	select {
	case <-p.quit:
	default:
		close(p.quit)
	}
}

// work reads files in turn, and deletes every hundredth.
func (p *patrons) work(files []manifestEntry) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := 1; ; i++ {
		select {
		case <-p.quit:
			p.mu.Lock()
			defer p.mu.Unlock()
			p.files = append(p.files, files...)
			return
		case <-tick.C:
		}
		n := i % len(files)
		p.use(files[n], i%100 == 0)
		if i%100 == 0 {
			files = slices.Delete(files, n, n+1)
		}
	}
}

// use reads a file, or deletes it.
func (p *patrons) use(f manifestEntry, remove bool) {
	p.at.RLock()
	defer p.at.RUnlock()
	at := p.nodes[rand.IntN(len(p.nodes))]
	var err error
	if remove {
		var status int
		if status, _, err = request(http.MethodDelete, "http://"+at.volume()+"/"+f.FID); err == nil && status != http.StatusAccepted {
			err = fmt.Errorf("status %d", status)
		}
	} else {
		err = reads(at, f)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reads++
	if remove {
		p.deleted = append(p.deleted, f.FID)
	}
	if err != nil {
		p.failed = append(p.failed, fmt.Errorf("%s at %s, deleted: %v: %w", f.FID, at.addr, remove, err))
	}
}

// reads returns an error unless a node returns a file as it was stored.
func reads(at *node, f manifestEntry) error {
	status, b, err := request(http.MethodGet, "http://"+at.volume()+"/"+f.FID)
	if sum := sha256.Sum256(b); err == nil && (status != http.StatusOK || hex.EncodeToString(sum[:]) != f.SHA256) {
		err = fmt.Errorf("status %d, %d bytes, which are not those that were stored", status, len(b))
	}
	return err
}

// kill kills a node once no client uses it.
func (p *patrons) kill(n *node) {
	p.at.Lock()
	p.nodes = slices.DeleteFunc(p.nodes, func(o *node) bool { return o == n })
	p.at.Unlock()
	n.kill()
}

func (p *patrons) restart(n *node) {
	p.t.Helper()
	p.kill(n)
	n.start()
	awaitReady(p.t, n)
	p.at.Lock()
	defer p.at.Unlock()
	p.nodes = append(p.nodes, n)
}

// stop ends the clients. Then it checks that every node returns all remaining files and
// none of the deleted ones.
func (p *patrons) stop() {
	p.t.Helper()
	p.end()
	p.t.Logf("%d requests, %d of them deletions; %d files are left", p.reads, len(p.deleted), len(p.files))
	for i, err := range p.failed {
		if i < 5 {
			p.t.Errorf("a client noticed: %v", err)
		}
	}
	if n := len(p.failed); n > 5 {
		p.t.Errorf("and %d times more", n-5)
	}
	var looks errgroup.Group
	for _, n := range p.nodes {
		looks.Go(func() error {
			for _, f := range p.files {
				if err := reads(n, f); err != nil {
					return fmt.Errorf("%s at %s: %w", f.FID, n.addr, err)
				}
			}
			for _, fid := range p.deleted {
				if status, _, err := request(http.MethodGet, "http://"+n.volume()+"/"+fid); err != nil || status != http.StatusNotFound {
					return fmt.Errorf("%s, which was deleted, at %s: %d, %w", fid, n.addr, status, err)
				}
			}
			return nil
		})
	}
	if err := looks.Wait(); err != nil {
		p.t.Error(err)
	}
}
