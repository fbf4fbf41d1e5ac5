package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersionsOfGoReadLikeThoseOfPackages(t *testing.T) {
	t.Parallel()
	for module, want := range map[string]string{
		"v1.2.0":                                   "1.2.0",
		"v1.3.0-rc1+dirty":                         "1.3.0~rc1.dirty",
		"v0.0.0-20261129062702-94038ef01234":       "0~20261129062702.g94038ef",
		"v0.0.0-20261129062702-94038ef01234+dirty": "0~20261129062702.g94038ef.dirty",
		"v1.2.1-0.20261129062702-94038ef01234":     "1.2.1~0~20261129062702.g94038ef",
		"v1.3.0-rc1.0.20261129062702-94038ef01234": "1.3.0~rc1.0~20261129062702.g94038ef",
	} {
		if got := fromModule(module); got != want {
			t.Errorf("%q is %q, want %q", module, got, want)
		}
	}
}

func TestABuildIsNamedByTheBestThatItKnows(t *testing.T) {
	t.Parallel()
	info := &debug.BuildInfo{Main: debug.Module{Version: "v1.2.0"}, Settings: []debug.BuildSetting{
		{Key: "vcs.revision", Value: "94038ef01234567894038ef01234567894038ef0"},
		{Key: "vcs.time", Value: "2026-11-29T06:27:02Z"},
		{Key: "vcs.modified", Value: "true"},
	}}
	is := func(linked, want string) {
		t.Helper()
		if got := versionOf(linked, info, "/proc/self/exe").Version; !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("the version is %q, want %s", got, want)
		}
	}
	is("7", "7")
	is("", "1.2.0")
	info.Main.Version = "(devel)"
	is("", "0~20261129062702.g94038ef.dirty")
	info.Settings = nil
	is("", "devel.[0-9a-f]{8}")

	seen := map[string]bool{}
	for _, content := range []string{"Go\x00\x00a/b/c/one\x00", "Go\x00\x00a/b/c/two\x00", "no id"} {
		program := filepath.Join(t.TempDir(), "weedd")
		if err := os.WriteFile(program, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		seen[versionOf("", info, program).Version] = true
	}
	if len(seen) != 3 || !seen["devel"] {
		t.Errorf("three programs have the versions %v", seen)
	}
}
