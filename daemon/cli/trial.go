package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"weedd/daemon/config"
)

// trialFile configures one node on loopback, with its data in trialData below the current
// directory.
const (
	trialData = "weedd-data"
	trialFile = `data = "./` + trialData + `"
address = "127.0.0.1"
roles = ["master", "volume"]
[master]
[volume]
`
)

// A host is where a daemon may have been configured. Tests use a fake one.
type host struct {
	config string // default configuration file
	data   string // default data directory
	env    []string
}

func thisHost(env Env) host {
	return host{config.DefaultPath, config.Default().Data, env.Environ}
}

// hasConfig reports whether the user has named a configuration, or the default file exists, readable or not.
func (h host) hasConfig(named string) bool {
	if named != "" || config.Locate("", h.config, h.env) != h.config {
		return true
	}
	_, err := os.Lstat(h.config)
	return !errors.Is(err, fs.ErrNotExist)
}

// configureTrial configures p as a node for trying weedd out, unless there are traces of an
// earlier configuration. A host that has lost its configuration must not come up as a
// new, empty cluster.
func (h host) configureTrial(p *process, stderr io.Writer) error {
	if traces := h.leftovers(); len(traces) > 0 {
		return &config.Error{Complaints: []config.Complaint{{Place: h.config, Text: fmt.Sprintf(
			"not found, but this host may have run a node before: %s. Refusing to start a new, empty node; restore the file, or name another with `weedd run FILE` (`weedd config default` prints a template), or set WEEDD_ROLES=master,volume to run from variables alone",
			strings.Join(traces, ", "))}}}
	}
	p.path = noFile
	p.name = func(key string) string { return key } // variables cannot be set here: they would be a trace
	p.load = func() (config.Config, error) {
		cfg, err := config.Loader{}.Parse("trial configuration", []byte(trialFile))
		cfg.NoFile = true
		return cfg.Config, err
	}
	fmt.Fprintf(stderr, "No configuration found, so this is a single trial node, reachable only from this host.\nIts data is in %s.\n", absolute(trialData))
	return nil
}

// leftovers lists what is left of an earlier configuration.
func (h host) leftovers() (found []string) {
	for _, pair := range h.env {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "WEEDD_") {
			found = append(found, name+" is set")
		}
	}
	for _, dir := range []string{filepath.Dir(h.config), h.data} {
		files, err := os.ReadDir(dir)
		switch {
		case len(files) > 0:
			found = append(found, dir+" contains "+files[0].Name())
		case errors.Is(err, fs.ErrPermission):
			found = append(found, dir+" is not readable")
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			found = append(found, err.Error())
		}
	}
	return found
}
