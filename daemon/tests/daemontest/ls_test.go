package daemontest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/png"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/bulk"
	"weedd/volume/needle"
)

// shell runs commands against a cluster.
type shell struct {
	c    *daemontest.Cluster
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// run fails the test unless the command ends with the exit code want.
func (s shell) run(want int, stdin string, args ...string) (stdout, stderr string) {
	s.c.T.Helper()
	for _, n := range s.c.Nodes {
		if n.Config.Roles&cluster.RoleMaster != 0 {
			args = append(args, "--master", n.Self.MasterHTTP)
		}
	}
	out := daemontest.Command(s.c.T.Context(), cli.Env{Stdin: strings.NewReader(stdin), Dial: s.dial}, args...)
	if err := out.Want(want); err != nil {
		s.c.T.Fatalf("%v: %v", args, err)
	}
	return out.Stdout, out.Stderr
}

// ls returns the files that weedd ls prints.
func (s shell) ls(want int, args ...string) (files []bulk.File) {
	s.c.T.Helper()
	out, _ := s.run(want, "", append([]string{"ls", "--json"}, args...)...)
	for line := range strings.Lines(out) {
		var f bulk.File
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			s.c.T.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

func (s shell) wantIDs(want []string, args ...string) {
	s.c.T.Helper()
	var got []string
	for _, f := range s.ls(0, args...) {
		got = append(got, f.ID)
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.c.T.Errorf("ls %v: %v, want %v", args, got, want)
	}
}

// withoutSingleDeletes is a connection on which files may be deleted only in batches.
type withoutSingleDeletes struct {
	net.Conn
	t *testing.T
}

func (c withoutSingleDeletes) Write(b []byte) (int, error) {
	if bytes.HasPrefix(b, []byte("DELETE /")) {
		c.t.Errorf("a file is deleted on its own: %.30s", b)
	}
	return c.Conn.Write(b)
}

func TestAListingCanBeDownloadedAndRemoved(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, func(_ int, cfg *config.Config) { cfg.Master.WritableVolumes = 2 })
		c.AwaitReported()
		sh := shell{c, c.Dial}
		content := map[string]string{}
		put := func(name, data string, args ...string) string {
			out, _ := sh.run(0, data, append([]string{"put", "-", "-c", "pics", "-r", "001", "--name", name}, args...)...)
			fid, _, _ := strings.Cut(out, "\t")
			content[fid] = data
			return fid
		}
		ids := []string{put("a.jpg", "one"), put("a.jpg", "two"), put("\u202e-x 1,0100000000.tmp", "three"), put("empty", "")}
		for _, args := range [][]string{{"ls", "--json"}, {"collection", "delete", "pics", "--dry-run", "--json"}} {
			if out, _ := sh.run(0, "", args...); !strings.Contains(strings.ReplaceAll(out, " ", ""), `"files":4,`) {
				t.Errorf("%v does not count the last uploads: %s", args, out)
			}
		}
		large := strings.Repeat("0123456789", 250_000)
		chunked := c.Nodes[0].MustSubmit("collection=pics&replication=001&maxMB=1", []byte(large))
		ids, content[chunked] = append(ids, chunked), large
		sh.run(0, "", "rm", put("deleted", "x"))
		expiring := put("expires", "x", "--ttl", "1m")
		if f := sh.ls(0, "pics", "--name", "exp*"); len(f) != 1 || f[0].ID != expiring || f[0].Expires.Sub(f[0].Time).Truncate(2*time.Second) != time.Minute { // it may be appended in the second after its date
			t.Errorf("a file with a TTL: %+v", f)
		}
		c.Skip(61 * time.Second)
		sh.wantIDs(ids, "pics")
		sh.wantIDs(ids[:2], "pics", "--name", "*.jpg", "--since", "1h")
		sh.wantIDs(nil, "pics", "--since", "2100-01-01")
		sh.wantIDs(nil, volume.NoCollection)
		if f := sh.ls(0, "pics", "--larger", "5"); len(f) != 1 || f[0].Size != int64(len(large)) || f[0].Chunks != 3 || len(sh.ls(0, "pics", "--chunks")) != len(ids)+3 {
			t.Errorf("the file in chunks: %+v", f)
		}
		sh.run(1, "", "ls", "nothing")
		sh.run(2, "", "ls", "pics", "--name", "")

		c.Nodes[0].Kill()
		text, _ := sh.run(0, "", "ls", "pics")
		if strings.Count(text, "\n") != len(ids) || strings.Contains(text, "\u202e") {
			t.Errorf("without a node:\n%s", text)
		}
		c.Nodes[0].Start()
		c.AwaitReady()
		c.AwaitInSync()

		dir := daemontest.TempDir(t)
		sh.run(0, text, "download", "-", dir)
		for _, fid := range ids {
			paths, _ := filepath.Glob(filepath.Join(dir, fid+"*"))
			if got, err := os.ReadFile(strings.Join(paths, "")); err != nil || string(got) != content[fid] {
				t.Errorf("%s is downloaded as %v: %d bytes, %v", fid, paths, len(got), err)
			}
		}
		lines, _ := sh.run(0, "", "ls", "pics", "--json")
		if _, said := sh.run(0, lines, "download", "-", dir); !strings.Contains(said, "5 already present") {
			t.Errorf("the second download: %s", said)
		}

		sh.run(0, text, "rm", "--dry-run", "-")
		sh.wantIDs(ids, "pics")
		sh.run(0, "", "rm", ids[0])
		inBatches := shell{c, func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := c.Dial(ctx, network, addr)
			return withoutSingleDeletes{conn, t}, err
		}}
		if _, said := inBatches.run(1, text+"nonsense\n", "rm", "-"); !strings.Contains(said, "deleted 4 files; 1 was not there") || !strings.Contains(said, "line 6") {
			t.Errorf("rm: %s", said)
		}
		sh.wantIDs(nil, "pics", "--chunks")
	})
}

func TestAListingReportsAVolumeThatIsAway(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := overForeign(t, false)
		sh := shell{c, c.Dial}
		c.AwaitReported()
		all := sh.ls(0, volume.NoCollection)
		if !slices.ContainsFunc(all, func(f bulk.File) bool { return f.ID == markedFile }) || all[len(all)-1].ID != "50,010badcafe" {
			t.Errorf("foreign volumes: %+v", all)
		}
		c.Nodes[0].Kill()
		if out, said := sh.run(1, "", "ls", volume.NoCollection); !strings.HasPrefix(out, "50,010badcafe ") || !strings.Contains(said, "incomplete") {
			t.Errorf("without volume 6:\n%s%s", out, said)
		}
	})
}

func TestShardsAreListed(t *testing.T) {
	t.Parallel()
	t.Run("of SeaweedFS", func(t *testing.T) {
		t.Parallel()
		daemontest.Run(t, func(t *testing.T) {
			c, _ := overShards(t, time.Hour)
			c.AwaitReported()
			sh := shell{c, c.Dial}
			before := sh.ls(0, volume.NoCollection)
			for _, f := range before {
				if data, err := c.Nodes[3].Read(f.ID); err != nil || int64(len(data)) != f.Size {
					t.Errorf("%+v has %d bytes, %v", f, len(data), err)
				}
			}
			c.Nodes[2].Kill()
			wantStatus(t, c.Nodes[3], http.MethodDelete, codedFiles[0], http.StatusAccepted, "")
			c.Nodes[2].Start()
			c.AwaitReported()
			if after := sh.ls(0, volume.NoCollection); before[0].ID != codedFiles[0] || !slices.Equal(after, before[1:]) {
				t.Errorf("after a deletion that a node has missed: %+v, before it: %+v", after, before)
			}
		})
	})
	t.Run("of ours", func(t *testing.T) {
		t.Parallel()
		daemontest.Run(t, func(t *testing.T) {
			c := daemontest.Start(t, 3, fewVolumes, func(_ int, cfg *config.Config) { cfg.Master.VolumeSizeLimit = 4 * config.MiB })
			c.AwaitReported()
			var ids []string
			for range 13 {
				fid := c.Nodes[0].MustSubmit("replication=001&collection=cold", make([]byte, 256<<10))
				ids = append(ids, fid)
			}
			c.Await("the volume is in shards only", func() error {
				id := volumeOf(t, ids[0])
				if _, err := c.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{id}}}); err != nil {
					return err
				}
				if coding := c.Operate(cluster.Operation{Explain: &id}).Volumes[0].Entry.Coding; coding == nil || coding.Stage != volume.CodingDone {
					return fmt.Errorf("%+v", coding)
				}
				return nil
			})
			c.Nodes[1].Kill()
			shell{c, c.Dial}.wantIDs(ids, "cold")
		})
	})
}

func TestOnlyAnAdminListsAndDeletesACollection(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		const adminHost, writerHost = "10.9.9.1", "10.9.9.2"
		dir := daemontest.TempDir(t)
		key, tree, manifest := filepath.Join(dir, "key"), filepath.Join(dir, "tree"), filepath.Join(dir, "m.jsonl")
		var picture bytes.Buffer
		errs := []error{png.Encode(&picture, image.NewGray(image.Rect(0, 0, 400, 200))), os.Mkdir(tree, 0o700), os.WriteFile(key, []byte("a key"), 0o600)}
		for name, data := range map[string]string{"a.png": picture.String(), "b.png": "<svg onload=alert(1)>"} {
			errs = append(errs, os.WriteFile(filepath.Join(tree, name), []byte(data), 0o600))
		}
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		c := daemontest.New(t)
		c.Add(1, fewVolumes, func(_ int, cfg *config.Config) {
			cfg.Access.WriteKey, cfg.Access.ReadKey = key, key+"2"
			cfg.Access.Admin, cfg.Access.Allow, cfg.Access.Monitor = []string{adminHost}, []string{writerHost}, []string{"192.0.2.1", "127.0.0.1"}
			if err := os.WriteFile(key+"2", []byte("another key"), 0o600); err != nil {
				t.Fatal(err)
			}
		})
		c.AwaitReady()
		admin, writer := shell{c, c.DialFrom(adminHost)}, shell{c, c.DialFrom(writerHost)}
		writer.run(0, "", "upload", "-c", "pics", "--manifest", manifest, tree)
		for _, args := range [][]string{{"ls", "pics"}, {"collection", "delete", "pics", "--yes"}} {
			if out, said := writer.run(1, "", args...); out != "" || !strings.Contains(said, "access.admin") {
				t.Errorf("%v without the rights: %s%s", args, out, said)
			}
		}

		thumbnail := func(as shell, name string) (int, []byte) {
			client := http.Client{Transport: &http.Transport{DialContext: as.dial, DisableKeepAlives: true}}
			origin := "http://" + c.Nodes[0].Self.MasterHTTP
			req, _ := http.NewRequest(http.MethodPost, origin+"/cluster/thumbnail?fid="+admin.ls(0, "pics", "--name", name)[0].ID, nil)
			req.Header = http.Header{"User-Agent": {"Mozilla/5.0"}, "Origin": {origin}} // as the page sends it over plain HTTP
			r, err := testkit.Do(&client, req)
			if err != nil {
				t.Fatal(err)
			}
			return r.Status, r.Body
		}
		_, body := thumbnail(admin, "a.png")
		if small, err := png.DecodeConfig(bytes.NewReader(body)); err != nil || small.Width != 96 || small.Height != 48 {
			t.Errorf("the thumbnail has %d×%d pixels, %v: %.99q", small.Width, small.Height, err, body)
		}
		notPicture, _ := thumbnail(admin, "b.png")
		if notAdmin, _ := thumbnail(writer, "a.png"); notPicture != http.StatusNotFound || notAdmin != http.StatusUnauthorized {
			t.Errorf("thumbnails: %d for a script, %d for another caller", notPicture, notAdmin)
		}

		c.Await("the files are counted", func() error {
			if out, _ := admin.run(0, "", "ls", "--json"); !strings.Contains(out, `"name":"pics","volumes":1,"files":2,`) {
				return errors.New(out)
			}
			return nil
		})
		if out, _ := admin.run(0, "", "collection", "delete", "pics", "--dry-run"); !strings.Contains(out, "would be deleted: 1 volume, 2 files") || !strings.Contains(out, "last good backup: none") {
			t.Errorf("dry run: %s", out)
		}
		admin.run(2, "y\n", "collection", "delete", "pics")
		if _, said := writer.run(0, "", "rm", manifest); !strings.Contains(said, "deleted 2 files") {
			t.Errorf("rm with tokens: %s", said)
		}
		admin.wantIDs(nil, "pics")
		admin.run(0, "", "collection", "delete", "pics", "--yes")
		admin.run(1, "", "ls", "pics")
	})
}

// BenchmarkListing lists a million files through a master, from a volume server on another node. Its
// processor time is that of all three programs. Run it with -benchtime 1x.
func BenchmarkListing(b *testing.B) {
	const volumes, files = 4, 250_000
	dir := daemontest.TempDir(b)
	for id := range volume.ID(volumes) {
		dat, idx := []byte{3, 0, 0, 0, 0, 0, 0, 0}, []byte(nil)
		for key := range volume.Key(files) {
			n := needle.Needle{Key: key*volumes + volume.Key(id) + 1, Cookie: usualCookie, Flags: needle.FlagName | needle.FlagModified,
				Name: fmt.Appendf(nil, "IMG_%07d.jpg", key), Modified: 1700000000, Data: make([]byte, 100)}
			idx = binary.BigEndian.AppendUint64(idx, uint64(n.Key))
			idx = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(idx, uint32(len(dat)/8)), uint32(n.BodySize(needle.V3)))
			dat, _ = needle.Append(dat, &n)
		}
		base := filepath.Join(dir, fmt.Sprint("many_", id+1))
		if err := errors.Join(os.WriteFile(base+".dat", dat, 0o644), os.WriteFile(base+".idx", idx, 0o644)); err != nil {
			b.Fatal(err)
		}
	}
	c := daemontest.NewOnLoopback(b)
	c.Add(1, func(_ int, cfg *config.Config) { cfg.Roles, cfg.Master.Adopt = cluster.RoleMaster, false })
	c.Add(1, func(_ int, cfg *config.Config) {
		cfg.Roles, cfg.Volume.Disks = cluster.RoleVolume, []config.Disk{{Path: dir, Max: 8}}
	})
	c.AwaitReady()
	c.AwaitReported()
	processorTime := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	began := processorTime()
	for b.Loop() {
		if out, _ := (shell{c, c.Dial}).run(0, "", "ls", "many"); strings.Count(out, "\n") != volumes*files {
			b.Fatalf("%d lines", strings.Count(out, "\n"))
		}
	}
	b.ReportMetric((processorTime()-began).Seconds()/float64(b.N), "cpu-s/op")
}
