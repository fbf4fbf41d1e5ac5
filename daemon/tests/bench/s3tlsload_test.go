//go:build e2e

package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"weedd/daemon/probe"
)

// urlLoad is one turn of requests for signed URLs.
type urlLoad struct {
	tlsRow
	urls    []string // of the nodes
	targets []string // paths with their signatures
}

// wrkScript spreads the threads over the nodes, and the targets over the threads. Its arguments are the method, the
// header fields and the number of threads. A thread with a large body overwrites one object again and again: wrk would be
// busy copying new requests.
const wrkScript = `
local nodes, started = {}, 0
for port in io.lines("ports") do nodes[#nodes + 1] = port end

function setup(thread)
	started = started + 1
	thread.addr = wrk.lookup(wrk.host, nodes[started % #nodes + 1])[1]
	thread:set("at", started)
end

function init(args)
	method, threads, targets = args[1], tonumber(args[3]), {}
	for target in io.lines("targets") do targets[#targets + 1] = target end
	local body = io.open("body"):read("*a")
	rest = " HTTP/1.1\r\n" .. args[2] .. "\r\n" .. body
	if #body >= 2^20 then
		wrk.method, wrk.path, wrk.body, wrk.headers.Host = method, targets[at], body, wrk.host
		request = nil
	end
end

function request()
	at = at + threads
	return method .. " " .. targets[at % #targets + 1] .. rest
end

function done(s)
	local e = s.errors
	print(string.format("outcome %d %d %d %d", s.requests, s.duration, s.bytes, e.connect + e.read + e.write + e.status + e.timeout))
end
`

// wrkThreads is one for each node of the largest setup. A single node needs several, too: a thread reads all answers
// that have come before it sends new requests, and a fast server would be idle meanwhile.
const wrkThreads = 3

// withWrk sends the load with wrk, and returns the number of answers.
func (l urlLoad) withWrk(b *testing.B) (count int, took time.Duration) {
	dir, fields := b.TempDir(), "Host: "+s3Host+"\r\n"
	defer os.RemoveAll(dir)
	if l.method == http.MethodPut {
		fields += fmt.Sprintf("Content-Length: %d\r\n", l.size)
	}
	var ports []string
	for _, url := range l.urls {
		ports = append(ports, url[strings.LastIndex(url, ":")+1:])
	}
	for name, text := range map[string]string{
		"script.lua": wrkScript, "ports": strings.Join(ports, "\n"), "targets": strings.Join(l.targets, "\n"), "body": string(l.body()),
	} {
		must(b, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	threads := strconv.Itoa(min(wrkThreads, l.atOnce()))
	wrk := exec.CommandContext(b.Context(), "wrk", "-d", strconv.Itoa(*tlsTurn), "-t", threads, "-c", strconv.Itoa(l.atOnce()), "-s", "script.lua", l.urls[0], l.method, fields, threads)
	wrk.Dir = dir
	out, err := wrk.CombinedOutput()
	_, outcome, _ := strings.Cut(string(out), "outcome ")
	var micros, received, failed int
	_, scanErr := fmt.Sscan(outcome, &count, &micros, &received, &failed)
	if err != nil || scanErr != nil || failed > 0 || count == 0 || l.method == http.MethodGet && received < count*l.size {
		b.Fatalf("%s at %s: wrk: %v\n%s", l.name, l.urls[0], err, out) // a server that fails fast would look fast
	}
	return count, time.Duration(micros) * time.Microsecond
}

func (l urlLoad) body() []byte {
	if l.method == http.MethodGet {
		return nil
	}
	return content(l.size)
}

// withHTTP2 is withWrk with Go's client, which offers HTTP/2. A server may choose HTTP/1.1 instead.
func (l urlLoad) withHTTP2(b *testing.B) (count int, took time.Duration) {
	transport := &http.Transport{TLSClientConfig: trusting.Clone(), ForceAttemptHTTP2: true, MaxIdleConnsPerHost: l.atOnce(), DisableCompression: true}
	defer transport.CloseIdleConnections()
	body, began := l.body(), time.Now()
	res, err := timedLoad(l.atOnce(), time.Duration(*tlsTurn)*time.Second, 0).Run(b.Context(), func(r *probe.Request) error {
		req, err := http.NewRequest(l.method, l.urls[0]+l.targets[r.Number%len(l.targets)], bytes.NewReader(body))
		if err != nil {
			return err
		}
		req.Host = s3Host
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s at %s: %s", l.name, l.urls[0], resp.Status)
		}
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	})
	must(b, err)
	return int(res.Count()), time.Since(began)
}
