package daemontest_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

// looking has the command lines that only look, with their exit codes. FID is a file, and VOLUME its volume.
var looking = map[string]int{
	"status": 0, "status --whole": 0, "fix": 0, "events": 0, "alerts test": 1, "explain VOLUME": 0, "ls": 0, "ls s3://photos": 0, "get FID -": 0, "stat FID": 0,
	"balance --dry-run": 0, "repair --dry-run": 0, "code VOLUME --undo --dry-run": 0, "replication pics": 0, "replication pics 000 --dry-run": 0,
	"takeover --dry-run": 0, "forget VOLUME": 1, "merge VOLUME": 1, "promote VOLUME nobody": 1, "collection delete pics": 2, "finalize": 2,
	"backup /b": 0, "restore /b --dry-run": 0, "restore /b s3://photos --keys --dry-run": 0,
	"s3 key list": 0, "s3 key access list": 0, "s3 key policy list app": 0, "s3 key policy show app none": 1,
	"s3 policy list": 0, "s3 policy show readonly": 0, "s3 group list": 0,
	"s3 bucket list": 0, "s3 explain GetObject photos/cat --key app --referer https://example.org/": 0, "s3 check": 0,
	"s3 lifecycle photos": 0, "s3 trash": 0, "s3 rewind s3://photos --at 1s": 0, "s3 salvage --dry-run": 0, "s3 encryption status": 0, "s3 replication": 0,
	"s3 target list": 0, "s3 target test none": 1, "s3 target compare none": 1, "s3 replica conflicts none": 1, "s3 watch photos": 1,
}

// notLooking has the other commands. Each begins a command's path.
var notLooking = []string{
	// These change something.
	"put", "rm", "upload", "bench", "chaos", "drain", "readonly", "master", "s3 key", "s3 policy", "s3 group", "s3 bucket", "s3 compact", "s3 reset-time",
	"s3 import", // TestOnlyARealImportRulesOutADowngrade has its dry run
	"s3 encryption use", "s3 encryption reseal", "s3 replica accept", "s3 replica promote",
	"s3 target add", "s3 target set", "s3 target pause", "s3 target resume", "s3 target remove", "s3 target drop",
	// These work on this host, or send only plain reads.
	"run", "server", "weed", "recover", "config", "version", "volume", "backup check", "backup list", "backup prune", "doctor", "ready", "token", "download",
	"disk", "work-on-disk", // the e2e test of a conversion downgrades to 0.4.0 after its dry run
}

func TestEveryCommandIsKnownToLookOrNot(t *testing.T) {
	t.Parallel()
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		path := strings.TrimPrefix(c.CommandPath(), "weedd ") + " "
		looks := slices.ContainsFunc(slices.Collect(maps.Keys(looking)), func(line string) bool { return strings.HasPrefix(line+" ", path) })
		other := slices.ContainsFunc(notLooking, func(group string) bool { return strings.HasPrefix(path, group+" ") })
		if c.HasParent() && !looks && !other {
			t.Errorf("weedd %sis neither in looking nor in notLooking", path)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(cli.Commands())
}

// newStoreOfFirstVersion founds S3 as 0.3.0 would. Its bucket has what makes later releases decide otherwise.
func newStoreOfFirstVersion(t *testing.T, hosts int) *s3BackupHost {
	c := daemontest.New(t)
	c.Protocol = metadata.FirstVersion
	h := &s3BackupHost{backupHost: newBackupHost(t, c.Start(hosts, s3BackupSettings))}
	h.key = c.AddS3Key("app")
	h.s3("PUT", "/photos", "")
	h.s3("PUT", "/photos?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	h.s3("PUT", "/photos?policy", `{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}}`)
	h.s3("PUT", "/photos?lifecycle", "<LifecycleConfiguration><Rule><Prefix>old</Prefix><Status>Enabled</Status><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>")
	h.s3("PUT", "/photos/cat", "a cat")
	return h
}

// upgrade restarts each node with this build's protocol version.
func (h *s3BackupHost) upgrade() {
	h.c.Protocol = 0
	for _, n := range h.c.Nodes {
		n.Stop()
		n.Start()
		h.c.AwaitReady()
		h.c.AwaitMetadata()
	}
	h.c.AwaitReported()
}

func (h *backupHost) wantOldest(release, after string) {
	h.t.Helper()
	time.Sleep(3 * time.Second) // the leader keeps its view for a moment
	if v, err := h.c.View(); err != nil || v.Oldest.Number != release {
		h.t.Fatalf("after %s, the oldest release is %s, %v; want %s", after, v.Oldest, err, release)
	}
}

func TestNothingThatOnlyLooksRulesOutADowngrade(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newStoreOfFirstVersion(t, 1)
		fid := h.put("collection=pics", 100)
		h.upgrade()
		h.backUp()
		operands := strings.NewReplacer("FID", fid, "VOLUME", volumeOf(t, fid).String())
		for _, line := range slices.Sorted(maps.Keys(looking)) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			out := h.command(ctx, h.c.Dial, operands.Replace(line)+" --master "+h.c.MasterList())
			cancel()
			if err := out.Want(looking[line]); err != nil || strings.Contains(out.Stderr, "warning: this rules out") {
				t.Errorf("weedd %s: %v %s", line, err, out.Stderr)
			}
			h.wantOldest("0.3.0", "weedd "+line)
		}
		h.getEveryRoute(fid)
		h.wantOldest("0.3.0", "a GET of every route")
		h.readByS3(h.key)
		h.wantOldest("0.3.0", "every read of S3")
		h.readByS3(h.assumeRole())
		h.wantOldest("0.3.0", "the reads of a session")

		// The command of 0.4.0 does not ask to keep a downgrade possible.
		watch := []byte(`{"action":"add","id":"1","bucket":"photos"}`)
		r, err := testkit.Send(h.c.HTTP, http.MethodPost, "http://"+h.node().Self.MasterHTTP+"/cluster/s3/targets/watch", watch)
		if err != nil || !strings.Contains(string(r.Body), "no watch was begun") {
			t.Error(r, err)
		}
		h.wantOldest("0.3.0", "a watch of an earlier command")
		h.admin(1, "watch photos", "no watch was begun", "releases before 0.4.0", "weedd finalize")
		if said := h.command(t.Context(), h.c.Dial, "finalize --yes --master "+h.c.MasterList()); said.Exit != 0 || said.Stderr != "" {
			t.Fatalf("weedd finalize: %+v", said)
		}
		w := startWatch(h.c, "photos")
		w.interrupt()
		<-w.exit
	})
}

// getEveryRoute sends a GET for each path of the HTTP API, to both ports. The pages use no other reads but the
// listings and S3.
func (h *s3BackupHost) getEveryRoute(fid string) {
	text, err := os.ReadFile("../../docs/reference/openapi.json")
	var api struct{ Paths map[string]any }
	if err != nil || json.Unmarshal(text, &api) != nil || len(api.Paths) == 0 {
		h.t.Fatal("openapi.json has no paths:", err)
	}
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		path = strings.ReplaceAll(path, "{fid}", fid)
		for _, port := range []string{h.node().Self.MasterHTTP, h.node().Self.VolumeHTTP} {
			if _, err := testkit.Send(h.c.HTTP, http.MethodGet, "http://"+port+path, nil); err != nil {
				h.t.Error(err)
			}
		}
	}
}

// readByS3 sends each GET and HEAD that the gateway has a handler for, as a browser would.
func (h *s3BackupHost) readByS3(key signature.Signer) {
	source, err := os.ReadFile("../../s3/api/operations.go")
	reads := regexp.MustCompile(`request: "(GET|HEAD) (\S+)", handle`).FindAllStringSubmatch(string(source), -1)
	if err != nil || len(reads) < 30 {
		h.t.Fatalf("%d reads were found: %v", len(reads), err)
	}
	served := 0
	for _, read := range reads {
		req := h.node().S3Request(key, read[1], strings.NewReplacer("/bucket", "/photos", "/key", "/cat").Replace(read[2]), nil)
		req.Header.Set("Referer", "https://example.org/")
		r, err := testkit.Do(h.c.HTTP, req)
		if err != nil || r.Status == http.StatusForbidden || r.Status >= http.StatusInternalServerError {
			h.t.Error(r, err)
		}
		if r.Succeeded() {
			served++
		}
	}
	if served < len(reads)/2 { // the others find no such setting, or lack a parameter
		h.t.Errorf("only %d of %d reads were served", served, len(reads))
	}
}

// assumeRole returns a session of the host's key.
func (h *s3BackupHost) assumeRole() signature.Signer {
	const form = "Action=AssumeRole&Version=2011-06-15&RoleSessionName=look"
	req, _ := http.NewRequest(http.MethodPost, "http://"+h.node().Self.S3HTTP, strings.NewReader(form))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	credentials := aws.Credentials{AccessKeyID: h.key.AccessKey, SecretAccessKey: h.key.Secret}
	if err := v4.NewSigner().SignHTTP(h.t.Context(), credentials, req, fmt.Sprintf("%x", sha256.Sum256([]byte(form))), "sts", "us-east-1", time.Now()); err != nil {
		h.t.Fatal(err)
	}
	r, err := testkit.Do(h.c.HTTP, req)
	var response struct {
		Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string } `xml:"AssumeRoleResult>Credentials"`
	}
	if err != nil || !r.Succeeded() || xml.Unmarshal(r.Body, &response) != nil {
		h.t.Fatal(r, err)
	}
	c := response.Credentials
	return signature.Signer{AccessKey: c.AccessKeyId, Secret: c.SecretAccessKey, Token: c.SessionToken}
}

// interruptingWriter presses Ctrl-C when it gets a text.
type interruptingWriter struct {
	at        string
	interrupt func()
	said      strings.Builder
}

func (w *interruptingWriter) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.at) {
		w.interrupt()
	}
	return w.said.Write(p)
}

// wantWarningFirst runs a command at a master that does not lead, if there is one, and interrupts it at its
// warning. The same downgrades must then be possible as before.
func (h *backupHost) wantWarningFirst(line, oldest, needed string) {
	h.t.Helper()
	at := h.c.Leader()
	if i := slices.IndexFunc(h.c.Nodes, func(n *daemontest.Node) bool { return n != at && n.Self.MasterHTTP != "" }); i >= 0 {
		at = h.c.Nodes[i]
	}
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	stderr := &interruptingWriter{at: "this rules out a downgrade to releases before " + needed, interrupt: interrupt}
	exit := cli.Run(ctx, cli.Env{Dial: h.c.Dial, FS: h.disk, Stderr: stderr}, strings.Fields(line+" --master "+at.Self.MasterHTTP))
	if ctx.Err() == nil || exit == 0 {
		h.t.Errorf("weedd %s has not warned, or has gone on: exit code %d\n%s", line, exit, &stderr.said)
	}
	h.wantOldest(oldest, "the interrupted weedd "+line)
}

func TestACommandOfS3SaysFirstThatItRulesOutADowngrade(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newStoreOfFirstVersion(t, 3)
		h.admin(0, "key add site --create-buckets=false")
		time.Sleep(time.Minute)
		h.s3("PUT", "/photos/cat", "another cat")
		h.upgrade()
		for _, n := range h.c.Nodes {
			n.SetEncryptionKeys(daemontest.KeyA)
		}
		for _, line := range []string{
			"key add reader --all-buckets read", "key set app --bucket-limit 3", "key disable app",
			"key trust app --issuer https://example.org --audience weedd --subject ci", "encryption use",
			"target add hook --webhook http://127.0.0.1:9/", "replica accept photos --key site", "rewind s3://photos --at 50s --apply",
		} {
			h.wantWarningFirst("s3 "+line, "0.3.0", "0.4.0")
		}
		h.admin(0, "key disable app", "warning: this rules out a downgrade to releases before 0.4.0")
		h.wantOldest("0.4.0", "a command that was not interrupted")
		if said := h.command(t.Context(), h.c.Dial, "s3 key enable app --master "+h.c.MasterList()); said.Exit != 0 || said.Stderr != "" {
			t.Errorf("a command that ends nothing: %+v", said)
		}
	})
}

// The bytes of a repair are a stream, which the command must send again.
func TestARepairSaysFirstThatItRulesOutADowngrade(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newStoreOfFirstVersion(t, 1)
		h.backUp()
		h.loseBlobs()
		h.upgrade()
		h.wantWarningFirst("restore /b", "0.3.0", "0.4.0")
		h.restore(0, "", "warning: this rules out a downgrade to releases before 0.4.0", "repaired 1 object")
		h.wantObject("/photos/cat", "a cat")
	})
}

func TestACommandForVolumesSaysFirstThatItRulesOutADowngrade(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		small := func(_ int, c *config.Config) { c.Master.VolumeSizeLimit = config.MiB }
		h := newBackupHost(t, daemontest.Start(t, 3, backupSettings, small))
		id := volumeOf(t, h.put("collection=pics&replication=001", 100)).String()
		h.backUp()
		h.run(0, "balance --master "+h.c.MasterList())
		h.run(0, "balance --pause 1s --master "+h.c.MasterList())
		h.wantWarningFirst("replication pics 002", "0.1.0", "0.2.0")
		h.wantWarningFirst("code --undo "+id, "0.1.0", "0.2.0")

		h.c = h.c.Neighbor().Start(1, backupSettings, small)
		h.wantWarningFirst("restore /b --replication 000", "0.1.0", "0.3.0")
		fill(t, h.c, 4, "000")
		h.c.Add(1, backupSettings, small, func(_ int, c *config.Config) { c.Roles = cluster.RoleVolume })
		h.c.Await("moves are planned", func() error {
			return h.c.Weedd("balance --dry-run --json --master "+h.node().Self.MasterHTTP).Want(0, `"from"`)
		})
		h.wantWarningFirst("balance", "0.1.0", "0.2.0")
	})
}
