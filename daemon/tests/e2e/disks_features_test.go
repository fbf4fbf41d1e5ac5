//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// everyNode has a new connection for each request, so each is handed to a node anew.
var everyNode = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}

// disksActAsOne uses what would show if the nodes behind the host's ports were strangers to one another.
func disksActAsOne(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 4)
	h.startWhole()
	h.checkConfigCommands()
	h.checkFileIDs()

	audit := filepath.Join(t.TempDir(), "audit.jsonl")
	h.addS3Setting("audit_log", audit)
	if err := h.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	session := h.session()
	put := &s3.PutObjectInput{Bucket: new("ledger"), Key: new("shared"), Body: strings.NewReader("shared")}
	must(session.PutObject(t.Context(), put))(t)
	link := must(s3.NewPresignClient(session).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: put.Bucket, Key: put.Key}))(t).URL
	buckets := 0
	testkit.Await(t, "three masters write the audit log", func() error {
		must(testkit.Get(t.Context(), everyNode, link))(t)
		for _, m := range must(view(t.Context(), h.node))(t).Masters { // the host's ports lead to the leader
			buckets++
			succeeds(t, binary, "s3", "bucket", "add", fmt.Sprint("bucket-", buckets), "--master", m.Address)
		}
		if writers := h.scrape(h.master())["weedd_s3_audit_lines_total written"]; len(writers) != 3 {
			return fmt.Errorf("only those of %v", writers)
		}
		return nil
	})
	const reads = 30
	for range reads {
		must(session.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: put.Bucket, Key: put.Key}))(t)
	}
	h.checkScrapes()
	h.checkSockets()
	h.awaitState(h.disk(4), cluster.DiskWorking)

	h.stop()
	operations := map[string]int{}
	for text := range bytes.Lines(must(os.ReadFile(audit))(t)) {
		var line struct{ Operation string }
		if err := json.Unmarshal(text, &line); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		operations[line.Operation]++
	}
	if operations["HeadObject"] != reads {
		t.Errorf("after %d reads the audit log has %v", reads, operations)
	}
	h.startWhole() // with a new cluster key
	must(testkit.Get(t.Context(), everyNode, link))(t)
	h.checkSecretReturns()
	h.stop()
}

// checkSecretReturns declares another secret, and then the first again, while the disk of a master is missing.
func (h diskHost) checkSecretReturns() {
	t := h.t
	h.stop()
	h.env = append(h.env, "WEEDD_S3_SECRET_KEY=another-"+diskHostSecret)
	h.startWhole()
	if _, err := h.sdk().ListBuckets(t.Context(), nil); err == nil {
		t.Error("a replaced secret works")
	}
	lost := h.masterDisks()[0]
	h.stop()
	h.lose(lost)
	h.env = h.env[:len(h.env)-1]
	h.start()
	awaitReady(t, h.node)
	must(h.sdk().ListBuckets(t.Context(), nil))(t)
}

// addS3Setting adds a line to the section [s3], which is the last.
func (h diskHost) addS3Setting(key, value string) {
	if err := os.WriteFile(h.config, fmt.Appendf(must(os.ReadFile(h.config))(h.t), "%s = %q\n", key, value), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

// session returns a client with a session of the host's key.
func (h diskHost) session() *s3.Client {
	o := h.sdk().Options()
	tokens := sts.New(sts.Options{BaseEndpoint: o.BaseEndpoint, Region: o.Region, Credentials: o.Credentials})
	role := &sts.AssumeRoleInput{RoleArn: new("arn:aws:iam:::role/declared"), RoleSessionName: new("test")}
	c := must(tokens.AssumeRole(h.t.Context(), role))(h.t).Credentials
	return s3.New(s3.Options{
		BaseEndpoint: o.BaseEndpoint, Region: o.Region, UsePathStyle: true, HTTPClient: everyNode, Retryer: aws.NopRetryer{},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken}, nil
		}),
	})
}

// checkConfigCommands expects that the host's own ports are no finding, also in what config show prints.
func (h diskHost) checkConfigCommands() {
	_, shown, _ := tool(h.t, h.binary, "config", "show", h.config)
	again := filepath.Join(h.t.TempDir(), "shown.toml")
	if err := os.WriteFile(again, []byte(shown), 0o600); err != nil {
		h.t.Fatal(err)
	}
	for _, file := range []string{h.config, again} {
		if code, _, said := tool(h.t, h.binary, "config", "check", file); code != 0 || strings.Contains(said, "in use") {
			h.t.Errorf("config check %s: exit code %d: %s", file, code, said)
		}
	}
}

// checkFileIDs writes and reads files at the shared ports, and asks for single copies.
func (h diskHost) checkFileIDs() {
	t := h.t
	var assigned struct{ FID, PublicURL string }
	if err := json.Unmarshal(must(testkit.Get(t.Context(), everyNode, "http://"+h.master()+"/dir/assign"))(t), &assigned); err != nil || assigned.PublicURL != h.volume() {
		t.Fatalf("assigned: %+v, %v", assigned, err)
	}
	if r := must(testkit.PostFile(everyNode, "http://"+h.volume()+"/"+assigned.FID, "file", []byte("file")))(t); r.Status != http.StatusCreated {
		t.Fatalf("upload: %d %s", r.Status, r.Body)
	}
	for _, fid := range []string{assigned.FID, must(submit(h.master(), "file", []byte("file")))(t)} {
		for _, port := range slices.Concat(slices.Repeat([]string{h.volume()}, 4), slices.Repeat([]string{h.master()}, 3)) {
			if got, err := testkit.Get(t.Context(), everyNode, "http://"+port+"/"+fid); string(got) != "file" {
				t.Errorf("%s at %s: %q, %v", fid, port, got, err)
			}
		}
	}

	number, _, _ := strings.Cut(assigned.FID, ",")
	for _, only := range [][]string{nil, {"--volume", number}} {
		code, out, said := tool(t, h.binary, append([]string{"volume", "check", "--server", h.volume()}, only...)...)
		if code != 0 || strings.Count(out, ": volume "+number+": good") < 2 {
			t.Errorf("a check of the host has not read both copies: exit code %d\n%s%s", code, out, said)
		}
	}

	const refusal = "lost with its disk"
	if r := must(testkit.PostFile(everyNode, "http://"+h.master()+"/submit?replication=000", "file", nil))(t); !bytes.Contains(r.Body, []byte(refusal)) {
		t.Errorf("a single copy of a file: %d %s", r.Status, r.Body)
	}
	if code, _, said := tool(t, h.binary, "s3", "replication", "000", "--yes", "--master", h.master()); !strings.Contains(said, refusal) {
		t.Errorf("single copies of objects: exit code %d: %s", code, said)
	}
}

// scrape returns the mount points that have a series above 0, by the series' name and the values of its other labels.
func (h diskHost) scrape(port string) map[string][]string {
	text := must(testkit.Get(h.t.Context(), everyNode, "http://"+port+"/metrics"))(h.t)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	mounts := map[string][]string{}
	for name, family := range must(parser.TextToMetricFamilies(bytes.NewReader(text)))(h.t) {
		for _, m := range family.Metric {
			series, mount := name, ""
			for _, l := range m.Label {
				if l.GetName() == "mount" {
					mount = l.GetValue()
				} else {
					series += " " + l.GetValue()
				}
			}
			if mount == "" {
				h.t.Errorf("%s has no mount point", series)
			}
			if m.GetGauge().GetValue()+m.GetCounter().GetValue() > 0 {
				mounts[series] = append(mounts[series], mount)
			}
		}
	}
	return mounts
}

// checkScrapes expects the metrics of all disks from each node, and those of the others while one node hangs.
func (h diskHost) checkScrapes() {
	t, disks := h.t, []string{h.disk(1), h.disk(2), h.disk(3), h.disk(4)}
	has := func(port, series string, want []string) error {
		if got := h.scrape(port)[series]; !slices.Equal(got, want) {
			return fmt.Errorf("%s at %s: %v", series, port, got)
		}
		return nil
	}
	for range disks {
		testkit.Await(t, "a scrape has all disks", func() error {
			return errors.Join(has(h.volume(), "weedd_ready", disks), has(h.master(), "weedd_ready", disks), has(h.volume(), "weedd_disk_state working", disks))
		})
	}

	h.logs.Expect(warnings.HostDiskLost...)
	hung := h.processOf(h.disk(4))
	defer syscall.Kill(hung, syscall.SIGCONT)
	if err := syscall.Kill(hung, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, "a scrape has the other disks, and the state", func() error {
		return errors.Join(has(h.master(), "process_open_fds", disks[:3]), has(h.master(), "weedd_disk_state hanging", disks[3:]))
	})
}

// processOf returns the id of the process that the host runs for a disk.
func (h diskHost) processOf(disk string) int {
	for _, list := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", h.Pid())))(h.t) {
		children, _ := os.ReadFile(list) // the thread may have ended
		for child := range strings.FieldsSeq(string(children)) {
			if command, _ := os.ReadFile("/proc/" + child + "/cmdline"); bytes.HasSuffix(command, []byte(disk+"\x00")) {
				return must(strconv.Atoi(child))(h.t)
			}
		}
	}
	h.t.Fatalf("no process works on %s", disk)
	return 0
}

// disksKeepShards fills volumes with encrypted objects until they go into shards by themselves. These must outlive a
// disk, and fit on the three that are left.
func disksKeepShards(t *testing.T, binary string) {
	t.Parallel()
	h := newDiskHost(t, binary, 4)
	key := filepath.Join(t.TempDir(), "s3-encryption.key")
	if err := os.WriteFile(key, []byte("bWFkZS11cCBrZXkgb2YgdGhlIHRlc3Qgb2YgZGlza3M=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	h.addS3Setting("encryption_key", key)
	h.env = append(h.env, "WEEDD_MASTER_VOLUME_SIZE_LIMIT=16MiB", "WEEDD_MASTER_CODE_AFTER=1s", "WEEDD_MASTER_WRITABLE_VOLUMES=1", "WEEDD_VOLUME_REPAIR_RATE=0B")
	h.startWhole()
	h.weedd("s3", "encryption", "use")
	l := newLedger(t, h.sdk())
	l.end = func() {}
	for range 20 {
		l.begun += 15 // the objects between have only kilobytes
		if err := l.writeNext(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	holders := h.awaitShards()

	h.logs.Expect(warnings.HostDiskLost...)
	disks := h.list().Disks
	dead := disks[slices.IndexFunc(disks, func(d cluster.HostDisk) bool { return d.Node == holders[0].Node })].Path
	rename(t, dead, filepath.Join(h.data, "away"))
	h.awaitState(dead, cluster.DiskMissing)
	l.verify()
	first, _ := ledgerObject(l.stored[0])
	must(l.client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("ledger"), Key: first}))(t)
	l.stored = l.stored[1:]
	h.weedd("disk", "remove", dead)
	h.awaitWhole()
	if holders := h.awaitShards(); len(holders) != 3 {
		t.Errorf("the shards are on %v", holders)
	}

	backup := t.TempDir()
	h.weedd("backup", backup)
	h.stop()
	ordinary := diskHost{loneNode(t, binary)}
	ordinary.startWhole()
	ordinary.weedd("restore", backup, "--replication", "000", "--encryption-key", key, "--decrypt")
	l.client = ordinary.sdk()
	l.verify()
	ordinary.stop()
}

// awaitShards waits until a volume is in 4+2 shards, and returns their holders.
func (h diskHost) awaitShards() (holders []volume.Holder) {
	testkit.AwaitWithin(h.t, wholeWithin, "a volume is in shards", func() error {
		v, err := view(h.t.Context(), h.node)
		for _, vol := range v.Volumes {
			if c := vol.Entry.Coding; c != nil && c.Stage == volume.CodingDone && len(vol.Entry.Joining) == 0 {
				if c.Data != 4 || c.Parity != 2 {
					h.t.Fatalf("the shards are %d+%d", c.Data, c.Parity)
				}
				holders = vol.Entry.InSync
				return nil
			}
		}
		return fmt.Errorf("none of %d is: %v", len(v.Volumes), err)
	})
	return holders
}

// checkSockets wants a connection to the Unix socket of some node. Each volume with two copies needs one.
func (h diskHost) checkSockets() {
	sockets := must(os.ReadFile("/proc/net/unix"))(h.t)
	for _, d := range h.list().Disks {
		if bytes.Count(sockets, []byte(d.Node+".weedd-grpc")) > 1 { // one of them listens
			return
		}
	}
	h.t.Errorf("the nodes use no Unix sockets:\n%s", sockets)
}
