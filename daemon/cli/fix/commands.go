package fix

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"weedd/daemon/cli/command"
	"weedd/volume"
)

// This file runs the other commands of weedd.

// change prints a command, and runs it.
func (r *run) change(args ...string) error { return r.changeWith(nil, args...) }

// changeQuietly is change for a command whose result only an expert needs. It prints that only after a failure.
func (r *run) changeQuietly(args ...string) error {
	r.say("  $ %s", commandLine(args...))
	var output bytes.Buffer
	err := r.execute(nil, &output, &output, args)
	r.actedAt = time.Now()
	if err != nil {
		output.WriteTo(r.env.Stdout)
	}
	return err
}

// needsYes reports whether a command has only shown what it would lose.
func needsYes(err error) bool {
	_, is := errors.AsType[command.NeedsYesError](err)
	return is
}

// changeWith is change for a command that reads its input.
func (r *run) changeWith(input io.Reader, args ...string) error {
	r.say("  $ %s", commandLine(args...))
	defer func() { r.actedAt = time.Now() }()
	return r.execute(input, r.env.Stdout, r.env.Stderr, args)
}

// show runs a command that changes nothing.
func (r *run) show(args ...string) error { return r.execute(nil, r.env.Stdout, r.env.Stderr, args) }

// query runs a command that changes nothing with --json, and returns each of its results. If it has any, its exit code
// does not count.
func query[T any](r *run, args ...string) (results []T, _ error) {
	var out, complaints bytes.Buffer
	err := r.execute(nil, &out, &complaints, append(args, "--json"))
	for decoder := json.NewDecoder(&out); ; {
		var result T
		if decoder.Decode(&result) != nil {
			break
		}
		results = append(results, result)
	}
	switch {
	case len(results) > 0:
		return results, nil
	case err == nil:
		return nil, errors.New("weedd " + args[0] + " has printed no result")
	}
	return nil, err
}

// examine is query for work that may take long. It says what it does, and why it has failed.
func examine[T any](r *run, what string, args ...string) ([]T, error) {
	r.say("%s ...", what)
	results, err := query[T](r, args...)
	if err != nil {
		r.say("%v", err)
		r.toDo("Mend what has stopped this command. Any flag in its error belongs to it, and not to weedd fix: %s", commandLine(args...))
	}
	return results, err
}

func (r *run) execute(input io.Reader, stdout, stderr io.Writer, args []string) error {
	env := r.env
	env.Stdin, env.Stdout, env.Stderr = input, stdout, stderr
	isLocal := args[0] == "recover" || args[0] == "backup"
	if !isLocal && !slices.Contains(args, "--master") {
		args = append(slices.Clip(args), "--master", strings.Join(r.Masters, ","))
	}
	return r.Execute(r.ctx, env, args)
}

// commandLine returns a command as a person would type it.
func commandLine(args ...string) string {
	line := "weedd"
	for _, arg := range args {
		line += " " + volume.ShellQuote(arg)
	}
	return line
}

func volumeArguments(ids []volume.ID) (arguments []string) {
	for _, id := range ids {
		arguments = append(arguments, id.String())
	}
	return arguments
}

func joinNodes(ids []volume.NodeID) string {
	var words []string
	for _, id := range ids {
		words = append(words, string(id))
	}
	return strings.Join(words, ",")
}
