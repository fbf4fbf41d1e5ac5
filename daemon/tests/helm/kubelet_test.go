//go:build e2e

package helm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

// pollInterval stands in for watches, and for the periods of probes.
const pollInterval = 200 * time.Millisecond

// kubelet runs the pods that the controllers create, each time at another address. It fails the test if a
// pod exits, or fails a probe that it has passed before.
type kubelet struct {
	t       *testing.T
	control *controlPlane
	hosts   string // the pods' /etc/hosts
	probes  *http.Client
	workers sync.WaitGroup
	seen    map[string]bool // pods by UID; only sync uses it

	// routes is held for writing while services changes, and for reading while a client connects.
	routes   sync.RWMutex
	services map[string][]endpoint

	mu       sync.Mutex
	running  map[string]*worker // by the pod's name
	held     map[string]bool    // pods that find no node
	nextHost map[string]int     // the last byte of a pod's next address, if the test has chosen one
	lastHost int
}

// worker runs one pod.
type worker struct {
	container
	process  testkit.Process
	deleted  chan struct{}
	onDelete sync.Once
	ready    atomic.Bool
}

func startKubelet(t *testing.T, control *controlPlane) *kubelet {
	k := &kubelet{
		t: t, control: control, hosts: filepath.Join(control.dir, "hosts"), lastHost: 1,
		seen: map[string]bool{}, running: map[string]*worker{}, held: map[string]bool{}, nextHost: map[string]int{},
		probes: &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}},
	}
	must(t, sh("", `touch "$1"; chmod 644 "$1"`, k.hosts))
	k.workers.Go(func() {
		for pause(t.Context()) {
			if err := errors.Join(k.syncServices(), k.syncPods(t.Context())); err != nil {
				t.Log(err) // the next round tries again
			}
		}
	})
	t.Cleanup(func() {
		k.workers.Wait()
		if t.Failed() {
			k.printLogs()
		}
	})
	return k
}

func (k *kubelet) printLogs() {
	logs, _ := filepath.Glob(filepath.Join(k.control.dir, "pod-*.log"))
	for _, name := range logs {
		text, _ := os.ReadFile(name)
		k.t.Logf("the end of %s:\n%s", filepath.Base(name), text[max(0, len(text)-12000):])
	}
}

// pause waits for the next poll. It reports whether the test goes on.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pollInterval):
		return true
	}
}

// syncServices does the work of DNS and kube-proxy.
func (k *kubelet) syncServices() error {
	services, err := k.control.endpoints()
	if err != nil {
		return err
	}
	k.routes.Lock()
	k.services = services
	k.routes.Unlock()
	hosts := "127.0.0.1 localhost\n" + gateway + " " + apiService + "\n"
	for _, name := range slices.Sorted(maps.Keys(services)) {
		for _, e := range services[name] {
			if e.Hostname != "" {
				hosts += fmt.Sprintf("%s %s.%s\n", e.IP, e.Hostname, name)
			}
		}
	}
	file, err := os.OpenFile(k.hosts, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%-1023s\n", hosts) // in place, since it is mounted, and never empty
	return errors.Join(err, file.Close())
}

func (k *kubelet) syncPods(ctx context.Context) error {
	var list struct{ Items []pod }
	if err := k.control.get(core+"pods", &list); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range list.Items {
		name := p.Metadata.Name
		w := k.running[name]
		switch {
		case w != nil && w.Metadata.UID == p.Metadata.UID && p.Metadata.DeletionTimestamp != "":
			w.onDelete.Do(func() { close(w.deleted) })
		case w == nil && !k.seen[p.Metadata.UID] && !k.held[name]:
			k.seen[p.Metadata.UID] = true
			k.startLocked(ctx, p)
		}
	}
	return nil
}

func (k *kubelet) startLocked(ctx context.Context, p pod) {
	name := p.Metadata.Name
	w := &worker{pod: p, control: k.control, host: k.nextHost[name], deleted: make(chan struct{})}
	delete(k.nextHost, name)
	if w.host == 0 {
		k.lastHost++
		w.host = k.lastHost
	}
	k.running[name] = w
	k.workers.Go(func() {
		if err := k.run(ctx, w); err != nil {
			k.t.Errorf("pod %s: %v", name, err)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.running, name)
	})
}

// run is the life of a pod.
func (k *kubelet) run(ctx context.Context, w *worker) error {
	path := core + "pods/" + w.Metadata.Name
	binding := fmt.Sprintf(`{"metadata": {"name": %q, "uid": %q}, "target": {"name": "node"}}`, w.Metadata.Name, w.Metadata.UID)
	if err := k.control.send(http.MethodPost, path+"/binding", binding); err != nil {
		k.t.Log(err) // it was deleted before it had a node
		return nil
	}
	if err := w.create(k.hosts); err != nil {
		return err
	}
	w.process.Command = w.command(w.Spec.Containers[0].Args...)
	w.process.LogFile = filepath.Join(k.control.dir, "pod-"+w.Metadata.Name+".log")
	err := w.process.Launch()
	if err == nil {
		err = k.watch(ctx, w)
	}
	if err == nil && ctx.Err() == nil {
		err = k.stop(ctx, w)
	}
	w.process.Kill()
	err = errors.Join(err, w.remove())
	if err != nil || ctx.Err() != nil {
		return err
	}
	return k.control.send(http.MethodDelete, path+"?gracePeriodSeconds=0", "")
}

// watch probes a pod until it is deleted.
func (k *kubelet) watch(ctx context.Context, w *worker) error {
	spec := w.Spec.Containers[0]
	if err := k.report(w, "False"); err != nil {
		return err
	}
	for started := false; pause(ctx); {
		select {
		case <-w.deleted:
			return nil
		default:
		}
		if err := w.process.Ended(); err != nil {
			return err
		}
		if !started {
			started = k.probe(w, spec.StartupProbe) == nil
			continue
		}
		if err := k.probe(w, spec.LivenessProbe); err != nil {
			return err
		}
		unready := k.probe(w, spec.ReadinessProbe)
		if w.ready.Load() && unready != nil {
			return unready
		}
		if !w.ready.Load() && unready == nil {
			w.ready.Store(true)
			if err := k.report(w, "True"); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *kubelet) probe(w *worker, p probe) error {
	req, err := http.NewRequest(http.MethodGet, w.url(p), nil)
	if err == nil {
		_, err = fetch(k.probes, req)
	}
	return err
}

func (k *kubelet) report(w *worker, ready string) error {
	status := `{"status": {"phase": "Running", "podIP": %q, "podIPs": [{"ip": %[1]q}], "conditions": [{"type": "Ready", "status": %q}]}}`
	return k.control.send(http.MethodPatch, core+"pods/"+w.Metadata.Name+"/status", fmt.Sprintf(status, w.ip(), ready))
}

// stop ends a pod. Its sleep is taken to be just long enough: it ends when no Service sends requests there.
func (k *kubelet) stop(ctx context.Context, w *worker) error {
	if w.Spec.Containers[0].Lifecycle.PreStop.Sleep == nil {
		return errors.New("it does not sleep before it stops, so clients would be refused")
	}
	for k.isRouted(w) && pause(ctx) {
	}
	return testkit.Stop(&w.process)
}

func (k *kubelet) isRouted(w *worker) bool {
	k.routes.RLock()
	defer k.routes.RUnlock()
	service := w.Metadata.Name[:strings.LastIndex(w.Metadata.Name, "-")]
	return slices.ContainsFunc(k.services[service], func(e endpoint) bool { return e.TargetRef.UID == w.Metadata.UID })
}

// worker returns the worker of a pod; nil if the pod does not run.
func (k *kubelet) worker(name string) *worker {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.running[name]
}

// hold keeps the next pod of that name from starting.
func (k *kubelet) hold(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held[name] = true
}

// release lets a pod start, with that last byte of its address; 0 is a new one.
func (k *kubelet) release(name string, host int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held[name], k.nextHost[name] = false, host
}
