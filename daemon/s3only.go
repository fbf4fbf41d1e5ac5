package daemon

import (
	"cmp"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"weedd/cluster"
	"weedd/daemon/network/admintoken"
	"weedd/daemon/network/certs"
	"weedd/daemon/network/internalnet"
	"weedd/volume/web/access"
)

// gate lists the routes of a port that others than admins may use in a store with S3 alone.
type gate struct{ open, monitored access.Routes }

var (
	masterGate = gate{
		open: access.Routes{
			"/healthz", "/readyz", "/cluster/healthz", "/cluster/healthy", "/cluster/gossip", "/favicon.ico", "/ui/files", "/ui/files/*",
			"/ui/files/s3", "/ui/files/signin", "/ui/files/session", "/ui/files/admin",
		},
		monitored: access.Routes{
			"/", "/ui", "/ui/", "/ui/index.html", "/metrics", "/raft/stats", "/cluster/status", "/cluster/view", "/cluster/known", "/cluster/events", "/cluster/traffic",
			"/cluster/operation", // its handler lets monitors only ask
		},
	}
	volumeGate = gate{
		open:      access.Routes{"/healthz", "/readyz", "/favicon.ico"},
		monitored: access.Routes{"/", "/ui", "/ui/", "/ui/index.html", "/metrics", "/status"},
	}
	publicGate = gate{}
)

// guard wraps the handler of a port if the store serves only S3. Then only the routes of g are open
// to others than admins, and the port answers the challenge by which commands find the admin's
// token.
func (d *Daemon) guard(h http.Handler, g gate) http.Handler {
	if !d.access.S3Only {
		return h
	}
	return admintoken.Prove(d.access.AdminToken, d.adminTokenPath(), d.access.Gate(h, g.open, g.monitored))
}

// consoleFrom has the console's address, relative to each address of the master's page.
var consoleFrom = map[string]string{"/": "ui/files", "/ui": "ui/files", "/ui/": "files", "/ui/index.html": "files"}

// leadToConsole sends a browser that may not see the master's page to the console's sign-in. The guard would have it
// show a dialog of its own, which takes only the token.
func (d *Daemon) leadToConsole(h http.Handler) http.Handler {
	if !d.access.S3Only || d.s3 == nil {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		console := consoleFrom[r.URL.Path]
		if console == "" || r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), "text/html") || d.access.CheckMonitor(r) == nil {
			h.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Location", console) // http.Redirect would make it absolute, and lose the path of a proxy
		w.WriteHeader(http.StatusSeeOther)
	})
}

// adminTokenPath returns where the admin's token is written: in the runtime directory of weedd's
// systemd unit, which the backup's unit can see, or else in the data directory.
func (d *Daemon) adminTokenPath() string {
	path := filepath.Join(cmp.Or(RuntimeDir(), d.cfg.Data), admintoken.FileName)
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

// RuntimeDir returns the runtime directory of weedd's systemd unit; "" if there is none.
func RuntimeDir() string {
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	if !strings.HasPrefix(filepath.Base(dir), "weedd") { // inherited from another service
		return ""
	}
	return dir
}

// openKeys loads the cluster key, and makes what follows from it: the admin's token, and the trust in other nodes.
func (d *Daemon) openKeys() (err error) {
	if d.key, err = certs.ClusterKey(d.cfg); err != nil {
		return err
	}
	if d.access.S3Only {
		d.openAdminToken()
	}
	if d.cfg.Alone {
		d.key = internalnet.KeyOfToken(d.access.AdminToken)
		d.log.Info("this store admits no other node until you name a cluster key in WEEDD_CLUSTER_KEY")
	}
	if d.cfg.AdmitsAnyNode() {
		d.log.Warn("this store admits any node", "why", cluster.NoKeyRisk, "advice", cluster.NoKeyAdvice)
	}
	d.trust, err = certs.LoadTrust(d.cfg, d.key, d.dir.Node())
	return err
}

// openAdminToken makes the token of a store with S3 alone, and writes its file.
func (d *Daemon) openAdminToken() {
	path := d.adminTokenPath()
	token := admintoken.New(d.key.Admin())
	if d.key.Insecure() { // everybody can derive that one
		kept, _ := admintoken.Read(path)
		token = cmp.Or(kept, admintoken.New(internalnet.NewKey().Admin()))
	}
	d.access.AdminToken = token
	if d.opts.HostDisks != nil && RuntimeDir() != "" { // the supervisor has written it there, for all its nodes
		return
	}
	err := admintoken.Write(path, token)
	if kept, _ := admintoken.Read(path); err != nil && kept != token { // a full disk must not keep the node down
		d.log.Error("cannot write the admin's token; commands on this host may be refused", "err", err)
	}
	if warning := admintoken.CheckPrivate(path); warning != "" {
		d.log.Warn(warning)
	}
}
