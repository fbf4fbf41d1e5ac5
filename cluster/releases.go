package cluster

import (
	"cmp"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"weedd/volume"
)

// Release is a release of weedd, with the newest protocol version that it speaks.
type Release struct {
	Protocol uint8  `json:"protocol"`
	Name     string `json:"name,omitempty"`   // its commit; "" unless it came before this build
	Number   string `json:"number,omitempty"` // such as 0.3.0; masters before 0.4.0 do not send it
}

//go:embed releases.txt
var releasesFile string

var releases, isReleased = parseReleases(releasesFile)

// parseReleases reads releases.txt. It also reports whether the tree is the last release itself.
func parseReleases(file string) (all []Release, released bool) {
	for line := range strings.Lines(file) {
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		var r Release
		if _, err := fmt.Sscan(line, &r.Number, &r.Name, &r.Protocol); err != nil {
			panic(fmt.Sprintf("releases.txt: line %q: %v", line, err))
		}
		released = r.Name == "this"
		if released || r.Name == "next" {
			r.Name = ""
		}
		all = append(all, r)
	}
	return all, released
}

// EarlierReleases lists the releases before this build, oldest first.
func EarlierReleases() []Release { return slices.Clone(releases[:len(releases)-1]) }

// ThisRelease returns the release that this build is, or leads to if released is false.
func ThisRelease() (r Release, released bool) { return releases[len(releases)-1], isReleased }

// FirstRelease returns the oldest release that can read commands of that protocol version.
func FirstRelease(protocol uint8) Release {
	for _, r := range releases {
		if r.Protocol >= protocol {
			return r
		}
	}
	return Release{Protocol: protocol}
}

func (r Release) String() string {
	number := cmp.Or(r.Number, FirstRelease(r.Protocol).Number, "unknown")
	return fmt.Sprintf("%s (protocol %d)", number, r.Protocol)
}

// unnumberedVersion matches the version that builds before 0.4.0 report, and captures the commit.
var unnumberedVersion = regexp.MustCompile(`^0~\d{14}\.g([0-9a-f]{7})[0-9a-f]*$`)

// VersionText returns a node's version for people to read. The first three releases
// report a date and a commit; they are shown by their numbers.
func VersionText(version string) string {
	m := unnumberedVersion.FindStringSubmatch(version)
	for _, r := range releases {
		if m != nil && m[1] == r.Name {
			return r.Number
		}
	}
	return version
}

// ProtocolVersion is the version of the internal protocols, and of the commands of catalog and
// metadata, that this build speaks. Anything newer than version 1 is used only once every master
// announces a version that supports it; see daemon/docs/reference/COMPATIBILITY.md.
const ProtocolVersion = 7

// UpgradeError means that something has to wait until all masters run a version that
// supports it. It matches volume.ErrUnavailable.
type UpgradeError struct {
	Version uint8    // the protocol version that introduced it
	Masters []string // those with an older version, and those not seen yet
	Unseen  []string // those of Masters that were not seen: they may be new enough
}

func (e *UpgradeError) Error() string {
	if old := e.Old(); len(old) > 0 {
		return "waits for the upgrade of master " + strings.Join(old, " and ")
	}
	return "waits for master " + strings.Join(e.Unseen, " and ") + ", which is down and whose version is not known; start it, or if it is permanently lost, use weedd master remove"
}

// Old lists the masters that are known to have an older version.
func (e *UpgradeError) Old() []string {
	return slices.DeleteFunc(slices.Clone(e.Masters), func(m string) bool { return slices.Contains(e.Unseen, m) })
}

// Is makes an UpgradeError match volume.ErrUnavailable.
func (e *UpgradeError) Is(target error) bool { return target == volume.ErrUnavailable }

// JournalVersion is the first protocol version whose masters can read a journal of the metadata of S3. They begin
// one only after the catalog has used that version (rule N23).
const JournalVersion = 4
