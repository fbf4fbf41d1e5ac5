package s3request

import (
	"net/http"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// The headers that only some operations obey.
const (
	BucketLockHeader = "X-Amz-Bucket-Object-Lock-Enabled"
	modeHeader       = "X-Amz-Object-Lock-Mode"
	untilHeader      = "X-Amz-Object-Lock-Retain-Until-Date"
	holdHeader       = "X-Amz-Object-Lock-Legal-Hold"
)

// VersionHeader names the version that a response is about.
const VersionHeader = "X-Amz-Version-Id"

// LockHeaders returns the headers that ParseLock reads.
func LockHeaders() []string { return []string{modeHeader, untilHeader, holdHeader} }

// SetVersion names a version in a response, unless its bucket has never had versioning.
func SetVersion(header http.Header, version metadata.VersionID) {
	if version != "" {
		header.Set(VersionHeader, string(version))
	}
}

// SetDeleteMarker says that a response is about a delete marker.
func SetDeleteMarker(header http.Header) { header.Set("X-Amz-Delete-Marker", "true") }

// DescribeRefusal sets the headers of an error whose cause is a delete marker. The answer to a HEAD
// has nothing else to say so.
func DescribeRefusal(header http.Header, refusal *s3error.Error) {
	marker := metadata.MarkerOf(refusal)
	if marker == "" {
		return
	}
	SetDeleteMarker(header)
	SetVersion(header, marker)
	if refusal.Code == s3error.MethodNotAllowed {
		header.Set("Allow", http.MethodDelete)
	}
}

// ParseBucketLock reports whether CreateBucket asks for object lock.
func ParseBucketLock(header http.Header) (bool, error) {
	text := valueOf(header, BucketLockHeader)
	on := strings.EqualFold(text, "true")
	if !on && text != "" && !strings.EqualFold(text, "false") {
		return false, invalidHeader(BucketLockHeader, text, "must be true or false")
	}
	return on, nil
}

// BypassesGovernance reports whether a request asks to override retentions of that mode.
func BypassesGovernance(header http.Header) bool {
	return strings.EqualFold(header.Get("X-Amz-Bypass-Governance-Retention"), "true")
}

// ParseLock reads the lock that an upload asks for.
func ParseLock(header http.Header) (lock metadata.Lock, err error) {
	if text := valueOf(header, holdHeader); text != "" {
		on, ok := parseHold(text)
		if !ok {
			return lock, invalidHeader(holdHeader, text, mustBeHold)
		}
		lock.LegalHold = new(on)
	}
	mode, date := metadata.LockMode(valueOf(header, modeHeader)), valueOf(header, untilHeader)
	if mode == "" && date == "" {
		return lock, nil
	}
	if !isMode(mode) {
		return lock, invalidHeader(modeHeader, string(mode), mustBeMode)
	}
	until, ok := parseDate(date)
	if !ok {
		return lock, invalidHeader(untilHeader, date, mustBeDate)
	}
	lock.Retention = metadata.Retention{Mode: mode, Until: until}
	return lock, nil
}

// CheckLock refuses a lock for a bucket that cannot keep it. The metadata would refuse it too, but only
// after the bytes are stored.
func CheckLock(b *metadata.Bucket, lock metadata.Lock) error {
	if b.Lock == nil && lock != (metadata.Lock{}) {
		return NoBucketLock()
	}
	return nil
}

// NoBucketLock is the refusal of a request about a lock in a bucket without object lock.
func NoBucketLock() error {
	return s3error.New(s3error.InvalidRequest, "Bucket is missing Object Lock Configuration") // clients compare Amazon's words
}

// SetLock describes the lock of a version in a response.
func SetLock(header http.Header, lock metadata.Lock) {
	if r := lock.Retention; r.Mode != "" {
		header.Set(modeHeader, string(r.Mode))
		header.Set(untilHeader, formatDate(r.Until))
	}
	if lock.LegalHold != nil {
		header.Set(holdHeader, formatHold(*lock.LegalHold))
	}
}

// valueOf joins the values of a repeated header, so that none of them is ignored.
func valueOf(header http.Header, name string) string { return strings.Join(header[name], ",") }

func invalidHeader(name, value, problem string) error {
	return InvalidArgument(strings.ToLower(name), value, problem)
}

// What the values of headers and documents must be.
const (
	mustBeMode = "must be GOVERNANCE or COMPLIANCE"
	mustBeDate = "must be a time such as 2030-01-02T15:04:05Z"
	mustBeHold = "must be ON or OFF"
)

func isMode(mode metadata.LockMode) bool {
	return mode == metadata.Governance || mode == metadata.Compliance
}

// parseDate keeps the milliseconds, as formatDate does. So a client that sends a date back never
// seems to shorten a retention.
func parseDate(text string) (time.Time, bool) {
	t, err := time.Parse(time.RFC3339, text)
	t = t.UTC().Truncate(time.Millisecond)
	return t, err == nil && t.Year() >= 1 && t.Year() <= 9999
}

func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

func parseHold(text string) (on, ok bool) { return text == "ON", text == "ON" || text == "OFF" }

func formatHold(on bool) string {
	if on {
		return "ON"
	}
	return "OFF"
}
