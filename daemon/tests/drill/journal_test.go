//go:build e2e

package drill

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// The journal is the standard output of a story: its steps, the operator's commands and the
// logs of all daemons, in the order of time. Lines with these marks are for the parent process.
const (
	verdictMark   = "FAILED: "
	operationMark = "operation: "
)

// journal writes that output, and knows which warnings the faults so far explain.
type journal struct {
	began     time.Time
	log       *testkit.Log
	source    *testkit.Source
	explained []func()     // each ends a declaration
	lines     atomic.Int64 // of the daemons
	second    atomic.Int64 // of the last line
	burst     atomic.Int64 // lines in that second
	installed atomic.Int64 // checkpoints of the metadata
}

// mostLines is how many lines all daemons together may log in one second.
const mostLines = 2000

func newJournal(t *testing.T) *journal {
	log := testkit.NewLog(t)
	return &journal{began: time.Now(), log: log, source: log.Source("daemon")}
}

func (j *journal) now() string { return fmt.Sprintf("%.3f", time.Since(j.began).Seconds()) }

func (j *journal) note(format string, args ...any) {
	fmt.Printf("%s >> %s\n", j.now(), strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "\n\t"))
}

// detail notes a request of a client.
func (j *journal) detail(format string, args ...any) {
	fmt.Printf("%s client %s\n", j.now(), fmt.Sprintf(format, args...))
}

// logFormat leaves out the time, since the journal has its own.
func logFormat() *slog.HandlerOptions {
	brief := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return &slog.HandlerOptions{Level: logLevel, ReplaceAttr: brief}
}

// processLog is the log of one daemon.
type processLog struct {
	*journal
	name string
}

func (l processLog) Write(line []byte) (int, error) {
	if bytes.HasPrefix(line, []byte("level=DEBUG")) { // these are many, also at rest, so no check counts them
		fmt.Printf("%s %s %s", l.now(), l.name, line)
		return len(line), nil
	}
	l.lines.Add(1)
	if second := time.Now().Unix(); l.second.Swap(second) != second {
		l.burst.Store(0)
	} else if l.burst.Add(1) > mostLines {
		fmt.Printf("%s%s: a loop does not pause, and logs %s", verdictMark, checkRest, line)
		os.Exit(1)
	}
	if bytes.Contains(line, []byte("the metadata was replaced by a checkpoint")) {
		l.installed.Add(1)
	}
	isSpared := bytes.Contains(line, []byte("no copy in sync responds")) // its node logs an error, which an absent host explains
	if bytes.Contains(line, []byte(" is failed")) && !isSpared {         // the leader logs its reasons as information
		fmt.Fprintf(l.source, "level=WARN msg=%q: %s %s %s", failedCopy, l.now(), l.name, line)
	}
	_, err := fmt.Fprintf(io.MultiWriter(os.Stdout, l.source), "%s %s %s", l.now(), l.name, line)
	return len(line), err
}

// failedCopy stands for every line that calls a copy failed.
const failedCopy = "a copy counts as failed"

// explain declares the warnings that causes explain.
func (j *journal) explain(causes cause) {
	if causes&(diskTrouble|disaster) != 0 {
		j.explained = append(j.explained, j.log.Expect(failedCopy))
	}
	if causes != 0 { // a sender may be unable to read
		j.explained = append(j.explained, j.log.Expect(warnings.TargetAway...))
	}
	for c, messages := range explainedBy {
		if c&causes != 0 {
			j.explained = append(j.explained, j.log.Expect(messages...))
		}
	}
}

func (j *journal) explainNothing() {
	for _, end := range j.explained {
		end()
	}
	j.explained = nil
}
