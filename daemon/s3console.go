package daemon

import (
	"net/http"
	"path"
	"strings"
)

// onlyConsole passes the console's requests to the handler of the master's port, and no others.
func onlyConsole(master http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case isConsolePath(r.URL.Path) && isConsolePath(path.Clean(r.URL.Path)):
			master.ServeHTTP(w, r)
		case r.URL.Path == "/" || r.URL.Path == "/login": // MinIO's console is bookmarked there
			w.Header().Set("Location", consoleFrom["/"]) // http.Redirect would make it absolute, and lose the path of a proxy
			w.WriteHeader(http.StatusSeeOther)
		default:
			http.Error(w, "this port serves only the console, at /ui/files", http.StatusNotFound)
		}
	})
}

func isConsolePath(p string) bool { return strings.HasPrefix(p+"/", "/ui/files/") }
