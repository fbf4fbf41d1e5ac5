package cli

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// progress shows a progress bar if the output is a terminal, and prints lines without
// disturbing the bar. Safe for concurrent use.
type progress struct {
	mu  sync.Mutex
	out io.Writer
	bar *progressbar.ProgressBar // nil if out is no terminal
}

// newProgress starts a bar that counts up to total, in bytes or items.
func newProgress(out io.Writer, what string, total int64, inBytes bool) *progress {
	p := &progress{out: out}
	if !isTerminal(out) {
		return p
	}
	opts := []progressbar.Option{
		progressbar.OptionSetWriter(unescaped(out)), progressbar.OptionSetDescription(what), progressbar.OptionThrottle(100 * time.Millisecond),
		progressbar.OptionSetWidth(24), progressbar.OptionUseANSICodes(true), progressbar.OptionClearOnFinish(), progressbar.OptionShowCount(),
	}
	if inBytes {
		opts = append(opts, progressbar.OptionShowBytes(true), progressbar.OptionUseIECUnits(true), progressbar.OptionShowTotalBytes(true))
	} else {
		opts = append(opts, progressbar.OptionShowIts())
	}
	p.bar = progressbar.NewOptions64(max(1, total), opts...)
	return p
}

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, ok := unescaped(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// add moves the bar. n may be negative when an attempt starts over. Errors of the
// terminal are ignored.
func (p *progress) add(n int64) {
	if p.bar != nil {
		_ = p.bar.Add64(n)
	}
}

// describe changes the text before the bar.
func (p *progress) describe(what string) {
	if p.bar != nil {
		p.bar.Describe(escapeLine(what))
	}
}

// linef prints one line, whatever the arguments contain.
func (p *progress) linef(format string, args ...any) {
	p.withoutBar(func() { fmt.Fprintln(p.out, escapeLine(fmt.Sprintf(format, args...))) })
}

// withoutBar clears the bar, and then calls print.
func (p *progress) withoutBar(print func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		_ = p.bar.Clear()
	}
	print()
}

// line prints a line.
func (p *progress) line(line string) { p.linef("%s", line) }

// done removes the bar.
func (p *progress) done() {
	if p.bar != nil {
		_ = p.bar.Clear()
		_ = p.bar.Exit()
	}
}
