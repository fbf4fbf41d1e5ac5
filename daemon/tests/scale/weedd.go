//go:build e2e

package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	_ "net/http/pprof" // registers /debug/pprof
	"os"
	"os/signal"
	"runtime/pprof"
	"sync"
	"syscall"

	"weedd/daemon/cli"
)

// These variables of the environment turn this program into weedd, and give it a port for profiles.
const (
	asWeeddVariable  = "SCALE_AS_WEEDD"
	profilesVariable = "SCALE_PROFILES"
)

// serveAsWeedd runs weedd's command line and exits, if the environment asks for that.
func serveAsWeedd() {
	if addr := os.Getenv(profilesVariable); addr != "" {
		p := new(profiler)
		http.HandleFunc("/start", p.start)
		http.HandleFunc("/stop", p.stop)
		go func() { fmt.Fprintln(os.Stderr, http.ListenAndServe(addr, nil)) }()
	}
	if os.Getenv(asWeeddVariable) == "" {
		return
	}
	signals := func() <-chan os.Signal {
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		return c
	}
	os.Exit(cli.Run(context.Background(), cli.Env{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		Environ: os.Environ(), Program: "weedd", Signals: signals}, os.Args[1:]))
}

// profiler records one profile of processor time after another.
type profiler struct {
	mu       sync.Mutex
	recorded bytes.Buffer
}

// start begins a profile.
func (p *profiler) start(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := pprof.StartCPUProfile(&p.recorded); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

// stop ends the profile, and responds with it. The response is empty if none was begun.
func (p *profiler) stop(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pprof.StopCPUProfile()
	_, _ = p.recorded.WriteTo(w) // the caller notices
}
