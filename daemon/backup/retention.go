package backup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/data/seal"
)

// Retention says how many backups stay. A backup stays if any of the rules keeps it.
type Retention struct {
	Last int // the newest backups
	// Daily keeps the newest backup of each of the last days that have one, and so on. Weeks begin on Monday.
	Daily, Weekly, Monthly, Yearly int
	Zone                           *time.Location // in which days begin; nil is UTC
	// HostKeys are the encryption keys in this host's file; nil without one. They show a loss that no run has seen.
	HostKeys []seal.KeyID
	// AcceptShrinking lets the last run from before a Shrinkage go like any other.
	AcceptShrinking bool
}

// Validate refuses a policy that keeps nothing.
func (p Retention) Validate() error {
	counts := []int{p.Last, p.Daily, p.Weekly, p.Monthly, p.Yearly}
	if slices.Min(counts) < 0 {
		return errors.New("the number of backups to keep cannot be negative")
	}
	if slices.Max(counts) == 0 {
		return errors.New("no rule says which backups to keep")
	}
	return nil
}

// Candidate is what a policy must know of one backup.
type Candidate struct {
	Time time.Time
	Good bool // it lacks nothing
}

// rule keeps one backup in each of count periods.
type rule struct {
	count  int
	reason func(i int, t time.Time) string // it names the period
}

func (p Retention) rules() []rule {
	layout := func(layout string) func(int, time.Time) string {
		return func(_ int, t time.Time) string { return t.Format(layout) }
	}
	week := func(_ int, t time.Time) string {
		year, week := t.ISOWeek()
		return fmt.Sprintf("weekly %d-W%02d", year, week)
	}
	return []rule{
		{p.Last, func(i int, _ time.Time) string { return fmt.Sprint("last ", i+1) }},
		{p.Daily, layout("daily 2006-01-02")},
		{p.Weekly, week},
		{p.Monthly, layout("monthly 2006-01")},
		{p.Yearly, layout("yearly 2006")},
	}
}

// Apply returns the reasons to keep each of backups, which are in the order in which they were made.
// One without a reason goes.
//
// Only good backups count towards a rule, so bad ones never displace them. But if one of a rule's most
// recent periods has only bad backups, the newest of those stays too. So a rule keeps at most twice its
// number, and a cluster that always misses a file has a history all the same.
func (p Retention) Apply(backups []Candidate) (reasons [][]string) {
	reasons = make([][]string, len(backups))
	if len(backups) == 0 {
		return reasons
	}
	reasons[len(backups)-1] = []string{"newest"}
	for i, b := range slices.Backward(backups) {
		if b.Good {
			reasons[i] = append(reasons[i], "last good")
			break
		}
	}
	zone := p.Zone
	if zone == nil {
		zone = time.UTC
	}
	for _, r := range p.rules() {
		r.apply(backups, zone, reasons)
	}
	return reasons
}

// apply adds a reason to the newest good backup in each of the last r.count periods that have one.
// Then it looks at the last r.count periods with any backup, and keeps the newest backup of each
// that has no good one.
func (r rule) apply(backups []Candidate, zone *time.Location, reasons [][]string) {
	period := func(i int) string { return r.reason(len(backups)-1-i, backups[i].Time.In(zone)) }
	filled := map[string]bool{}
	for i, b := range slices.Backward(backups) {
		if name := period(i); b.Good && !filled[name] && len(filled) < r.count {
			filled[name] = true
			reasons[i] = append(reasons[i], name)
		}
	}
	recent := map[string]bool{}
	for i := range slices.Backward(backups) {
		if name := period(i); !recent[name] && len(recent) < r.count {
			recent[name] = true
			if !filled[name] {
				reasons[i] = append(reasons[i], name+" (not good)")
			}
		}
	}
}
