package names

// Versioning is a bucket's state of versioning. It never returns to the zero value.
type Versioning string

// The states.
const (
	Unversioned         Versioning = ""
	VersioningEnabled   Versioning = "Enabled"
	VersioningSuspended Versioning = "Suspended"
)

// VersionID names a version of a key, as clients see it. In a command or a query, "" means the
// current version.
type VersionID string

// NullVersion is the version that was written while versioning was off or suspended.
const NullVersion VersionID = "null"
