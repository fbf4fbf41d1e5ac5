package masterhttp_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// daemon/docs/HTTP.md has an entry for each route with its methods, and no others. daemontest runs its
// examples.
func TestTheReferenceHasEveryRoute(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../../daemon/docs/HTTP.md")
	if err != nil {
		t.Fatal(err)
	}
	entries, role := map[string]bool{}, ""
	quoted := regexp.MustCompile("`(/[^`]*)`")
	for line := range strings.Lines(string(b)) {
		switch {
		case strings.HasPrefix(line, "## Master"):
			role = "master"
		case strings.HasPrefix(line, "## Volume server"):
			role = "volume"
		case strings.HasPrefix(line, "### "):
			names, paths, _ := strings.Cut(line[4:], "`")
			for _, method := range strings.Fields(names) {
				for _, path := range quoted.FindAllStringSubmatch("`"+paths, -1) {
					entries[role+" "+method+" "+path[1]] = true
				}
			}
		}
	}
	w := newWalk(t)
	for role, file := range map[string]string{"master": "api.go", "volume": "../../volume/volumehttp/routes.go"} {
		for _, path := range routesIn(t, file) {
			for _, method := range methods {
				entry := role + " " + method + " " + path
				if there := w.send(role, shipped, thisHost, "", "", method, path, "") != noRoute; there != entries[entry] {
					t.Errorf("%s: there is a route %v, an entry %v", entry, there, entries[entry])
				}
				delete(entries, entry)
			}
		}
	}
	for entry := range entries {
		t.Errorf("%s: there is an entry and no route", entry)
	}
}
