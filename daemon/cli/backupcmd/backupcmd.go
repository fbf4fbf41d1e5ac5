// Package backupcmd has the commands that write, inspect and restore backups.
package backupcmd

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{newBackupCommand(), newRestoreCommand()}
}
