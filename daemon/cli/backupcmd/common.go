package backupcmd

import (
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/volume/backup"
)

// exitIncomplete is the exit code of work that was done as far as possible, and lacks files.
const exitIncomplete = 3

// openDir opens a backup directory for reading.
func openDir(cmd *cobra.Command, path string) (*backup.Dir, error) {
	return backup.Open(command.EnvOf(cmd.Context()).FS, path)
}

// formatTime writes the time of a run as --at reads it.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
