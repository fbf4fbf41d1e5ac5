package names

import (
	"cmp"
	"regexp"
	"strings"

	"weedd/cluster/names/s3error"
)

// Website says how a bucket is served as a web site. It gives nobody a right. The zero value is no site.
type Website struct {
	Index string // the name of the object that stands for its folder
	Error string // the key of the object that is sent with a refusal; may be ""

	// RedirectHost takes the place of those: every request is sent there.
	RedirectHost   string
	RedirectScheme string // "" for that of the request
}

// Check refuses a setting that cannot be served, and the zero value.
func (s Website) Check() error {
	if s.RedirectHost != "" || s.RedirectScheme != "" {
		return s.checkRedirect()
	}
	if s.Index == "" || strings.Contains(s.Index, "/") {
		return s3error.New(s3error.InvalidArgument, "A web site needs an IndexDocument whose Suffix is a name without a slash, such as index.html.")
	}
	return cmp.Or(CheckKey(s.Index), CheckKey(cmp.Or(s.Error, s.Index)))
}

var hostPattern = regexp.MustCompile(`^[A-Za-z0-9._-]{1,253}(:[0-9]{1,5})?$`)

func (s Website) checkRedirect() error {
	switch {
	case s.Index != "" || s.Error != "":
		return s3error.New(s3error.InvalidArgument, "A web site with RedirectAllRequestsTo has no IndexDocument and no ErrorDocument.")
	case !hostPattern.MatchString(s.RedirectHost):
		return s3error.New(s3error.InvalidArgument, "The HostName of a redirect must be a host without a scheme or a path, not %.64q.", s.RedirectHost)
	case s.RedirectScheme != "" && s.RedirectScheme != "http" && s.RedirectScheme != "https":
		return s3error.New(s3error.InvalidArgument, "The Protocol of a redirect must be http or https, not %.32q.", s.RedirectScheme)
	}
	return nil
}

// checkWebsite refuses a change to a setting that cannot be served. The zero value deletes the setting.
func checkWebsite(s *Website) error {
	if orZero(s) == (Website{}) {
		return nil
	}
	return s.Check()
}
