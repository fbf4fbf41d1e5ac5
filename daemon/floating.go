package daemon

import (
	"context"
	"fmt"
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
)

var loadedPeers = regexp.MustCompile(`(?m)^MASTERS='([0-9. ]+)'$`)

// serveFloating tells the other nodes whether this host has the floating address, and tells weedd-floating
// of the masters, until ctx ends.
func (d *Daemon) serveFloating(ctx context.Context) {
	var told, nftFailure string
	for {
		d.announceHolding()
		if plan := d.floatingPlan(); plan != told && RuntimeDir() != "" {
			if err := writeFloatingPlan(plan); err != nil {
				d.log.Debug("cannot tell weedd-floating of the masters", "err", err)
			} else {
				told = plan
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

func (d *Daemon) announceHolding() {
	local, err := d.opts.Addresses()
	if err != nil { // probably out of file descriptors
		d.log.Debug("cannot list this host's addresses", "err", err)
		return
	}
	peers := ""
	if m := loadedPeers.FindStringSubmatch(readKeepalivedFile("floating.env")); m != nil {
		peers = m[1]
	}
	d.mesh.SetSelf(func(n *cluster.Node) {
		n.Holding, n.VRRPPeers = slices.Contains(local, d.cfg.Master.FloatingAddress), peers
	})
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

// floatingPlan returns the text of the file for weedd-floating.
func (d *Daemon) floatingPlan() string {
	plan := cluster.PlanFloating(d.Self(), d.master.Masters(), d.mesh.Members())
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
	return fmt.Sprintf("ADDRESS=%s\nMASTERS=%s\nHEALTH=%s\nOLD=%s\nWAIT=%s\n", d.cfg.Master.FloatingAddress, strings.Join(plan.Peers, " "), health, old, plan.Waits)
}

// writeFloatingPlan replaces the file at once. The masters on the disks of one host share it.
func writeFloatingPlan(plan string) error {
	draft := filepath.Join(RuntimeDir(), fmt.Sprint(floatingPlanFile, ".", os.Getpid()))
	if err := os.WriteFile(draft, []byte(plan), 0o600); err != nil {
		return err
	}
	return os.Rename(draft, filepath.Join(RuntimeDir(), floatingPlanFile))
}

// withdrawFloatingPlan removes the file that a start with master.floating_address has left.
func withdrawFloatingPlan() {
	if dir := RuntimeDir(); dir != "" {
		_ = os.Remove(filepath.Join(dir, floatingPlanFile))
	}
}
