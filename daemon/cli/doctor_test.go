package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/doctor"
)

// closedAtOnce returns a port that another program uses.
func closedAtOnce(t *testing.T) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

func TestDoctorBeforeTheFirstStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, disk := filepath.Join(dir, "weedd.toml"), filepath.Join(dir, "disk")
	internal := closedAtOnce(t)
	text := fmt.Sprintf("roles = [\"volume\"]\naddress = \"127.0.0.1\"\ndata = %q\n[internal]\nport = %d\n[gossip]\nport = %d\njoin = [\"127.0.0.1\"]\n[volume]\nhttp = %d\n[[volume.disks]]\npath = %q\n",
		filepath.Join(dir, "data"), internal, closedAtOnce(t), closedAtOnce(t), disk)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	examine := func(args ...string) (string, error) {
		cmd := newDoctorCommand(host{}, func(_ context.Context, path string) (dirFacts, error) {
			if path == disk {
				return dirFacts{}, context.DeadlineExceeded // like a disk that hangs
			}
			return inspectDir(path), nil
		})
		var out strings.Builder
		cmd.SetArgs(append(args, file))
		cmd.SetOut(&out)
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		err := cmd.ExecuteContext(t.Context())
		return out.String(), err
	}
	out, err := examine("--verbose")
	if code := exitWith(0); !errors.As(err, &code) || code != 1 {
		t.Errorf("something is wrong, so the exit code is 1: %v", err)
	}
	for _, want := range []string{
		fmt.Sprintf("error  cli.test (process %d) uses 127.0.0.1:%d, which this node needs (internal.port)\n       → stop it", os.Getpid(), internal),
		"error  " + disk + " (volume.disks) does not answer", "\ngood   cluster key\n", "of 22 checks passed\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
	out, _ = examine("--json")
	var r doctor.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Findings) < 4 || r.Findings[0].Severity != cluster.SeverityError || r.Findings[0].Do == "" {
		t.Errorf("%v: %s", err, out)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 1 {
		t.Errorf("nothing but the configuration is there: %v, %v", names, err)
	}
}

func TestDoctorOfAConfigurationThatIsRefused(t *testing.T) {
	t.Parallel()
	code, _, stderr := weedd("doctor", "/nowhere/x.toml")
	if code != 2 || !strings.Contains(stderr, "/nowhere/x.toml: cannot be read") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
