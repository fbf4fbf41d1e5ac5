package s3cmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/cli/command"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/daemon/s3/s3import"
	"weedd/daemon/s3/s3import/accesscheck"
	"weedd/daemon/s3/s3import/minioiam"
	"weedd/volume"
)

// The result must fit two screens, with its verdict and the next step. So its points have these limits.
const (
	screenColumns = 80
	maxPointRows  = 32  // of all points
	maxPointSize  = 400 // bytes of one
	maxNamed      = 3   // buckets or examples in one
)

// result returns the section with which the report begins.
func (r *importRun) result() string {
	var b strings.Builder
	addSection(&b, "Result", []string{r.verdict(), r.report.totals()})
	addSection(&b, "To do, or to know", firstPoints(r.report.points()))
	return strings.TrimPrefix(b.String(), "\n") + r.nextStep()
}

func (r *importRun) verdict() string {
	isUnfinished := func(b *s3import.Bucket) bool { return b.State != s3import.Finished }
	hasSwitched := r.finish && len(r.report.Buckets) > 0 && !slices.ContainsFunc(r.report.Buckets, isUnfinished)
	switch {
	case r.report.Error != "" && hasSwitched:
		return "The buckets take writes, but not all is well: " + r.report.Error + "."
	case r.report.Error != "":
		return "Not all is well: " + r.report.Error + "."
	case r.dryRun:
		return "The dry run has found nothing that stops the import."
	case r.compare && len(r.report.newReads()) > 0:
		return "No check has failed, but weedd admits reads that the source denies."
	case r.compare:
		return "No check has found a difference."
	case r.abort:
		return "The import is undone."
	case r.finish && r.mayMissHiddenKeys():
		return "The buckets take writes, and have all that MinIO lists. But it may hide further objects, so keep its drives."
	case r.finish:
		return "The move is done, and the buckets take writes."
	}
	return "The copy is made, but the move is not done yet."
}

// mayMissHiddenKeys reports whether nobody has given the result of a search for the keys that MinIO does not list.
func (r *importRun) mayMissHiddenKeys() bool { return r.IsMinIO() && r.Keys == nil }

// totals counts the buckets, their versions, the checks and the warnings about access.
func (r *importReport) totals() string {
	var versions, bytes int64
	var states, outcomes []string
	for _, b := range r.Buckets {
		versions += b.Versions + b.Spared
		bytes += b.Bytes + b.SparedBytes
		states = append(states, string(b.State))
	}
	for _, c := range r.Checks {
		outcomes = append(outcomes, string(c.Outcome))
	}
	text := fmt.Sprintf("Buckets of %s: %s, with %s (%s). Checks: %s.", r.Source, countEach(states), volume.Count(versions, "version"), command.FormatBytes(bytes), countEach(outcomes))
	if n := len(r.accessWarnings()); n > 0 {
		text += fmt.Sprintf(" Warnings of wider access: %d.", n)
	}
	return text + r.removals()
}

// removals says what the passes of this run have removed, or would. It returns "" for nothing.
func (r *importReport) removals() string {
	var versions, bytes int64
	var names []string
	for _, b := range r.Buckets {
		if b.Removed > 0 && !r.isAbort {
			versions += b.Removed
			bytes += b.RemovedBytes
			names = append(names, b.Name)
		}
	}
	if versions == 0 {
		return ""
	}
	verb := "This run has removed"
	if r.DryRun || r.Compare {
		verb = "An import would remove"
	}
	if r.isInterrupted {
		verb += " at least"
	}
	return fmt.Sprintf(" %s %s (%s) from %s, to match the source.", verb, volume.Count(versions, "version"), command.FormatBytes(bytes), firstOf(names, ", "))
}

// countEach says how often each word occurs.
func countEach(words []string) string {
	var counts []string
	for _, word := range slices.Compact(slices.Sorted(slices.Values(words))) {
		counts = append(counts, fmt.Sprint(command.CountIf(words, func(w string) bool { return w == word }), " ", word))
	}
	if len(counts) == 0 {
		return "none"
	}
	return strings.Join(counts, ", ")
}

// points returns what the operator must do or know, the gravest first. The warnings about locks are few, and must never be cut off.
// Nor must the first ones about access, while the others must not displace the problems.
func (r *importReport) points() []string {
	var locks, problems, general, notes, differences pointList
	for _, b := range r.Buckets {
		if b.Error != "" {
			problems.add(b.Name, b.Error)
		}
		for _, f := range b.Findings {
			where := fmt.Sprintf("%s (%s)", b.Name, volume.Count(f.Count, "version"))
			if f.Kind.IsProblem() {
				problems.add(where, b.Explain(f.Kind))
			} else {
				differences.add(where, b.Explain(f.Kind))
			}
		}
		if b.EarlierCount != "" {
			differences.add(b.Name, "In an earlier run MinIO counted more than it listed. Some objects may be hidden or damaged there.")
		}
		for _, n := range b.Notes {
			if n.Topic == s3import.LockTopic {
				locks.addNote(b.Name, n)
			} else if !isAboutProxy(n.Text) {
				notes.addNote(b.Name, n)
			}
		}
	}
	losses := slices.Clone(r.losses)
	for _, c := range r.Checks {
		if c.IsProblem() {
			problems.add(c.Bucket, fmt.Sprintf("The check %q did not hold: %s", c.Name, c.Detail))
			others := slices.DeleteFunc(slices.Clone(c.Examples), isLoss)
			problems.add("", examplesOf(others, int(c.Differences), "differences"))
			losses = append(losses, c.Examples...)
		} else if c.Outcome == s3import.NotRun {
			differences.add(c.Bucket, fmt.Sprintf("The check %q was not run; --details says why.", c.Name))
		}
	}
	for _, d := range r.Access {
		if d.AccessKey == "" && !d.IsNew && !d.IsLoss { // the check has only the losses
			problems.add("", d.String())
		}
	}
	if r.Users != nil {
		problems.add("", examplesOf(r.Users.Unmatched(), r.Users.Problems(), "keys, policies or groups need you"))
		losses = append(losses, r.Users.Losses...)
	}
	problems.addLosses(losses)
	if r.Room != nil {
		problems.add("", describeRoom(*r.Room))
	}
	for _, n := range r.Notes {
		general.addNote("", n)
	}
	access := r.accessWarnings()
	first := min(len(access), maxNamed)
	return slices.Concat(locks.lines(), access[:first], problems.lines(), access[first:], general.lines(), notes.lines(), differences.lines())
}

// accessWarnings returns the points by which somebody may do more here than at the source, or than a policy means.
func (r *importReport) accessWarnings() []string {
	var reads, proxies, others pointList
	newReads := r.newReads()
	for _, d := range newReads {
		reads.add(cmp.Or(d.AccessKey, "visitors"), "Access is wider than at the source. For example, "+newReads[0].String())
	}
	const proxyPoint = "It " + miniopolicy.ProxyWarning
	for _, b := range r.Buckets {
		if slices.ContainsFunc(b.Notes, func(n s3import.Note) bool { return isAboutProxy(n.Text) }) {
			proxies.add("the policy of "+b.Name, proxyPoint)
		}
	}
	if r.Users != nil {
		for _, warning := range r.Users.Warnings {
			if isAboutProxy(warning) {
				proxies.add(strings.TrimSuffix(warning, " "+miniopolicy.ProxyWarning), proxyPoint)
			} else {
				others.add("", warning)
			}
		}
	}
	return slices.Concat(reads.lines(), proxies.lines(), others.lines())
}

func isAboutProxy(note string) bool { return strings.HasSuffix(note, miniopolicy.ProxyWarning) }

// newReads returns those that only weedd admits.
func (r *importReport) newReads() []accesscheck.Difference {
	return slices.DeleteFunc(slices.Clone(r.Access), func(d accesscheck.Difference) bool { return !d.IsNew })
}

// pointList has each text once, with all places that it concerns.
type pointList struct {
	texts  []string
	places map[string][]string
}

// add ignores an empty text, and place may be empty.
func (l *pointList) add(place, text string) {
	if text == "" {
		return
	}
	if l.places == nil {
		l.places = map[string][]string{}
	}
	if l.places[text] == nil {
		l.texts = append(l.texts, text)
	}
	if !slices.Contains(l.places[text], place) {
		l.places[text] = append(l.places[text], place)
	}
}

func (l *pointList) addNote(place string, n s3import.Note) {
	if !n.IsRoutine {
		l.add(place, n.Topic+": "+n.Text)
	}
}

func isLoss(sentence string) bool { return strings.Contains(sentence, minioiam.LosesRight) }

// addLosses names all who lose a right by one of the sentences, and quotes the first loss.
func (l *pointList) addLosses(sentences []string) {
	var losers []string
	for _, sentence := range sentences {
		if who, _, found := strings.Cut(sentence, minioiam.LosesRight); found {
			losers = append(losers, who)
		}
	}
	losers = slices.Compact(slices.Sorted(slices.Values(losers)))
	if len(losers) > 1 {
		l.add("", fmt.Sprintf("%d users or visitors lose a right, and --details says which: %s", len(losers), strings.Join(losers, ", ")))
	}
	if len(losers) > 0 {
		l.add("", sentences[slices.IndexFunc(sentences, isLoss)])
	}
}

// examplesOf joins the first examples. Their total comes first, since a long point loses its end.
func examplesOf(examples []string, total int, what string) string {
	text := strings.Join(examples[:min(len(examples), maxNamed)], "; ")
	if text == "" || total <= 1 {
		return text
	}
	return fmt.Sprintf("%d %s, such as: %s", total, what, text)
}

func (l *pointList) lines() (lines []string) {
	for _, text := range l.texts {
		lines = append(lines, strings.TrimPrefix(firstOf(l.places[text], ", ")+": "+text, ": "))
	}
	return lines
}

// firstOf joins the first items, and counts the others.
func firstOf(items []string, separator string) string {
	if len(items) <= maxNamed {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:maxNamed], separator), len(items)-maxNamed)
}

// firstPoints returns the points that fit, and counts the others.
func firstPoints(points []string) (lines []string) {
	rows := 0
	for i, point := range points {
		if len(point) > maxPointSize {
			point = strings.ToValidUTF8(point[:maxPointSize], "") + "…"
		}
		line := "* " + point
		rows += 1 + len("  "+line)/screenColumns
		if rows > maxPointRows {
			return append(lines, fmt.Sprintf("* and %d more; read them with --details", len(points)-i))
		}
		lines = append(lines, line)
	}
	return lines
}
