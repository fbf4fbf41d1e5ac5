package masterhttp_test

import (
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// onlyInOpenAPI matches the routes behind the console and the commands of admins.
var onlyInOpenAPI = regexp.MustCompile(`^master \w+ /(cluster/(s3/|nodes/|alerts/|self|operation|thumbnail|collection)|ui/files)`)

// daemon/docs/reference/HTTP.md has an entry for each other route with its methods, and no others. daemontest runs its
// examples.
func TestTheReferenceHasEveryRoute(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../../daemon/docs/reference/HTTP.md")
	if err != nil {
		t.Fatal(err)
	}
	entries, role := openAPIEntries(t), ""
	maps.DeleteFunc(entries, func(entry string, _ bool) bool { return !onlyInOpenAPI.MatchString(entry) })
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
	checkRoutes(t, entries)
}

// daemon/docs/reference/openapi.json has an operation for each route and method, at the servers of its roles,
// and no others. daemon/tests/apidocs compares its schemas with responses.
func TestOpenAPIHasEveryRoute(t *testing.T) {
	t.Parallel()
	checkRoutes(t, openAPIEntries(t))
}

func openAPIEntries(t *testing.T) map[string]bool {
	t.Helper()
	b, err := os.ReadFile("../../daemon/docs/reference/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	type served struct{ Servers []struct{ URL string } } // the innermost list applies
	var document struct {
		served
		Paths map[string]struct {
			served
			Get, Head, Post, Put, Delete *served
		}
	}
	if err := json.Unmarshal(b, &document); err != nil {
		t.Fatal(err)
	}
	roles := map[string]string{"{master}": "master", "{volumeServer}": "volume"}
	id, key, _ := strings.Cut(fileInTable, ",")
	example := strings.NewReplacer("{fid}", fileInTable, "{volume}", id, "{key}", key, "{name}", "a.jpg", "{node}", "NODE", "{call}", "CALL", "{asset}", "main.js")
	entries := map[string]bool{}
	for path, item := range document.Paths {
		for method, operation := range map[string]*served{"GET": item.Get, "HEAD": item.Head, "POST": item.Post, "PUT": item.Put, "DELETE": item.Delete} {
			if operation == nil {
				continue
			}
			levels := []served{*operation, item.served, document.served}
			innermost := slices.IndexFunc(levels, func(s served) bool { return s.Servers != nil })
			for _, server := range levels[innermost].Servers {
				entries[roles[server.URL]+" "+method+" "+example.Replace(path)] = true
			}
		}
	}
	return entries
}

// checkRoutes checks that the routers of both roles have these entries and no others. An entry
// is a role, a method and a path.
func checkRoutes(t *testing.T, entries map[string]bool) {
	t.Helper()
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
