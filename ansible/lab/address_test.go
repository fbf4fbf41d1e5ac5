//go:build e2e

package lab

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// floating is the address that INSTALL.md gives to the store.
const floating = "192.168.100.50"

// TestAddress is all that happens to a floating address. TestWalkthrough has the share of CI.
func TestAddress(t *testing.T) {
	r := newReader(t)
	tell(t, []part{
		{"the guide's store, on port 443 and without the firewall", r.rollOutOn443, nil},
		{"an address that cannot float is refused", r.badAddresses, nil},
		{"new requests succeed soon after each fault of the holder", func(x *story) { r.timeFaults(x, chosen(holderFaults)...) }, nil},
		{"boto3, aws and rclone notice no fault", r.toolsBearFaults, nil},
		{"a client on the holder waits for the move", r.localClient, restarted},
		{"a crash in the middle of a stop leaves nothing behind", r.interruptedStop, powerLost},
		{"an upgrade restarts the holder last, and costs no request", r.upgrade, restarted},
		{"the holder is lost and replaced, and the next one is taken out", r.changeMembers, hostLost},
		{"a floating.env of 0.5.0 works without master.floating_address", r.releasedFile, restarted},
		{"beside that file, a host is replaced and one is added by hand, with only that key", r.changeMembersByHand, hostLost},
		{"without floating.env, a host that starts beside no leader knows all masters", r.startWithoutLeader, slices.Concat(warnings.Died, warnings.AllStopped)},
		{"a master whose nft fails says so, and takes the address unless its gate is closed", r.nftFails, append(slices.Clone(restarted), "nft fails")},
		{"a recovered master holds the address alone, also after a reboot", r.recoverAlone, slices.Concat(hostLost, warnings.AllStopped)},
	})
}

// holderFault is something that happens to the host with the floating address, HOLDER in the lab's commands.
type holderFault struct {
	name         string
	explains     []string
	inject, heal string
	within       time.Duration // new requests succeed again; 0 if no request may fail
	long         transfer      // is in progress; nil for none
}

var (
	restartHolder = holderFault{name: "restart during a long upload", explains: restarted, inject: "exec HOLDER systemctl restart weedd", long: (*addressLoad).longUpload}
	killHolder    = holderFault{name: "kill -9", explains: warnings.Died, inject: "exec HOLDER systemctl kill --signal KILL weedd", within: 3 * time.Second}
)

var holderFaults = []holderFault{
	{name: "restart", explains: restarted, inject: restartHolder.inject},
	restartHolder,
	{name: "restart during a long download", explains: restarted, inject: restartHolder.inject, long: (*addressLoad).longDownload},
	{name: "reboot during a long upload", explains: warnings.Died, inject: "reboot HOLDER", long: (*addressLoad).longUpload},
	killHolder,
	{name: "power lost", explains: powerLost, inject: "powerloss HOLDER", heal: "start HOLDER", within: 3 * time.Second},
	{name: "cable out", explains: warnings.Partitioned, inject: "unplug HOLDER", heal: "plug HOLDER", within: 3 * time.Second},
	{name: "keepalived killed", inject: "exec HOLDER systemctl kill --signal KILL weedd-floating", within: 3 * time.Second},
	{name: "weedd frozen", explains: warnings.Partitioned, inject: "exec HOLDER systemctl kill --signal STOP weedd", heal: "exec HOLDER systemctl kill --signal CONT weedd", within: 8 * time.Second},
	{name: "host frozen", explains: warnings.Partitioned, inject: "freeze HOLDER", heal: "thaw HOLDER", within: 8 * time.Second},
	{name: "cut off from the other masters", explains: warnings.Partitioned, inject: "isolate HOLDER", heal: "heal", within: 8 * time.Second},
}

// chosen leaves out the faults whose names lack HOSTS_FAULTS.
func chosen(faults []holderFault) []holderFault {
	return slices.DeleteFunc(slices.Clone(faults), func(f holderFault) bool { return !strings.Contains(f.name, os.Getenv("HOSTS_FAULTS")) })
}

func (x *story) onHolder(holder int, commands string) {
	x.t.Helper()
	if err := labSteps(words(commands), map[string]int{"HOLDER": holder}); err != nil {
		x.t.Fatal(err)
	}
}

// holder waits until the cluster is whole, every master may hold the address, and one does. It returns that one's index.
func (x *story) holder() (holder int) {
	x.t.Helper()
	const state = `weedd status --whole --wait %s >/dev/null && cat /run/keepalived-weedd/released && nft list tables ip && ip -oneline address show to %s`
	testkit.Await(x.t, "one master holds the address, and no gate is closed", func() error {
		var holders []int
		for i, h := range hosts {
			out, err := labCommand("exec", h, "sh", "-c", fmt.Sprintf(state, wholeWithin, floating))
			if err != nil || !strings.HasPrefix(out, "0\n") || strings.Contains(out, "weedd_floating") {
				return fmt.Errorf("%s: %v\n%s", h, err, out)
			}
			if strings.Contains(out, floating) {
				holders = append(holders, i)
			}
		}
		if len(holders) != 1 {
			return fmt.Errorf("the holders are %v of %v", holders, hosts)
		}
		holder = holders[0]
		return nil
	})
	return holder
}

// timeFaults lets them happen under load, and prints what clients without retries have noticed.
func (r *reader) timeFaults(x *story, faults ...holderFault) {
	var table strings.Builder
	for _, f := range faults {
		x.explaining(f.name, f.explains, func() { fmt.Fprintf(&table, "%-32s %v\n", f.name, r.timeFault(x, f)) })
	}
	x.t.Logf("what the faults of the holder cost:\n%s", table.String())
}

func (r *reader) timeFault(x *story, f holderFault) noticed {
	holder := x.holder()
	l := r.startAddressLoad(x)
	var long sync.WaitGroup
	defer long.Wait()
	if f.long != nil {
		underway := make(chan struct{})
		long.Go(func() { f.long(l, func() { close(underway) }) })
		<-underway
	}
	x.onHolder(holder, f.inject)
	injected := time.Now()
	long.Wait()
	if f.within > 0 { // until then the faulty host may still serve, or take the address back
		l.awaitVisitAfter(injected.Add(f.within + 2*time.Second))
	}
	l.awaitVisitAfter(time.Now())
	n := l.finish()
	x.onHolder(holder, f.heal)
	x.holder()

	if f.within == 0 {
		n.wantNoFailure(x.t, f.name)
		return n
	}
	x.inTime(f.name+": no new request succeeded", n.gap, f.within)
	x.inTime(f.name+": new requests failed", n.lastFailure.Sub(injected), f.within)
	return n
}

// vary edits the variables that the page has written, with a script of sed.
func (r *reader) vary(x *story, script string) {
	x.t.Helper()
	r.must(x, `sed -i '`+script+`' ~/weedd-inventory/group_vars/weedd.yml`, `^$`)
}

func (r *reader) rollOutOn443(x *story) {
	r.must(x, r.next(x), `^$`)
	r.vary(x, `/^weedd_prometheus\|^weedd_backup/d; s/signature_v2: false/http: 443/; 1i weedd_firewall: false`)
	r.must(x, r.next(x), `PLAY RECAP`)
	r.s3 = "https://" + floating
	r.must(x, strings.Replace(r.next(x), ":9000", "", 1), `^meow\n$`)
	r.must(x, `ansible-playbook site.yml --check --diff`, `(weedd\d +: ok=\d+ +changed=0 .*\n){3}`)
}

func (r *reader) badAddresses(x *story) {
	for address, want := range map[string]string{
		addresses[1]: "belongs to a host of the inventory", controller: "Another machine has", "192.168.101.50": "is not in this master's subnet",
	} {
		r.must(x, `! ansible-playbook site.yml -e weedd_floating_address=`+address, `(?s)`+want+`.*changed=0`)
	}
}

// tools copy the directory "in" to the store and back, with their default settings.
var tools = map[string]string{
	"boto3": `"$TOOLS/python3" ~/ansible/lab/roundtrip.py $S3 in`,
	"aws": `rm -rf aws.out; aws --endpoint-url $S3 s3 cp --only-show-errors --recursive in s3://photos/aws
		aws --endpoint-url $S3 s3 cp --only-show-errors --recursive s3://photos/aws aws.out; diff -r in aws.out`,
	"rclone": `rm -rf rclone.out; remote=":s3,provider=Other,env_auth,endpoint='$S3':photos/rclone"
		copy() { env -u AWS_CA_BUNDLE "$TOOLS/rclone" --config= --ca-cert "$AWS_CA_BUNDLE" copy --ignore-times "$@"; }
		copy in "$remote"; copy "$remote" rclone.out; diff -r in rclone.out`,
}

// brokenDownloads is all that aws prints at limit 28.
var brokenDownloads = regexp.MustCompile(`^(download failed: .*Connection broken.*\n?)+$`)

// underTools calls do while all tools repeat their work. None may fail, or print anything, except that aws may
// meet limit 28 once if do cuts connections.
func (r *reader) underTools(x *story, what string, cuts bool, do func()) {
	stop := make(chan struct{})
	var warm, running sync.WaitGroup
	for name, commands := range tools {
		warm.Add(1)
		running.Go(func() {
			var longest time.Duration
			mayBreak := cuts && name == "aws"
			for round := 0; ; round++ {
				began := time.Now()
				out, err := r.aside("cd ~; TOOLS='" + os.Getenv("E2E_S3_CLIENTS") + "'\n" + commands)
				if mayBreak && round > 0 && brokenDownloads.MatchString(out) {
					mayBreak = false
					continue
				}
				if err != nil || out != "" {
					x.t.Errorf("%s: %s: %v\n%s", what, name, err, out)
				}
				longest = max(longest, time.Since(began))
				if round == 0 {
					warm.Done()
				}
				select {
				case <-stop:
					x.t.Logf("%s: %s made %d rounds, the longest in %v", what, name, round+1, longest.Round(time.Second))
					return
				default:
				}
			}
		})
	}
	defer running.Wait()
	defer close(stop)
	warm.Wait()
	warmed := time.Now()
	testkit.AwaitTrue(x.t, "boto3, the slowest, is at work again", func() bool {
		info, err := os.Stat(r.home + "/boto3.out")
		return err == nil && info.ModTime().After(warmed)
	})
	do()
}

func (r *reader) toolsBearFaults(x *story) {
	if os.Getenv("E2E_S3_CLIENTS") == "" {
		x.t.Skip("NOT CHECKED: E2E_S3_CLIENTS names no directory with boto3, aws and rclone")
	}
	r.must(x, `mkdir -p ~/in; head -c 20M /dev/urandom >~/in/large; head -c 1M /dev/urandom | split -b 20K - ~/in/small`, `^$`)
	for _, f := range chosen(holderFaults) {
		if f.long != nil {
			continue
		}
		x.explaining(f.name, f.explains, func() {
			holder := x.holder()
			r.underTools(x, f.name, f.within > 0, func() { x.onHolder(holder, f.inject) }) // they must finish without that host
			x.onHolder(holder, f.heal)
			x.holder()
		})
	}
}

func (r *reader) localClient(x *story) {
	x.typed(hosts[x.holder()], `set -e; systemctl restart weedd & while kill -0 $! 2>/dev/null; do
		curl --silent --show-error --max-time 20 --cacert /etc/weedd/tls/ca.pem %s/_health; done`, r.s3)
}

func (r *reader) interruptedStop(x *story) {
	// The open connection keeps the stop from ending for some seconds.
	const halfStopped = `set -e; exec 3<>/dev/tcp/` + floating + `/443; systemctl --no-block restart weedd
		until nft list table ip weedd_floating >/dev/null 2>&1; do sleep 0.01; done; `
	for _, crash := range []string{"systemctl kill --signal KILL weedd", "systemctl kill --signal KILL weedd-floating"} {
		x.typed(hosts[x.holder()], "%s", halfStopped+crash)
	}
	holder := hosts[x.holder()]
	x.typed(holder, "%s", halfStopped)
	x.lab("powerloss", holder)
	x.lab("start", holder)
	x.holder()
	r.must(x, `aws --endpoint-url $S3 s3 cp s3://photos/cat.txt -`, `^meow\n$`)
}

// keepaliveds names the processes of keepalived, and the moments at which they started.
func (x *story) keepaliveds(hosts ...string) (all string) {
	for _, h := range hosts {
		all += x.typed(h, "systemctl show --property MainPID,ExecMainStartTimestampMonotonic weedd-floating")
	}
	return all
}

// unnoticed runs a playbook under load, with one long upload after another. No request may fail.
func (r *reader) unnoticed(x *story, playbook string) {
	l := r.startAddressLoad(x)
	done := make(chan struct{})
	var long sync.WaitGroup
	long.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				l.longUpload(func() {})
			}
		}
	})
	err := r.prints("ansible-playbook "+playbook, `PLAY RECAP`)
	close(done)
	long.Wait()
	n := l.finish()
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Logf("%s: %v", playbook, n)
	n.wantNoFailure(x.t, playbook)
}

func (r *reader) upgrade(x *story) {
	holder, before := hosts[x.holder()], x.keepaliveds(hosts...)
	upgrade := func(version string) string {
		return fmt.Sprintf("upgrade.yml -e weedd_package=$(echo %s/%s/*.deb)", x.packages, version)
	}
	r.unnoticed(x, upgrade("2"))
	last := slices.MaxFunc(hosts, func(a, b string) int { return cmp.Compare(x.programStarted(a), x.programStarted(b)) })
	if last != holder {
		x.t.Errorf("%s held the address, but %s was restarted last", holder, last)
	}
	back := func() { r.must(x, "ansible-playbook "+upgrade("1"), `PLAY RECAP`) }
	if _, err := os.Stat(r.home + "/in"); err == nil {
		r.underTools(x, "upgrade.yml", false, back)
	} else {
		back()
	}
	if after := x.keepaliveds(hosts...); after != before {
		x.t.Errorf("keepalived was restarted; was\n%s\nis\n%s", before, after)
	}
}

func (r *reader) members(x *story, stay []string, leave ...string) {
	x.members(stay, leave...)
	r.must(x, "cp "+x.inventory+" $ANSIBLE_INVENTORY", `^$`)
}

func (r *reader) changeMembers(x *story) {
	dead := hosts[x.holder()]
	stay := without(dead)
	before := x.keepaliveds(stay...)
	x.lab("powerloss", dead)
	x.lab("wipe", dead)
	x.lab("start", "weedd4")
	r.members(x, append(stay, "weedd4"), dead)
	r.unnoticed(x, "replace.yml")
	x.wantHolderHeard("weedd4")
	if after := x.keepaliveds(stay...); after != before {
		x.t.Errorf("keepalived was restarted; was\n%s\nis\n%s", before, after)
	}

	x.lab("start", dead)
	r.members(x, append(slices.Clone(hosts), dead))
	r.unnoticed(x, "site.yml")
	x.wantHolderHeard(dead)
	leaving := hosts[x.holder()]
	r.members(x, without(leaving), leaving)
	r.unnoticed(x, "decommission.yml")
	x.holder()
	x.hasNoFloating(leaving)
	r.members(x, hosts)
	r.must(x, `ansible-playbook site.yml`, `(weedd\d +: ok=\d+ +changed=0 .*\n){3}`)
}

func (x *story) hasNoFloating(host string) {
	x.t.Helper()
	const traces = `pgrep keepalived; ip -oneline address show to %s; nft list ruleset | grep -e floating -e vrrp
		find /etc/weedd /etc/systemd /run -maxdepth 3 -name 'floating.env' -o -name 'weedd-floating.service'`
	if out := x.typed(host, traces, floating); out != "" {
		x.t.Errorf("%s still has\n%s", host, out)
	}
}

// releasedFile replaces what Ansible has set up by the package's example, which the playbooks must then leave alone.
func (r *reader) releasedFile(x *story) {
	for _, h := range hosts {
		example, err := os.Open("../../packaging/keepalived/floating.env")
		if err != nil {
			x.t.Fatal(err)
		}
		defer example.Close()
		x.give(h, example, fmt.Sprintf(`set -e; systemctl disable --now weedd-floating; cat >/etc/weedd/floating.env
			sed -i "s/^MASTERS=.*/MASTERS='%s'/; s,^HEALTH=http://\(.*\):9000,HEALTH=https://\1," /etc/weedd/floating.env
			systemctl enable --now weedd-floating`, strings.Join(addresses, " ")))
	}
	x.holder()
	r.vary(x, `/^weedd_floating_address/d; $a weedd_tls_names: [`+floating+`]`)
	r.unnoticed(x, "site.yml")
	x.holder()
}
