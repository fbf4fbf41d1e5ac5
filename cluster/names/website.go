package names

import (
	"cmp"
	"strings"

	"weedd/cluster/names/s3error"
)

// Website says how a bucket is served as a web site. It gives nobody a right. The zero value is no site.
type Website struct {
	Index string // the name of the object that stands for its folder
	Error string // the key of the object that is sent with a refusal; may be ""
}

// Check refuses a setting that cannot be served, and the zero value.
func (s Website) Check() error {
	if s.Index == "" || strings.Contains(s.Index, "/") {
		return s3error.New(s3error.InvalidArgument, "A web site needs an IndexDocument whose Suffix is a name without a slash, such as index.html.")
	}
	return cmp.Or(CheckKey(s.Index), CheckKey(cmp.Or(s.Error, s.Index)))
}

// checkWebsite refuses a change to a setting that cannot be served. The zero value deletes the setting.
func checkWebsite(s *Website) error {
	if orZero(s) == (Website{}) {
		return nil
	}
	return s.Check()
}
