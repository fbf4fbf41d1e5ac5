package history

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const gb = 1 << 30

var begin = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// curve gives a figure in GiB for each day, or part of a day.
type curve func(day float64) float64

func flat(size float64) curve { return func(float64) float64 { return size } }

// ramp rises by size between two days.
func ramp(from, to, size float64) curve {
	return func(day float64) float64 { return size * min(max((day-from)/(to-from), 0), 1) }
}

func daily(size float64) curve { return func(day float64) float64 { return size * day } }

// pruned rises by size, and falls back after each period.
func pruned(period, size float64) curve {
	return func(day float64) float64 { return size * math.Mod(day, period) / period }
}

// story is the life of a store with 1,000 GiB.
type story struct {
	stored []curve // added up
	disks  curve   // the space that disks add or take away; may be nil
	isOff  func(day float64) bool
	isDown func(day float64) bool // a disk is
}

func between(from, to float64) func(float64) bool {
	return func(day float64) bool { return day >= from && day < to }
}

func exceptAtMidnight(day float64) bool { return day != math.Floor(day) }

// course is what the owner has seen, in days.
type course struct {
	changes []float64 // when the warning began and ended
	full    float64   // 0 for never
}

// run lives through the story, for 150 days or until the store is full.
func (s story) run() (c course) {
	var points Points
	var f Forecast
	for hour := range 150 * 24 {
		day, stored, size := float64(hour)/24, 0.0, 1000.0
		for _, part := range s.stored {
			stored += part(day)
		}
		if s.disks != nil {
			size += s.disks(day)
		}
		p := Point{At: begin.Add(time.Duration(hour) * time.Hour), Bytes: int64(stored * gb)}
		p.Usable = int64(size*gb) - p.Bytes
		switch {
		case s.isOff != nil && s.isOff(day):
			continue
		case s.isDown != nil && s.isDown(day):
			p.Usable = Unknown
		case p.Usable <= 0:
			c.full = day
			return c
		}
		points = append(points, p)
		f = f.next(points)
		if wasWarned := len(c.changes)%2 == 1; f.Warns(p) != wasWarned {
			c.changes = append(c.changes, day)
		}
	}
	return c
}

func TestGrowthIsWarnedOfOnceAboutAMonthAhead(t *testing.T) {
	t.Parallel()
	growth := daily(10)
	for name, s := range map[string]story{
		"steady growth":               {stored: []curve{growth}},
		"growth after quiet months":   {stored: []curve{flat(400), ramp(60, 120, 600)}},
		"one backup a week":           {stored: []curve{growth, pruned(7, -70)}},
		"a weekly prune":              {stored: []curve{daily(5), flat(100), pruned(7, 300)}},
		"an import on the way":        {stored: []curve{daily(5), ramp(40, 43, 400)}},
		"a deletion on the way":       {stored: []curve{growth, ramp(60, 60.1, -20)}},
		"a disk dies in the warning":  {stored: []curve{growth}, isDown: between(75, 90)},
		"a disk was added long ago":   {stored: []curve{growth}, disks: ramp(50, 50.1, 200)},
		"ten days off":                {stored: []curve{growth}, isOff: between(50, 60)},
		"ten days off in the warning": {stored: []curve{growth}, isOff: between(75, 85)},
		"on for an hour a day":        {stored: []curve{growth}, isOff: exceptAtMidnight},
	} {
		c := s.run()
		if len(c.changes) != 1 || c.full-c.changes[0] < 23 || c.full-c.changes[0] > 37 {
			t.Errorf("%s: full on day %.1f, and the warning changed on the days %.1f", name, c.full, c.changes)
		}
	}
}

func TestTheWarningDoesNotWaitIfOnlyDaysAreLeft(t *testing.T) {
	t.Parallel()
	c := story{stored: []curve{daily(5), ramp(50, 50.1, 715)}}.run()
	if len(c.changes) != 1 || c.changes[0] > 50.2 {
		t.Errorf("full on day %.1f, and the warning changed on the days %.1f", c.full, c.changes)
	}
}

// onWeekdays lets a curve stand still on two days of each week.
func onWeekdays(c curve) curve {
	return func(day float64) float64 { return c(5*math.Floor(day/7) + min(math.Mod(day, 7), 5)) }
}

// nightly lets a curve rise in one step each day.
func nightly(c curve) curve { return func(day float64) float64 { return c(math.Floor(day)) } }

func TestAJobThatHasRunAwayIsWarnedOfOnce(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		story
		daysAhead float64
	}{
		"full after 12 days":  {story{stored: []curve{flat(400), ramp(60, 72, 600)}}, 2.5},
		"full after 17 days":  {story{stored: []curve{flat(400), ramp(60, 77, 600)}}, 7.5},
		"full after 30 days":  {story{stored: []curve{flat(400), ramp(60, 90, 600)}}, 13.5},
		"in slow growth":      {story{stored: []curve{daily(2), ramp(60, 80, 840)}}, 9},
		"each night":          {story{stored: []curve{flat(400), nightly(ramp(60, 80, 600))}}, 9},
		"on weekdays":         {story{stored: []curve{flat(400), onWeekdays(ramp(45, 60, 600))}}, 8},
		"with a weekly prune": {story{stored: []curve{flat(300), pruned(7, 100), ramp(60, 90, 900)}}, 7},
		"a day off":           {story{stored: []curve{flat(400), ramp(60, 80, 600)}, isOff: between(64, 65)}, 9},
		"a disk dies later":   {story{stored: []curve{flat(400), ramp(60, 80, 600)}, isDown: between(72, 76)}, 9},
	} {
		if c := tc.run(); len(c.changes) != 1 || c.full-c.changes[0] < tc.daysAhead {
			t.Errorf("%s: full on day %.1f, and the warning changed on the days %.1f", name, c.full, c.changes)
		}
	}
}

// prunedUntil rises by size in each week. It falls back at the end of each, up to the day last.
func prunedUntil(last, size float64) curve {
	return func(day float64) float64 { return size * (day - min(7*math.Floor(day/7), last)) / 7 }
}

// The owner must know a week or more ahead, and from then on without a break.
func TestAnEarlierDeletionOrAStoppedPruneHidesNoGrowth(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		story
		daysAhead float64
	}{
		"a small clean-up":          {story{stored: []curve{daily(10), ramp(60, 60.1, -100)}}, 23},
		"a large clean-up":          {story{stored: []curve{daily(10), ramp(60, 60.1, -350)}}, 23},
		"a clean-up in the warning": {story{stored: []curve{daily(10), ramp(90, 90.1, -200)}}, 43},
		"one in two sittings":       {story{stored: []curve{daily(10), ramp(90, 90.1, -100), ramp(92, 92.1, -100)}}, 43},
		"one beside weekly prunes":  {story{stored: []curve{daily(8), pruned(7, 70), ramp(60, 60.1, -200)}}, 23},
		"a prune stops, 16 days":    {story{stored: []curve{flat(680), prunedUntil(63, 140)}}, 7},
		"a prune stops, 24 days":    {story{stored: []curve{flat(520), prunedUntil(63, 140)}}, 13},
		"a prune stops, 50 days":    {story{stored: []curve{prunedUntil(63, 140)}}, 23},
	} {
		if c := tc.run(); len(c.changes) != 1 || c.full-c.changes[0] < tc.daysAhead {
			t.Errorf("%s: full on day %.1f, and the warning changed on the days %.1f", name, c.full, c.changes)
		}
	}
}

// until lets a curve stand still from a day on.
func until(last float64, c curve) curve {
	return func(day float64) float64 { return c(min(day, last)) }
}

func TestNoFalseAlarm(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]story{
		"a store at rest":           {stored: []curve{flat(990)}},
		"an import of an hour":      {stored: []curve{ramp(40, 40.04, 950)}},
		"an import of five days":    {stored: []curve{ramp(40, 45, 950)}},
		"an import of eight days":   {stored: []curve{ramp(40, 48, 950)}},
		"two weeks, half the room":  {stored: []curve{ramp(40, 54, 490)}},
		"a first copy of 2 weeks":   {stored: []curve{ramp(0, 14, 950)}},
		"an import in slow growth":  {stored: []curve{daily(0.5), ramp(40, 45, 850)}},
		"an import while off":       {stored: []curve{ramp(40, 60, 950)}, isOff: between(40, 60)},
		"a weekly prune":            {stored: []curve{flat(500), pruned(7, 490)}},
		"a daily prune":             {stored: []curve{flat(900), pruned(1, 50)}},
		"backups and prunes stop":   {stored: []curve{flat(700), until(60, pruned(7, 280))}},
		"an import that is deleted": {stored: []curve{flat(300), ramp(40, 42, 650), ramp(50, 50.1, -650)}},
		"a prune and a gap":         {stored: []curve{flat(500), pruned(7, 490)}, isOff: between(38, 55)},
		"a dead disk":               {stored: []curve{daily(4)}, disks: dent(60, 80, 700), isDown: between(60, 80)},
		"a day of other files":      {stored: []curve{daily(4)}, disks: dent(60, 61, 700)},
		"an added disk":             {stored: []curve{flat(900)}, disks: ramp(40, 40.1, 500)},
		"disks that are taken out":  {stored: []curve{flat(300)}, disks: ramp(30, 60, -650)},
	} {
		if c := s.run(); len(c.changes) > 0 || c.full > 0 {
			t.Errorf("%s: full on day %.1f, and the warning changed on the days %.1f", name, c.full, c.changes)
		}
	}
}

// Limit 30: the first run cannot be told from a clean-up.
func TestAMonthlyPruneIsKnownFromItsSecondRun(t *testing.T) {
	t.Parallel()
	c := story{stored: []curve{flat(500), pruned(30, 490)}, isOff: between(0, 15)}.run()
	if len(c.changes) != 2 || c.changes[1] > 60.1 {
		t.Errorf("the warning changed on the days %.1f", c.changes)
	}
}

// dent takes size away between two days.
func dent(from, to, size float64) curve {
	return func(day float64) float64 { return ramp(to-0.01, to, size)(day) - ramp(from, from+0.01, size)(day) }
}

func TestTheWarningEndsWithItsCause(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		story
		endsBy float64
	}{
		"a disk is added":                {story{stored: []curve{daily(10)}, disks: ramp(80, 80.01, 2000)}, 80.1},
		"much is deleted":                {story{stored: []curve{ramp(0, 85, 850), ramp(80, 80.01, -600)}}, 80.1},
		"the growth stops":               {story{stored: []curve{ramp(0, 80, 800)}}, 80 + 21},
		"a job that ran away is stopped": {story{stored: []curve{flat(400), ramp(69, 80, 400)}}, 80 + 7},
		"its data is deleted":            {story{stored: []curve{flat(400), ramp(69, 80, 400), ramp(80, 80.01, -400)}}, 80.1},
	} {
		if c := tc.run(); len(c.changes) != 2 || c.changes[1] < 80 || c.changes[1] > tc.endsBy {
			t.Errorf("%s: the warning changed on the days %.1f", name, c.changes)
		}
	}
}

// backups returns the curve of nightly backups of uneven size. A prune on about each seventh day deletes all but the
// share kept of what they have added.
func backups(r *rand.Rand, perNight, kept float64) curve {
	var stored []float64
	sum, added, pruneAt := 0.0, 0.0, r.IntN(7*24)
	for hour := range 150 * 24 {
		if hour%24 == 2 {
			added += perNight * (0.7 + 0.6*r.Float64())
		}
		if hour == pruneAt {
			sum, added, pruneAt = sum+kept*added, 0, hour+7*24-6+r.IntN(13)
		}
		stored = append(stored, sum+added)
	}
	return func(day float64) float64 { return stored[int(math.Round(day*24))] }
}

// unevenWeeks returns the curve of a store that grows by 60 to 240 GiB in each week, and is then pruned.
func unevenWeeks(seed uint64) curve {
	return func(day float64) float64 {
		size := 60 + 180*rand.New(rand.NewPCG(seed, uint64(day/7))).Float64()
		return pruned(7, size)(day)
	}
}

// outages returns three times of up to two days in which the host is off.
func outages(r *rand.Rand) func(float64) bool {
	var all []func(float64) bool
	for range 3 {
		from := 150 * r.Float64()
		all = append(all, between(from, from+2*r.Float64()))
	}
	return func(day float64) bool {
		return slices.ContainsFunc(all, func(isOff func(float64) bool) bool { return isOff(day) })
	}
}

func TestSeededStores(t *testing.T) {
	t.Parallel()
	seeds := uint64(100)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		from := 100 * r.Float64()
		imported := ramp(from, from+0.1+6*r.Float64(), 600)
		for name, s := range map[string]story{
			"an import":    {stored: []curve{flat(100), imported, backups(r, 20, 0)}},
			"uneven weeks": {stored: []curve{flat(600), unevenWeeks(seed)}},
			"outages":      {stored: []curve{flat(700), backups(r, 20, 0)}, isOff: outages(r)},
		} {
			if c := s.run(); len(c.changes) > 0 || c.full > 0 {
				t.Errorf("seed %d: a store with %s that does not grow: %+v", seed, name, c)
			}
		}
		growing := story{stored: []curve{flat(100), backups(r, 20, 0.4+0.3*r.Float64())}, isOff: outages(r)}
		if c := growing.run(); len(c.changes) != 1 || c.full-c.changes[0] < 14 || c.full-c.changes[0] > 45 {
			t.Errorf("seed %d: a store that grows: %+v", seed, c)
		}
		runaway := story{stored: []curve{flat(100), backups(r, 20, 0), nightly(ramp(30+from/2, 60+from/2, 1200))}}
		if c := runaway.run(); len(c.changes) != 1 || c.full-c.changes[0] < 5 {
			t.Errorf("seed %d: a job that runs away: %+v", seed, c)
		}
		cleanUp := ramp(30+from/2, 30.1+from/2, -100-200*r.Float64())
		cleaned := story{stored: []curve{flat(100), backups(r, 20, 0.6), cleanUp}}
		if c := cleaned.run(); len(c.changes)%2 != 1 || c.full-c.changes[len(c.changes)-1] < 10 {
			t.Errorf("seed %d: a store that grows, with a clean-up: %+v", seed, c)
		}
	}
}

func TestTheForecastSaysHowFastAndHowLong(t *testing.T) {
	var points Points
	for day := range int64(41) {
		at := begin.Add(time.Duration(day) * Day)
		points = append(points, Point{At: at, Bytes: day * gb, Usable: (63 - day) * gb})
	}
	if f := points[:21].Forecast(); f.IsKnown {
		t.Errorf("after 20 days: %+v", f)
	}
	if f := points[:23].Forecast(); f.PerDay != gb {
		t.Errorf("after 22 days: %+v", f)
	}
	f, last := points.Forecast(), points[40]
	if f.PerDay != gb || f.DaysLeft(last) != 23 || !f.Warns(last) {
		t.Errorf("%d days are left by %+v", f.DaysLeft(last), f)
	}
	if down := (Point{Usable: Unknown}); f.DaysLeft(down) != 23 || !f.Warns(down) {
		t.Errorf("with a disk down, %d days are left", f.DaysLeft(down))
	}
	last.Usable += 40 * gb
	if f.Warns(last) {
		t.Error("a new disk does not end the warning before the next point")
	}
}
