package daemontest_test

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/cli"
	"weedd/daemon/tests/daemontest"
)

func TestBackupsAtEachProvider(t *testing.T) {
	for provider, profile := range buckettest.Providers {
		t.Run(provider, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				const address = "10.9.9.9:80"
				h := newS3BackupHost(t, 1)
				listener, err := h.c.Host("10.9.9.9").Listen(address, net.KeepAliveConfig{})
				if err != nil {
					t.Fatal(err)
				}
				server := &http.Server{Handler: profile(new(buckettest.Server))}
				go server.Serve(listener)
				defer server.Close()
				run := func(line string, says ...string) {
					t.Helper()
					line = strings.NewReplacer("URL", "http://"+address+"/"+buckettest.Bucket, "MASTER", "--master "+h.node().Self.MasterHTTP).Replace(line)
					env := cli.Env{Dial: h.c.Dial, FS: h.disk, Environ: []string{"TMPDIR=/", "AWS_ACCESS_KEY_ID=" + buckettest.Writer, "AWS_SECRET_ACCESS_KEY=" + buckettest.Secret}}
					if err := daemontest.Command(t.Context(), env, strings.Fields(line)...).Want(0, says...); err != nil {
						t.Fatalf("%s: %v", line, err)
					}
				}
				h.put("", 1000)
				run("backup URL MASTER")
				h.s3("PUT", "/photos/cat.jpg", "a cat")
				want := h.state()
				run("backup URL MASTER")
				run("backup prune URL --keep-last 1", "removed 1 backup")
				run("backup check URL")

				h.rebuild(s3BackupSettings)
				h.c.AwaitMetadata()
				run("restore URL MASTER")
				h.wantState(want)
				h.c.WantFiles(h.files)
			})
		})
	}
}
