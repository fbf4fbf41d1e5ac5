package s3request

import "weedd/daemon/s3/metadata"

// maxVersionLength is well above the length of any version id.
const maxVersionLength = 128

// ParseVersion reads the values of a parameter or an element that names a version. It returns ""
// if there are none. An empty value is refused: it must not come to mean the current version.
func ParseVersion(name string, values []string) (metadata.VersionID, error) {
	switch {
	case len(values) == 0:
		return "", nil
	case len(values) > 1, values[0] == "", len(values[0]) > maxVersionLength:
		return "", InvalidArgument(name, values[0], "must be one version id")
	}
	return metadata.VersionID(values[0]), nil
}
