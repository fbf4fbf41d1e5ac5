package cli

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/volume"
)

// A guide suggests the next commands to somebody who has just started a node.
type guide struct {
	config.Config
	program string // as typed
}

// url returns the address of a public port, usable on this host and on those that can
// reach it.
func (g guide) url(l config.Listen) string {
	host, port, _ := net.SplitHostPort(g.Reach(l, l.Port))
	if host == "127.0.0.1" {
		host = "localhost"
	}
	if g.TLS.Cert != "" {
		return "https://" + net.JoinHostPort(host, port)
	}
	return "http://" + net.JoinHostPort(host, port)
}

// page returns the address of the web page.
func (g guide) page() string {
	at := g.Volume.HTTP
	if g.Has(cluster.RoleMaster) {
		at = g.Master.HTTP
	}
	return g.url(at) + "/"
}

// addresses returns the attributes of the log's line "ready".
func (g guide) addresses() []any {
	if g.ConsoleAddr() != "" {
		return []any{"page", g.page(), "s3", g.url(g.S3.HTTP), "console", g.url(g.S3.Console)}
	}
	if g.HasS3() {
		return []any{"page", g.page(), "s3", g.url(g.S3.HTTP)}
	}
	return []any{"page", g.page()}
}

// status returns the command that shows the cluster, "" if no master is known.
func (g guide) status() string { return g.command("status") }

// command returns the command of weedd with these words, and with --master unless its default fits.
// It returns "" if no master is known.
func (g guide) command(words string) string {
	var masters []string
	if g.Has(cluster.RoleMaster) {
		masters = []string{g.url(g.Master.HTTP)}
	} else {
		for _, at := range g.Join() {
			if strings.Contains(at, "://") {
				masters = append(masters, at)
			}
		}
	}
	switch list := strings.ReplaceAll(strings.Join(masters, ","), "http://", ""); list {
	case "":
		return ""
	case fmt.Sprintf("localhost:%d", config.DefaultMasterPort): // the default of the tools
		return volume.ShellQuote(g.program) + " " + words
	default:
		return volume.ShellQuote(g.program) + " " + words + " --master " + volume.ShellQuote(list)
	}
}

// storageDirs returns the directories where files are stored.
func (g guide) storageDirs() (dirs []string) {
	if g.HasDisks() {
		return g.Disks
	}
	if !g.Has(cluster.RoleVolume) || slices.Equal(g.Volume.Disks, []config.Disk{g.DefaultDisk()}) {
		return []string{absolute(g.Data)}
	}
	for _, d := range g.Volume.Disks {
		dirs = append(dirs, absolute(d.Path))
	}
	return dirs
}

// absolute returns the absolute form of a path.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// text returns suggestions for what to type next.
func (g guide) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nweedd is ready.\n\n  status page: %s\n", g.page())
	if g.HasS3() {
		fmt.Fprintf(&b, "  console:     %s/ui/files\n  S3:          %s\n", g.url(cmp.Or(g.S3.Console, g.Master.HTTP)), g.url(g.S3.HTTP))
	}
	b.WriteString("\n")
	curl := "curl"
	if ca, _ := g.TLS.Authority(cluster.RoleMaster); ca != "" {
		b.WriteString("  # clients need a certificate; name yours:\n  export WEED_HTTPS_CLIENT_CERT=FILE WEED_HTTPS_CLIENT_KEY=FILE\n\n")
		curl += ` --cert "$WEED_HTTPS_CLIENT_CERT" --key "$WEED_HTTPS_CLIENT_KEY"`
	}
	if g.Has(cluster.RoleMaster) && g.Master.Files && !g.Access.S3Only {
		when := "store a file"
		if !g.Has(cluster.RoleVolume) {
			when = "store a file, once there is a volume server"
		}
		fmt.Fprintf(&b, "  # %s; read it back at the fileUrl in the response:\n  date | %s -F file=@- %s/submit\n\n", when, curl, g.url(g.Master.HTTP))
	}
	if g.HasS3() {
		fmt.Fprintf(&b, "  # use S3: make a key, run the export lines that this prints, and create a bucket:\n  %s\n  aws --endpoint-url %s s3 mb s3://photos\n\n",
			g.command("s3 key add app"), g.url(g.S3.HTTP))
	}
	if status := g.status(); status != "" {
		fmt.Fprintf(&b, "  # show the nodes, the leader and any problems:\n  %s\n\n", status)
	}
	fmt.Fprintf(&b, "Ctrl-C stops this node. Its data stays in %s.\n\n", strings.Join(g.storageDirs(), ", "))
	return b.String()
}
