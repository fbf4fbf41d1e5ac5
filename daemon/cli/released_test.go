package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weedd/daemon/config"
)

// offered lists everything that scripts and configurations can name: commands with their
// flags, and configuration keys.
func offered() (lines []string) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		lines = append(lines, c.CommandPath())
		flag := func(f *pflag.Flag) { lines = append(lines, c.CommandPath()+" --"+f.Name) }
		c.LocalFlags().VisitAll(flag)
		c.InheritedFlags().VisitAll(flag)
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(Commands())
	for _, key := range config.Keys() {
		lines = append(lines, "key "+key)
	}
	return lines
}

// Everything released must keep working. After a release, add its new items to the list;
// go test -v prints them.
func TestWhatWasReleasedIsStillOffered(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	released, now := strings.Split(strings.TrimSpace(string(text)), "\n"), offered()
	for _, line := range released {
		if !slices.Contains(now, line) {
			t.Errorf("no longer offered: %s", line)
		}
	}
	for _, line := range now {
		if !slices.Contains(released, line) {
			t.Logf("not released yet: %s", line)
		}
	}
}
