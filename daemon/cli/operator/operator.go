// Package operator has the commands with which an operator runs a cluster.
//
// All of them talk to running nodes over HTTP. Those that change something send a
// cluster.Operation to the leader, through a requester.
package operator

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newStatusCommand(), newReadyCommand(), newEventsCommand(), newAlertsCommand(), newExplainCommand(),
		newDiskCommand(), newDrainCommand(), newBalanceCommand(), newRepairCommand(), newReadOnlyCommand(), newCodeCommand(), newReplicationCommand(),
		newPromoteCommand(), newMergeCommand(), newForgetCommand(), newMasterCommand(), newTakeoverCommand(), newCollectionCommand(),
		newFinalizeCommand(), newTokenCommand(),
	}
}
