package command

import (
	"errors"
	"fmt"
)

// Exit codes.
const (
	ExitOK    = 0
	ExitError = 1 // the command was tried and failed
	ExitUsage = 2 // the command line or the configuration is wrong; nothing was tried

	ExitProblems    = 1 // a check has found problems
	ExitUnreachable = 2 // no master has responded
	ExitIncomplete  = 3 // a backup or a restore has left something out, and has said what
	ExitCannot      = 2 // a volume command could not do its work
)

// WithExitCode gives an error its own exit code. All other errors exit with 1.
func WithExitCode(code int, err error) error { return &exitCodeError{code, err} }

// UsageError is fmt.Errorf with the exit code ExitUsage.
func UsageError(format string, args ...any) error {
	return WithExitCode(ExitUsage, fmt.Errorf(format, args...))
}

// NeedsYesError is the UsageError of a command that has shown what it would lose, and wants --yes.
type NeedsYesError struct{ error }

// NeedsYes returns a NeedsYesError.
func NeedsYes(format string, args ...any) error {
	return WithExitCode(ExitUsage, NeedsYesError{fmt.Errorf(format, args...)})
}

// ExitCode returns the exit code of a command that has ended with err.
func ExitCode(err error) int {
	var coded interface{ ExitCode() int }
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &coded):
		return coded.ExitCode()
	}
	return ExitError
}

type exitCodeError struct {
	code int
	err  error
}

func (e *exitCodeError) Error() string { return e.err.Error() }

func (e *exitCodeError) Unwrap() error { return e.err }

// ExitCode returns the exit code for the process.
func (e *exitCodeError) ExitCode() int { return e.code }
