//go:build e2e

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vnet/faultnet"
)

// operator types the real commands, on a host of its own. Safe for concurrent use.
type operator struct {
	w       *world
	net     *faultnet.Host
	running sync.WaitGroup // commands in the background

	mu   sync.Mutex
	last string          // the problems of the last status
	said map[string]bool // every problem that the status has shown, unless it was an info
}

// commandLimit is when the operator presses Ctrl-C.
const commandLimit = 90 * time.Second

func newOperator(w *world) *operator {
	return &operator{w: w, net: w.net.Host(operatorIP), said: map[string]bool{}}
}

// exec runs weedd with args. fs is that of the host on which it runs, if that matters.
func (o *operator) exec(fs vfs.FS, args ...string) (stdout []byte, stderr string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	return o.execUntil(ctx, cli.Env{FS: fs, Dial: o.dial}, args...)
}

// execUntil runs weedd with the disk and the network of env.
func (o *operator) execUntil(ctx context.Context, env cli.Env, args ...string) (stdout []byte, stderr string, code int) {
	if args[0] == "restore" && !slices.Contains(args, "--encryption-key") {
		args = append(slices.Clone(args), "--encryption-key", o.w.operatorKeyFile())
	}
	out := daemontest.Command(ctx, env, args...)
	return []byte(out.Stdout), out.Stderr, out.Exit
}

func (o *operator) withMasters(args ...string) []string {
	return append(args, "--master", strings.Join(o.w.addresses.Load().masters, ","))
}

// run runs a command that asks the masters, and reports whether it succeeded.
func (o *operator) run(args ...string) bool { return o.runOn(nil, o.withMasters(args...)...) }

func (o *operator) runOn(fs vfs.FS, args ...string) bool {
	stdout, stderr, code := o.exec(fs, args...)
	o.w.journal.note("$ weedd %s\n%s%sexit code %d", strings.Join(args, " "), stdout, stderr, code)
	return code == 0
}

// background is run beside the next steps.
func (o *operator) background(args ...string) { o.running.Go(func() { o.run(args...) }) }

// request sends a request to a master, as with curl.
func (o *operator) request(master, path string) (status int) {
	client := &http.Client{Transport: &http.Transport{DialContext: o.dial, DisableKeepAlives: true}, Timeout: commandLimit}
	status, body := send(client, http.MethodPost, master+path, nil)
	o.w.journal.note("$ curl %s%s\n%d %.200s", master, path, status, body)
	return status
}

// status runs weedd status, and reports whether it exits with 0.
func (o *operator) status(flags ...string) (view cluster.View, healthy bool) {
	return o.statusAt(o.w.addresses.Load().masters, flags...)
}

func (o *operator) statusAt(masters []string, flags ...string) (view cluster.View, healthy bool) {
	stdout, stderr, code := o.exec(nil, append([]string{"status", "--json", "--master", strings.Join(masters, ",")}, flags...)...)
	return o.noteStatus(stdout, stderr), code == 0
}

// noteSaid counts a text among those that the operator has read.
func (o *operator) noteSaid(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.said[text] = true
}

// noteStatus reads the output of weedd status --json.
func (o *operator) noteStatus(stdout []byte, stderr string) (view cluster.View) {
	if len(stdout) > 0 {
		o.w.must(json.Unmarshal(stdout, &view))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.last = stderr
	for _, p := range view.Problems {
		text := describe(p)
		o.last += text + "\n"
		if p.Severity != cluster.SeverityInfo && !o.said[text] {
			o.said[text] = true
			o.w.journal.note("status: %s", text)
		}
	}
	return view
}

func describe(p cluster.ViewProblem) string {
	text := fmt.Sprintf("%s %s: %s", p.Severity, p.Type, p.What)
	if p.First != "" {
		text += " -> " + p.First
	}
	if p.Command != "" {
		text += fmt.Sprintf(" -> %s$ %s", p.On, p.Command)
	}
	return text
}

func (o *operator) lastStatus() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last
}

// told reports whether the status has named a file or one of its volumes.
func (o *operator) told(f *file) bool {
	names := f.id.String() + `|\b(volumes?|forget|promote|merge) ([\d, ]*[ ,])?(` + f.id.Volume.String()
	for _, id := range f.places {
		names += "|" + id.String()
	}
	pattern := regexp.MustCompile(names + `)\b`)
	o.mu.Lock()
	defer o.mu.Unlock()
	for text := range o.said {
		if pattern.MatchString(text) {
			return true
		}
	}
	return false
}

func (o *operator) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := o.net.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return tappedConn{conn}, nil
}

// tappedConn prints the kind of each cluster.Operation that a command sends.
type tappedConn struct{ net.Conn }

var operationBody = regexp.MustCompile(`^\{"(\w+)":`) // other bodies in JSON only add names that nothing asks for

func (c tappedConn) Write(p []byte) (int, error) {
	_, afterHeader, _ := bytes.Cut(p, []byte("\r\n\r\n"))
	for _, body := range [][]byte{p, afterHeader} {
		if m := operationBody.FindSubmatch(body); m != nil {
			fmt.Printf("%s%s\n", operationMark, m[1])
		}
	}
	return c.Conn.Write(p)
}

// someVolume returns the number of a volume that the clients have used.
func (w *world) someVolume(pick int) string {
	if files := w.files.list(); len(files) > 0 {
		return choose(pick, files...).id.Volume.String()
	}
	return "1"
}

func deleteCollection(w *world, _ *host, s step) {
	name, master := choose(s.pick, collections...), choose(s.pick/2, w.addresses.Load().masters...)
	w.operator.running.Go(func() {
		w.files.dropCollection(name, func() bool {
			return w.operator.request(master, "/col/delete?collection="+name) == http.StatusNoContent
		})
	})
}

func vacuum(w *world, _ *host, s step) {
	master := choose(s.pick, w.addresses.Load().masters...)
	w.operator.running.Go(func() { w.operator.request(master, "/vol/vacuum?garbageThreshold=0.001") })
}

func drain(w *world, h *host, s step) {
	h = w.server(h)
	place := []string{h.serverAddr()}
	if s.pick%2 == 0 {
		place = append(place, choose(s.pick/2, h.disks...).path)
	}
	w.operator.background(append([]string{"drain"}, place...)...)
	w.later(s.lasts+time.Second, "drain", func() { w.operator.background(append([]string{"drain", "--undo"}, place...)...) })
}

func repair(w *world, _ *host, _ step) { w.operator.background("repair") }

func balance(w *world, _ *host, s step) {
	w.operator.background(choose(s.pick, []string{"balance"}, []string{"balance"}, []string{"balance", "--pause", "20s"})...)
}

func makeReadOnly(w *world, _ *host, s step) {
	id := w.someVolume(s.pick)
	w.operator.background("readonly", id)
	w.later(s.lasts, "read-only volume", func() { w.operator.background("readonly", "--undo", id) })
}

func code(w *world, _ *host, s step) {
	w.operator.background(choose(s.pick, []string{"code", "--collection", "cold"}, []string{"code", "--undo", "--all"})...)
}

func changeReplication(w *world, _ *host, s step) {
	w.operator.background("replication", choose(s.pick, collections...), w.chooseReplication(s.pick/2))
}

func (w *world) chooseReplication(pick int) string {
	values := []string{"001", "002", "001", "002", "000"}
	if w.shape.racks > 1 {
		values = []string{"010", "020", "011", "001", "000"}
	}
	return choose(pick, values...)
}

// ask types the commands that change nothing unless a disaster calls for them, or --yes is given.
// The advice of the status adds that.
func ask(w *world, h *host, s step) {
	id := w.someVolume(s.pick)
	for _, args := range [][]string{{"explain", id}, {"promote", id, w.server(h).serverAddr()}, {"forget", id}, {"merge", id}, {"takeover", "--dry-run"}} {
		w.operator.background(args...)
	}
}

// reload changes the keys that change live, on all hosts.
func reload(w *world, _ *host, _ step) {
	for _, h := range w.present() {
		h.reloads++
		h.reload()
	}
}

func restart(w *world, h *host, s step) {
	h.stop()
	w.startLater(s.lasts, h)
}

// mostHosts limits the hosts that a story and its advice may add.
const mostHosts = 9

// addHost adds a volume server to the rack that has the fewest.
func addHost(w *world, _ *host, _ step) {
	servers := make([]int, w.shape.racks)
	for _, h := range w.present() {
		if h.server {
			servers[h.rack]++
		}
	}
	rack := 0
	for i, n := range servers {
		if n < servers[rack] {
			rack = i
		}
	}
	if len(w.present()) < mostHosts {
		w.newHost("v", rack).start()
	}
}

func newAddress(w *world, h *host, s step) {
	h.stop()
	w.net.Host(h.ip).PowerOff()
	h.ip = w.newIP()
	w.announce()
	w.startLater(s.lasts, h)
}
