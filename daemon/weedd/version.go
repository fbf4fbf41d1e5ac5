package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
)

// version is set by the linker: -ldflags "-X main.version=1.2.3". Otherwise, as after "go
// install", Go derives the version from the repository.
var version string

// versionInfo describes this build.
type versionInfo struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"` // with "+dirty" if files had been changed
	Time    string `json:"time,omitempty"`   // of the commit
	Go      string `json:"go"`
	System  string `json:"system"` // such as linux/amd64
	// Protocol is the newest protocol version that the build speaks. It can run a cluster
	// whose oldest release has this version or a lower one.
	Protocol uint8 `json:"protocol"`
}

func readVersion() versionInfo {
	v := versionInfo{Version: version, Go: runtime.Version(), System: runtime.GOOS + "/" + runtime.GOARCH, Protocol: cluster.ProtocolVersion}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			v.Commit = s.Value + v.Commit
		case s.Key == "vcs.modified" && s.Value == "true":
			v.Commit += "+dirty"
		case s.Key == "vcs.time":
			v.Time = s.Value
		}
	}
	if v.Version == "" {
		v.Version = fromModule(info.Main.Version)
	}
	return v
}

// commit matches the timestamp and hash with which Go names a version that is no release.
var commit = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{7})[0-9a-f]*`)

// fromModule converts a version from Go to the format of packaging/version. So all builds
// of one commit have the same version, and versions sort correctly.
func fromModule(v string) string {
	if v == "" || v == "(devel)" {
		return "devel"
	}
	v = strings.TrimPrefix(commit.ReplaceAllString(v, "-$1.g$2"), "v")
	return strings.NewReplacer("0.0.0-", "0~", "-", "~", "+dirty", ".dirty").Replace(v)
}

func newVersionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Example: `  weedd version
  weedd version --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := readVersion()
			if asJSON {
				return printJSON(cmd.OutOrStdout(), v)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "weedd %s\n", v.Version)
			if v.Commit != "" && err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "commit %s of %s\n", v.Commit, v.Time)
			}
			if err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "built with %s for %s\nprotocol %d\n", v.Go, v.System, v.Protocol)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}
