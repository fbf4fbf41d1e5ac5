package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// operands are a command's arguments other than flags, parsed from its usage line. "get
// ID [FILE]" has a required ID and an optional FILE; "rm ID..." takes one or more.
type operands struct {
	names    []string
	required int
	repeats  bool // the last one may be repeated
}

func operandsOf(cmd *cobra.Command) (o operands) {
	words := strings.Fields(cmd.Use)[1:]
	for i := 0; i < len(words); i++ {
		word := words[i]
		if strings.HasPrefix(word, "--") {
			i++ // its value
			continue
		}
		name := strings.TrimSuffix(word, "...")
		if o.repeats = name != word; name[0] != '[' {
			o.required++
		}
		o.names = append(o.names, strings.Trim(name, "[]"))
	}
	return o
}

// checkOperands adds an argument check to every command that has none. The check reports
// missing or extra arguments by their names in the usage line.
func checkOperands(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		checkOperands(sub)
		switch {
		case sub.Args != nil:
		case sub.HasSubCommands():
			sub.Args = checkSubcommand
			sub.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		default:
			sub.Args = checkOperandCount
		}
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
// With two, any word of two letters would be rm.
func maxTypos(word string) int {
	if len(word) <= 3 {
		return 1
	}
	return 2
}

func checkOperandCount(cmd *cobra.Command, args []string) error {
	o := operandsOf(cmd)
	switch {
	case len(args) < o.required:
		missing := o.names[len(args):o.required]
		return fmt.Errorf("%s %s missing; example: %s", strings.Join(missing, " and "), verb(len(missing), "is", "are"), firstExample(cmd))
	case len(args) <= len(o.names) || o.repeats:
		return nil
	case len(o.names) == 0:
		return fmt.Errorf("unexpected argument %q: %s takes only flags", args[0], cmd.CommandPath())
	}
	return fmt.Errorf("unexpected argument %q; usage: %s %s; example: %s", args[len(o.names)], cmd.Parent().CommandPath(), cmd.Use, firstExample(cmd))
}

// firstExample returns the first call of the command in its examples.
func firstExample(cmd *cobra.Command) string {
	for line := range strings.Lines(cmd.Example) {
		if i := strings.Index(line, cmd.CommandPath()+" "); i >= 0 {
			call := line[i:]
			for _, end := range []string{" #", " | ", " > ", " && "} {
				call, _, _ = strings.Cut(call, end)
			}
			return strings.TrimSpace(call)
		}
	}
	return cmd.UseLine()
}
