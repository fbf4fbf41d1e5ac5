package daemon

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/volume/base/pace"
	"weedd/volume/base/vnet"
)

// How often the node checks itself: until it is first ready, and after that.
const (
	startCheckInterval = 25 * time.Millisecond
	checkInterval      = 500 * time.Millisecond
)

// StopGrace is how long a planned stop may take after Limits.Stop to close everything.
// Whatever takes longer, such as a disk that hangs, would block for ever, so the
// surrounding program exits then.
const StopGrace = 15 * time.Second

// killAfter is when systemd may kill a process that has still not exited.
const killAfter = 5 * time.Second

// watch reports the node's state to gossip, systemd and the surrounding program, and
// reloads the configuration on request. One loop does all this, so that systemd hears
// everything in order.
//
// systemd gets READY when the ports serve, not when the cluster has a quorum: three
// hosts that boot one after another must not wait for one another, and reads of local
// data are served at once. STATUS and /readyz say what is missing. WATCHDOG is sent
// only after the node's own ports have answered.
func (d *Daemon) watch(ctx context.Context) error {
	interval, err := sd.SdWatchdogEnabled(false)
	if err != nil {
		d.log.Warn("systemd watchdog is off", "err", err)
	}
	d.notify(sd.SdNotifyReady)
	defer d.notify(sd.SdNotifyStopping)
	s := announced{}
	for {
		d.announceChanges(&s)
		if interval > 0 && time.Since(s.watchdogAt) > interval/3 && d.portsRespond(ctx, interval/3) {
			d.notify(sd.SdNotifyWatchdog)
			s.watchdogAt = time.Now()
		}
		next := startCheckInterval
		if s.wasReady {
			next = checkInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.stopping:
			<-ctx.Done()
			return nil
		case again := <-d.opts.Reload:
			d.reload(again)
		case <-pace.AfterTick(next):
		}
	}
}

// announced is what was last reported.
type announced struct {
	status       string
	ready        bool
	wasReady     bool
	readyAt      time.Time // when it first was
	hasToldReady bool
	watchdogAt   time.Time

	noForeign bool
}

// announceChanges tells systemd, the log and gossip what has changed about the node's readiness
// since the last call. s remembers what they were told.
func (d *Daemon) announceChanges(s *announced) {
	reasons := d.Reasons()
	status := "serving"
	if len(reasons) > 0 {
		status = "not ready: " + strings.Join(reasons, "; ")
	}
	if status != s.status {
		s.status = status
		d.notify("STATUS=" + status)
		d.log.Info("state", "status", status)
	}
	ready, noForeign := len(reasons) == 0, d.volume != nil && d.volume.server.NoForeign()
	if ready != s.ready || noForeign != s.noForeign {
		s.ready, s.noForeign = ready, noForeign
		d.mesh.SetSelf(func(n *cluster.Node) { n.Ready, n.NoForeign = ready, noForeign })
	}
	if s.ready && !s.wasReady {
		s.wasReady, s.readyAt = true, time.Now()
	}
	if s.wasReady && !s.hasToldReady && !d.awaitsS3(s.readyAt) {
		s.hasToldReady = true
		if d.opts.Ready != nil {
			d.opts.Ready()
		}
	}
}

// s3Patience is how long Options.Ready may wait for S3. An election of the metadata takes less.
const s3Patience = 3 * time.Second

func (d *Daemon) awaitsS3(readyAt time.Time) bool {
	if !d.opts.ReadyAwaitsS3 || d.s3 == nil || time.Since(readyAt) > s3Patience {
		return false
	}
	v := d.master.metadata.View()
	return v == nil || !v.IsServed()
}

// reload applies the new configuration. systemd counts the reload as done with the
// second message.
func (d *Daemon) reload(load func() config.Config) {
	d.notify(sd.SdNotifyReloading + "\n" + sd.SdNotifyMonotonicUsec())
	cfg := load()
	d.mesh.SetJoin(cfg.Join())
	d.stopLimit.Store(int64(cfg.Limits.Stop))
	d.uploads.Set(d.uploadMemory(cfg), cfg.Limits.Hold)
	d.setLane(cfg)
	d.certs.Check(time.Now())
	if d.master != nil {
		d.master.Reload(cfg)
		d.master.metadata.Reload(cfg)
		d.master.keys.SetPath(cfg.S3.EncryptionKey)
		d.master.audit.SetPath(cfg.S3.AuditLog)
		d.master.restored.SetLimits(blobLimits(cfg))
	}
	if d.volume != nil {
		d.volume.setLimits(d, cfg)
	}
	if d.s3 != nil {
		d.s3.setLimits(cfg)
	}
	d.notify(sd.SdNotifyReady)
}

// notifyStopping tells systemd that the planned stop begins, and how long it may take, in
// case TimeoutStopSec is shorter.
func (d *Daemon) notifyStopping(within time.Duration) {
	d.notify(fmt.Sprintf("%s\nSTATUS=stopping: handing over and finishing requests\nEXTEND_TIMEOUT_USEC=%d",
		sd.SdNotifyStopping, (within + StopGrace + killAfter).Microseconds()))
}

// notify sends state to systemd, if that runs the process.
func (d *Daemon) notify(state string) {
	if _, err := sd.SdNotify(false, state); err != nil {
		d.log.Debug("systemd notification", "state", state, "err", err)
	}
}

// portsRespond checks that the node's own public ports respond.
func (d *Daemon) portsRespond(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var listeners []net.Listener
	if d.master != nil {
		listeners = append(listeners, d.master.listener)
	}
	if d.volume != nil {
		listeners = append(listeners, d.volume.listener)
	}
	scheme := "http"
	if d.cfg.TLS.Cert != "" {
		scheme = "https"
	}
	// The certificate names the hosts that clients use, not the address used here.
	client := &http.Client{Transport: &http.Transport{DialContext: vnet.DialFunc(d.opts.Net), DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for _, l := range listeners {
		refused := d.conns.Refused()
		// A port that refuses connections at their limit works, and a restart would not help.
		if err := checkHealth(ctx, client, scheme, l); err != nil && (ctx.Err() != nil || d.conns.Refused() == refused) {
			d.log.Error("a port of this node does not answer; the watchdog is not fed", "port", l.Addr(), "err", err)
			return false
		}
	}
	return true
}

// checkHealth asks one of this node's own ports for /healthz.
func checkHealth(ctx context.Context, client *http.Client, scheme string, l net.Listener) error {
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return fmt.Errorf("own address: %w", err)
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = "localhost"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+net.JoinHostPort(host, port)+"/healthz", nil)
	if err != nil {
		return fmt.Errorf("own address: %w", err)
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("answered %s", res.Status)
	}
	return nil
}
