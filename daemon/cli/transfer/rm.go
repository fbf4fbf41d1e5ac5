package transfer

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
)

func newRmCommand() *cobra.Command {
	var masters []string
	cmd := &cobra.Command{
		Use:   "rm ID...",
		Short: "Delete files by their ids",
		Long: `Delete the files with these ids or URLs from all their holders. This cannot be undone.

If a file cannot be deleted, it is reported, the others are still deleted, and the exit
code is 1. If the cluster itself fails, the remaining files are not tried.`,
		Example: `  weedd rm 3,01637037d6
  weedd rm http://192.168.100.117:8080/3,01637037d6 4,02a1b2c3d4`,
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := ParseFileIDs(args)
			if err != nil {
				return err
			}
			c, err := command.Connect(cmd.Context(), masters, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			defer c.Close()
			var failed []error
			for _, id := range ids {
				err := explainFailure(cmd.Context(), c, id, c.Remove(cmd.Context(), id))
				if err != nil {
					failed = append(failed, err)
				}
				if IsClusterFailure(cmd.Context(), err) {
					return errors.Join(append(failed, fmt.Errorf("any files after %s were not tried", id))...)
				}
			}
			return errors.Join(failed...)
		},
	}
	command.AddMasterFlag(cmd, &masters)
	return cmd
}
