package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/cli/command"
)

func TestMinIOsCommandLinesThatCannotRunSayWhatToDo(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for line, want := range map[string]string{
		"server":                                   "DIR is missing",
		"server DIR --quiet --json --anonymous":    "a new store needs an access key",
		"minio server --console-address :9001 DIR": "a new store needs an access key",
		"server DIR/1 DIR/2":                       "the store needs an access key",
		"server DIR -S /certs":                     "set WEEDD_TLS_CERT",
		"server DIR --ftp=address=:8021":           "serves no FTP",
	} {
		code, _, stderr := weedd(strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
		if code != command.ExitUsage || !strings.Contains(stderr, want) {
			t.Errorf("weedd %s: exit code %d, want %q in:\n%s", line, code, want, stderr)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("%v was written", files)
	}
}

func TestRunStartsNoNodeAmongMinIOsFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".minio.sys"), 0o700); err != nil {
		t.Fatal(err)
	}
	h := host{config: filepath.Join(dir, "missing.toml"), env: []string{"WEEDD_ROLES=master,volume", "WEEDD_ADDRESS=127.0.0.1", "WEEDD_DATA=" + dir}}
	p, err := h.process("", t.Output())
	if err == nil {
		err = p.run(t.Context(), nil)
	}
	if command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), "weedd s3 import") {
		t.Error(err)
	}
}
