package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
)

// Problems of S3.
const (
	s3Waiting         problemType = "s3-waiting"
	s3Unserved        problemType = "s3-unserved"
	s3NoPort          problemType = "s3-no-port"
	metadataLost      problemType = "names-lost"
	metadataStopped   problemType = "names-member-stopped"
	metadataBehind    problemType = "names-member-behind"
	metadataDiskFull  problemType = "names-disk-full"
	metadataOnOneHost problemType = "names-on-one-host"
	metadataAhead     problemType = "names-time-ahead"
	sweepStopped      problemType = "sweep-stopped"
	sweepIncomplete   problemType = "sweep-incomplete"
	garbageOverdue    problemType = "garbage-overdue"
	nearQuota         problemType = cluster.BucketNearQuota
	accessKeyExpires  problemType = "access-key-expires"
	importUnfinished  problemType = "import-unfinished"
	auditDrops        problemType = "audit-log-drops"
	issuerFails       problemType = "issuer-fails"
)

const (
	// garbagePatience is several times the longest pause between two attempts to delete garbage.
	garbagePatience = 6 * time.Hour
	// aheadPatience is more than clocks that are set differ.
	aheadPatience = 10 * time.Minute
)

// s3Problems reports all problems of S3. While it is not served, only that and the trouble of its masters are reported.
// Advice that gives up data is preceded by the step to start the volume servers that are down, since their return may
// save it.
func s3Problems(v *cluster.View) []cluster.ViewProblem {
	s := v.S3
	if s == nil {
		return nil
	}
	problems := metadataMemberProblems(v)
	if !s.IsServed() {
		return append(problems, unservedProblem(s))
	}
	if len(s.Addresses()) == 0 {
		p := warnProblem(s3NoPort, "no client can reach the objects of S3: no master that is up has the section [s3]")
		p = withHeadline(p, "S3 has no port")
		problems = append(problems, withFirstStep(p, "start a master that has it; "+
			"or add the section [s3] to the configuration of a master, and restart weedd there"))
	}
	problems = append(problems, withDownServers(v, returnMayEndLoss, lostObjectProblems(v)...)...)
	problems = append(problems, metadataHostProblems(v)...)
	problems = append(problems, targetProblems(s.Targets)...)
	if s.Contents != nil {
		problems = append(problems, accidentProblems(s.Contents.Trash)...)
		problems = append(problems, brakedTrashProblems(v)...)
		problems = append(problems, trashChoiceProblems(v)...)
		problems = append(problems, s3ContentsProblems(v)...)
		problems = append(problems, encryptionProblems(s.NamesState)...)
		problems = append(problems, quotaProblems(s.Contents.Usage)...)
		problems = append(problems, expiryProblems(s.Contents.Expiring)...)
		problems = append(problems, importProblems(s.Contents.Usage)...)
		problems = append(problems, overdueProblems(s.Contents.Usage)...)
	}
	return append(problems, withDownServers(v, returnHelpsSalvage, metadataLossProblems(v)...)...)
}

// unservedProblem says why the metadata is not served. Waiting for the first founding is no error, so
// that the masters can get the section [s3] one after another.
func unservedProblem(s *cluster.ViewS3) cluster.ViewProblem {
	why, advice, _ := strings.Cut(s.WaitsFor, "; ") // it reads "reason; advice"
	var p cluster.ViewProblem
	switch {
	case s.Phase == cluster.NamesLost:
		p = errorProblem(metadataLost, "S3 is not served: %s", why)
	case s.Phase == cluster.NamesWaiting && len(s.Leftovers) == 0: // before the first founding
		p = warnProblem(s3Waiting, "S3 is not served yet: %s", strings.Replace(why, "S3 begins", "it begins", 1))
	case time.Duration(s.UnservedSeconds)*time.Second < cluster.ElectionPatience: // it may only be an election
		return withFirstStep(warnProblem(s3Unserved, "requests to S3 wait: %s", why), "wait a few seconds")
	default:
		p = errorProblem(s3Unserved, "S3 is not served: %s", why)
	}
	p = withFirstStep(p, "%s", advice)
	p.Remedy = s.Remedy
	return p
}

// metadataMemberProblems reports the trouble of each master that keeps the metadata of S3. It skips masters that are
// down, which have a problem already.
func metadataMemberProblems(v *cluster.View) (problems []cluster.ViewProblem) {
	for _, m := range v.S3.Members {
		isDown := func(o cluster.ViewMaster) bool { return o.ID == m.ID && m.ID != "" && !o.Alive }
		if slices.ContainsFunc(v.Masters, isDown) || isOnFaultyDisk(v, m.ID) {
			continue
		}
		first := len(problems)
		if p, ok := metadataMemberProblem(v.S3, m); ok {
			problems = append(problems, p)
		}
		if m.Damage != "" {
			problems = append(problems, metadataDamageProblem(v, m))
		}
		if m.Full {
			problems = append(problems, metadataDiskProblem(v.S3, m))
		}
		if m.AuditTrouble != "" {
			p := warnProblem(auditDrops, "master %s: the audit log of S3 is incomplete: %s", m.Address, m.AuditTrouble)
			problems = append(problems, withFirstStep(p,
				"make sure that weedd can write the file in s3.audit_log, and that its disk has space"))
		}
		if m.FailingIssuer != "" {
			p := warnProblem(issuerFails, "master %s cannot fetch the keys of the issuer %s, so sign-ins may fail",
				m.Address, m.FailingIssuer)
			problems = append(problems, withFirstStep(p,
				"see the cause with weedd s3 explain --sign-ins, and correct s3.issuers or start the provider"))
		}
		about(m.Address, problems[first:]...) // sets their subject in place
	}
	return problems
}

// metadataMemberProblem reports a member of the metadata's raft group that has stopped, lags behind, has no vote yet,
// or is no known master. It returns false if there is nothing to report.
func metadataMemberProblem(s *cluster.ViewS3, m cluster.NamesMember) (p cluster.ViewProblem, ok bool) {
	switch {
	case m.ID != "" && m.Error != "":
		p = errorProblem(metadataStopped, "master %s has stopped keeping the metadata of S3: %s", m.Address, m.Error)
		return withFirstStep(p, "remove that cause, unless it is damage; "+
			"weedd doctor on its host checks the disk, and who owns the files; "+
			"the master rejoins by itself, "+
			"and replaces damaged metadata from the other masters if they have a leader"), true
	case !s.IsServed() || m.Voter && m.Current: // unservedProblem reports it, or the member is healthy
		return p, false
	case m.ID == "":
		p = warnProblem(metadataBehind, "the metadata of S3 still counts %s toward its majority: %s",
			m.Address, cmp.Or(m.Error, "it has not been seen"))
	case !m.Voter:
		p = warnProblem(metadataBehind,
			"master %s does not count toward the majority for S3 until its metadata has caught up", m.Address)
	default:
		p = warnProblem(metadataBehind, "master %s is behind with the metadata of S3", m.Address)
	}
	return withFirstStep(p, "stop no other master until that is over; "+
		"if it lasts, weedd doctor on its host checks the disk and the network"), true
}

// metadataDiskProblem reports a member whose disk is nearly full. That is an error if the voters that are up and
// have space are no majority, because writes are then refused.
func metadataDiskProblem(s *cluster.ViewS3, full cluster.NamesMember) cluster.ViewProblem {
	voters, withSpace := 0, 0
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}
		voters++
		if m.Alive && !m.Full {
			withSpace++
		}
	}
	p := warnProblem(metadataDiskFull, "master %s: the disk with the metadata of S3 is nearly full", full.Address)
	if withSpace < majorityOf(voters) {
		p = errorProblem(metadataDiskFull, "%s, so new objects are refused", p.What)
	}
	return withFirstStep(p, "free space on the disk of its data directory, or enlarge that disk")
}

// metadataHostProblems warns if the loss of one host would leave the metadata of S3 without a majority. A cluster on
// a single host gets no warning, because it cannot do better.
func metadataHostProblems(v *cluster.View) []cluster.ViewProblem {
	hosts, mastersOn := map[string]bool{}, map[string]int{}
	for _, n := range v.Nodes {
		if n.URL != "" {
			hosts[hostOf(n.URL)] = true
		}
	}
	for _, m := range v.Masters {
		if !m.Alive && v.AddressTaken(m.ID) {
			return nil // another node has its address now, so its host is not known until it is back
		}
		hosts[hostOf(m.Address)] = true
		mastersOn[hostOf(m.Address)]++
	}
	if len(hosts) < 2 {
		return nil
	}
	for _, m := range v.Masters {
		host := hostOf(m.Address)
		mastersElsewhere := len(v.Masters) - mastersOn[host]
		if mastersElsewhere >= majorityOf(len(v.Masters)) {
			continue
		}
		p := warnProblem(metadataOnOneHost,
			"one host down would stop S3: its metadata has no majority without %s", host)
		// A host with disks can run fewer masters. If it keeps only one, two elsewhere are a majority without it.
		if host == diskHost(v) && mastersElsewhere >= 2 {
			return []cluster.ViewProblem{withCommand(p, host, "weedd disk masters 1")}
		}
		return []cluster.ViewProblem{withFirstStep(p, "run masters with the section [s3] on three hosts")}
	}
	return nil
}

// s3ContentsProblems reports a sweep that has stopped or failed, garbage that is overdue, and a store's time
// that is ahead.
func s3ContentsProblems(v *cluster.View) (problems []cluster.ViewProblem) {
	c := v.S3.Contents
	if c.Orphans > 0 {
		p := warnProblem(sweepStopped, "the cleanup of S3 has stopped: "+
			"at least %d pieces of data belong to no object, so metadata may have been lost", c.Orphans)
		p = withFirstStep(p, "copy what you need of them with weedd s3 salvage --bucket salvaged"+cluster.Then+
			"make sure that you need none of the rest, because it will be deleted")
		problems = withDownServers(v, returnHelpsSalvage, withCommand(p, "", "weedd s3 check --sweep").WithRemedy(regaining))
	}
	if c.Unswept != "" {
		problems = append(problems, infoProblem(sweepIncomplete,
			"the cleanup of S3 will be repeated, because it failed at %s", c.Unswept))
	}
	if overdue := time.Duration(c.GarbageOverdueSeconds) * time.Second; overdue > garbagePatience {
		p := warnProblem(garbageOverdue,
			"deleted objects of S3 still take space, %.0f h after it should have been freed", overdue.Hours())
		p = withFirstStep(p, "wait: they are being deleted")
		if c.Undeletable != "" {
			p = withFirstStep(p, "%s; weedd tries again within an hour (%s)", c.HowToDelete(), c.Undeletable)
		}
		problems = append(problems, p)
	}
	if ahead := time.Duration(c.AheadSeconds) * time.Second; ahead > aheadPatience {
		p := warnProblem(metadataAhead, "the clock of S3 is %v ahead, because the masters' clocks once were: "+
			"new objects get that time, their retentions last longer, and deleted data is not freed",
			ahead.Round(time.Minute))
		p = withFirstStep(p, "make sure with weedd doctor that the masters' clocks are right now")
		problems = append(problems, withCommand(p, "", "weedd s3 reset-time"))
	}
	return problems
}

// importProblems names the first bucket that is being imported. An import may follow its source for weeks, so it is no
// warning.
func importProblems(u cluster.S3Usage) []cluster.ViewProblem {
	if u.Importing == 0 {
		return nil
	}
	what := fmt.Sprintf("bucket %s is being imported from %s, and is read-only until that is finished",
		u.FirstImport.Bucket, u.FirstImport.Source)
	if u.Importing > 1 {
		what += fmt.Sprintf("; weedd s3 bucket list shows all %d such buckets", u.Importing)
	}
	return []cluster.ViewProblem{withFirstStep(infoProblem(importUnfinished, "%s", what), "%s", u.FirstImport.Advice())}
}

// quotaProblems reports the buckets that are near their quota or at it, and describes the fullest. This is no warning,
// because a quota that is reached works as it should.
func quotaProblems(u cluster.S3Usage) []cluster.ViewProblem {
	if u.NearQuota == 0 || len(u.Listed) == 0 {
		return nil
	}
	byQuotaUsed := func(a, b cluster.S3BucketUsage) int { return cmp.Compare(a.QuotaUsed, b.QuotaUsed) }
	fullest := slices.MaxFunc(u.Listed, byQuotaUsed)
	what := fmt.Sprintf("bucket %s uses %d%% of its quota", fullest.Name, fullest.QuotaPercent())
	if u.NearQuota > 1 {
		what = fmt.Sprintf("%d buckets are near their quota or at it; %s", u.NearQuota, what)
	}
	var names []string
	for _, b := range u.Listed {
		if b.QuotaUsed >= cluster.NearQuota {
			names = append(names, b.Name)
		}
	}
	p := infoProblem(nearQuota, "%s", what)
	// The owner gets a message for each new subject, and so hears of each further bucket that nears its quota.
	p.About = strings.Join(slices.Sorted(slices.Values(names)), " ")
	return []cluster.ViewProblem{withFirstStep(p, "delete objects or old versions, "+
		"or raise the quota with weedd s3 bucket set; weedd s3 bucket list shows the usage")}
}

// expiryProblems warns of access keys that are in use and expire within a week. It describes the first to expire.
func expiryProblems(e cluster.S3Expiring) []cluster.ViewProblem {
	if e.Count == 0 {
		return nil
	}
	what := fmt.Sprintf("an access key of key %s is in use, and expires at %s",
		e.Key, e.At.UTC().Format("2006-01-02 15:04 UTC"))
	if e.Count > 1 {
		what += fmt.Sprintf("; %d such access keys expire within a week", e.Count)
	}
	return []cluster.ViewProblem{withFirstStep(warnProblem(accessKeyExpires, "%s", what),
		"if its clients are to go on, give them a new one from weedd s3 key access add, and remove the old one; "+
			"weedd s3 key access list shows the ends")}
}
