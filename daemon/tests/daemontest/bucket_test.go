package daemontest_test

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/cli"
	"weedd/daemon/tests/daemontest"
)

// While a restore waits for the bucket, its calls to the cluster stand still and fail. The key may only read.
func TestARestoreOutlastsOutagesOfItsBucket(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const address = "10.9.9.9:80"
		h := newS3BackupHost(t, 1)
		listener, err := h.c.Host("10.9.9.9").Listen(address, net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		proxy := &buckettest.Proxy{Server: new(buckettest.Server)}
		server := &http.Server{Handler: proxy}
		go server.Serve(listener)
		defer server.Close()
		run := func(key, command string, says ...string) {
			t.Helper()
			env := cli.Env{Dial: h.c.Dial, FS: h.disk, Environ: []string{"TMPDIR=/", "AWS_ACCESS_KEY_ID=" + key, "AWS_SECRET_ACCESS_KEY=" + buckettest.Secret}}
			out := daemontest.Command(t.Context(), env, command, "http://"+address+"/"+buckettest.Bucket, "--master", h.node().Self.MasterHTTP)
			if err := out.Want(0, says...); err != nil {
				t.Fatalf("%s: %v", command, err)
			}
		}
		h.put("", 1000)
		h.s3("PUT", "/photos/cat.jpg", "a cat")
		want := h.state()
		run(buckettest.Writer, "backup")

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		ends := map[string]time.Time{}
		proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
			if strings.HasSuffix(r.URL.Path, ".seg") && ends[r.URL.Path].IsZero() {
				ends[r.URL.Path] = time.Now().Add(5 * time.Minute)
			}
			if time.Now().Before(ends[r.URL.Path]) {
				return buckettest.Faults["503"]
			}
			return nil
		})
		run(buckettest.Reader, "restore", "waiting up to 6m0s for "+address)
		h.wantState(want)
		h.c.WantFiles(h.files)
	})
}
