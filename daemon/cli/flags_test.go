package cli

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/client/clienttest"
	"weedd/volume/store"
)

func TestLongFlagsWorkWithOneDash(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"status -master=h:1 -json":             "status --master=h:1 --json",
		"put -collection pics -m h -cx f":      "put --collection pics -m h -cx f",
		"put --name -json -c -ttl -- -master":  "put --name -json -c -ttl -- -master",
		"volume export -volume 7 -out - -help": "volume export --volume 7 --out - --help",
		"weed server -help -master=h":          "weed server -help -master=h",
	} {
		if got := strings.Join(withTwoDashes(Commands(), strings.Fields(typed)), " "); got != want {
			t.Errorf("%s is read as %s", typed, got)
		}
	}
	m := startMaster(t)
	m.answers(200, cluster.Outcome{})
	if code, _, said := weedd("repair", "-master="+m.addr); code != 0 {
		t.Error(said)
	}
}

func TestDurationsMayBeDays(t *testing.T) {
	t.Parallel()
	m := startMaster(t)
	m.answers(200, cluster.Outcome{})
	if code, _, said := weedd("balance", "-m", m.addr, "--pause", "1d"); code != 0 || m.got().Balance.Pause != 86400 {
		t.Errorf("%+v: %s", m.got().Balance, said)
	}
	if code, _, said := weedd("events", "-m", m.addr, "--since", "7d"); code != 0 {
		t.Error(said)
	}
	if code, _, said := weedd("events", "-m", m.addr, "--since", "7"); code != exitUsage || !strings.Contains(said, "has no unit") {
		t.Error(said)
	}
	now := time.Now()
	if at, err := parseSince("2d", now); err != nil || now.Sub(at) != 48*time.Hour {
		t.Error(at, err)
	}
}

func TestAListingIsNotTakenForARemoval(t *testing.T) {
	t.Parallel()
	if _, _, said := weedd("ls"); strings.Contains(said, "\trm\n") || !strings.Contains(said, "\tstatus\n") {
		t.Error(said)
	}
}

func TestACheckOfNothingIsNoSuccess(t *testing.T) {
	t.Parallel()
	data, disk := tree(t, map[string]string{"volumes/1.dat": ""}), tree(t, map[string]string{store.MarkerName: ""})
	if code, _, said := weedd("volume", "check", data); code != exitCannot || !strings.Contains(said, filepath.Join(data, "volumes")+" has") {
		t.Errorf("exit code %d: %s", code, said)
	}
	if code, _, said := weedd("volume", "fix", "--all", data); code != exitCannot {
		t.Errorf("fix: exit code %d: %s", code, said)
	}
	if code, _, said := weedd("volume", "check", disk); code != 0 {
		t.Errorf("a new disk: exit code %d: %s", code, said)
	}
}

func TestOneFileIsNotCalledFiles(t *testing.T) {
	t.Parallel()
	at, dir := "-m="+clienttest.Start(t, 1, 1, nil).Addrs()[0], tree(t, map[string]string{"f": "1"})
	list := filepath.Join(dir, "list")
	for _, args := range [][]string{{"upload", at, "--manifest", list, filepath.Join(dir, "f")}, {"download", at, list, filepath.Join(dir, "back")}} {
		if _, _, said := weedd(args...); !strings.Contains(said, " 1 file, ") {
			t.Error(said)
		}
	}
}
