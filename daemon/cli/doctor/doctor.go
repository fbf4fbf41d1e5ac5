// Package doctor judges whether a host is fit for a node of weedd. It turns facts into
// findings with their remedies. The facts are gathered separately: those about the host
// itself in the files inspect*.go, those from other nodes in query.go. respond.go is the side of
// the nodes that are queried.
package doctor

import (
	"cmp"
	"slices"

	"weedd/cluster"
)

// A Finding is something that is wrong, will go wrong, or could not be checked.
type Finding struct {
	Severity string `json:"severity"`     // as in cluster.ViewProblem; info means that it could not be checked
	Check    string `json:"check"`        // which check found it
	What     string `json:"what"`         // what is wrong, and where
	Do       string `json:"do,omitempty"` // what to type, or to change
}

// A Report is the result of all checks. Checks that could not be made are not listed as
// good.
type Report struct {
	Findings []Finding `json:"findings"` // most severe first
	Good     []string  `json:"good"`     // checks that found no problem
	Checks   int       `json:"checks"`   // total number of checks
}

// Wrong reports whether something is wrong now. Warnings do not count.
func (r Report) Wrong() bool {
	return len(r.Findings) > 0 && r.Findings[0].Severity == cluster.SeverityError
}

// A check judges one aspect of the facts.
type check struct {
	name       string
	judge      func(Facts, *findings)
	needsNodes bool // it needs responses of nodes
}

// checks lists all checks. A check that does not concern a node, such as disks without
// the volume role, counts as good.
var checks = []check{
	{"certificates", checkCertificates, false},
	{"ports", checkPorts, false},
	{"other nodes are reached", checkOutgoing, true},
	{"this node is reached", checkIncoming, true},
	{"addresses to join", checkJoins, false},
	{"cluster key", checkKeys, true},
	{"cluster id", checkClusterIDs, true},
	{"number of masters to expect", checkExpects, true},
	{"releases", checkReleases, true},
	{"clocks", checkClocks, false},
	{"directories", checkDirectories, false},
	{"room on disks", checkSpace, false},
	{"speed of disks", checkSyncSpeed, false},
	{"places of directories", checkSharedDisks, false},
	{"file systems", checkFileSystems, false},
	{"S3", checkS3, false},
	{"floating address", checkFloating, false},
	{"open files", checkOpenFiles, false},
	{"memory", checkMemory, false},
	{"service", checkService, false},
	{"messages", checkMessages, false},
	{"readiness", checkReadiness, true},
}

// Judge runs all checks.
func Judge(f Facts) Report {
	r := Report{Findings: slices.Clone(f.Before), Good: []string{}, Checks: len(checks)}
	for _, c := range checks {
		if c.needsNodes && f.NotQueried {
			continue
		}
		found := findings{check: c.name}
		c.judge(f, &found)
		if found.all == nil {
			r.Good = append(r.Good, c.name)
		}
		r.Findings = append(r.Findings, found.all...)
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Compare(cluster.ViewProblem{Severity: a.Severity}.Rank(), cluster.ViewProblem{Severity: b.Severity}.Rank())
	})
	return r
}

// findings collects the findings of one check.
type findings struct {
	check string
	all   []Finding
}

func (f *findings) add(severity, what, do string) {
	f.all = append(f.all, Finding{Severity: severity, Check: f.check, What: what, Do: do})
}

// fail reports what is wrong, warn what will or might go wrong, and unchecked what could not
// be checked.
func (f *findings) fail(what, do string)      { f.add(cluster.SeverityError, what, do) }
func (f *findings) warn(what, do string)      { f.add(cluster.SeverityWarn, what, do) }
func (f *findings) unchecked(what, do string) { f.add(cluster.SeverityInfo, "not examined: "+what, do) }
