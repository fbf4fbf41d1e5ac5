package daemontest_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// blobLab is a cluster with S3, two copies of each volume, small blobs and the bucket "photos".
type blobLab struct {
	*daemontest.Cluster
	t          *testing.T
	collection string
	random     *rand.ChaCha8
}

const labBlobSize = 32 << 10

var labKey = metadata.Key{Name: "app", AccessKey: "AKAPP", Secret: "the-secret-of-app", MayCreate: true}

// startBlobLab starts nodes with those roles.
func startBlobLab(t *testing.T, roles []cluster.Role, change ...func(*config.Config)) *blobLab {
	l := &blobLab{Cluster: daemontest.New(t), t: t, random: rand.NewChaCha8([32]byte{})}
	masters := len(slices.DeleteFunc(slices.Clone(roles), func(r cluster.Role) bool { return r&cluster.RoleMaster == 0 }))
	for range roles {
		l.Add(masters, func(i int, cfg *config.Config) {
			cfg.Roles = roles[i]
			if cfg.Has(cluster.RoleMaster) {
				daemontest.WithS3(i, cfg)
			}
			cfg.Master.DefaultReplication, cfg.Master.WritableVolumes, cfg.Master.GarbageThreshold = 1, 3, 0
			cfg.Limits.FileSize, cfg.S3.GarbageAfter = labBlobSize, time.Second
			for _, f := range change {
				f(cfg)
			}
		})
	}
	l.AwaitReady()
	l.AwaitReported()
	l.collection = volume.ReservedCollection(l.AwaitMetadata().Store)
	if _, err := l.Nodes[0].Metadata().Do(t.Context(), metadata.Command{Caller: metadataAdmin, PutKey: &metadata.PutKey{Key: labKey}}); err != nil {
		t.Fatal(err)
	}
	l.must(l.Nodes[0], http.MethodPut, "", nil)
	return l
}

var threeFullNodes = slices.Repeat([]cluster.Role{cluster.RoleMaster | cluster.RoleVolume}, 3)

func (l *blobLab) bytes(n int) []byte {
	b := make([]byte, n)
	_, _ = l.random.Read(b)
	return b
}

// send sends a request for the bucket to a gateway. It is presigned, since the nodes' time may be ahead.
func (l *blobLab) send(n *daemontest.Node, method, path string, body io.Reader, size int) (*http.Response, error) {
	return sendToLab(l.HTTP, n, method, path, body, size)
}

func sendToLab(client *http.Client, n *daemontest.Node, method, path string, body io.Reader, size int) (*http.Response, error) {
	req, err := http.NewRequest(method, "http://"+n.Self.S3HTTP+"/photos"+path, body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = int64(size)
	signature.Signer{AccessKey: labKey.AccessKey, Secret: labKey.Secret}.Presign(req, time.Now(), 7*24*time.Hour)
	return client.Do(req)
}

func (l *blobLab) must(n *daemontest.Node, method, path string, body []byte) []byte {
	l.t.Helper()
	resp, err := l.send(n, method, path, bytes.NewReader(body), len(body))
	if err != nil {
		l.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode/100 != 2 {
		l.t.Fatalf("%s %s: %s, %v: %.300q", method, path, resp.Status, err, answer)
	}
	return answer
}

func (l *blobLab) expect(n *daemontest.Node, path string, want []byte) {
	l.t.Helper()
	if got := l.must(n, http.MethodGet, path, nil); !bytes.Equal(got, want) {
		l.t.Fatalf("%s has %d bytes, or other ones; want %d", path, len(got), len(want))
	}
}

// beginPut sends the first half of an object. finish sends the rest, and returns the status; 0 for none.
func (l *blobLab) beginPut(n *daemontest.Node, path string, data []byte) (finish func() int) {
	r, w := io.Pipe()
	status := make(chan int, 1)
	patient := &http.Client{Transport: l.HTTP.Transport, Timeout: time.Minute} // the test's own pause counts too
	go func() {
		resp, err := sendToLab(patient, n, http.MethodPut, path, r, len(data))
		if err != nil {
			status <- 0
			return
		}
		resp.Body.Close()
		status <- resp.StatusCode
	}()
	_, _ = w.Write(data[:len(data)/2])
	return func() int {
		_, _ = w.Write(data[len(data)/2:])
		w.Close()
		return <-status
	}
}

func (l *blobLab) blobsOf(key string) []metadata.Blob {
	l.t.Helper()
	a, err := l.Nodes[0].Metadata().Ask(l.t.Context(), metadata.Query{Caller: metadataAdmin, Bucket: metadata.BucketRef{Name: "photos"}, GetObject: &metadata.GetObject{Key: key, Blobs: true}})
	if err != nil {
		l.t.Fatal(err)
	}
	return a.Blobs[0]
}

// weedd runs a command at the first master.
func (l *blobLab) weedd(line string) (exit int, stdout, stderr string) {
	out := l.Weedd(line + " --master " + l.Nodes[0].Self.MasterHTTP)
	return out.Exit, out.Stdout, out.Stderr
}

// awaitCounts waits until weedd s3 check finds that many blobs that an object refers to, that many young ones, and no others.
func (l *blobLab) awaitCounts(named, young int64) {
	l.t.Helper()
	l.Await("the check finds what it should", func() error {
		exit, out, said := l.weedd("s3 check --json")
		var c collector.Counts
		if err := json.Unmarshal([]byte(out), &c); err != nil || exit != 0 || c.Named.Blobs != named || c.Young.Blobs != young || c.Garbage.Blobs+c.Orphans.Blobs != 0 {
			time.Sleep(time.Second)
			return fmt.Errorf("exit %d, %+v, %s", exit, c, said)
		}
		return nil
	})
}

// raiseFloor lets two days pass by the masters' time.
func (l *blobLab) raiseFloor() {
	l.t.Helper()
	ceiling := l.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory.Ceiling
	// The store's time follows a jump within seconds. The ceiling is noted again an hour later.
	for range 2 {
		l.Skip(23 * time.Hour)
		time.Sleep(6 * time.Second)
		l.Skip(time.Hour)
		time.Sleep(3 * time.Second)
	}
	l.Await("the floor has risen", func() error {
		if s := metadataSummary(l.t, l.Nodes[0]); s.Floor < ceiling {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func (l *blobLab) holders(id volume.ID) []*daemontest.Node {
	return slices.DeleteFunc(slices.Clone(l.Nodes), func(n *daemontest.Node) bool { return copyOf(n, id) == "" })
}

func TestEveryBlobThatNoObjectRefersToIsGoneAfterTwoDays(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes)
		gateway, dying := l.Nodes[0], l.Nodes[2]
		var kept []byte
		for _, n := range l.Nodes { // each gateway sees the write of another at once, the first in a new volume
			kept = l.bytes(3 * labBlobSize)
			l.must(n, http.MethodPut, "/kept", kept)
			for _, other := range l.Nodes {
				l.expect(other, "/kept", kept)
			}
		}
		l.must(gateway, http.MethodPut, "/deleted", l.bytes(2*labBlobSize))
		l.must(gateway, http.MethodDelete, "/deleted", nil)
		upload := regexp.MustCompile(`<UploadId>(.*)</UploadId>`).FindSubmatch(l.must(gateway, http.MethodPost, "/aborted?uploads", nil))[1]
		l.must(gateway, http.MethodPut, fmt.Sprintf("/aborted?partNumber=1&uploadId=%s", upload), l.bytes(2*labBlobSize))
		l.must(gateway, http.MethodDelete, fmt.Sprintf("/aborted?uploadId=%s", upload), nil)
		l.awaitCounts(3, 0)

		finish := l.beginPut(dying, "/killed", l.bytes(9*labBlobSize))
		l.awaitCounts(3, 4)
		dying.Kill()
		finish()
		// A killed daemon of a test still runs for a moment, and may append deletions to its own copies.
		l.Await("other nodes lead its volumes", func() error {
			v, err := l.View()
			if slices.ContainsFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Primary == dying.Self.ID }) {
				return errors.New("it still is a primary")
			}
			return err
		})
		dying.Start()
		l.AwaitMetadata()
		l.AwaitInSync()

		finish = l.beginPut(gateway, "/kept", l.bytes(5*labBlobSize))
		l.awaitCounts(3, 4+2)
		l.raiseFloor()
		l.awaitCounts(3, 0)
		if status := finish(); status < 400 {
			t.Errorf("an upload whose first blobs were swept ended with %d", status)
		}
		l.awaitCounts(3, 0)
		l.expect(gateway, "/kept", kept)

		vacuum(l.Cluster, gateway, "0.001")
		l.Await("the space is free again", func() error {
			v, err := l.View()
			if _, size, _ := garbage(v); size > 2*int64(len(kept))*11/10 {
				return fmt.Errorf("the copies have %d bytes", size)
			}
			return err
		})
		for _, n := range l.Nodes { // their blocks of keys are below the floor
			l.must(n, http.MethodPut, "/new", kept)
			l.expect(n, "/kept", kept)
		}
	})
}

// The gateway has no volume role.
var gatewayAndThreeServers = []cluster.Role{cluster.RoleMaster, cluster.RoleVolume, cluster.RoleVolume, cluster.RoleVolume}

func TestAFailedVolumeServerCostsS3LessThanFiveSeconds(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, gatewayAndThreeServers)
		gateway, data := l.Nodes[0], l.bytes(30*labBlobSize)
		l.must(gateway, http.MethodPut, "/old", data)
		// The read and the write begin together, so that neither profits from the other's wait.
		use := func(fault func()) time.Duration {
			began, finish, status := time.Now(), l.beginPut(gateway, "/new", data), make(chan int)
			fault()
			go func() { status <- finish() }()
			l.expect(gateway, "/old", data)
			if s := <-status; s != http.StatusOK {
				t.Fatalf("the upload ended with %d", s)
			}
			return time.Since(began)
		}
		usual := use(func() {})
		for i, f := range []struct {
			name       string
			begin, end func(*daemontest.Node)
		}{
			{"frozen", (*daemontest.Node).Freeze, (*daemontest.Node).Thaw},
			{"cut off", (*daemontest.Node).Isolate, (*daemontest.Node).Reconnect},
			{"killed", (*daemontest.Node).Kill, (*daemontest.Node).Start},
		} {
			n := l.Nodes[1+i]
			took := use(func() { f.begin(n) })
			t.Logf("with a node %s: %v instead of %v", f.name, took, usual)
			if took > usual+5*time.Second {
				t.Errorf("a node that is %s costs too much time", f.name)
			}
			l.expect(gateway, "/new", data)
			f.end(n)
			l.AwaitReady()
			l.AwaitWhole()
		}
	})
}

func TestBlobsAreReadPastDamageAndFromShards(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes, func(cfg *config.Config) {
			cfg.Limits.FileSize, cfg.Master.WritableVolumes, cfg.Master.Files = 2*config.MiB, 1, false
		})
		data := l.bytes(3<<20 + 1<<19)
		l.must(l.Nodes[0], http.MethodPut, "/long", data)
		l.must(l.Nodes[0], http.MethodPut, "/short", data[:1000])
		id := l.blobsOf("long")[0].ID.Volume
		l.AwaitWhole()
		l.Expect(warnings.RecordDamaged...)
		damaged := l.holders(id)[0]
		flip(t, copyOf(damaged, id), data[1<<20:][:100])
		l.expect(damaged, "/long", data)

		l.OrderShards(id)
		l.Await("the volume is only in shards", func() error {
			v, err := l.View()
			for _, vol := range v.Volumes {
				if e := vol.Entry; e.Volume == id && (e.Coding == nil || e.Coding.Stage != volume.CodingDone) {
					return fmt.Errorf("%+v", e)
				}
			}
			return err
		})
		l.expect(l.Nodes[1], "/long", data)
		l.must(l.Nodes[0], http.MethodDelete, "/short", nil)
		l.awaitCounts(2, 0)
	})
}
