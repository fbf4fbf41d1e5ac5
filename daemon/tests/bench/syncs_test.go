//go:build e2e

package main

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var syncsOld = flag.String("syncs-old", "", "Syncs: absolute path of a second binary to measure")

const syncDelay = 30 * time.Millisecond

// BenchmarkSyncs counts the syncs for which one client's small request waits, one after another. strace makes
// each sync slower, and the count is by how many such delays the median latency grows.
func BenchmarkSyncs(b *testing.B) {
	if _, err := exec.LookPath("strace"); err != nil {
		b.Skip(err)
	}
	for _, nodes := range []int{1, 3} {
		for _, build := range [][2]string{{"weedd", weeddProgram(b)}, {"old", *syncsOld}} {
			if name, program := build[0], build[1]; program != "" {
				b.Run(fmt.Sprintf("nodes=%d/%s", nodes, name), func(b *testing.B) { countSyncs(b, program, nodes) })
			}
		}
	}
}

func countSyncs(b *testing.B, weedd string, nodes int) {
	fast := medianLatencies(b, withSlowSyncs(b, weedd, time.Microsecond), nodes)
	for kind, slow := range medianLatencies(b, withSlowSyncs(b, weedd, syncDelay), nodes) {
		b.ReportMetric(float64(slow-fast[kind])/float64(syncDelay), "syncs/"+kind)
	}
	b.ReportMetric(0, "ns/op")
}

// medianLatencies starts a cluster, and returns how long it takes for each kind of small request.
func medianLatencies(b *testing.B, weedd string, nodes int) map[string]time.Duration {
	c, err := startMasters(b.Context(), weedd, b.TempDir(), nodes, true)
	defer c.kill()
	must(b, err)
	medians := map[string]time.Duration{}
	for _, kind := range []struct {
		name string
		send func(*process, int) error
	}{{"submit", submitSmall}, {"PUT", objectRequest(http.MethodPut, smallBody)}, {"DELETE", objectRequest(http.MethodDelete, nil)}} {
		var took []time.Duration
		for i := range 31 {
			began := time.Now()
			must(b, kind.send(c[i%nodes], i))
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		medians[kind.name] = took[len(took)/2]
	}
	return medians
}

// syncsTrace follows the path of a program with slow syncs in that of the file which lists its syncs.
const syncsTrace = ".trace"

// withSlowSyncs returns a program that runs weedd, and delays the end of each of its syncs.
func withSlowSyncs(b *testing.B, weedd string, delay time.Duration) string {
	const syncs = "fsync,fdatasync"
	script := fmt.Sprintf("#!/bin/sh\nexec strace --follow-forks --seccomp-bpf --output=\"$0%s\" --trace=%s --inject=%s:delay_exit=%d '%s' \"$@\"\n",
		syncsTrace, syncs, syncs, delay.Microseconds(), strings.ReplaceAll(weedd, "'", `'\''`))
	path := filepath.Join(b.TempDir(), "weedd")
	must(b, os.WriteFile(path, []byte(script), 0o700))
	return path
}

func submitSmall(p *process, _ int) error {
	req, err := http.NewRequest(http.MethodPost, p.url(p.Master)+"/submit", strings.NewReader("a small file"))
	if err != nil {
		return err
	}
	return sendOnce(req)
}

func objectRequest(method string, body []byte) func(*process, int) error {
	return func(p *process, i int) error {
		req, err := http.NewRequest(method, p.url(p.S3)+"/"+s3Bucket+"/"+objectKey(i), strings.NewReader(string(body)))
		if err != nil {
			return err
		}
		s3Signer.Sign(req, time.Now())
		return sendOnce(req)
	}
}

// sendOnce returns an error unless a request succeeds.
func sendOnce(req *http.Request) error {
	resp, err := httpClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode/100 == 2 {
		return err
	}
	return fmt.Errorf("%s %s: %s", req.Method, req.URL, resp.Status)
}
