package command

import (
	"os/exec"
	"testing"

	"github.com/spf13/cobra"
)

func TestAShellReadsAPrintedCommandBackWithAnyName(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("NOT CHECKED: there is no bash")
	}
	for _, name := range []string{"plain", "it's $x ü", "esc\x1b[31m", "\ntwo\t'\n", "\u202eabc", "\xff1"} {
		line := AdminFlags{}.CommandLine(new(cobra.Command), "s3", name)
		got, err := exec.Command(bash, "-c", `weedd() { printf %s "$2"; }; `+EscapeLine(line)).Output()
		if err != nil || string(got) != name {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}
