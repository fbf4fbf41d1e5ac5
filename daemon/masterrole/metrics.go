package masterrole

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// Collectors returns the metrics of the role.
func (m *Role) Collectors() []prometheus.Collector {
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	return slices.Concat(m.api.Collectors(), m.leader.Collectors(), m.group.Collectors(), []prometheus.Collector{
		gauge("weedd_raft_leading", "1 while this master leads.", func() int { return oneIf(m.group.Leading()) }),
		gauge("weedd_raft_leader_known", "1 while this master knows a leader.", func() int {
			_, _, ok := m.group.Leader()
			return oneIf(ok)
		}),
		gauge("weedd_raft_voters", "Masters with a vote.", func() int { all, _ := m.countVoters(); return all }),
		gauge("weedd_raft_voters_alive", "Masters with a vote that this node sees alive.", func() int { _, alive := m.countVoters(); return alive }),
		gauge("weedd_backup_last_good_timestamp_seconds", "Unix time at which the last good backup began; 0 if there was none.", func() int { return int(max(m.backup.last().Began.Unix(), 0)) }),
		gauge("weedd_backup_overdue_after_seconds", "The value of master.backup_overdue; 0 if no backup is expected.", func() int { return int(m.backup.view().OverdueAfter) }),
		gauge("weedd_backup_proved_timestamp_seconds", "Unix time since which all data of the backups has been read; 0 if there is none.", func() int { return int(max(m.backup.lastProof().Proved.Unix(), 0)) }),
		gauge("weedd_backup_proof_overdue", "1 if backups are expected, and have not read all their data in time.", func() int { return oneIf(m.backup.view().ProofOverdue) }),
		gauge("weedd_backup_damaged_parts", "Missing and damaged parts that the last backup has found, repaired or not.", func() int { return m.backup.lastProof().Found }),
	})
}

func (m *Role) countVoters() (all, alive int) {
	for _, v := range m.Masters() {
		all += oneIf(v.Voter)
		alive += oneIf(v.Voter && v.Alive)
	}
	return all, alive
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}
