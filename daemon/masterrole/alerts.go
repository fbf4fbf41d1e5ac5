package masterrole

import (
	"context"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/config/datadir"
)

// summaryPatience is how long the leader may take to show its problems.
const summaryPatience = 10 * time.Second

func (m *Role) newAlerts(network channel.Network) *alerts.Watcher {
	return alerts.New(alerts.Options{
		Settings: func() alerts.Settings { return *m.alertSettings.Load() }, Status: m.statusForAlerts,
		Notes: m.events, Waits: waitsFile{m.opts.Dir}, Now: m.clock.Now,
		Address: m.opts.Config.Address, Network: network, Log: m.opts.Log,
	})
}

type waitsFile struct{ dir *datadir.Dir }

func (f waitsFile) Read() (string, error)   { return f.dir.Read(datadir.AlertWaitsFile) }
func (f waitsFile) Write(text string) error { return f.dir.Write(datadir.AlertWaitsFile, text) }

// statusForAlerts returns the leader's problems, or else those that this master knows by itself.
func (m *Role) statusForAlerts(ctx context.Context) alerts.Status {
	ctx, cancel := context.WithTimeout(ctx, summaryPatience)
	defer cancel()
	v, err := m.master.Summary(ctx, cluster.ViewQuery{})
	if err != nil {
		v = m.viewWithoutLeader()
	}
	return alerts.StatusOf(v, err == nil, m.self)
}

// TestAlerts sends a test message from this master to each of its channels.
func (m *Role) TestAlerts(ctx context.Context) []cluster.AlertTest { return m.alerts.Test(ctx) }

// AlertFaults says which files of [alerts] this master cannot use.
func (m *Role) AlertFaults() []string { return m.alertSettings.Load().Faults() }
