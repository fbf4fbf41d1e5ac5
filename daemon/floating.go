package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume/base/pace"
)

// A master and packaging/keepalived/weedd-floating talk through files. The script runs as root, and moves the address.
const (
	floatingInterval = time.Second
	floatingPlanFile = "floating"              // in the runtime directory of weedd's unit
	keepalivedDir    = "/run/keepalived-weedd" // the script's

	floatingSettingsFile = "/etc/weedd/floating.env"
)

var loadedSettings = regexp.MustCompile(`^ADDRESS='([0-9.]+)'\nMASTERS='([0-9. ]+)'`)

// mayFloat reports whether this node may have a floating address. Without master.floating_address, a floating.env
// may name one for the master of weedd.service.
func (d *Daemon) mayFloat() bool {
	return d.master != nil && (d.cfg.Master.FloatingAddress.IsValid() || filepath.Base(RuntimeDir()) == "weedd")
}

// serveFloating tells the other nodes whether this host has the floating address, and tells weedd-floating
// of the masters, until ctx ends.
func (d *Daemon) serveFloating(ctx context.Context) {
	var told, nftFailure string
	for {
		plan := cluster.PlanFloating(d.Self(), d.master.Masters(), d.mesh.Members())
		d.announceHolding(plan.HasOldMaster)
		if text := d.floatingPlanText(plan); text != told && RuntimeDir() != "" {
			if err := writeFloatingPlan(text); err != nil {
				d.log.Debug("cannot tell weedd-floating of the masters", "err", err)
			} else {
				told = text
			}
		}
		if now := readKeepalivedFile("nft-failure"); now != nftFailure {
			nftFailure = now
			d.reportNFT(now)
		}
		if !pace.Sleep(ctx, pace.UntilTick(floatingInterval)) {
			return
		}
	}
}

// announceHolding names the address that counts on this host: that of a floating.env, or else the configured one.
// A master of 0.5.0 may hold the file's address without saying so. While there is one, only a holder names that
// address, or the status would warn that nobody has it.
func (d *Daemon) announceHolding(hasOldMaster bool) {
	address, peers := d.configuredFloating(), ""
	if m := loadedSettings.FindStringSubmatch(readKeepalivedFile("floating.env")); m != nil {
		peers = m[2]
		if _, err := os.Stat(floatingSettingsFile); err == nil {
			address = m[1]
		}
	}
	isHeld, err := d.holds(address)
	if err != nil { // probably out of file descriptors
		d.log.Debug("cannot list this host's addresses", "err", err)
		return
	}
	if hasOldMaster && !isHeld {
		address = d.configuredFloating()
	}
	d.mesh.SetSelf(func(n *cluster.Node) { n.Floating, n.Holding, n.VRRPPeers = address, isHeld, peers })
}

func (d *Daemon) holds(address string) (bool, error) {
	if address == "" {
		return false, nil
	}
	local, err := d.opts.Addresses()
	return slices.ContainsFunc(local, func(ip netip.Addr) bool { return ip.String() == address }), err
}

// configuredFloating returns master.floating_address, or "".
func (d *Daemon) configuredFloating() string {
	if ip := d.cfg.Master.FloatingAddress; ip.IsValid() {
		return ip.String()
	}
	return ""
}

// readKeepalivedFile returns "" if the file is missing, or weedd is not run by its unit.
func readKeepalivedFile(name string) string {
	if RuntimeDir() == "" {
		return ""
	}
	text, _ := os.ReadFile(filepath.Join(keepalivedDir, name))
	return strings.TrimSpace(string(text))
}

func (d *Daemon) reportNFT(failure string) {
	if failure == "" {
		d.log.Info("nft works again for the floating address")
		return
	}
	d.log.Warn("nft fails for the floating address; weedd doctor says whether this host can still take it", "err", failure)
}

// floatingPlanText returns the text of the file for weedd-floating.
func (d *Daemon) floatingPlanText(plan cluster.FloatingPlan) string {
	health, old := "", ""
	if d.s3 != nil {
		scheme := "http"
		if d.cfg.TLS.Cert != "" {
			scheme = "https"
		}
		health = fmt.Sprintf("%s://127.0.0.1:%d/_health", scheme, d.cfg.S3.HTTP.Port)
	}
	if plan.HasOldMaster {
		old = "yes"
	}
	return fmt.Sprintf("ADDRESS=%s\nMASTERS=%s\nHEALTH=%s\nOLD=%s\nWAIT=%s\n", d.configuredFloating(), strings.Join(plan.Peers, " "), health, old, plan.Waits)
}

// writeFloatingPlan replaces the file at once. The masters on the disks of one host share it.
func writeFloatingPlan(plan string) error {
	draft := filepath.Join(RuntimeDir(), fmt.Sprint(floatingPlanFile, ".", os.Getpid()))
	if err := os.WriteFile(draft, []byte(plan), 0o600); err != nil {
		return err
	}
	return os.Rename(draft, filepath.Join(RuntimeDir(), floatingPlanFile))
}
