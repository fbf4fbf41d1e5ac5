//go:build e2e

package main

import (
	"fmt"
	"slices"
	"time"
)

// period is what clients have counted in a part of a run, and the state of all nodes at its end.
type period struct {
	counts
	used             []int64       // percent of each disk
	memory, metadata int64         // bytes
	metadataLog      int64         // the part of metadata that is raft's log
	machine          time.Duration // see speedometer

	// These count from the start of the nodes.
	diskWrites  int64
	cpu, stolen time.Duration
	metrics     map[string]float64
}

func (p period) compactions() float64 { return p.metrics["weedd_volume_compactions_total"] }
func (p period) expired() float64     { return p.metrics["weedd_s3_lifecycle_expired_total"] }
func (p period) stored() float64      { return p.metrics["weedd_s3_stored_bytes"] }
func (p period) garbage() float64     { return p.metrics["weedd_s3_garbage_bytes"] }

// oldRun is the result of BenchmarkOldStore.
type oldRun struct {
	live, capacity int64   // bytes, in one copy
	offered        float64 // replacements

	start    period // the filling
	periods  []period
	settling []period // at half load
	rounds   []halfRound

	backupTook time.Duration
	backupErr  error
}

// halfRound compares half load with a quiet store. Its periods follow one another.
type halfRound struct {
	start, loaded, resting, quiet period
	besideLoaded, besideQuiet     counts // of the bystander
}

// validRounds leaves out those with a compaction in their quiet part, which would flatter the ratio.
func (r *oldRun) validRounds() []halfRound {
	return slices.DeleteFunc(slices.Clone(r.rounds), func(h halfRound) bool { return h.quiet.compactions() > h.resting.compactions() })
}

// comparedPeriods is how many periods at the start of a run are compared with those at its end.
const comparedPeriods = 5

func sumOf(periods ...period) (sum counts) {
	for _, p := range periods {
		sum.add(p.counts)
	}
	return sum
}

func (r *oldRun) first() counts { return sumOf(r.periods[:comparedPeriods]...) }
func (r *oldRun) last() counts  { return sumOf(r.periods[oldPeriods-comparedPeriods:]...) }
func (r *oldRun) total() counts {
	all := slices.Concat([]period{r.start}, r.periods, r.settling)
	for _, h := range r.rounds {
		all = append(all, h.start, h.loaded, h.resting, h.quiet, period{counts: h.besideLoaded}, period{counts: h.besideQuiet})
	}
	return sumOf(all...)
}

const periodHeading = `"live" and "garbage" (of S3, not yet deleted) are shares of the disks. Memory, meta (S3's metadata), CPU and "to disks" are sums of the nodes.
"machine" is the processor time of some fixed work, and "stolen" what its host has kept from it. Both CPU and that are shares of one core.
  time       reads writes MiB/s failed Slow-  p99 slowest ms   disks  live garb- compac- expi- memory  meta (log)  CPU to disks machine stolen
                /s     /s               Down   ms  read write       %     % age %   tions   red    MiB   MiB   MiB    %    MiB/s      µs      %`

func (r *oldRun) printLastPeriod() {
	all := slices.Concat([]period{r.start}, r.periods, r.settling)
	before, p := all[len(all)-2], all[len(all)-1]
	fmt.Printf("%s %2d %6.0f %6.0f %5.1f %6d %5d %4.1f %5d %5d %2d %2d %2d %4.0f %5.0f %7.0f %5.0f %6d %5d %5d %4.0f %8.1f %7d %6.0f\n",
		time.Now().Format(time.TimeOnly), len(all)-1, p.readRate(), p.perSecond(p.writes), p.perSecond(p.bytes)/mib, p.failed, p.cured,
		p.p99(), p.slowestRead.Milliseconds(), p.slowestWrite.Milliseconds(), p.used[0], p.used[1], p.used[2],
		100*p.stored()/float64(r.capacity), 100*p.garbage()/float64(r.capacity), p.compactions()-before.compactions(), p.expired()-before.expired(),
		p.memory/mib, p.metadata/mib, p.metadataLog/mib, p.percentOfCore(p.cpu-before.cpu), p.perSecond(p.diskWrites-before.diskWrites)/mib,
		p.machine.Microseconds(), p.percentOfCore(p.stolen-before.stolen))
}

// print prints the figures with their aims.
func (r *oldRun) print() {
	first, last, whole, total := r.first(), r.last(), sumOf(r.periods...), r.total()
	afterFirst, beforeLast, end := r.periods[comparedPeriods-1], r.periods[oldPeriods-comparedPeriods-1], r.periods[oldPeriods-1]
	printAim(last.rate() >= 0.8*first.rate(), "the last %v keep %.2f of the rate of the first (aim 0.8): %.0f and %.0f requests a second",
		last.took.Round(time.Second), last.rate()/first.rate(), last.rate(), first.rate())
	fmt.Printf("       the machine itself had %.2f of its speed then; %.0f and %.0f %% of a core were stolen\n",
		machineTime(r.periods[:comparedPeriods])/machineTime(r.periods[oldPeriods-comparedPeriods:]),
		last.percentOfCore(end.stolen-beforeLast.stolen), first.percentOfCore(afterFirst.stolen-r.start.stolen))
	printAim(total.failed == 0, "%d requests have failed (aim 0); a retry has cured %d answers SlowDown", total.failed, total.cured)
	r.printRounds()
	r.printLevel("memory", func(p period) int64 { return p.memory })
	r.printLevel("the metadata's files", func(p period) int64 { return p.metadata })
	printAim(r.backupErr == nil, "the backup took %.0f s; its error: %v", r.backupTook.Seconds(), r.backupErr)
	fmt.Printf("%.1f %% of the offered replacements were made: %.1f times the live bytes\n", 100*float64(whole.replaced)/r.offered, float64(whole.bytes)/float64(r.live))
	fmt.Printf("the slowest read took %d ms, and the slowest write %d ms\n", whole.slowestRead.Milliseconds(), whole.slowestWrite.Milliseconds())
	fmt.Printf("%.0f compactions; lifecycle rules have deleted %.0f objects and markers\n", end.compactions(), end.expired())
	fmt.Printf("the disks got %.1f bytes for each byte stored in %d copies: %.1f in the first periods, %.1f in the last\n",
		float64(end.diskWrites-r.start.diskWrites)/float64(whole.bytes), oldCopies,
		float64(afterFirst.diskWrites-r.start.diskWrites)/float64(first.bytes), float64(end.diskWrites-beforeLast.diskWrites)/float64(last.bytes))
}

// printRounds prints how much slower small reads are at half load than in a quiet store.
func (r *oldRun) printRounds() {
	if len(r.validRounds()) == 0 {
		printAim(false, "the store was quiet in no round")
		return
	}
	var ratios, besideRatios, shares []float64
	for _, h := range r.validRounds() {
		ratios = append(ratios, h.loaded.p99()/h.quiet.p99())
		besideRatios = append(besideRatios, h.besideLoaded.p99()/h.besideQuiet.p99())
		shares = append(shares, h.besideLoaded.p99()/h.loaded.p99())
	}
	printAim(median(ratios) <= 3, "the p99 of small reads at half load is %s times that without writes (aim 3)", spreadOf(ratios))
	fmt.Printf("       that of a second store, which is only read, rises %s times, to %s of the first's\n", spreadOf(besideRatios), spreadOf(shares))
	for _, h := range r.rounds {
		fmt.Printf("       %s | %s\n", h.loaded.describeReads(h.start), h.quiet.describeReads(h.resting))
	}
}

func (p period) describeReads(before period) string {
	reads := p.smallReads.Summary()
	return fmt.Sprintf("median %.1f ms, p99 %5.1f ms, %.0f compactions, %2.0f %% stolen",
		reads.P50, reads.P99, p.compactions()-before.compactions(), p.percentOfCore(p.stolen-before.stolen))
}

func machineTime(periods []period) (seconds float64) {
	for _, p := range periods {
		seconds += p.machine.Seconds()
	}
	return seconds
}

// printLevel compares the peak of a size in the last periods with that before them, since sizes rise and fall with checkpoints
// and flushes. The metadata's log needs most of a run to reach its limit in entries, and longer if a slow machine makes them larger.
func (r *oldRun) printLevel(what string, size func(period) int64) {
	peak := func(periods []period) (most int64) {
		for _, p := range periods {
			most = max(most, size(p))
		}
		return most
	}
	before, last := peak(r.periods[:oldPeriods-comparedPeriods]), peak(r.periods[oldPeriods-comparedPeriods:])
	growth := float64(last) / float64(before)
	printAim(growth <= 1.05, "the peak of %s in the last periods is %.2f times that before (aim 1.05): %d and %d MiB", what, growth, last/mib, before/mib)
}

func printAim(met bool, format string, args ...any) {
	verdict := "MISSED "
	if met {
		verdict = "met    "
	}
	fmt.Printf(verdict+format+"\n", args...)
}
