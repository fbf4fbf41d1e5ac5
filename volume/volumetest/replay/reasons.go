package replay

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// ReadReasons returns the intended differences from SeaweedFS by id, for the given roles
// ("master", "volume"). It reads them from the tables in daemon/docs/seaweedfs/DIFFERENCES.md, so no
// test can accept a difference that is not documented.
func ReadReasons(t *testing.T, roles ...string) map[string]string {
	t.Helper()
	const page = "daemon/docs/seaweedfs/DIFFERENCES.md"
	b, err := os.ReadFile(filepath.Join(root(), page))
	if err != nil {
		t.Fatal(err)
	}
	reasons, listed := map[string]string{}, map[[2]string]bool{}
	role := ""
	for line := range strings.Lines(string(b)) {
		if heading, ok := strings.CutPrefix(line, "## The "); ok {
			role = strings.TrimSuffix(heading, " role\n")
		}
		cells := strings.SplitN(strings.Trim(line, "|\n"), "|", 2)
		isRow := strings.HasPrefix(line, "| ") && len(cells) == 2 && cells[0] != " id "
		if !isRow || !slices.Contains(roles, role) {
			continue
		}
		for id := range strings.SplitSeq(cells[0], ",") {
			id = strings.Trim(id, " `")
			if listed[[2]string{id, role}] {
				t.Errorf("%s lists %q twice for the %s role", page, id, role)
			}
			listed[[2]string{id, role}], reasons[id] = true, strings.TrimSpace(cells[1])
		}
	}
	if len(reasons) == 0 {
		t.Fatalf("%s lists no differences for %v", page, roles)
	}
	return reasons
}

// root returns the path from a test's directory to that of go.mod.
func root() string {
	for dir := "."; ; dir = filepath.Join(dir, "..") {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
}

var testName = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// tests lists the tests of a package, by its directory below that of go.mod.
func tests(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root(), dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testName.FindAllStringSubmatch(string(b), -1) {
			names[m[1]] = true
		}
	}
	return names
}
