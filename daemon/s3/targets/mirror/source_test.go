package mirror_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/mirror"
	"weedd/daemon/s3/targets/s3client"
)

func TestATargetIsReachedThroughTheProxyOfTheEnvironment(t *testing.T) {
	const proxy = "proxy.invalid:3128"
	if os.Getenv("HTTPS_PROXY") != proxy { // net/http reads it only once in a process
		again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), "HTTPS_PROXY="+proxy, "NO_PROXY=", "no_proxy=")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	dialed := make(chan string, 1)
	source := mirror.Source{Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed <- addr
		return nil, errors.New("there is no network")
	}}
	client, err := source.Connect(metadata.Target{URL: "https://s3.invalid", RemoteBucket: "copy"})
	must(t, err)
	defer client.Close()
	_, _ = client.Do(t.Context(), s3client.Request{Method: http.MethodHead}, nil)
	if addr := <-dialed; addr != proxy {
		t.Errorf("it has dialed %s", addr)
	}
}
