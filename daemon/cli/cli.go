// Package cli runs a command line of weedd.
//
// The commands for files, for operators, for backups, for S3 and for volumes on disk are in the packages
// transfer, operator, backupcmd, s3cmd and volumecmd. Here are the others: those about the node of this host
// (run, config, doctor, fix, recover), SeaweedFS's (weed), and those that make load (bench, chaos).
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/volume"
)

// Env is what a command line gets from its process; see command.Env.
type Env = command.Env

// Run runs one command line, without the program's name, and returns its exit code. The end of
// the context interrupts the command. Several commands may run at once.
func Run(ctx context.Context, env Env, args []string) (exitCode int) {
	return execute(command.WithEnv(ctx, env), argsForProgram(env.Program, args))
}

// Try is Run for a caller that looks at the command's error. That is printed already, and has the exit code.
func Try(ctx context.Context, env Env, args []string) error {
	code, err := executeForError(command.WithEnv(ctx, env), args)
	if code == command.ExitOK {
		return nil
	}
	return command.WithExitCode(code, err)
}

// Commands returns the root of all commands, for manual pages and completions.
func Commands() *cobra.Command {
	root := newRoot(Env{})
	for _, cmd := range commandsBelow(root) {
		explainTerms(cmd)
	}
	return root
}

// execute runs a command line with the Env of the context, prints its error, and returns its exit
// code. Commands call it to run others.
func execute(ctx context.Context, args []string) int {
	code, _ := executeForError(ctx, args)
	return code
}

func executeForError(ctx context.Context, args []string) (exitCode int, _ error) {
	env := command.EnvOf(ctx)
	stdout, stderr := command.Escaping(env.Stdout), command.Escaping(env.Stderr)
	root := newRoot(env)
	root.SetArgs(append([]string{}, withTwoDashes(root, args)...)) // for nil, cobra reads os.Args
	root.SetIn(env.Stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	began := trackStart(root)
	cmd, err := root.ExecuteContextC(ctx)
	return printError(stderr, cmd, args, *began, err), err
}

// printError prints the error of a command, and returns its exit code. began says that the command's own code has run.
func printError(stderr io.Writer, cmd *cobra.Command, args []string, began bool, err error) (exitCode int) {
	var faults *config.Error
	var said *reportedError
	var code exitWith
	switch {
	case err == nil:
		return command.ExitOK
	case errors.As(err, &said):
		return command.ExitError
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &faults):
		fmt.Fprintf(stderr, "weedd: invalid configuration, %s:\n%s\n", volume.Count(len(faults.Complaints), "error"), indent(faults.Error()))
		return command.ExitUsage
	case answerGuess(args) != "" && (!began || command.ExitCode(err) == command.ExitUsage):
		fmt.Fprintf(stderr, "weedd: no such command; %s\n", answerGuess(args))
		return command.ExitUsage
	case !began:
		if !cmd.HasParent() {
			err = explainRootError(cmd, args)
		}
		fmt.Fprintf(stderr, "weedd: %v\nTry: %s --help\n", err, cmd.CommandPath())
		return command.ExitUsage
	}
	fmt.Fprintf(stderr, "weedd: %v\n", err)
	return command.ExitCode(err)
}

// reportedError is an error that was already shown to the user.
type reportedError struct{ error }

// exitWith is the exit code of a nested command, which has already printed its errors.
type exitWith int

func (c exitWith) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// trackStart returns a flag that is set once a command's own code has begun. Errors
// before that are cobra's complaints about flags and arguments.
func trackStart(root *cobra.Command) *bool {
	began := new(bool)
	for _, c := range commandsBelow(root) {
		if run := c.RunE; run != nil {
			c.RunE = func(c *cobra.Command, args []string) error {
				*began = true
				return run(c, args)
			}
		}
	}
	return began
}

func indent(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") }
