//go:build e2e

package e2e

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/testkit"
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
	load := testkit.StartLoad(t, testkit.LoadOptions{Endpoints: endpoints(nodes), Clients: 3, Existing: files, DeleteEvery: 100})
	kill := func(n *node) { // once no client uses it
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(o *node) bool { return o == n })
		load.Use(endpoints(nodes)...)
		n.kill()
	}
	restart := func(n *node) {
		all := nodes
		kill(n)
		n.start()
		awaitReady(t, n)
		nodes = all
		load.Use(endpoints(nodes)...)
	}
	code := func(args ...string) { // the masters may not know yet how large the volumes are
		t.Helper()
		testkit.Await(t, "weedd code takes the volumes", func() error {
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
	restart(victim(t, nodes, "makes shards", func(v cluster.ViewVolume, c cluster.ViewCopy, _ *node) bool {
		e := v.Entry.Coding
		return e != nil && e.Stage == volume.CodingBegun && c.Report.Shards.Here&e.Shards(c.Report.Copy) == 0
	}))
	isDone := map[volume.ID]bool{}
	restart(victim(t, nodes, "gives the beginning of a volume up", func(v cluster.ViewVolume, _ cluster.ViewCopy, n *node) bool {
		if v.Entry.Coding == nil || v.Entry.Coding.Stage != volume.CodingDone {
			return false
		}
		isDone[v.Entry.Volume] = true
		return fileOf(n, v, ".dat") != "" || len(isDone) == len(all) // that step takes 0.1 s, and may fall between two views for all
	}))
	coded := awaitCoded(t, nodes[0], len(all), nodes)
	forgetBit(t, coded[0], nodes)

	kill(nodes[2])
	awaitCoded(t, nodes[0], len(all), nodes)

	args, inShards := []string{"--undo"}, map[volume.ID]bool{}
	for _, v := range coded[:4] {
		args, inShards[v.Entry.Volume] = append(args, fmt.Sprint(v.Entry.Volume)), true
	}
	code(args...)
	restart(victim(t, nodes, "writes back what was in shards", func(v cluster.ViewVolume, c cluster.ViewCopy, _ *node) bool {
		e := v.Entry.Coding
		if e == nil { // that step takes 0.1 s, and may fall between two views for all four
			delete(inShards, v.Entry.Volume)
			return len(inShards) == 0
		}
		return e.Stage == volume.CodingPlain && slices.Contains(e.Whole, c.Report.Copy) && c.Report.Whole < v.Entry.Version
	}))
	testkit.AwaitWithin(t, wholeWithin, "four volumes are copies again", func() error {
		v, err := view(t.Context(), nodes[0])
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
	load.Verify(endpoints(nodes)...)
	stop(t, nodes...)
}

// volumeSize is the size of a volume whose six shards of 1 MiB take less space than its
// two copies.
const volumeSize = 7 << 19

// filled fills volumes with random files, usually one volume per collection, and returns
// their contents by id.
func filled(t *testing.T, at *node, volumes, size int) map[string][]byte {
	t.Helper()
	random := rand.NewChaCha8([32]byte{18})
	var uploads errgroup.Group
	uploads.SetLimit(4)
	manifests, contents := make([]string, volumes), map[string][]byte{}
	for v := range volumes {
		tree := t.TempDir()
		manifests[v] = filepath.Join(t.TempDir(), "manifest.jsonl")
		for i := range volumeSize / size {
			b := make([]byte, size)
			_, _ = random.Read(b)
			contents[fmt.Sprintf("%x", sha256.Sum256(b))] = b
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
	files := map[string][]byte{}
	for _, path := range manifests {
		for _, e := range manifestLines(t, path) {
			files[e.FID] = contents[e.SHA256]
		}
	}
	return files
}

// volumesOf returns the volumes of the files, with the number of files in each.
func volumesOf(t *testing.T, files map[string][]byte) map[volume.ID]int {
	t.Helper()
	in := map[volume.ID]int{}
	for fid := range files {
		id, err := volume.ParseFileID(fid)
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
	next.Process, next.addr = testkit.Process{}, n.addr[:len(n.addr)-1]+"4"
	next.data = filepath.Join(t.TempDir(), "data")
	next.env = append(slices.Clip(next.env), "WEEDD_ADDRESS="+next.addr, "WEEDD_DATA="+next.data)
	return &next
}

// victim waits until a node reports one of its copies in the given state, and returns the
// node.
func victim(t *testing.T, nodes []*node, at string, is func(cluster.ViewVolume, cluster.ViewCopy, *node) bool) (found *node) {
	t.Helper()
	testkit.AwaitWithin(t, wholeWithin, "a node "+at, func() error {
		v, err := view(t.Context(), nodes[0])
		names := v.Names()
		for _, vol := range v.Volumes {
			for _, c := range vol.Copies {
				i := slices.IndexFunc(nodes, func(n *node) bool { return n.volume() == names.Of(c.Node) })
				if i >= 0 && c.Report != nil && is(vol, c, nodes[i]) {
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
	testkit.AwaitWithin(t, wholeWithin, fmt.Sprintf("%d volumes are in shards on %d nodes", volumes, len(nodes)), func() error {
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
	at.logs.Expect("damage was repaired")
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
	testkit.AwaitWithin(t, wholeWithin, "the bit is as it was", func() error {
		if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, was) {
			return fmt.Errorf("%s is not repaired, %v: %s", path, err, said)
		}
		return nil
	})
}
