package daemontest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// placeOf returns another place for each time, and none for no backup.
func placeOf(backup time.Time) string {
	if backup.IsZero() {
		return ""
	}
	return fmt.Sprint("host:/backup-", backup.UnixNano())
}

func TestTheTimeOfTheLastBackupOutlivesEveryMaster(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, fewVolumes, func(_ int, cfg *config.Config) { cfg.Master.BackupOverdue = time.Hour })
		shows := func(when string, last time.Time, overdue bool) (v cluster.View) {
			t.Helper()
			c.Await(when, func() (err error) {
				if v, err = c.View(); err != nil {
					return err
				}
				warned := slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool {
					return p.Type == "backup-overdue" && p.Severity == cluster.SeverityWarn
				})
				if v.Backup == nil || !v.Backup.Last.Equal(last) || v.Backup.Place != placeOf(last) || warned != overdue {
					return fmt.Errorf("%v, %v", v.Backup, v.Problems)
				}
				return nil
			})
			return v
		}
		backedUp := func(at time.Time) cluster.Operation {
			return cluster.Operation{BackedUp: &cluster.BackedUp{Began: at, Place: placeOf(at)}}
		}
		masterHas := func(n *daemontest.Node, path, text string) {
			t.Helper()
			c.Await(path+" has "+text, func() error {
				if _, body, err := n.Master(http.MethodGet, path); !strings.Contains(string(body), text) {
					return fmt.Errorf("it has not: %v", err)
				}
				return nil
			})
		}

		before := shows("there is no backup", time.Time{}, true)
		for _, bad := range []time.Time{{}, time.Now().Add(time.Hour)} {
			if _, err := c.TryOperate(backedUp(bad)); err == nil {
				t.Errorf("a backup of %v is accepted", bad)
			}
		}
		first := time.Now().Add(-2 * time.Hour)
		c.Operate(backedUp(first))
		shows("an old backup is overdue", first, true)
		awaitStory(c, c.Nodes, "The backup of "+first.UTC().Format("2006-01-02 15:04")+" UTC is complete")

		second, lost := time.Now(), c.Leader()
		c.Operate(backedUp(second))
		lost.Kill()
		shows("the next leader knows the backup", second, false)

		third := time.Now()
		c.Operate(backedUp(third))
		c.Operate(backedUp(first))
		for _, n := range c.Nodes {
			n.Kill()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		if v := shows("all masters have restarted", third, false); v.Oldest != before.Oldest {
			t.Errorf("backups have changed the oldest release from %v to %v", before.Oldest, v.Oldest)
		}
		masterHas(lost, "/metrics", fmt.Sprintf("weedd_backup_last_good_timestamp_seconds %g\n", float64(third.Unix())))
		masterHas(lost, "/", `<dt>Last backup</dt><dd title="`+third.UTC().Format("2006-01-02 15:04"))

		for _, n := range c.Nodes {
			n.Reload(func(cfg *config.Config) { cfg.Master.BackupOverdue = time.Second })
		}
		shows("a shorter limit holds without a restart", third, true)
	})
}
