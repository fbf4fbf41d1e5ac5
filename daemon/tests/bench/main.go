//go:build e2e

// Command bench compares the speed of weedd with that of other servers: a bare HTTP server that
// does the same work without any guarantees, the least that weedd's guarantees cost, and any
// that -peer names.
//
// All servers are separate processes on loopback that run during the whole measurement.
// They are driven in turns: each round drives every server once, and the report has the
// median of the rounds' ratios. So noise of the machine affects all alike. The load
// generator writes HTTP itself, over keep-alive connections, so that it is not what is
// measured. Backups and restores are compared with cp in the same way.
//
//	go build -o weedd ./daemon/weedd
//	go run -tags e2e ./daemon/tests/bench -weedd ./weedd -only 'GET 4M|submit'
//
// Because of the build tag, "go install ./..." does not install it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

type options struct {
	weedd       string
	floor       bool
	old         string
	rounds      int
	duration    time.Duration
	size        int
	files       int
	connections int
	copyMiB     int
	peers       peers
	only        *regexp.Regexp
	json        bool
	dir         string
}

func main() {
	var o options
	bare := flag.String("bare", "", "internal: serve as the bare server, appending to a file in this directory")
	flag.BoolVar(&o.floor, "floor", false, "internal: the bare server gives weedd's guarantees")
	flag.StringVar(&o.weedd, "weedd", "./weedd", "the binary to measure")
	flag.StringVar(&o.old, "old", "", "a second binary to measure in the same rounds")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; each round measures every server once")
	flag.DurationVar(&o.duration, "duration", 600*time.Millisecond, "duration of each measurement")
	flag.IntVar(&o.size, "size", 1024, "file size in bytes")
	flag.IntVar(&o.files, "files", 2000, "number of files to read from")
	flag.IntVar(&o.connections, "connections", 0, "use only this number of connections, e.g. for profiling (default 16, then 64; fewer for large files)")
	flag.IntVar(&o.copyMiB, "copy-mib", 512, "MiB of files to back up and restore; the disk needs three times as much")
	only := flag.String("only", "", "measure only the series whose names match this regular expression, e.g. for profiling")
	flag.BoolVar(&o.json, "json", false, "print JSON instead of a table")
	flag.Var(&o.peers, "peer", peerUsage)
	flag.StringVar(&o.dir, "dir", "", "where to put data, on the disk to be measured (default: a temporary directory)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if o.only, err = regexp.Compile(*only); err != nil {
		fmt.Fprintln(os.Stderr, "bench: -only:", err)
		os.Exit(2)
	}
	if *bare != "" {
		err = serveBare(ctx, *bare, o)
	} else {
		err = run(ctx, o, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	dir, err := os.MkdirTemp(o.dir, "weedd-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if o.dir, err = filepath.Abs(dir); err != nil { // servers run in directories of their own
		return err
	}
	all, copies := choose(o), chooseCopies(o)
	if len(all)+len(copies) == 0 {
		return errors.New("-only matches no series; series have names such as \"GET weedd\"")
	}
	s := &servers{o: o, started: map[string]cluster{}}
	defer func() { err = errors.Join(err, s.stop()) }()
	rep, err := measure(ctx, o, all, copies, s)
	if err != nil {
		return err
	}
	if o.json {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		return enc.Encode(rep)
	}
	return rep.print(out)
}
