//go:build e2e

package interop

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// clients runs the usual S3 programs.
func (a *above) clients(t *testing.T) {
	tree := filepath.Join(t.TempDir(), "tree")
	fillTree(t, tree)
	t.Run("s3cmd", func(t *testing.T) { a.s3cmd(t, tree) })
	t.Run("rclone", func(t *testing.T) { a.rclone(t, tree) })
	t.Run("restic", func(t *testing.T) { a.restic(t, tree) })
	t.Run("AWS SDK for JavaScript", func(t *testing.T) { a.sdk(t) })
}

// objects uses the gateway without a client program, as none may be installed.
func (a *above) objects(t *testing.T) {
	data := make([]byte, 20<<20)                  // several chunks
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it cannot fail
	one, two := bucket("objects", "folder/one"), bucket("objects", "two")
	for _, c := range []struct {
		method, url string
		header      http.Header
		body, want  []byte
		status      int
	}{
		{http.MethodPut, s3Address() + "/objects", nil, nil, nil, http.StatusOK},
		{http.MethodPut, one, nil, data, nil, http.StatusOK},
		{http.MethodGet, one, nil, nil, data, http.StatusOK},
		{http.MethodGet, one, http.Header{"Range": {"bytes=8388000-8388999"}}, nil, data[8388000:8389000], http.StatusPartialContent},
		{http.MethodGet, filerAddress() + "/buckets/objects/folder/one", nil, nil, data, http.StatusOK},
		{http.MethodPut, two, http.Header{"X-Amz-Copy-Source": {"/objects/folder/one"}}, nil, nil, http.StatusOK},
		{http.MethodDelete, one, nil, nil, nil, http.StatusNoContent},
		{http.MethodGet, one, nil, nil, nil, http.StatusNotFound},
		{http.MethodGet, two, nil, nil, data, http.StatusOK},
		{http.MethodDelete, two, nil, nil, nil, http.StatusNoContent},
		{http.MethodDelete, s3Address() + "/objects", nil, nil, nil, http.StatusNoContent},
	} {
		if status, said := send(t, c.method, c.url, c.header, c.body); status != c.status || c.want != nil && !bytes.Equal(said, c.want) {
			t.Fatalf("%s %s %v: %d with %d bytes: %.300q", c.method, c.url, c.header, status, len(said), said)
		}
	}
}

// fillTree writes directories with files from 0 bytes to 20 MiB.
func fillTree(t *testing.T, dir string) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	for i, size := range []int{0, 1, 1000, 1 << 20, 20 << 20, 5000, 70000, 300} {
		data := make([]byte, size)
		for at := range data {
			data[at] = byte(random.Uint32())
		}
		path := filepath.Join(dir, fmt.Sprint("folder ", i%3), strings.Repeat("ü", i+1)+".bin")
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// client runs a program that must succeed, and returns its output. It skips the test if
// the program is not installed.
func client(t *testing.T, env []string, binary string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(binary); err != nil {
		t.Skip(notChecked, binary, "is not installed")
	}
	cmd := exec.CommandContext(t.Context(), "timeout", append([]string{"120", binary}, args...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "HOME="+cmd.Dir, "AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secretKey, "AWS_REGION=us-east-1", "AWS_CA_BUNDLE=")
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", binary, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// sameTree compares two directories.
func sameTree(t *testing.T, want, got string) {
	t.Helper()
	run(t, "", "diff", "-r", want, got)
}

func (a *above) s3cmd(t *testing.T, tree string) {
	needs(t, 40, "s3cmd", "older gateways fail on the ACLs of objects in folders (seaweedfs#10333)")
	config := filepath.Join(t.TempDir(), "s3cfg")
	text := fmt.Sprintf("[default]\naccess_key = %s\nsecret_key = %s\nhost_base = %[3]s\nhost_bucket = %[3]s\nuse_https = False\n", accessKey, secretKey, s3Address())
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s3cmd := func(args ...string) string {
		return client(t, nil, "s3cmd", append([]string{"-c", config}, args...)...)
	}
	s3cmd("mb", "s3://s3cmd")
	s3cmd("sync", "--no-progress", tree+"/", "s3://s3cmd/tree/")
	back := filepath.Join(t.TempDir(), "back")
	if err := os.Mkdir(back, 0o755); err != nil {
		t.Fatal(err)
	}
	s3cmd("sync", "--no-progress", "s3://s3cmd/tree/", back+"/")
	sameTree(t, tree, back)
	s3cmd("cp", "--recursive", "s3://s3cmd/tree/", "s3://s3cmd/copy/")
	s3cmd("del", "--recursive", "--force", "s3://s3cmd/tree/")
	if list := s3cmd("ls", "-r", "s3://s3cmd"); strings.Contains(list, "/tree/") || strings.Count(list, "/copy/") != 8 {
		t.Errorf("after copying and deleting there is\n%s", list)
	}
	s3cmd("rb", "--recursive", "--force", "s3://s3cmd")
}

func (a *above) rclone(t *testing.T, tree string) {
	env := []string{"RCLONE_CONFIG=", "RCLONE_CONFIG_W_TYPE=s3", "RCLONE_CONFIG_W_PROVIDER=Other", "RCLONE_CONFIG_W_ENV_AUTH=true", "RCLONE_CONFIG_W_ENDPOINT=http://" + s3Address()}
	rclone := func(args ...string) string { return client(t, env, "rclone", args...) }
	rclone("mkdir", "w:rclone")
	rclone("sync", tree, "w:rclone/tree")
	rclone("check", "--download", tree, "w:rclone/tree")
	rclone("move", "w:rclone/tree", "w:rclone/moved")
	rclone("check", tree, "w:rclone/moved")
	rclone("purge", "w:rclone")
}

func (a *above) restic(t *testing.T, tree string) {
	env := []string{"RESTIC_PASSWORD=of a test", "RESTIC_REPOSITORY=s3:http://" + s3Address() + "/restic"}
	restic := func(args ...string) string {
		return client(t, env, "restic", append([]string{"--no-cache"}, args...)...)
	}
	restic("init")
	restic("backup", tree)
	restic("check", "--read-data")
	back := t.TempDir()
	restic("restore", "latest", "--target", back)
	sameTree(t, tree, filepath.Join(back, tree))
}

func (a *above) sdk(t *testing.T) {
	script, err := filepath.Abs("testdata/sdk.js")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip(notChecked, "the AWS SDK: node is not installed")
	}
	if exec.Command("node", "-e", "require('@aws-sdk/client-s3')").Run() != nil {
		t.Skip(notChecked, "the AWS SDK: NODE_PATH names no folder with @aws-sdk/client-s3, lib-storage and s3-request-presigner")
	}
	t.Log(client(t, nil, "node", script, "http://"+s3Address()))
}
