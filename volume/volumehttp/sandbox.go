package volumehttp

import (
	"fmt"
	"net/http"
	"strings"

	"weedd/volume"
)

// To a browser, all files on this server belong to one site, whoever stored them. A page
// that runs scripts as that site could read and change what others keep there, and a
// service worker could answer for all files. So each page gets an origin of its own.

const headerPolicy = "Content-Security-Policy"

// Header values that are in many responses; nobody changes them in place.
var (
	noSniff       = []string{"nosniff"}
	sandboxPolicy = []string{"sandbox allow-scripts allow-forms allow-popups allow-downloads"}
)

// putSandboxHeaders tells browsers to trust the type of a file, and to isolate a file that can run
// scripts.
func (a *API) putSandboxHeaders(h http.Header, typ string) {
	if a.opts.Website {
		return
	}
	h["X-Content-Type-Options"] = noSniff
	if canRunScripts(typ) {
		h[headerPolicy] = sandboxPolicy
	}
}

// canRunScripts reports whether a browser may run scripts in a file with that Content-Type.
// Browsers also read what follows a comma, and end a type earlier than the grammar says.
func canRunScripts(typ string) bool {
	for typ != "" {
		end := 0
		for end < len(typ) && !endsType(typ[end]) {
			end++
		}
		switch t := strings.ToLower(typ[:end]); t {
		case "text/html", "text/xml", "application/xml", "text/xsl", "multipart/x-mixed-replace":
			return true
		default:
			if strings.HasSuffix(t, "+xml") {
				return true
			}
		}
		typ = typ[min(end+1, len(typ)):]
	}
	return false
}

func endsType(c byte) bool { return c <= ' ' || c == ',' || c == ';' || c == '(' || c == '"' }

// checkServiceWorker refuses a file to a browser that wants to run it as a service worker.
func (a *API) checkServiceWorker(r *http.Request) error {
	if a.opts.Website || r.Header["Service-Worker"] == nil {
		return nil
	}
	return fmt.Errorf("%w: files cannot be service workers, which could intercept requests for every file on this server", volume.ErrUnauthorized)
}
