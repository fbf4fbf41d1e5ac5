package repo

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Files that git does not track, such as the program and its data, may lie beside these.
func TestTheTopLevelHasNothingElse(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("git", "-C", root, "ls-files", "-z").Output()
	if err != nil || len(out) == 0 {
		t.Skipf("NOT CHECKED: the top level: git lists no files here: %v", err)
	}
	allowed := append([]string{"LICENSE", "Makefile", "README.md", "go.mod", "go.sum"}, topLevel...)
	for name := range strings.SplitSeq(strings.TrimSuffix(string(out), "\x00"), "\x00") {
		if top, _, _ := strings.Cut(name, "/"); !strings.HasPrefix(top, ".") && !slices.Contains(allowed, top) {
			t.Errorf("%s is tracked, and %s does not belong at the top level", name, top)
		}
	}
}
