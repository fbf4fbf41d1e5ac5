package command

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// IsInteractive reports whether a person can see a question and answer it.
func IsInteractive(cmd *cobra.Command) bool {
	in, ok := cmd.InOrStdin().(*os.File)
	return ok && IsTerminal(in) && IsTerminal(cmd.ErrOrStderr())
}

// Consent returns nil if the operator agrees to an action such as "delete it": with --yes, or else when asked.
func Consent(cmd *cobra.Command, yes bool, action string) error {
	switch {
	case yes:
		return nil
	case IsInteractive(cmd):
		return Confirm(cmd, "Do you want to "+action+"? [y/N] ")
	}
	return UsageError("nothing was changed, as there is no terminal to ask at; add --yes to %s", action)
}

// Confirm asks a question, and returns nil if the answer is yes.
func Confirm(cmd *cobra.Command, question string) error {
	fmt.Fprint(cmd.ErrOrStderr(), question)
	answers := make(chan string, 1)
	go func() { // Ctrl-C does not end the read
		answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // no answer is no consent
		answers <- strings.ToLower(strings.TrimSpace(answer))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr())
	}
	return UsageError("not confirmed, so nothing was changed")
}
