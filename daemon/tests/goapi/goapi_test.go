//go:build e2e

// Package goapi checks with apidiff that the released Go API is still offered.
package goapi

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
)

const (
	apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"
	client  = "weedd/daemon/client"
	tree    = "../../.."
)

// promised names what belongs to the API although no signature mentions it: the errors that
// the client's errors wrap, and the function that reads a file id which an application has stored.
var promised = []string{
	"volume.ErrBadRequest", "volume.ErrBadSpec", "volume.ErrBusy", "volume.ErrCorrupt", "volume.ErrNotFound",
	"volume.ErrTooLarge", "volume.ErrUnauthorized", "volume.ErrUnavailable", "volume.ParseFileID",
}

func TestGoAPIOfTheReleaseIsStillOffered(t *testing.T) {
	releases := cluster.EarlierReleases()
	release := releases[len(releases)-1]
	if exec.Command("git", "cat-file", "-e", release.Name+"^{commit}").Run() != nil {
		t.Skipf("NOT CHECKED: the Go API of %s: commit %s is not in this clone", release.Number, release.Name)
	}
	// The release gets today's go.mod, because its own names a version of raft that is not approved.
	released := t.TempDir()
	run(t, tree, "bash", "-o", "pipefail", "-c", `git archive "$1" volume cluster daemon/client daemon/internal | tar -x -C "$2" && cp go.mod go.sum "$2"`, "-", release.Name, released)

	for _, change := range incompatibleChanges(t, flatten(t, released, client, promised), flatten(t, tree, client, promised)) {
		t.Errorf("incompatible with %s: %s", release.Number, change)
	}
}

func TestOnlyIncompatibleChangesOfWhatTheClientReachesAreReported(t *testing.T) {
	before := writeModule(t, map[string]string{
		"client/client.go": `package client
			import "weedd/words"
			type Client struct{ cache words.Cache }
			func (*Client) Status() words.View { panic(0) }
			func (*Client) Lookup(words.Aliased) {}
			func (*Client) Move(words.Old) {}
			func (*Client) Assign(count int) {}
			func (*Client) Close() {}`,
		"words/words.go": `package words
			type View struct{ Nodes []Node; Term int }
			type Node struct{ Entry; State State; Inner inner }
			type Entry struct{ Epoch int }
			type inner struct{ Size int }
			type State string
			const Open, Sealed State = "open", "sealed"
			func (State) Valid() bool { return true }
			type Aliased struct{ Name string }
			type Old int
			type Cache struct{ Size int }
			type Unreached struct{ Field int }
			const Limit = 1
			var ErrPromised, ErrOther error`,
	})
	after := writeModule(t, map[string]string{
		"client/client.go": `package client
			import "weedd/words"
			type Client struct{}
			func (*Client) Status() words.View { panic(0) }
			func (*Client) Lookup(words.Renamed) {}
			func (*Client) Move(words.New) {}
			func (*Client) Assign(count int64) {}
			func (*Client) Added() {}`,
		"words/words.go": `package words
			type View struct{ Nodes []Node; Round, Added int }
			type Node struct{ Entry; State State; Inner other; private []int }
			type Entry struct{ Epoch uint }
			type other struct{ Size int }
			type State string
			const Open State = "opened"
			type Renamed struct{ Name string }
			type Aliased = Renamed
			type New int`,
	})
	extra := []string{"words.ErrPromised"}
	got := incompatibleChanges(t, flatten(t, before, "weedd/client", extra), flatten(t, after, "weedd/client", extra))
	want := []string{
		"(*client.Client).Assign: changed from func(int) to func(int64)",
		"(*client.Client).Close: removed",
		"(*client.Client).Move: changed from func(words.Old) to func(words.New)",
		"words.Entry.Epoch: changed from int to uint",
		"words.ErrPromised: removed",
		"words.Node.Epoch: changed from int to uint",
		"words.Node: old is comparable, new is not",
		"words.Old: removed",
		`words.Open: value changed from "open" to "opened"`,
		"words.Sealed: removed",
		"words.State.Valid: removed",
		"words.View.Term: removed",
	}
	if !slices.Equal(got, want) {
		t.Errorf("reported:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// incompatibleChanges returns what apidiff finds between the sources of two flat packages, sorted.
func incompatibleChanges(t *testing.T, before, after string) (changes []string) {
	t.Helper()
	dir := writeModule(t, map[string]string{"before/api.go": before, "after/api.go": after})
	for line := range strings.Lines(run(t, dir, "go", "run", apidiff, "-incompatible", "./before", "./after")) {
		changes = append(changes, originalNames(strings.TrimSpace(strings.TrimPrefix(line, "- "))))
	}
	slices.Sort(changes)
	return changes
}

// writeModule writes a module named weedd with these files, and returns its directory.
func writeModule(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files["go.mod"] = "module weedd\ngo 1.27\n"
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// run runs a program in dir, and returns its standard output.
func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, stderr.String())
	}
	return string(out)
}
