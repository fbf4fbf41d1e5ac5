package gossip

import (
	"log"
	"log/slog"
	"strings"
)

// newLogger makes the logger that memberlist writes to. Most of its errors are about hosts that
// are not there, which the list of members shows better, so they become debug output. The
// exception is a host with another key, or with none: nothing else shows that, and an operator
// must act.
func newLogger(l *slog.Logger, s *wrongKeyHosts) *log.Logger {
	return log.New(&logWriter{l, s}, "", 0)
}

type logWriter struct {
	log       *slog.Logger
	strangers *wrongKeyHosts
}

// Write implements io.Writer. Each call is one line.
func (w *logWriter) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	if what, from, ok := strings.Cut(line, " from="); ok && strings.HasPrefix(line, "[ERR]") {
		if aboutKeys := w.strangers.note(from, what); aboutKeys {
			return len(p), nil
		}
	}
	w.log.Debug(line)
	return len(p), nil
}
