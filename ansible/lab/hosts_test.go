//go:build e2e

// Package lab tries the playbooks on three systemd hosts. "make e2e-hosts" runs it
// as the controller in the lab that the script lab makes.
package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// hosts are those that run the cluster, by name and address; addresses has the
// same order.
var (
	hosts     = []string{"weedd1", "weedd2", "weedd3"}
	addresses = []string{"192.168.100.117", "192.168.100.172", "192.168.100.2"}
)

// controller is the address that the controller has in the lab and nowhere else.
const controller = "192.168.100.1"

const wholeWithin = "2m"

// TestOperators is what operators do to a cluster.
func TestOperators(t *testing.T) {
	tell(t, []part{
		{"a first rollout gives a healthy cluster within five minutes", (*story).firstRolloutWithS3, nil},
		{"every host takes uploads at every address", (*story).uploadsEverywhere, nil},
		{"a volume goes into shards", (*story).shards, nil},
		{"a bad setting is refused before anything is changed", (*story).badSetting, nil},
		{"an upgrade and a changed setting cost no request", (*story).upgrade, restarted},
		{"a follower's host is lost, and replaced by one at another address", (*story).replace, powerLost},
		{"a second run changes nothing", (*story).secondRun, nil},
		{"a cluster that is lost comes back from a backup", (*story).restore, nil},
	})
}

// TestFaults is what else happens to hosts.
func TestFaults(t *testing.T) {
	tell(t, []part{
		{"a first rollout gives a healthy cluster within five minutes", (*story).firstRolloutWithS3, nil},
		{"faults of hosts and between them cost no request at the others", (*story).faults, nil},
		{"one host of three serves what it has", (*story).twoDown, powerLost},
		{"all hosts lose power, and nothing acknowledged is lost", (*story).allDown, powerLost},
		{"a crash and a reboot cost no request", (*story).mishaps, warnings.Died},
		{"an upgrade stops at the first host that does not come back, and the next run repairs that and all drift", (*story).badProgram, warnings.Stopped},
	})
}

// TestMigration begins with SeaweedFS on the hosts.
func TestMigration(t *testing.T) {
	tell(t, []part{
		{"hosts of SeaweedFS become hosts of weedd, and go back", (*story).migrate, migrated},
	})
}

type part struct {
	name     string
	do       func(*story)
	explains []string // warnings in the logs of the daemons
}

// tell does the parts of one story: each begins with the cluster of the one before.
func tell(t *testing.T, parts []part) {
	x := newStory(t)
	for _, part := range parts {
		if !t.Run(part.name, func(t *testing.T) {
			x.t = t
			x.explaining(part.name, part.explains, func() {
				part.do(x)
				x.checkCold()
				x.checkObjects()
			})
		}) {
			x.showLogs()
			return // what follows would fail for the same reason
		}
	}
}

// story is the cluster on the hosts, and what is told of it.
type story struct {
	t        *testing.T
	packages string   // a directory: 1, 2, broken and old are versions to roll out
	dir      string   // for what Ansible is told
	extra    []string // variables for all runs
	version  string   // the package to roll out
	journals *journals
	told     string // what the last playbook printed

	inventory string
	own       map[string]any // what the inventory says of a host, besides its address
	lost      string         // the host that is out of the cluster
	kept      kept
	cold      *coldVolume // nil for none
	s3        string      // the file with the variables for S3; "" while it is off
	objects   kept        // by name; nil until S3 is in use
}

func newStory(t *testing.T) *story {
	l, err := net.Listen("tcp", controller+":0")
	if err != nil {
		t.Fatalf("not in the lab, and these addresses may be somebody else's: %v", err)
	}
	l.Close()
	x := &story{t: t, packages: os.Getenv("HOSTS_PACKAGES"), dir: t.TempDir(), version: "1", inventory: "inventory/hosts.yml"}
	if x.packages == "" {
		t.Fatal("HOSTS_PACKAGES names no directory with packages; make e2e-hosts does")
	}
	x.journals = newJournals(t)
	x.extra = []string{"-e", "@" + x.labVars(map[string]any{"weedd_disks": []map[string]string{{"path": "/srv/data/weedd", "mount": "/srv/data"}}})}
	x.set("")
	return x
}

// labVars writes a file with what is different from the committed inventory here.
func (x *story) labVars(more map[string]any) (file string) {
	vars := map[string]any{
		"weedd_key_file": filepath.Join(os.Getenv("LAB_DIR"), "cluster.key"), // lives as long as the hosts
		"weedd_wait":     120,
	}
	maps.Copy(vars, more)
	b, err := json.Marshal(vars)
	if err != nil {
		x.t.Fatal(err)
	}
	file = filepath.Join(x.dir, "lab.json")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		x.t.Fatal(err)
	}
	return file
}

// set chooses the settings of the masters, besides those of the inventory.
func (x *story) set(more string) {
	text := `{"weedd_settings": {"master": {"expect": 3, "default_replication": "001", "volume_size_limit": "64MB"` + more + `}}}`
	if err := os.WriteFile(filepath.Join(x.dir, "settings.json"), []byte(text), 0o600); err != nil {
		x.t.Fatal(err)
	}
}

// recap is what a playbook did to one host.
type recap struct{ changed, failed, unreachable string }

var recapLine = regexp.MustCompile(`(?m)^(weedd\d) +: ok=\d+ +changed=(\d+) +unreachable=(\d+) +failed=(\d+)`)

// play runs a playbook and gives its output.
func (x *story) play(playbook string, args ...string) (out string, err error) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	packages, err := filepath.Glob(filepath.Join(x.packages, x.version, "weedd_*.deb"))
	if err != nil || len(packages) != 1 {
		x.t.Fatalf("packages of version %s: %v, %v", x.version, packages, err)
	}
	began := time.Now()
	command := slices.Concat([]string{"-i", x.inventory, "-i", filepath.Join(os.Getenv("LAB_DIR"), "inventory.ini"),
		"-e", "@" + filepath.Join(x.dir, "settings.json"), "-e", "weedd_package=" + packages[0]}, x.extra, args, []string{"lab/preload.yml", playbook})
	if x.s3 != "" {
		command = append(command, "-e", "@"+x.s3)
	}
	cmd := exec.CommandContext(ctx, "ansible-playbook", command...)
	cmd.Dir = ".."
	cmd.Env = append(os.Environ(), "ANSIBLE_NOCOLOR=1", "ANSIBLE_HOME="+filepath.Join(x.dir, "ansible"))
	b, err := cmd.CombinedOutput()
	x.t.Logf("%s %s: %v, %v", playbook, strings.Join(args, " "), time.Since(began).Round(time.Second), err)
	x.told = string(b)
	return x.told, err
}

// mustPlay runs a playbook that succeeds, and gives its recap by host.
func (x *story) mustPlay(playbook string, args ...string) map[string]recap {
	x.t.Helper()
	out, err := x.play(playbook, args...)
	if err != nil {
		x.t.Fatalf("%s: %v\n%s", playbook, err, out)
	}
	recaps := map[string]recap{}
	for _, m := range recapLine.FindAllStringSubmatch(out, -1) {
		recaps[m[1]] = recap{changed: m[2], unreachable: m[3], failed: m[4]}
	}
	if len(recaps) < len(hosts) {
		x.t.Fatalf("no recap of every host:\n%s", out)
	}
	return recaps
}

// lab runs a command of the lab that succeeds, and gives what it prints.
func (x *story) lab(args ...string) string {
	x.t.Helper()
	if args[0] == "wipe" || args[0] == "powerloss" {
		x.saveJournals(args[1:]...)
	}
	out, err := labCommand(args...)
	if err != nil {
		x.t.Fatalf("lab %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// power has the lab do the same to several hosts at once.
func (x *story) power(what string, hosts []string) {
	x.t.Helper()
	x.lab(append([]string{what}, hosts...)...)
}

func labCommand(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "./lab", args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out) + stderr.String(), err
	}
	return string(out), nil
}

// whole waits until the cluster lacks nothing, as one of the hosts sees it.
func (x *story) whole(host string) {
	x.t.Helper()
	x.lab("exec", host, "weedd", "status", "--whole", "--wait", wholeWithin, "--master", strings.Join(masters(), ","))
}

func masters() []string { return ports("9333") }

func ports(port string) (all []string) {
	for _, a := range addresses {
		all = append(all, net.JoinHostPort(a, port))
	}
	return all
}

// leader is the index of the host whose master leads.
func (x *story) leader() (host int) {
	x.t.Helper()
	testkit.Await(x.t, "a master knows who leads", func() (err error) { // a busy machine may cause an election
		var status struct{ Leader string }
		for _, m := range masters() {
			err = getJSON("http://"+m+"/cluster/status", &status)
			host = slices.Index(masters(), status.Leader)
			if host >= 0 {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the last answer was %+v", status))
	})
	return host
}

func (x *story) showLogs() {
	for _, h := range hosts {
		out, _ := labCommand("exec", h, "journalctl", "--no-pager", "--unit", "weedd", "--unit", "weedd-backup", "--lines", "60")
		x.t.Logf("the end of the journal of %s:\n%s", h, out)
	}
}

func (x *story) firstRollout() {
	began := time.Now()
	x.mustPlay("site.yml", "-e", "weedd_prometheus="+hosts[0])
	x.whole(hosts[0])
	took := time.Since(began)
	x.t.Logf("healthy %v after hosts with nothing on them", took.Round(time.Second))
	x.inTime("the first rollout", took, 5*time.Minute)
	for _, h := range hosts {
		if out := x.lab("exec", h, "systemctl", "show", "--property", "User,ActiveState", "weedd"); out != "User=weedd\nActiveState=active\n" && out != "ActiveState=active\nUser=weedd\n" {
			x.t.Errorf("%s: %s", h, out)
		}
		if mode := x.lab("exec", h, "stat", "--format", "%U %a", "/etc/weedd/cluster.key"); mode != "root 600\n" {
			x.t.Errorf("%s: the key is %s", h, mode)
		}
	}
	x.lab("exec", hosts[0], "grep", "-q", "alert: WeeddNodeDown", "/etc/prometheus/weedd/weedd.rules.yml")
	x.typed(hosts[0], "systemctl reload weedd")
	x.typed(hosts[0], "set -e; for step in start reload restart stop; do systemctl $step nftables; nft list table inet weedd; done")
	// The internal port is for nodes, and the controller is none.
	if c, err := net.DialTimeout("tcp", addresses[0]+":9332", time.Second); err == nil {
		c.Close()
		x.t.Error("the firewall lets the controller reach the internal port")
	}
}

func (x *story) uploadsEverywhere() {
	for _, h := range hosts {
		x.lab("exec", h, "bash", "-c", "head -c 100000 /dev/urandom > /tmp/1.jpg")
		for _, a := range addresses {
			out := x.lab("exec", h, "curl", "--fail-with-body", "--silent", "--show-error", "--max-time", "30", "-F", "file=@/tmp/1.jpg", "http://"+a+":9333/submit")
			var answer struct{ Fid string }
			if err := json.Unmarshal([]byte(out), &answer); err != nil || answer.Fid == "" {
				x.t.Errorf("%s at %s: %s", h, a, out)
				continue
			}
			x.lab("exec", h, "bash", "-c", fmt.Sprintf("curl --fail --silent --max-time 30 http://%s:8080/%s | cmp - /tmp/1.jpg", a, answer.Fid))
		}
	}
}

// secondRun follows a change of the members: the inventory no longer names those that left.
func (x *story) secondRun() {
	x.members(hosts)
	x.unchanged("site.yml", "--diff")
}

// unchanged wants a run that changes nothing.
func (x *story) unchanged(playbook string, args ...string) {
	x.t.Helper()
	for h, r := range x.mustPlay(playbook, args...) {
		if r.changed != "0" {
			x.t.Errorf("%s changed %s on %s:\n%s", playbook, r.changed, h, x.told)
		}
	}
}

// state is all that a refused run must leave as it is.
func (x *story) state() (all string) {
	for _, h := range hosts {
		all += x.lab("exec", h, "bash", "-c", "cat /etc/weedd/weedd.toml; dpkg-query -W weedd; systemctl show -p MainPID,NRestarts weedd")
	}
	return all
}

func (x *story) badSetting() {
	before := x.state()
	x.set(`, "repair_after": "soon"`)
	defer x.set("")
	x.version = "2"
	defer func() { x.version = "1" }()
	out, err := x.play("upgrade.yml")
	if err == nil || !strings.Contains(out, "master.repair_after") {
		x.t.Errorf("the bad setting was not named (%v):\n%s", err, out)
	}
	if after := x.state(); after != before {
		x.t.Errorf("was\n%s\nis\n%s", before, after)
	}
}

// upgrade brings another version, another setting and the timer for backups in one run. The timer's
// day never comes, so that restore decides when backups are made.
func (x *story) upgrade() {
	x.extra = append(x.extra, "-e", "weedd_backup="+backupDir, "-e", "weedd_backup_on_system_disk=true", "-e", "weedd_backup_schedule=2199-01-01")
	x.underLoad(addresses, func(*testkit.Load) {
		x.version = "2"
		x.set(`, "repair_after": "7m"`)
		x.mustPlay("upgrade.yml", "--diff")
	})
	if !strings.Contains(x.told, "\n+repair_after = \"7m\"\n") {
		x.t.Errorf("the run did not tell the changed setting:\n%s", x.told)
	}
	for _, h := range hosts {
		if v := x.lab("exec", h, "curl", "--silent", "http://localhost:8080/status"); !strings.Contains(v, "e2e2") {
			x.t.Errorf("%s runs another version: %.200s", h, v)
		}
		x.lab("exec", h, "grep", "-q", `^repair_after = "7m"$`, "/etc/weedd/weedd.toml")
	}
}

// mishaps are those that neither a rollout nor the faults bring.
func (x *story) mishaps() {
	x.underLoad(addresses, func(l *testkit.Load) {
		x.lab("exec", hosts[0], "systemctl", "kill", "--signal", "KILL", "weedd")
		x.whole(hosts[1])
		l.Await(roundsPerSecond)
		x.lab("reboot", hosts[1])
		x.whole(hosts[0])
	})
}

// copiesEqual waits until the bytes of all copies are equal. Nobody writes at the
// time, but a compaction may change one copy a moment after another was read.
func (x *story) copiesEqual() {
	x.t.Helper()
	x.whole(hosts[0])
	x.eventually(30*time.Second, "all copies are equal", func() error {
		sums := map[string][]string{}
		for _, h := range hosts {
			for line := range strings.Lines(x.lab("exec", h, "bash", "-c", `for d in /srv/data/weedd /var/lib/weedd/second; do ! cd $d 2>/dev/null || find . -maxdepth 1 -name '*.dat' -exec sha256sum {} +; done`)) {
				sum, file, _ := strings.Cut(strings.TrimSpace(line), "  ")
				sums[file] = append(sums[file], sum)
			}
		}
		for file, all := range sums {
			slices.Sort(all)
			if len(all) < 2 || all[0] != all[len(all)-1] {
				return fmt.Errorf("%s: copies are %v", file, all)
			}
		}
		if len(sums) == 0 {
			return errors.New("no volumes")
		}
		return nil
	})
}

func (x *story) badProgram() {
	load := x.startLoad(addresses)
	_, verifyObjects := x.startObjectLoad(addresses, smallFile)
	good := x.version
	x.version = "broken"
	out, err := x.play("upgrade.yml")
	x.version = good
	if err == nil {
		x.t.Fatalf("a program that does not start was rolled out:\n%s", out)
	}
	var broken, fine []string
	for _, h := range hosts {
		if v := x.lab("exec", h, "dpkg-query", "--show", "weedd"); strings.Contains(v, "broken") {
			broken = append(broken, h)
		} else {
			fine = append(fine, h)
		}
	}
	if len(broken) != 1 {
		x.t.Fatalf("%v have the bad package, want one host:\n%s", broken, out)
	}
	if strings.Contains(out, broken[0]+"] => {\n    \"msg\": \"leads: last\"") {
		x.t.Error("the leader's host was not the last")
	}
	if n := strings.Count(out, "leads: last"); n != 1 {
		x.t.Errorf("%d hosts were to be the last:\n%s", n, out)
	}
	load.Await(roundsPerSecond)
	x.drift(fine)
	x.whole(hosts[0])
	load.Verify(endpoints(addresses)...)
	verifyObjects()
}

// drift changes two hosts by hand. The third one does not run, and all three are repaired.
func (x *story) drift(two []string) {
	x.t.Helper()
	x.lab("exec", two[0], "bash", "-c", "rm /etc/systemd/system/weedd.service.d/disks.conf && systemctl disable weedd")
	x.lab("exec", two[1], "bash", "-c", `echo "# by hand" >> /etc/weedd/weedd.toml`)
	foreseen := x.mustPlay("site.yml", "--check", "--diff")
	done := x.mustPlay("site.yml", "--diff")
	for _, h := range hosts {
		if done[h].changed == "0" || foreseen[h].changed == "0" {
			x.t.Errorf("%s: foreseen %s changes, done %s", h, foreseen[h].changed, done[h].changed)
		}
	}
	for _, want := range []string{`\n-# by hand\n`, `\n\+ReadWritePaths=-/srv/data/weedd\n`, `TASK \[weedd : Enable and start weedd\] \*+\n(?:.+\n)*?changed: \[` + two[0] + `\]\n`} {
		if !regexp.MustCompile(want).MatchString(x.told) {
			x.t.Errorf("the run did not say %q:\n%s", want, x.told)
		}
	}
}
