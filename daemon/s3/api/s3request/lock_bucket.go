package s3request

import (
	"encoding/xml"
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// A default retention lasts at most 100 years, as at Amazon.
const (
	maxYears = 100
	maxDays  = maxYears * 365
)

// LockConfigurationDocument is the answer to GetObjectLockConfiguration.
func LockConfigurationDocument(lock metadata.BucketLock) *Document {
	d := NewDocument("ObjectLockConfiguration").Text("ObjectLockEnabled", "Enabled")
	if lock.Mode == "" {
		return d
	}
	d.Open("Rule").Open("DefaultRetention").Text("Mode", string(lock.Mode))
	if lock.Years > 0 {
		return d.Int("Years", int64(lock.Years))
	}
	return d.Int("Days", int64(lock.Days))
}

// ParseLockConfiguration reads the document of PutObjectLockConfiguration.
func ParseLockConfiguration(document []byte) (lock metadata.BucketLock, err error) {
	var c struct {
		XMLName           xml.Name `xml:"ObjectLockConfiguration"`
		ObjectLockEnabled string
		Rule              []struct{ DefaultRetention []defaultRetention }
		Other             []xml.Name `xml:",any"`
	}
	switch err := DecodeXML(document, &c); {
	case err != nil:
		return lock, err
	case len(c.Other) > 0:
		return lock, unsupportedElement(c.Other[0])
	case c.ObjectLockEnabled != "Enabled":
		return lock, malformed("ObjectLockEnabled must be Enabled. A bucket's object lock cannot be switched off.")
	case len(c.Rule) == 0:
		return lock, nil
	case len(c.Rule) > 1 || len(c.Rule[0].DefaultRetention) != 1:
		return lock, malformed("ObjectLockConfiguration may have one Rule, which needs one DefaultRetention.")
	}
	return c.Rule[0].DefaultRetention[0].parse()
}

// defaultRetention is the element DefaultRetention.
type defaultRetention struct {
	Mode        metadata.LockMode
	Days, Years []int
	Other       []xml.Name `xml:",any"`
}

func (d defaultRetention) parse() (lock metadata.BucketLock, err error) {
	periods := slices.Concat(d.Days, d.Years)
	switch {
	case len(d.Other) > 0:
		return lock, unsupportedElement(d.Other[0])
	case !isMode(d.Mode):
		return lock, malformed("Mode " + mustBeMode + ".")
	case len(periods) != 1:
		return lock, malformed("DefaultRetention needs either Days or Years.")
	}
	lock.Mode = d.Mode
	if len(d.Days) > 0 {
		lock.Days = periods[0]
	} else {
		lock.Years = periods[0]
	}
	if periods[0] < 1 || lock.Days > maxDays || lock.Years > maxYears {
		return lock, s3error.New(s3error.InvalidRetentionPeriod, "A default retention lasts from 1 to %d days, or from 1 to %d years.", maxDays, maxYears)
	}
	return lock, nil
}
