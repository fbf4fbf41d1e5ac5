//go:build e2e

package lab

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// without returns the other hosts of the cluster.
func without(host string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == host })
}

// wantHolderHeard fails if a new master has taken the address as soon as it could, for lack of word from the holder.
func (x *story) wantHolderHeard(host string) {
	x.t.Helper()
	const journal, soon = "journalctl -u weedd-floating -o short-unix", 10
	x.awaitPrinted(host, journal, "Entering BACKUP STATE")
	x.holder()
	log, entered := x.typed(host, journal), map[string]int{}
	for _, m := range slices.Backward(stateEntered.FindAllStringSubmatch(log, -1)) {
		entered[m[2]], _ = strconv.Atoi(m[1])
	}
	if at, hasHeld := entered["MASTER"]; hasHeld && at-entered["BACKUP"] < soon {
		x.t.Errorf("the new master %s took the address too:\n%s", host, log)
	}
}

var stateEntered = regexp.MustCompile(`(?m)^(\d+)\..*Entering (\w+) STATE`)

// awaitPrinted repeats a command until it prints want, with any exit code.
func (x *story) awaitPrinted(host, command, want string) {
	x.t.Helper()
	x.eventually(time.Minute, fmt.Sprintf("%s prints %q on %s", command, want, host), func() error {
		if out, _ := labCommand("exec", host, "sh", "-c", command); !strings.Contains(out, want) {
			return fmt.Errorf("it prints\n%s", out)
		}
		return nil
	})
}

const setFloatingKey = `/^floating_address/d; /^\[master\]/a floating_address = "` + floating + `"`

// installByHand gives a wiped host the package, the settings of the master model and master.floating_address, but no floating.env.
func (x *story) installByHand(host, model string) {
	x.lab("start", host)
	packages, _ := filepath.Glob(filepath.Join(x.packages, "1", "*.deb"))
	deb, err := os.Open(packages[0])
	if err != nil {
		x.t.Fatal(err)
	}
	defer deb.Close()
	x.give(host, deb, `set -e; cat >/tmp/weedd.deb; apt-get update; apt-get install -y --no-install-recommends /tmp/weedd.deb keepalived`)
	files := x.typed(model, "tar -c --exclude floating.env -C / etc/weedd etc/systemd/system/weedd.service.d")
	x.give(host, strings.NewReader(files), fmt.Sprintf(`set -e; tar -x -C /
		sed -i 's/^name = .*/name = "new-%s"/; s/^address = .*/address = "%s"/; %s' /etc/weedd/weedd.toml
		install -d -o weedd -g weedd -m 750 /srv/data/weedd
		systemctl daemon-reload; systemctl enable --now weedd-floating weedd`, host, addressOf[host], setFloatingKey))
}

// changeMembersByHand follows ADDRESS.md and EMERGENCIES.md. The hosts that stay keep their outdated floating.env, and
// get master.floating_address only afterwards.
func (r *reader) changeMembersByHand(x *story) {
	dead := hosts[x.holder()]
	stay := without(dead)
	spare := slices.DeleteFunc(slices.Collect(maps.Keys(addressOf)), func(h string) bool { return slices.Contains(hosts, h) })[0]
	x.lab("powerloss", dead)
	x.lab("wipe", dead, spare)
	x.awaitPrinted(stay[0], fmt.Sprintf("weedd master remove %[1]s:9333 && echo removed", addressOf[dead]), "removed")
	x.typed(stay[0], "weedd drain %s:8080", addressOf[dead])
	for _, added := range []string{spare, dead} {
		x.installByHand(added, stay[0])
		stay = append(stay, added)
		x.members(stay)
		x.wantHolderHeard(added)
	}
	for _, h := range hosts {
		x.typed(h, `set -e; sed -i '%s' /etc/weedd/weedd.toml; weedd status --whole --wait 2m; systemctl restart weedd`, setFloatingKey)
	}
	x.awaitPrinted(stay[0], "weedd doctor", "floating.env lacks master "+addressOf[spare])
	x.typed(stay[0], "sed -i 's/^ADDRESS=.*/ADDRESS=192.168.100.51/' /etc/weedd/floating.env")
	x.awaitPrinted(stay[0], "weedd doctor", "floating.env has the address 192.168.100.51, which counts instead")
	x.awaitPrinted(stay[0], "grep ^MASTERS /run/keepalived-weedd/floating.env", addressOf[spare])
	x.typed(stay[0], "rm /etc/weedd/floating.env")
	x.holder()
}

func (r *reader) startWithoutLeader(x *story) {
	for _, h := range hosts {
		x.typed(h, "rm -f /etc/weedd/floating.env; systemctl stop weedd")
	}
	x.lab("reboot", hosts[0])
	x.awaitPrinted(hosts[0], "cat /run/keepalived-weedd/floating.env", "'"+strings.Join(slices.Sorted(slices.Values(addresses)), " ")+"'")
	x.awaitPrinted(hosts[0], "weedd doctor", "its check of https://127.0.0.1:443/_health fails")
	for _, h := range hosts[1:] {
		x.typed(h, "systemctl start --no-block weedd")
	}
	x.holder()
}

func (r *reader) nftFails(x *story) {
	const breakNFT = `printf '#!/bin/sh\necho no such kernel module >&2; exit 1\n' >/usr/local/sbin/nft; chmod +x /usr/local/sbin/nft`
	broken := hosts[x.holder()]
	for _, h := range without(broken) {
		x.typed(h, "systemctl stop weedd-floating")
	}
	x.typed(broken, "%s; systemctl restart weedd", breakNFT)
	x.awaitPrinted(broken, "ip -oneline address", floating)
	x.awaitPrinted(broken, "weedd doctor", "nft fails, so clients may be refused while weedd stops: no such kernel module")
	x.awaitPrinted(broken, "journalctl -u weedd", "nft fails for the floating address")

	x.typed(broken, "rm /usr/local/sbin/nft; systemctl stop weedd; %s; systemctl restart weedd-floating; systemctl start weedd", breakNFT)
	x.whole(broken)
	x.awaitPrinted(broken, "weedd doctor", "so this host does not take the address")
	if has := x.typed(broken, "ip -oneline address show to %s", floating); has != "" {
		x.t.Errorf("it holds the address behind its gate: %s", has)
	}
	x.typed(broken, "rm /usr/local/sbin/nft")
	x.awaitPrinted(broken, "ip -oneline address", floating)
}

// recoverAlone follows "A lost majority of masters" in root's home. The other masters return without their state.
func (r *reader) recoverAlone(x *story) {
	survivor := hosts[0]
	for _, h := range hosts {
		x.typed(h, "systemctl stop weedd")
	}
	x.typed(survivor, "cd /root && runuser -u weedd -- weedd recover --yes")
	x.lab("reboot", survivor)
	x.awaitPrinted(survivor, "ip -oneline address", floating)
	for _, h := range without(survivor) {
		x.typed(h, "mv /var/lib/weedd/raft /var/lib/weedd/raft.old && systemctl start weedd")
	}
	if holder := hosts[x.holder()]; holder != survivor {
		x.t.Errorf("the address has moved to %s", holder)
	}
}
