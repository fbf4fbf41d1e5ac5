package cli

import (
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/output"
)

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

// buildVersion describes this build. Without e.Version, as after "go install", Go derives the
// version from the repository.
func buildVersion(e Env) versionInfo {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return versionOf(e.Version, info, "/proc/self/exe")
}

// versionOf describes a program by the best that it knows of itself: the version from the
// linker, that of its module, its commit, or the id of the build.
func versionOf(linked string, info *debug.BuildInfo, program string) versionInfo {
	v := versionInfo{Version: linked, Go: runtime.Version(), System: runtime.GOOS + "/" + runtime.GOARCH, Protocol: cluster.ProtocolVersion}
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
	switch {
	case linked != "":
	case strings.HasPrefix(info.Main.Version, "v"):
		v.Version = fromModule(info.Main.Version)
	case v.Commit != "":
		v.Version = fromModule("v0.0.0-" + strings.NewReplacer("-", "", "T", "", ":", "", "Z", "").Replace(v.Time) + "-" + v.Commit)
	default:
		v.Version = unnamedVersion + buildSuffix(program)
	}
	return v
}

// unnamedVersion begins the version of a build for which Go has recorded no commit.
const unnamedVersion = "devel"

// buildSuffix tells unnamed builds apart, so that the status and the doctor show which nodes
// run another one. It is "" if the program has no build id.
func buildSuffix(program string) string {
	f, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 32<<10) // the linker puts the ELF note with the id at the beginning
	n, _ := io.ReadFull(f, head)
	id := regexp.MustCompile(`Go\x00\x00(?:[\w-]+/)+([\w-]+)`).FindSubmatch(head[:n]) // the last part is a hash of the program
	if id == nil {
		return ""
	}
	return fmt.Sprintf(".%08x", crc32.ChecksumIEEE(id[1]))
}

// pseudoVersionSuffix matches the timestamp and hash with which Go names a version that is no release.
var pseudoVersionSuffix = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{7})[0-9a-f]*`)

// fromModule converts a version from Go to the format of packaging/version. So all builds
// of one commit have the same version, and versions sort correctly.
func fromModule(v string) string {
	v = strings.TrimPrefix(pseudoVersionSuffix.ReplaceAllString(v, "-$1.g$2"), "v")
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
			v := buildVersion(command.EnvOf(cmd.Context()))
			if asJSON {
				return output.PrintJSON(cmd.OutOrStdout(), v)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "weedd %s\n", v.Version)
			if v.Commit != "" && err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "commit %s of %s\n", v.Commit, v.Time)
			}
			if strings.HasPrefix(v.Version, unnamedVersion) && err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), `commit unknown: Go recorded none; "make build" in a git clone gives the program its version`)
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
