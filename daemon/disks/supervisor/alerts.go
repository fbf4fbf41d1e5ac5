package supervisor

import (
	"context"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts"
)

// watchMasters tells the owner if the host has lost the disks of all its masters, which would otherwise do that.
func (s *supervisor) watchMasters(ctx context.Context, address string) {
	settings := func() alerts.Settings {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.cfg.Alerts
	}
	alerts.New(alerts.Options{
		Settings: settings, Status: s.statusForAlerts, Now: time.Now, Address: address, Log: s.log,
	}).Run(ctx)
}

func (s *supervisor) statusForAlerts(context.Context) alerts.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	runsMaster := slices.ContainsFunc(s.workers, func(w *worker) bool { return w.fitnessFor(port{forMasters: true}) >= sound })
	var faults []string
	lacksMaster := false
	for _, d := range s.host.Faulty() {
		faults = append(faults, d.Fault())
		lacksMaster = lacksMaster || d.Master
	}
	if runsMaster || !lacksMaster {
		return alerts.Status{Health: "a master runs again", HasLeader: true, IsComplete: true}
	}
	return alerts.Status{Health: "no master runs", HasLeader: true, Problems: []cluster.ViewProblem{{
		Type: "no-master", Severity: cluster.SeverityError,
		What:    "this host has lost the disks of all its masters: " + strings.Join(faults, "; "),
		First:   "check the cables and the mounts; this command says how to go on with each disk",
		Command: "weedd status", On: s.cfg.Address,
	}}}
}
