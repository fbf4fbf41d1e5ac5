package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
)

func TestRecoverAsksForConsentAndForAMaster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "weedd.toml")
	text := "data = \"" + dir + "/data\"\naddress = \"127.0.0.1\"\nroles = [\"master\"]\n[master]\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := clitest.RunCommand(t, newRecoverCommand(), "--config", file); command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), "--yes") {
		t.Errorf("without consent: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "data")); err == nil {
		t.Error("something was done without consent")
	}
	if _, _, err := clitest.RunCommand(t, newRecoverCommand(), "--config", file, "--yes"); command.ExitCode(err) != command.ExitError || !strings.Contains(err.Error(), "never a master") {
		t.Errorf("a host without raft state: %v", err)
	}
	if err := os.WriteFile(file, []byte(strings.NewReplacer(`["master"]`, `["volume"]`, "[master]", "[volume]").Replace(text)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := clitest.RunCommand(t, newRecoverCommand(), "--config", file, "--yes"); command.ExitCode(err) != command.ExitError || !strings.Contains(err.Error(), "not configured as a master") {
		t.Errorf("a volume server: %v", err)
	}
}

func TestRecoverFindsLostNodesByTheirAddresses(t *testing.T) {
	t.Parallel()
	seen := []cluster.Node{
		{ID: "a", MasterHTTP: "10.0.0.1:9333", VolumeHTTP: "10.0.0.1:8080"},
		{ID: "b", VolumeHTTP: "10.0.0.2:8080"}, {ID: "wiped", VolumeHTTP: "10.0.0.2:8080"},
		{ID: "c", VolumeHTTP: "10.0.0.3:8080"}, {ID: "d", VolumeHTTP: "10.0.0.3:8081"},
		{ID: "here", VolumeHTTP: "127.0.0.1:8080"},
	}
	for name, want := range map[string]string{
		"10.0.0.1:8080": "[a]", "10.0.0.1:9333": "[a]", "10.0.0.1": "[a]", "10.0.0.2": "[b wiped]", "10.0.0.3:8081": "[d]",
		"localhost": "[here]", "9f86d081884c7d65": "[9f86d081884c7d65]",
		"10.0.0.3": "several nodes", "10.0.0.1:8081": "no such node", "127.0.0.2": "no such node",
	} {
		if ids, err := lostNodes(t.Context(), name, seen); !strings.Contains(fmt.Sprint(ids, err), want) {
			t.Errorf("%s: %v, %v; want %s", name, ids, err, want)
		}
	}
}
