package doctor

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
)

// checkOutgoing judges whether this node reaches the others.
func checkOutgoing(f Facts, found *findings) {
	for _, o := range f.Others {
		host := o.Host()
		refused, dropped, open := sortWays(o.From)
		if o.Stopped && len(open) == 0 {
			found.warn(fmt.Sprintf("weedd on %s is down, and had stopped accepting requests first: it was probably shut down on purpose", host), fmt.Sprintf("to bring it back, on %s: systemctl start weedd", host))
			continue
		}
		if o.Key || f.Firewall.mayRefuse() && isUDPBlocked(o.To) {
			dropped = slices.DeleteFunc(dropped, isUDP)
		}
		switch {
		case len(dropped) > 0 && len(open)+len(refused) == 0:
			found.fail(fmt.Sprintf("%s does not answer this host on any port: it is powered off, the network is down, or a firewall blocks it", host),
				fmt.Sprintf("if it is gone for good, take it out of gossip.join, and this ends with the next restart; if it is on, run there: %s", Firewall{}.allowCommand(f.Address)))
		case len(dropped) > 0:
			found.fail(fmt.Sprintf("a firewall blocks traffic from here to %s: %s", host, portsText(dropped)),
				fmt.Sprintf("on %s: %s", host, Firewall{}.allowCommand(f.Address)))
		}
		switch {
		case len(refused) > 0 && len(open) == 0 && f.ClusterID == "":
			found.warn(fmt.Sprintf("weedd is not running on %s yet: nothing listens on %s", host, portsText(refused)), fmt.Sprintf("on %s: systemctl enable --now weedd", host))
		case len(refused) > 0 && len(open) == 0:
			found.fail(fmt.Sprintf("weedd is not running on %s: nothing listens on %s", host, portsText(refused)), fmt.Sprintf("on %s: systemctl start weedd", host))
		case len(refused) > 0:
			found.fail(fmt.Sprintf("%s refuses connections from this host on %s", host, portsText(refused)), fmt.Sprintf("on %s: weedd doctor", host))
		}
	}
}

// checkIncoming judges whether the others reach this node. Identical results become one
// finding.
func checkIncoming(f Facts, found *findings) {
	hostsRefusedAt, hostsDroppedAt := map[string][]string{}, map[string][]string{} // by the text of the ports
	if !f.Runs && len(f.Others) > 0 && !slices.ContainsFunc(f.Others, func(o Other) bool { return o.To != nil }) {
		found.unchecked("whether other nodes reach this host: they probe only members of the cluster", "once weedd runs here: weedd doctor")
	}
	for _, o := range f.Others {
		if o.State != nil && o.To == nil && f.Runs {
			found.unchecked(fmt.Sprintf("whether %s reaches this host: it does not know this node", o.Host()), "")
			continue
		}
		refused, dropped, _ := sortWays(o.To)
		if !f.Firewall.mayRefuse() && isUDPBlocked(o.From) {
			dropped = slices.DeleteFunc(dropped, isUDP)
		}
		if f.Runs && f.Firewall.mayRefuse() { // some firewalls answer like a closed port
			refused, dropped = nil, append(refused, dropped...)
		}
		if ports := portsText(refused); ports != "" && f.Runs {
			hostsRefusedAt[ports] = append(hostsRefusedAt[ports], o.Host())
		}
		if ports := portsText(dropped); ports != "" {
			hostsDroppedAt[ports] = append(hostsDroppedAt[ports], o.Host())
		}
	}
	for ports, hosts := range hostsRefusedAt {
		found.fail(fmt.Sprintf("connections from %s to this host are refused on %s", strings.Join(distinct(hosts), ", "), ports), "check that address in the configuration is the IP address at which other nodes reach this host")
	}
	for ports, hosts := range hostsDroppedAt {
		hosts = distinct(hosts)
		found.fail(fmt.Sprintf("a firewall blocks traffic from %s to this host: %s", strings.Join(hosts, ", "), ports), f.Firewall.allowCommand(hosts...))
	}
	slices.SortFunc(found.all, func(a, b Finding) int { return cmp.Compare(a.What, b.What) })
}

// distinct returns the names in order, each once.
func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// isUDPBlocked reports whether gossip by UDP is blocked. Answers come back to the port that
// was asked from, so a firewall at one end blocks both directions. It is reported only
// once: for this host, if it has a firewall.
func isUDPBlocked(ways []Way) bool {
	return slices.ContainsFunc(ways, func(w Way) bool { return isUDP(w) && w.How != wayOpen })
}

func isUDP(w Way) bool { return w.Net == "udp" }

// sortWays separates the tried ports into closed ones, those whose packets were lost, and open
// ones. It leaves out UDP if the gossip port is closed by TCP, since nobody is there to answer
// then.
func sortWays(ways []Way) (refused, dropped, open []Way) {
	deaf := slices.ContainsFunc(ways, func(w Way) bool { return w.Use == "gossip.port" && w.Net == "tcp" && w.How == wayRefused })
	for _, w := range ways {
		if deaf && w.Net == "udp" {
			continue
		}
		switch w.How {
		case wayOpen:
			open = append(open, w)
		case wayRefused:
			refused = append(refused, w)
		default:
			dropped = append(dropped, w)
		}
	}
	return refused, dropped, open
}

// portsText formats ports as "9332/tcp (internal.port), 7946/udp (gossip.port)".
func portsText(ways []Way) string {
	var out []string
	for _, w := range ways {
		_, port, _ := net.SplitHostPort(w.Addr)
		out = append(out, fmt.Sprintf("%s/%s (%s)", port, w.Net, w.Use))
	}
	return strings.Join(out, ", ")
}

func checkJoins(f Facts, found *findings) {
	others := 0
	for _, j := range f.Joins {
		switch {
		case j.Err != "":
			found.fail(fmt.Sprintf("gossip.join names %s, which cannot be resolved: %s", j.Addr, j.Err), "write its IP address, or fix DNS or /etc/hosts")
		case !j.Own:
			others++
		}
	}
	if others == 0 && found.all == nil && (len(f.Joins) > 0 || f.Expect > 1) && len(f.Others) == 0 {
		found.fail("gossip.join names no other node, so this node cannot find the cluster", "add a running node, as in join = [\"192.168.100.117\"]")
	}
}

// checkKeys reports nodes that do not have the cluster key.
func checkKeys(f Facts, found *findings) {
	var hosts []string
	if f.OtherKey {
		what := "the daemon running here uses a different cluster key than the one in the configuration"
		advice := "restore the old key or, if all nodes should use the new one: systemctl restart weedd"
		if f.KeyFile == "" { // weedd server makes a key of its own
			what = "the admin's token cannot be used, or " + what
			advice = "if no key was ever configured, the doctor lacks only the admin's token, and weedd s3 key list says why; otherwise " + advice
		}
		found.fail(what, advice)
	}
	if f.Self != nil {
		hosts = f.Self.Strangers
	}
	for _, o := range f.Others {
		if host := o.Host(); o.Key && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	for _, host := range hosts {
		found.fail(fmt.Sprintf("%s has a different cluster key than this host, or none: the two refuse each other", host),
			fmt.Sprintf("compare on both: sha256sum %s; copy the right one over, then: systemctl restart weedd", cmp.Or(f.KeyFile, UnitKeyFile)))
	}
}

func checkClusterIDs(f Facts, found *findings) {
	for _, o := range f.Others {
		if o.ClusterID != "" && f.ClusterID != "" && o.ClusterID != f.ClusterID {
			found.fail(fmt.Sprintf("%s belongs to the cluster %s, and this node to %s", o.Name(), o.ClusterID, f.ClusterID),
				"a node can change clusters only with an empty data directory: on the node in the wrong cluster, set data in the configuration to a new directory")
		}
	}
}

func checkExpects(f Facts, found *findings) {
	for _, o := range f.Others {
		if f.Expect != 0 && o.Expect != 0 && !o.Stopped && o.Expect != f.Expect {
			found.warn(fmt.Sprintf("master.expect is %d here and %d at %s: masters that lost their data may start a separate cluster", f.Expect, o.Expect, o.Name()),
				"write the same number on all masters, then on each in turn: systemctl restart weedd")
		}
	}
}

const safeRestart = "weedd status --whole && systemctl restart weedd"

func checkReleases(f Facts, found *findings) {
	if f.Old {
		found.warn("the daemon running here is older than the program on disk", safeRestart)
	}
	if f.Self != nil && f.Self.Release != f.Release {
		found.warn(fmt.Sprintf("the daemon running here is release %s, but the program on disk is %s", cluster.VersionText(f.Self.Release), cluster.VersionText(f.Release)), safeRestart)
	}
	for _, o := range f.Others {
		switch {
		case o.Old:
			found.warn(fmt.Sprintf("%s runs an older release, which cannot report its state or whether it reaches this host", o.Name()), "upgrade it, one host after another")
		case o.State != nil && o.State.Release != f.Release:
			found.warn(fmt.Sprintf("%s runs release %s, this host has %s", o.Name(), cluster.VersionText(o.State.Release), cluster.VersionText(f.Release)), "upgrade the older ones, one host after another")
		}
	}
}

// maxClockSkew is how far clocks may differ. NTP keeps them within some milliseconds. Files with
// a time to live expire by them, and tokens are valid for seconds.
const maxClockSkew = time.Second

func checkClocks(f Facts, found *findings) {
	for _, o := range f.Others {
		if o.Ahead.Abs() > maxClockSkew {
			way := "ahead of"
			if o.Ahead < 0 {
				way = "behind"
			}
			found.warn(fmt.Sprintf("the clock of %s is %v %s this host's clock: files and tokens expire too early or too late", o.Name(), o.Ahead.Abs().Round(100*time.Millisecond), way),
				"on the host that is wrong: timedatectl set-ntp true")
		}
	}
	if f.NTP.Known && !f.NTP.Synced && !f.Loopback {
		found.warn("the kernel reports that this host's clock is not synchronized", "timedatectl set-ntp true (chrony or systemd-timesyncd does it)")
	}
}
