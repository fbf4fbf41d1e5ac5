//go:build e2e

package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"weedd/cluster"
	"weedd/volume/base/testkit"
)

const disksPage = "../../daemon/docs/guide/DISKS.md"

// diskHost is one host with several disks, and the ledger of its store.
type diskHost struct {
	*story
	name   string            // in the lab; ctl runs the image
	drives map[string]string // by the name of their mount point in /srv/weedd
	made   int               // drives
	sdk    *s3.Client
	ledger map[string][]byte // by object
	rows   []string          // of the report
}

func (x *story) newDiskHost(name string) *diskHost {
	h := &diskHost{story: x, name: name, drives: map[string]string{}, ledger: map[string][]byte{}}
	if !h.isImage() {
		h.sh(showBootID)
	}
	return h
}

// showBootID makes up for the lab. A unit with its own /proc would see the id of the machine's boot, and not that of its host's.
// Then weedd would not notice a power cut, and commands could not prove the admin's token at localhost without TLS.
const showBootID = `id=/proc/sys/kernel/random/boot_id
	echo "C /run/boot_id - - - - $id" >/etc/tmpfiles.d/lab.conf; systemd-tmpfiles --create lab.conf
	for dir in /etc/systemd/system/weedd{,-backup}.service.d; do
		mkdir -p $dir; printf '[Service]\nBindReadOnlyPaths=/run/boot_id:%s\n' $id >$dir/lab.conf
	done`

func (h *diskHost) isImage() bool { return h.name == "ctl" }

// try types commands as root. For the image, weedd is the one in the container.
func (h *diskHost) try(commands string) (string, error) {
	commands = "exec 2>&1; set -e\n" + commands
	if h.isImage() {
		return labCommand("run", "bash", "-c", `weedd() { podman exec weedd /weedd "$@"; }; `+commands)
	}
	return labCommand("exec", h.name, "bash", "-c", commands)
}

func (h *diskHost) sh(commands string) string {
	h.t.Helper()
	out, err := h.try(commands)
	if err != nil {
		h.t.Fatalf("%s: %s: %v\n%s", h.name, commands, err, out)
	}
	return out
}

// refuses types commands that must fail, and say why.
func (h *diskHost) refuses(commands, why string) {
	h.t.Helper()
	if out, err := h.try(commands); err == nil || !strings.Contains(out, why) {
		h.t.Errorf("%s: want a refusal with %q, got %v:\n%s", commands, why, err, out)
	}
}

// await repeats commands until their output matches, and returns that.
func (h *diskHost) await(commands, want string) (out string) {
	h.t.Helper()
	pace := time.NewTicker(500 * time.Millisecond)
	defer pace.Stop()
	testkit.AwaitWithin(h.t, 2*time.Minute, commands+" prints "+want, func() error {
		out, _ = h.try(commands)
		if regexp.MustCompile(want).MatchString(out) {
			return nil
		}
		<-pace.C
		return errors.New(out)
	})
	return out
}

// printed returns the code block of a page that has the given words.
func (h *diskHost) printed(file, words string) string {
	h.t.Helper()
	page, err := os.ReadFile(file)
	for _, m := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(m[1], words) {
			return m[1]
		}
	}
	h.t.Fatalf("%s has no commands with %q: %v", file, words, err)
	return ""
}

// plug puts a drive into the host, for a mount point; "" is a blank one. It mounts nothing.
func (h *diskHost) plug(disk, drive string) {
	if drive == "" {
		h.made++
		drive = fmt.Sprint(h.name, "-", h.made)
	}
	h.lab("insert", h.name, drive)
	h.drives[disk] = drive
	h.sh("mkdir -p /srv/weedd/" + disk)
	if !h.isImage() {
		h.sh(fmt.Sprintf(`touch /etc/fstab; sed -i '\|/srv/weedd/%s |d' /etc/fstab
			echo '/media/bays/%s /srv/weedd/%[1]s none bind,nofail' >>/etc/fstab; systemctl daemon-reload`, disk, drive))
	}
}

func (h *diskHost) mount(disk string) {
	if h.isImage() {
		h.sh(`mount --bind "$LAB_DIR/hosts/ctl/bays/` + h.drives[disk] + `" /srv/weedd/` + disk)
	} else {
		h.sh("mount /srv/weedd/" + disk)
	}
}

var fourDisks = []string{"disk1", "disk2", "disk3", "disk4"}

func (h *diskHost) mountBlank(disks ...string) {
	for _, disk := range disks {
		h.plug(disk, "")
		h.mount(disk)
	}
}

func (h *diskHost) whole() {
	h.t.Helper()
	h.await("weedd disk list", `^DISK.*\n(.* (working|- .*)\n)+$`)
	h.sh("weedd status --whole --wait " + wholeWithin)
}

// The kinds of disk.
const (
	withLeader = "the leader"
	withMaster = "another master"
	withData   = "only data"
)

// diskWith returns the name of a mount point. The leader is that of S3's metadata, which every request needs.
func (h *diskHost) diskWith(kind string) string {
	h.t.Helper()
	var host cluster.HostDisks
	var view cluster.View
	err := errors.Join(json.Unmarshal([]byte(h.sh("weedd disk list --json")), &host), json.Unmarshal([]byte(h.sh("weedd status --json")), &view))
	for _, d := range host.Disks {
		leads := view.S3 != nil && d.Node == view.S3.Leader
		if d.IsMember() && d.Master == (kind != withData) && leads == (kind == withLeader) {
			return d.Path[strings.LastIndex(d.Path, "/")+1:]
		}
	}
	h.t.Fatalf("no disk has %s: %v %+v", kind, err, host)
	return ""
}

// connect points the SDK at the store. All else is its default, also the retries.
func (h *diskHost) connect(url string, more ...func(*s3.Options)) {
	h.sdk = s3.New(s3.Options{
		BaseEndpoint: &url, Region: "us-east-1", UsePathStyle: true,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: appKey.AccessKey, SecretAccessKey: appKey.Secret}, nil
		}),
	}, more...)
}

// RoundTrip has the SDK carry out a request of a testkit.Load.
func (h *diskHost) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	ctx, name, key := r.Context(), aws.String(bucket), aws.String(strings.TrimPrefix(r.URL.Path, "/"))
	res := &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: r}
	switch r.Method {
	case http.MethodPut:
		var content []byte
		if r.Body != nil {
			content, _ = io.ReadAll(r.Body) // it is in memory
		}
		_, err = h.sdk.PutObject(ctx, &s3.PutObjectInput{Bucket: name, Key: key, Body: bytes.NewReader(content)})
	case http.MethodDelete:
		_, err = h.sdk.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: name, Key: key})
	default:
		var got *s3.GetObjectOutput
		got, err = h.sdk.GetObject(ctx, &s3.GetObjectInput{Bucket: name, Key: key})
		if err == nil {
			res.Body = got.Body
		} else if _, isGone := errors.AsType[*types.NoSuchKey](err); isGone {
			res.StatusCode, err = http.StatusNotFound, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return res, nil
}

func (h *diskHost) client() *http.Client { return &http.Client{Transport: h, Timeout: time.Minute} }

// throughSDK is where RoundTrip's requests seem to go.
const throughSDK = "sdk://store/"

// A diskLoad is clients of the SDK with a ledger.
type diskLoad struct {
	*testkit.Load
	endpoint testkit.Endpoint
	excused  int // requests that failed while the whole host was down
}

// pause lets do take the store down, while the clients wait.
func (l *diskLoad) pause(do func()) {
	l.Use()
	do()
	l.Use(l.endpoint)
}

// underLoad calls do while clients work, and adds a row to the report. No request may fail or be slow, and no object be lost.
func (h *diskHost) underLoad(what string, do func(*diskLoad)) {
	h.t.Helper()
	h.underLoadOf(100_000, what, do)
}

// underLoadOf is underLoad with objects of up to maxSize bytes.
func (h *diskHost) underLoadOf(maxSize int, what string, do func(*diskLoad)) {
	h.t.Helper()
	folder := fmt.Sprint(time.Now().UnixNano(), "/")
	l := &diskLoad{endpoint: testkit.Endpoint{Files: throughSDK + folder}}
	l.Load = testkit.StartLoad(h.t, testkit.LoadOptions{
		Endpoints: []testkit.Endpoint{l.endpoint}, Client: h.client(), Clients: 4, Pause: 200 * time.Millisecond, MaxSize: maxSize, DeleteEvery: 5,
	})
	l.Await(roundsPerSecond)
	longestStall := watchStalls()
	do(l)
	l.Await(roundsPerSecond)
	stats, stall := l.Interval(), longestStall()
	stored := map[string][]byte{}
	for name, content := range l.Stop() {
		stored[folder+name] = content
	}
	maps.Copy(h.ledger, stored)
	h.rows = append(h.rows, fmt.Sprintf("%-52s %8d %6d %7d %6.1fs %6.1fs %4d", what, stats.Requests, len(stats.Failures), l.excused, stats.Longest.Seconds(), stall.Seconds(), h.lost(stored)))
	h.t.Log(h.rows[len(h.rows)-1])
	if len(stats.Failures) > 0 {
		h.t.Errorf("%s: %v", what, errors.Join(stats.Failures...))
	}
	h.inTime(what+": the slowest request, less the longest stall of this machine", stats.Longest-stall, slowestObject)
	l.Verify(l.endpoint)
}

// watchStalls returns a function that says for how long, at most, this machine has kept a waiting program from running.
func watchStalls() (longest func() time.Duration) {
	done, result := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		const pace = 20 * time.Millisecond
		var most time.Duration
		for {
			began := time.Now()
			select {
			case <-done:
				result <- most
				return
			case <-time.After(pace):
				most = max(most, time.Since(began)-pace)
			}
		}
	}()
	return func() time.Duration { close(done); return <-result }
}

// lost counts the objects that cannot be read as they were written.
func (h *diskHost) lost(objects map[string][]byte) (n int) {
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		if r, err := testkit.Send(h.client(), http.MethodGet, throughSDK+name, nil); err != nil || r.Status != http.StatusOK || !bytes.Equal(r.Body, objects[name]) {
			n++
			if n <= 3 {
				h.t.Errorf("%s is lost: %d, %d bytes of %d, %v", name, r.Status, len(r.Body), len(objects[name]), err)
			}
		}
	}
	return n
}

// hasAll checks the whole ledger.
func (h *diskHost) hasAll(when string) {
	h.rows = append(h.rows, fmt.Sprintf("%s: %d of all %d objects are lost", when, h.lost(h.ledger), len(h.ledger)))
}

// part is one step of a story. The story ends if a step has failed fatally, or has left the store broken.
func (h *diskHost) part(name string, do func()) {
	t, isComplete, hasBegun := h.t, false, false
	t.Run(name, func(t *testing.T) {
		h.t, hasBegun = t, true
		do()
		isComplete = true
	})
	h.t = t
	if hasBegun && !isComplete {
		out, _ := h.try("weedd disk list || true; weedd status || true; journalctl --no-pager --unit weedd --output cat --lines 40 || true; podman logs --tail 40 weedd")
		t.Fatal(out)
	}
}

func (h *diskHost) report() {
	h.t.Logf("%s:\n%-52s %8s %6s %7s %7s %7s %4s\n%s", h.t.Name(), "", "requests", "failed", "excused", "slowest", "stall", "lost", strings.Join(h.rows, "\n"))
}
