package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
)

func TestPortsInUseAreNamedByWhatSetsThem(t *testing.T) {
	t.Parallel()
	cfg := config.Default()
	cfg.Address, cfg.Roles = "127.0.0.1", cluster.RoleMaster
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	cfg.Master.HTTP.Port = tcp.Addr().(*net.TCPAddr).Port
	cfg.Gossip.Port = udp.LocalAddr().(*net.UDPAddr).Port
	cfg.Internal.Port = 0 // any free one
	text := checkPortsFree(cfg, nameOfKey).Error()
	for _, want := range []string{"master.http or WEEDD_MASTER_HTTP: " + tcp.Addr().String(), "gossip.port or WEEDD_GOSSIP_PORT: " + udp.LocalAddr().String()} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in: %s", want, text)
		}
	}
	if strings.Contains(text, "internal") {
		t.Errorf("a free port is named: %s", text)
	}
}

// A running node uses its ports, and has locked its data directory.
func TestConfigCheckTellsOfPortsThatAnotherProcessHas(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dir := t.TempDir()
	path := filepath.Join(dir, "weedd.toml")
	text := fmt.Sprintf("roles = [\"master\"]\naddress = \"127.0.0.1\"\ndata = %q\n[master]\nhttp = %d\n", dir, l.Addr().(*net.TCPAddr).Port)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Create(filepath.Join(dir, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for _, running := range []bool{false, true} {
		if running {
			if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
				t.Fatal(err)
			}
		}
		code, stdout, stderr := weedd("config", "check", path)
		if told := strings.Contains(stderr, "master.http or WEEDD_MASTER_HTTP: "+l.Addr().String()); code != 0 || told == running {
			t.Errorf("with the node running %t: exit code %d\n%s%s", running, code, stdout, stderr)
		}
	}
}
