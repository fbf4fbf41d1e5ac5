package daemon

import (
	"cmp"
	"net/http"
	"net/netip"
	"path"
	"strings"

	"weedd/daemon/config"
	"weedd/daemon/s3/api"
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

// consolePort returns the host's port for the console. On a host with disks, that is not this node's own.
func consolePort(cfg config.Config) api.ConsolePort {
	addr := cmp.Or(cfg.ConsoleAddr(), cfg.Master.HTTP.Behind, cfg.MasterAddr())
	if strings.HasPrefix(addr, ":") {
		addr = "0.0.0.0" + addr
	}
	at, _ := netip.ParseAddrPort(addr) // names have been resolved
	return api.ConsolePort{At: at, IsOwn: cfg.ConsoleAddr() != ""}
}
