//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// diskHost is a host with the key disks. node.data has its mount points, disk1 and so on.
type diskHost struct{ *node }

const diskHostKey, diskHostSecret = "disks", "qW3rT6yU9iO2pA5sD8fG1hJ4kL7zX0cV"

// newDiskHost prepares a trial on so many directories, with S3 and the bucket "ledger", but does not start it.
// Variables in node.env change its settings.
func newDiskHost(t *testing.T, binary string, disks int) diskHost {
	t.Helper()
	dir := t.TempDir()
	masterPort := fmt.Sprint(20000 + rand.IntN(10000)) // it names the socket of weedd disk, whatever the address is
	h := diskHost{&node{t: t, logs: newLog(t), binary: binary, addr: newNetwork() + "1", ports: [2]string{masterPort, usual[1]},
		data: filepath.Join(dir, "mnt"), config: filepath.Join(dir, "weedd.toml"),
		env: []string{"WEEDD_S3_ACCESS_KEY=" + diskHostKey, "WEEDD_S3_SECRET_KEY=" + diskHostSecret, "WEEDD_S3_BUCKETS=ledger", "TMPDIR=" + dir}}}
	for i := 1; i <= disks; i++ {
		if err := os.MkdirAll(h.disk(i), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	text := fmt.Sprintf("address = %q\nroles = [\"master\", \"volume\"]\ndisks = [%q]\ndisks_trial = true\n[master]\nhttp = %s\n[volume]\n[s3]\n",
		h.addr, h.data+"/disk*", masterPort)
	if err := os.WriteFile(h.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h diskHost) disk(number int) string { return filepath.Join(h.data, fmt.Sprint("disk", number)) }

// weedd runs a command against the host, which must succeed, and returns its output.
func (h diskHost) weedd(args ...string) string {
	h.t.Helper()
	code, out, errOut := tool(h.t, h.binary, append(args, "--master", h.master())...)
	if code != 0 {
		h.t.Fatalf("weedd %q: exit code %d\n%s%s", args, code, out, errOut)
	}
	return out
}

func (h diskHost) awaitWhole() {
	h.t.Helper()
	h.weedd("status", "--whole", "--wait", wholeWithin.String())
}

// startWhole starts the host, and waits until it serves S3 from all its disks.
func (h diskHost) startWhole() {
	h.t.Helper()
	h.start()
	awaitReady(h.t, h.node)
	h.awaitWhole()
}

// stop stops the host. Its nodes end within a moment of one another.
func (h diskHost) stop() {
	h.t.Helper()
	defer h.logs.Expect(warnings.AllStopped...)()
	stop(h.t, h.node)
}

func (h diskHost) list() (host cluster.HostDisks) {
	h.t.Helper()
	if err := json.Unmarshal([]byte(h.weedd("disk", "list", "--json")), &host); err != nil {
		h.t.Fatal(err)
	}
	return host
}

// awaitState waits until the first entry for a path has a state.
func (h diskHost) awaitState(path string, want cluster.DiskState) {
	h.t.Helper()
	testkit.Await(h.t, path+" is "+string(want), func() error {
		for _, d := range h.list().Disks {
			if d.Path == path && d.State != want {
				return fmt.Errorf("%+v", d)
			}
			if d.Path == path {
				return nil
			}
		}
		return fmt.Errorf("it is not listed")
	})
}

// sdk returns Amazon's client, with its default retries.
func (h diskHost) sdk() *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: new("http://" + h.addr + ":9000"), Region: "us-east-1", UsePathStyle: true,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: diskHostKey, SecretAccessKey: diskHostSecret}, nil
		}),
	})
}

// A ledger writes objects to the bucket "ledger", and knows which were acknowledged. An object's key decides its bytes.
type ledger struct {
	t      *testing.T
	client *s3.Client
	end    func() // of the load

	mu       sync.Mutex
	begun    int
	stored   []int
	requests int // that have succeeded
	failures []error
	slowest  time.Duration
}

func newLedger(t *testing.T, client *s3.Client) *ledger { return &ledger{t: t, client: client} }

// ledgerObject returns the key and the bytes of an object. Every sixteenth has a megabyte.
func ledgerObject(number int) (key *string, content []byte) {
	content = make([]byte, 1+number*977%8000)
	if number%16 == 0 {
		content = make([]byte, 1<<20)
	}
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8), byte(number >> 16)}).Read(content)
	return new(fmt.Sprint("object-", number)), content
}

// load has four clients write new objects and read earlier ones, until stop.
func (l *ledger) load() {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	l.end = func() { cancel(); clients.Wait() }
	l.t.Cleanup(l.end)
	for range 4 {
		clients.Go(func() {
			for pace := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-pace {
				l.timed(ctx, l.writeNext)
				l.timed(ctx, l.readAny)
			}
		})
	}
}

func (l *ledger) timed(ctx context.Context, request func(context.Context) error) {
	began := time.Now()
	err := request(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowest = max(l.slowest, time.Since(began))
	if err == nil {
		l.requests++
	} else if ctx.Err() == nil {
		l.failures = append(l.failures, err)
	}
}

func (l *ledger) writeNext(ctx context.Context) error {
	l.mu.Lock()
	l.begun++
	number := l.begun
	l.mu.Unlock()
	key, content := ledgerObject(number)
	if _, err := l.client.PutObject(ctx, &s3.PutObjectInput{Bucket: new("ledger"), Key: key, Body: bytes.NewReader(content)}); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored = append(l.stored, number)
	return nil
}

func (l *ledger) readAny(ctx context.Context) error {
	l.mu.Lock()
	stored := l.stored
	l.mu.Unlock()
	if len(stored) == 0 {
		return nil
	}
	return l.read(ctx, stored[rand.IntN(len(stored))])
}

// errBrokenOff is excused after the loss of a node, which may have been sending the object (limit 20).
var errBrokenOff = errors.New("its download has broken off")

func (l *ledger) read(ctx context.Context, number int) error {
	key, want := ledgerObject(number)
	out, err := l.client.GetObject(ctx, &s3.GetObjectInput{Bucket: new("ledger"), Key: key})
	if err != nil {
		return fmt.Errorf("%s: %w", *key, err)
	}
	defer out.Body.Close()
	got, err := io.ReadAll(out.Body)
	if err != nil && len(got) < len(want) && bytes.HasPrefix(want, got) {
		return fmt.Errorf("%s: %w: %w", *key, errBrokenOff, err)
	}
	if err != nil || !bytes.Equal(got, want) {
		return fmt.Errorf("%s has %d bytes that are not its %d: %v", *key, len(got), len(want), err)
	}
	return nil
}

// await waits until the load has completed so many more requests.
func (l *ledger) await(more int) {
	l.t.Helper()
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return l.requests }
	goal := count() + more
	testkit.AwaitTrue(l.t, "the load goes on", func() bool { return count() >= goal })
}

// interval returns the failures and the slowest request since the last call.
func (l *ledger) interval() (failures []error, slowest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	failures, slowest = l.failures, l.slowest
	l.failures, l.slowest = nil, 0
	return failures, slowest
}

// verify ends the load, and reads all that was acknowledged.
func (l *ledger) verify() {
	l.t.Helper()
	l.end()
	for _, number := range l.stored {
		if err := l.read(l.t.Context(), number); err != nil {
			l.t.Fatalf("of %d acknowledged objects: %v", len(l.stored), err)
		}
	}
}

// severalDisks goes through the life of a trial, which needs no root.
func severalDisks(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 4)
	h.startWhole()
	l := newLedger(t, h.sdk())
	l.load()
	l.await(100)

	h.logs.Expect(warnings.HostDiskLost...)
	away := filepath.Join(h.data, "away")
	rename(t, h.disk(2), away)
	mkdir(t, h.disk(2)) // as a mount point without its disk
	h.awaitState(h.disk(2), cluster.DiskMissing)
	l.await(100)
	l.wantNoFailure("without a disk", errBrokenOff)
	if names, _ := os.ReadDir(h.disk(2)); len(names) > 0 {
		t.Fatalf("the empty mount point was written to: %v", names)
	}
	h.weedd("disk", "replace", h.disk(2))
	h.awaitWhole()

	rename(t, away, h.disk(5))
	h.awaitState(h.disk(5), cluster.DiskReplaced)
	mkdir(t, h.disk(6))
	h.awaitState(h.disk(6), cluster.DiskBlank)
	h.weedd("disk", "add", h.disk(6))
	h.weedd("disk", "remove", h.disk(1))
	h.awaitWhole()
	l.verify()
	if failures, _ := l.interval(); len(failures) > 0 {
		t.Errorf("%d requests failed, first: %v", len(failures), failures[0])
	}

	h.stop()
	rename(t, h.disk(2), away)
	rename(t, h.disk(6), h.disk(2))
	rename(t, away, h.disk(6))
	h.startWhole()
	l.verify()
	if v := must(view(t.Context(), h.node))(t); len(v.Masters) != 3 {
		t.Errorf("masters: %+v", v.Masters)
	}
	h.stop()
}

func rename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

func mkdir(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(path, 0o700); err != nil {
		t.Fatal(err)
	}
}
