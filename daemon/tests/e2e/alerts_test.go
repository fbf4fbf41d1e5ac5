//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"weedd/daemon/alerts/alertstest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// debianPython has the package python3-aiosmtpd.
const debianPython = "/usr/bin/python3"

// owner has a real relay, a real ntfy, and a monitor for the heartbeat.
type owner struct {
	*testing.T
	env     []string // of a daemon that tells this owner
	maildir string
	topic   string // its URL
	servers []*testkit.Process
	monitor *alertstest.Inbox
	texts   []string // a part of each message that has come
}

func newOwner(t *testing.T) *owner {
	t.Parallel()
	dir, address := t.TempDir(), newNetwork()+"1"
	certified := &s3Cluster{nodes: [3]*node{{addr: address}, {addr: address}, {addr: address}}}
	key := certified.certify(t)
	o := &owner{T: t, maildir: filepath.Join(dir, "mail"), topic: "http://" + address + ":2586/" + alertstest.Secret}
	o.servers = []*testkit.Process{
		{Command: []string{debianPython, "testdata/relay.py", address, "2587", certified.certificate, key, alertstest.Secret + "/#", o.maildir}},
		{Command: []string{os.Getenv("E2E_NTFY"), "serve", "--listen-http", address + ":2586", "--visitor-request-limit-burst", "100000"}},
	}
	for i, server := range o.servers {
		server.LogFile = filepath.Join(dir, fmt.Sprint(i, ".log"))
		server.Start(t)
	}
	testkit.Await(t, "ntfy answers", func() error { return getOK(o.topic + "/json?poll=1") })
	testkit.Await(t, "the relay answers", func() error {
		conn, err := net.Dial("tcp", address+":2587")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	o.monitor = alertstest.Serve(must(net.Listen("tcp", address+":0"))(t))
	t.Cleanup(o.monitor.Close)
	relay := fmt.Sprintf("smtp://me:%s%%2F%%23@%s:2587?from=weedd@example.org&to=me@example.org", alertstest.Secret, address)
	o.env = []string{
		"WEEDD_ALERTS_TO=" + relay + "," + o.topic, "WEEDD_ALERTS_HEARTBEAT=" + string(o.monitor.Heartbeat()),
		"WEEDD_ALERTS_NAME=büro", "SSL_CERT_FILE=" + certified.certificate,
	}
	return o
}

// mails returns the subject and the text of each mail, the oldest first.
func (o *owner) mails() (texts []string) {
	for _, path := range must(filepath.Glob(o.maildir + "/new/*"))(o.T) { // their names begin with the time
		m := must(mail.ReadMessage(bytes.NewReader(must(os.ReadFile(path))(o.T))))(o.T)
		subject := must(new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")))(o.T)
		texts = append(texts, subject+"\n"+string(must(io.ReadAll(quotedprintable.NewReader(m.Body)))(o.T)))
	}
	return texts
}

// pushes is mails for ntfy.
func (o *owner) pushes() (texts []string) {
	_, lines, err := request(http.MethodGet, o.topic+"/json?poll=1")
	if err != nil {
		o.Fatal(err)
	}
	for line := range bytes.Lines(lines) {
		var push struct{ Title, Message string }
		if err := json.Unmarshal(line, &push); err != nil {
			o.Fatalf("%s: %v", line, err)
		}
		texts = append(texts, push.Title+"\n"+push.Message)
	}
	return texts
}

// await waits for one more message with each of the texts, in both channels. No other may have come.
func (o *owner) await(within time.Duration, texts ...string) {
	o.Helper()
	o.texts = append(o.texts, texts...)
	for began, tick := time.Now(), time.Tick(5*time.Second); time.Since(began) < within; <-tick {
		if len(o.mails()) >= len(o.texts) && len(o.pushes()) >= len(o.texts) {
			o.Logf("after %v:\n%s", time.Since(began).Round(time.Second), o.pushes()[len(o.texts)-1])
			break
		}
	}
	has := func(message, text string) bool {
		return strings.HasPrefix(message, "weedd büro: ") && strings.Contains(message, text)
	}
	for _, got := range [][]string{o.mails(), o.pushes()} {
		if !slices.EqualFunc(got, o.texts, has) {
			o.Fatalf("want %q, got:\n%s", o.texts, strings.Join(got, "\n"))
		}
	}
}

func (o *owner) wantHeartbeat(beats bool) {
	o.Helper()
	if silence := time.Since(o.monitor.LastBeat()); (silence < 90*time.Second) != beats {
		o.Errorf("the last heartbeat came %v ago", silence)
	}
}

// startDisks starts a host with disks, and ends with a check that its log has no secret.
func (o *owner) startDisks(binary string, disks int) diskHost {
	h := newDiskHost(o.T, binary, disks)
	h.env = append(h.env, o.env...)
	h.startWhole()
	o.Cleanup(func() {
		if strings.Contains(h.Log.String(), alertstest.Secret) {
			o.Errorf("the log has a secret:\n%s", h.Log)
		}
	})
	h.weedd("alerts", "test")
	o.await(time.Minute, "a test")
	return h
}

func (h diskHost) unmount(disks ...int) {
	h.logs.Expect(warnings.HostDiskLost...)
	for _, number := range disks {
		rename(h.t, h.disk(number), filepath.Join(h.data, fmt.Sprint("away", number)))
		mkdir(h.t, h.disk(number))
	}
}

func (h diskHost) mountAgain(disks ...int) {
	for _, number := range disks {
		if err := os.Remove(h.disk(number)); err != nil {
			h.t.Fatal(err)
		}
		rename(h.t, filepath.Join(h.data, fmt.Sprint("away", number)), h.disk(number))
	}
	h.awaitWhole()
}

// The times of the daemon are the real ones, so this test waits for more than half an hour.
func TestAlerts(t *testing.T) {
	if os.Getenv("E2E_NTFY") == "" || exec.Command(debianPython, "-c", "import aiosmtpd").Run() != nil {
		notChecked(t, "messages to real servers: they need python3-aiosmtpd, and the program ntfy in E2E_NTFY")
	}
	const told, ended = 8 * time.Minute, 13 * time.Minute
	binary := testkit.Build(t, "weedd/daemon/weedd")

	t.Run("three hosts are restarted, and two are lost", func(t *testing.T) {
		o, nodes := newOwner(t), threeHosts(t, binary)
		for _, n := range nodes {
			n.env = append(n.env, o.env...)
			n.start()
		}
		awaitReady(t, nodes[:]...)
		if code, out, _ := tool(t, binary, "alerts", "test", "--master", nodes[0].master()); code != 0 {
			t.Fatal(out)
		}
		o.await(time.Minute, "a test", "a test", "a test")
		nodes[0].logs.Expect(warnings.Died...)
		for _, n := range nodes {
			stop(t, n)
			n.start()
			awaitReady(t, n)
			awaitWhole(t, n)
		}
		first, others := leaderOf(t, nodes[0], nodes)
		first.kill()
		o.await(told, "master "+first.master()+" is down")
		o.wantHeartbeat(true)
		others[0].kill()
		o.await(told, "no master leads")
		o.wantHeartbeat(false)
		first.start()
		others[0].start()
		o.await(ended, "No longer listed")
		o.wantHeartbeat(true)
	})

	t.Run("two disks die", func(t *testing.T) {
		o := newOwner(t)
		h := o.startDisks(binary, 6)
		h.stop()
		h.startWhole()
		l := newLedger(t, h.sdk())
		l.load()
		l.await(100)
		l.verify()
		h.unmount(1)
		o.await(told, "Error: disk "+h.disk(1)+" is missing")
		h.unmount(6)
		o.await(told, "2 disks are out of use")
		h.weedd("disk", "replace", h.disk(1))
		h.weedd("disk", "replace", h.disk(6))
		o.await(ended, ": healthy\nNo longer listed")
		l.verify()
	})

	t.Run("all disks are unmounted", func(t *testing.T) {
		o := newOwner(t)
		h := o.startDisks(binary, 4)
		h.unmount(1, 2, 3, 4)
		o.await(told, "no master runs")
		o.wantHeartbeat(false)
		h.mountAgain(1, 2, 3, 4)
		o.await(ended, "a master runs again")
	})

	t.Run("the channels die, and then a disk", func(t *testing.T) {
		o := newOwner(t)
		h := o.startDisks(binary, 3)
		for _, server := range o.servers {
			server.Kill()
		}
		h.logs.Expect("a message to the owner cannot be sent")
		h.unmount(3)
		testkit.AwaitWithin(t, told+2*time.Minute, "the heartbeat stops", func() error {
			if silence := time.Since(o.monitor.LastBeat()); silence < 2*time.Minute {
				return fmt.Errorf("the last one came %v ago", silence)
			}
			return nil
		})
		_, status, _ := tool(t, binary, "status", "--master", h.master())
		if !strings.Contains(status, "messages do not reach channel 2") || strings.Contains(status, alertstest.Secret) {
			t.Errorf("the heartbeat has stopped, and the status says:\n%s", status)
		}
	})

	t.Run("a backup program writes only its locks", func(t *testing.T) {
		o := newOwner(t)
		h := o.startDisks(binary, 3)
		h.weedd("s3", "bucket", "set", "ledger", "--expect-every", "1m", "--expect-prefix", "snapshots/")
		for _, key := range []string{"snapshots/1", "locks/1"} {
			must(h.sdk().PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("ledger"), Key: &key, Body: strings.NewReader("x")}))(t)
		}
		o.await(35*time.Minute, "bucket ledger is overdue")
		if getOK("http://"+h.master()+"/cluster/healthy") == nil {
			t.Error("a monitor sees nothing")
		}
	})
}
