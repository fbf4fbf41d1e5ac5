//go:build e2e

package interop

import (
	"regexp"
	"strconv"
	"testing"
)

// notChecked begins the reason for leaving something out. .ci/run lists these reasons at its end.
const notChecked = "NOT CHECKED:"

// tested is the minor version of SeaweedFS 4 with which all tests pass.
const tested = 44

var versionRE = regexp.MustCompile(`version \S+ (\d+)\.(\d+)`)

// olderThan reports whether SeaweedFS's program is older than a minor version of 4.
func olderThan(t *testing.T, minor int) bool {
	t.Helper()
	out := run(t, "", weedBinary(t), "version")
	m := versionRE.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("weed version names no version:\n%s", out)
	}
	major, _ := strconv.Atoi(m[1]) // both are digits
	has, _ := strconv.Atoi(m[2])
	return major < 4 || major == 4 && has < minor
}

// needs skips the test if SeaweedFS's program is older than a minor version of 4.
func needs(t *testing.T, minor int, what, why string) {
	t.Helper()
	if olderThan(t, minor) {
		t.Skipf("%s %s needs SeaweedFS 4.%d: %s", notChecked, what, minor, why)
	}
}
