package brake_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

// restic follows a real run of 0.18.1, with "backup" and "forget --keep-daily 3 --prune" on 12 nights. There 3 % of the
// files had changed each night, and a prune then wrote up to 18 % of the repository into new packs, deleted the packs
// that they replace, and replaced the whole index. The size of a pack, and the lock, are from its documentation.
func (l *lab) restic(n int) {
	const packs, packSize = 200, 16 * mib
	l.add("locks/", 1, kib)
	if n == 0 {
		l.add("data/", packs, packSize)
		l.putAs(l.program, "config", kib)
	}
	l.add("data/", packs*3/100, packSize)
	l.add("index/", 1, kib)
	l.add("snapshots/", 1, kib)
	l.remove(l.older("snapshots/", 3*day-time.Hour)...)
	if n >= 3 {
		rewritten := packs * (3 + l.random.IntN(16)) / 100
		obsolete := append(l.keys("index/"), l.some("data/", rewritten+packs*3/100)...)
		l.add("data/", rewritten, packSize)
		l.add("index/", 1, mib)
		l.remove(obsolete...)
	}
	l.remove(l.keys("locks/")...)
}

// kopia is from its documentation only, since neither Debian nor conda-forge has it. A snapshot writes packs of 20 MiB
// with data (p) and directories (q), an index and a log. The daily maintenance rewrites packs that are mostly unused,
// and a later one deletes them. It also compacts the indexes, and deletes logs after 30 days.
func (l *lab) kopia(n int) {
	const packs, packSize = 300, 20 * mib
	if n == 0 {
		l.add("p", packs, packSize)
	}
	for range 4 {
		l.add("p", 2, packSize)
		l.add("q", 1, 100*kib)
		l.add("xn", 1, 10*kib)
		l.add("_log_", 1, 2*kib)
		l.pass(time.Hour)
	}
	l.putAs(l.program, "kopia.maintenance", kib)
	l.add("p", 5, packSize)
	l.remove(l.some("p", 13)...)
	l.remove(append(l.older("q", 14*day), l.older("_log_", 30*day)...)...)
	if n%7 == 6 {
		l.add("xs", 1, mib)
		l.remove(l.older("xn", 7*day)...)
	}
}

// pgBackRest follows a real run of 2.45 with repo1-retention-full=2. There a full backup had 975 objects, or 7 with
// repo1-bundle; a differential one had a tenth of the bytes; and each backup rewrote backup.info. After the new full
// backup, it deleted the oldest with its differential ones and its WAL. The schedule and the amount of WAL are chosen.
type pgBackRest struct {
	fullEvery, keeps int // days, and full backups
	files            int // of a full backup
	walPerDay        int64
	takes            time.Duration
}

const databaseSize = 4000 * mib

func (p pgBackRest) night(l *lab, n int) {
	full := n / p.fullEvery
	if n%p.fullEvery == 0 {
		l.add(fmt.Sprintf("backup/%03dF/", full), p.files, databaseSize/int64(p.files))
		l.pass(p.takes)
	} else {
		l.add(fmt.Sprintf("backup/%03dF_D/", full), 5, databaseSize/50)
	}
	l.putAs(l.program, "backup/backup.info", 2*kib)
	l.add("backup/backup.history/", 1, 50*kib)
	if full >= p.keeps {
		l.remove(append(l.keys(fmt.Sprintf("backup/%03dF", full-p.keeps)), l.keys(fmt.Sprintf("archive/%03d/", full-p.keeps))...)...)
	}
	l.add(fmt.Sprintf("archive/%03d/", full), 5, p.walPerDay/5)
}

// litestream follows a real run of 0.5.10 with shortened intervals. There it wrote a small file of level 0 for each
// sync, merged each level into the next, and soon deleted level 0. After a new snapshot, at level 9, it deleted the
// expired one with all files before it at once. The intervals are the documented ones, with one sync in each step.
func (l *lab) litestream(step, retention time.Duration) {
	l.add("ltx/0/", 1, 20*kib)
	l.add("ltx/1/", 1, 20*kib)
	l.remove(l.older("ltx/0/", 5*time.Minute)...)
	if len(l.keys("ltx/9/")) == len(l.older("ltx/9/", day)) {
		l.add("ltx/9/", 1, 2*mib)
		l.remove(l.older("ltx/", retention)...)
	}
	l.pass(step)
}

func TestBackupProgramsRaiseNoWarningInTwoMonths(t *testing.T) {
	postgres := func(p pgBackRest) func(*lab, int) { return p.night }
	litestream := func(retention time.Duration) func(*lab, int) {
		return func(l *lab, _ int) {
			for range 4 {
				l.litestream(5*time.Hour, retention)
			}
		}
	}
	for name, night := range map[string]func(*lab, int){
		"restic":                              (*lab).restic,
		"restic with versions":                (*lab).restic,
		"kopia":                               (*lab).kopia,
		"pgBackRest each night, in bundles":   postgres(pgBackRest{fullEvery: 1, keeps: 2, files: 7, walPerDay: 1000 * mib}),
		"pgBackRest each week, with versions": postgres(pgBackRest{fullEvery: 7, keeps: 2, files: 120, walPerDay: 100 * mib}),
		"pgBackRest with much WAL":            postgres(pgBackRest{fullEvery: 30, keeps: 2, files: 120, walPerDay: 4000 * mib}),
		"pgBackRest that ends after a night":  postgres(pgBackRest{fullEvery: 14, keeps: 2, files: 120, walPerDay: 1000 * mib, takes: 23 * time.Hour}),
		"Litestream":                          litestream(day),
		"Litestream that keeps a month":       litestream(30 * day),
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			if strings.HasSuffix(name, "with versions") {
				l.enableVersioning()
			}
			l.nights(months(), func(n int) {
				before := len(l.objects)
				night(l, n)
				if is := len(l.objects); before >= 100 && 3*is <= before {
					t.Errorf("night %d leaves %d of %d objects, so weedd backup would warn", n, is, before)
				}
			})
			l.wantQuiet()
		})
	}
}

// months returns the days of a simulation. The first expiry of the slowest program is on day 60.
func months() int {
	if testing.Short() {
		return 16
	}
	return 62
}

func (l *lab) enableVersioning() {
	l.do(admin, metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
}

func TestOtherHonestWorkRaisesNoWarning(t *testing.T) {
	for name, work := range map[string]func(*lab){
		"all is renamed": func(l *lab) {
			for _, key := range l.keys("") {
				l.add("moved/", 1, l.objects[key].size)
				l.remove(key)
			}
		},
		"half is deleted": func(l *lab) { l.remove(l.some("", 150)...) },
		"a queue is drained": func(l *lab) {
			l.add("queue/", 300, 10*mib)
			l.nights(2, func(int) {})
			l.remove(append(l.keys("queue/"), l.some("photos/", 100)...)...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLabWithPhotos(t)
			work(l)
			l.wantQuiet()
		})
	}
}

// Nothing tells these from an accident. They cost a warning, and trash that stays longer while there is room.
func TestHonestWorkThatDoesRaiseAWarning(t *testing.T) {
	t.Run("the first prune after a year", func(t *testing.T) {
		l := newLab(t)
		l.nights(52, func(int) { l.add("data/", 8, 16*mib); l.pass(6 * day) })
		l.wantBrake(byProgram, func() { l.remove(l.older("data/", 8*7*day)...) })
	})
	t.Run("most objects are merged into one", func(t *testing.T) {
		l := newLabWithPhotos(t)
		parts := l.keys("photos/")
		l.add("archive", 1, 1200*mib)
		l.pass(time.Hour)
		l.wantBrake(byProgram, func() { l.remove(parts...) })
	})
	t.Run("pgBackRest keeps one monthly backup, and writes much WAL", func(t *testing.T) {
		l, p := newLab(t), pgBackRest{fullEvery: 30, keeps: 1, files: 120, walPerDay: 1000 * mib}
		l.nights(31, func(n int) { p.night(l, n) })
		if !l.trash().Brake.Warns(l.now) {
			t.Error("there is no warning")
		}
	})
}
