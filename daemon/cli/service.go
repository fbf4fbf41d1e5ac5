package cli

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/volume"
)

// serviceInstructions returns comments for the end of a configuration file. They say how to run the
// node as a service with the systemd units of our packages, as an instance of its own,
// because a host may have several.
func serviceInstructions(cfg config.Config, weedCommand string) string {
	port := cfg.Volume.HTTP.Port
	if cfg.Has(cluster.RoleMaster) {
		port = cfg.Master.HTTP.Port
	}
	name := fmt.Sprintf("%s-%d", weedCommand, port)
	all := []string{cfg.Data}
	for _, d := range cfg.Volume.Disks {
		all = append(all, d.Path)
	}
	dirs := slices.DeleteFunc(slices.Clone(all), func(dir string) bool {
		return slices.ContainsFunc(all, func(outer string) bool { return strings.HasPrefix(dir, outer+"/") })
	})
	for _, dir := range dirs {
		for _, hidden := range []string{"/home", "/root", "/run/user", "/tmp", "/var/tmp"} {
			if strings.HasPrefix(dir, hidden+"/") {
				return fmt.Sprintf("\n# A service cannot access %s. To run this node as a service, stop it and move its directories,\n# for example to /srv. Then repeat this command with the new paths to see the remaining steps.\n", hidden)
			}
		}
	}

	dropIn := []string{"[Service]", "UnsetEnvironment=WEEDD_DATA"}
	var places, key []string
	for _, dir := range dirs {
		places = append(places, volume.ShellQuote(dir))
		dropIn = append(dropIn, "ReadWritePaths=\"-"+strings.NewReplacer("%", "%%", `\`, `\\`, `"`, `\"`).Replace(dir)+`"`)
	}
	if cfg.ClusterKey != "" { // systemd passes the key to the service
		key = []string{"install -m 600 " + volume.ShellQuote(cfg.ClusterKey) + " /etc/weedd/cluster.key"}
	} else { // the units require a key by default
		dropIn = append(dropIn, "LoadCredential=", "[Unit]", "AssertPathExists=")
	}
	for i, line := range dropIn {
		dropIn[i] = volume.ShellQuote(line)
	}
	unit := "weedd@" + name
	steps := slices.Concat([]string{"install -m 644 FILE /etc/weedd/" + name + ".toml"}, key, []string{
		"mkdir -p " + strings.Join(places, " ") + " /etc/systemd/system/" + unit + ".service.d",
		"chown -R weedd:weedd " + strings.Join(places, " "),
		`printf '%s\n' ` + strings.Join(dropIn, " ") + " > " + filepath.Join("/etc/systemd/system", unit+".service.d", "weed.conf"),
		"systemctl daemon-reload",
		"systemctl enable --now " + unit,
	})
	return "\n# To run this node as a service, install the weedd package, stop the node, and run these\n# commands as root. Replace FILE with the name of this file.\n#" +
		strings.ReplaceAll("\n"+strings.Join(steps, "\n"), "\n", "\n#   ") + "\n" // also if a name contains a line break
}
