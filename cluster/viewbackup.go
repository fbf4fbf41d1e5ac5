package cluster

import (
	"fmt"
	"strings"
	"time"
)

// ViewBackup is what the masters know of backups. A good backup is one that has all files.
type ViewBackup struct {
	Last         time.Time `json:"last,omitzero"`                   // when the last good backup began; zero if there was none
	AgeSeconds   int64     `json:"age_seconds,omitempty"`           // since Last, by the masters' time
	OverdueAfter int64     `json:"overdue_after_seconds,omitempty"` // master.backup_overdue; 0 if no backup is expected
}

// Overdue reports whether a backup is expected, and the last good one is too old or missing.
func (b ViewBackup) Overdue() bool {
	return b.OverdueAfter > 0 && (b.Last.IsZero() || b.AgeSeconds > b.OverdueAfter)
}

// Began returns the time of the last good backup, as in "2026-03-01 02:00 UTC".
func (b ViewBackup) Began() string { return b.Last.UTC().Format("2006-01-02 15:04 MST") }

// RestoreAdvice words the way back after a loss. The arguments are what weedd restore needs after the
// directory, which the masters do not know. b may be nil.
func (b *ViewBackup) RestoreAdvice(arguments string) string {
	command := strings.TrimSpace("weedd restore DIR " + arguments)
	if b == nil || b.Last.IsZero() {
		return "the masters know of no backup; if you have one in a directory DIR, run " + command
	}
	return fmt.Sprintf("run %s, where DIR is the directory with the backup of %s", command, b.Began())
}

// Age returns the age of the last good backup, as in "5 h ago", or "none".
func (b ViewBackup) Age() string {
	const minute, hour, day = 60, 3600, 86400
	switch s := b.AgeSeconds; {
	case b.Last.IsZero():
		return "none"
	case s < 2*hour:
		return fmt.Sprintf("%d min ago", s/minute)
	case s < 3*day:
		return fmt.Sprintf("%d h ago", s/hour)
	default:
		return fmt.Sprintf("%d days ago", s/day)
	}
}

// String returns the time and the age of the last good backup, and whether the next is overdue.
func (b ViewBackup) String() string {
	text := b.Age()
	if !b.Last.IsZero() {
		text = b.Began() + ", " + text
	}
	if b.Overdue() {
		text += " (overdue)"
	}
	return text
}
