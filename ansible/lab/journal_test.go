//go:build e2e

package lab

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// journals checks that the daemons on the hosts log no warning without a cause. A line is judged
// when it is read, so a cause must stay declared until then.
type journals struct {
	log       *testkit.Log
	readUntil map[string]time.Time // by host; the hosts have the clock of this program
	began     time.Time
	read      int // lines of daemons so far
}

// newJournals returns journals that fail t at its end. So a warning does not end the story.
func newJournals(t *testing.T) *journals {
	j := &journals{log: testkit.NewLog(t), readUntil: map[string]time.Time{}, began: time.Now()}
	j.log.Expect(warnings.BusyMachine...)
	t.Cleanup(func() {
		if j.read == 0 && !t.Failed() {
			t.Error("no line of a daemon was found in the journals")
		}
	})
	return j
}

// readNew judges what the daemon of a running host has logged since the last call. when names
// the part of the story.
func (j *journals) readNew(when, host string) error {
	stamp := func(t time.Time) string { return fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000) }
	since, until := cmp.Or(j.readUntil[host], j.began), time.Now()
	out, err := labCommand("exec", host, "journalctl", "--no-pager", "--quiet", "--all", "--output", "cat", "--unit", "weedd", "--since", stamp(since), "--until", stamp(until))
	if err != nil {
		return fmt.Errorf("read the journal of %s: %w\n%s", host, err, out)
	}
	j.readUntil[host] = until
	j.read += strings.Count(out, " level=")
	_, err = io.WriteString(j.log.Source(host+", "+when), out)
	return err
}

// explaining does something that explains warnings, and judges what the hosts log meanwhile.
func (x *story) explaining(what string, explains []string, do func()) {
	x.t.Helper()
	defer x.journals.log.Expect(explains...)()
	do()
	for _, h := range hosts {
		if err := x.journals.readNew(what, h); err != nil {
			x.t.Error(err)
		}
	}
}

// saveJournals judges the journals of hosts that are about to lose them.
func (x *story) saveJournals(hosts ...string) {
	for _, h := range hosts {
		_ = x.journals.readNew(x.t.Name(), h) // the host may be off already
	}
}

// What the parts of the stories explain.
var (
	// restarted is for playbooks that restart one host at a time.
	restarted = warnings.CompactionInterrupted
	// migrated is for volumes that are adopted, with a stop of all hosts before or afterwards.
	migrated = slices.Concat(warnings.ForeignCopiesDiffer, warnings.ForeignSurplus, warnings.AllStopped, restarted)
	// powerLost includes disk trouble, because the lab fails the disks a moment before it kills the host.
	powerLost = slices.Concat(warnings.Died, warnings.DiskTrouble, []string{warnings.LedgerLost})
	// hostLost is for a host that loses power and its disks.
	hostLost = slices.Concat(powerLost, warnings.StateLost)
	// diskLost is for a disk that hangs or fails. The host may have to be stopped by force.
	diskLost = powerLost
)
