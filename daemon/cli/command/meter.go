package command

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// journalInterval is the time between two lines of progress where there is no terminal.
const journalInterval = time.Minute

// Meter shows how far long work has come: as a bar on a terminal, and elsewhere as a line now and
// then. Safe for concurrent use.
type Meter struct {
	out  io.Writer
	what string // such as "backing up"

	mu          sync.Mutex
	bar         *Progress
	done, total int64
	began       time.Time
	printed     time.Time
}

// NewMeter returns a Meter that shows nothing until Start.
func NewMeter(out io.Writer, what string) *Meter {
	return &Meter{out: out, what: what, bar: Lines(out)}
}

// Start begins to count up to total bytes.
func (m *Meter) Start(total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bar.Done()
	m.bar = NewProgress(m.out, m.what, total, true)
	m.done, m.total, m.began, m.printed = 0, total, time.Now(), time.Now()
}

// Add counts n bytes. The total may be an estimate, so the display stops there.
func (m *Meter) Add(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := min(m.done, m.total)
	m.done += n
	shown := min(m.done, m.total)
	m.bar.Add(shown - before)
	if shown <= 0 || time.Since(m.printed) < journalInterval || IsTerminal(m.out) {
		return
	}
	m.printed = time.Now()
	left := time.Duration(float64(time.Since(m.began)) * float64(m.total-shown) / float64(shown))
	m.bar.Linef("%s: %s of %s, about %v left", m.what, FormatBytes(shown), FormatBytes(m.total), left.Round(time.Second))
}

// Notice prints one line.
func (m *Meter) Notice(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bar.Line(line)
}

// Noticef prints one line, whatever the arguments contain.
func (m *Meter) Noticef(format string, args ...any) { m.Notice(fmt.Sprintf(format, args...)) }

// Done removes the bar.
func (m *Meter) Done() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bar.Done()
	m.bar = Lines(m.out)
}

// Write prints one line, for code that takes a writer for its notices.
func (m *Meter) Write(line []byte) (int, error) {
	m.Notice(strings.TrimSuffix(string(line), "\n"))
	return len(line), nil
}
