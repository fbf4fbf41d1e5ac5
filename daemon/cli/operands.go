package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
)

// checkOperands adds an argument check to a command that has none.
func checkOperands(cmd *cobra.Command) {
	switch {
	case cmd.Args != nil:
	case cmd.HasSubCommands():
		cmd.Args = checkSubcommand
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	default:
		cmd.Args = command.CheckOperandCount
	}
}

// checkSubcommand rejects an unknown subcommand of a group.
func checkSubcommand(group *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	text := fmt.Sprintf("unknown command %q for %q", args[0], group.CommandPath())
	group.SuggestionsMinimumDistance = maxTypos(args[0])
	if like := group.SuggestionsFor(args[0]); len(like) > 0 {
		text += "; did you mean " + strings.Join(like, " or ") + "?"
	}
	return errors.New(text)
}

// maxTypos returns in how many letters a word may differ from a command that is suggested for it.
// Short words get only one, or rm would be suggested for every word of two letters.
func maxTypos(word string) int {
	if len(word) <= 3 {
		return 1
	}
	return 2
}
