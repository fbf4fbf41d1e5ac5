package buckets

import (
	"net/http"
	"slices"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// StoreOrigins says which web pages may use a bucket that has no CORS rules.
type StoreOrigins struct {
	Configured  []string // for all buckets; they replace MinIO's
	MinIO       []string // for buckets like MinIO; none stands for *
	MinIOForAll bool     // MinIO's count for the other buckets too
}

// PageAccess is what the pages of an origin may send without a rule.
type PageAccess int

// The kinds of access. A store may be reachable only from a private network, and rely on that for its public buckets. So
// a stranger's page must not use a visitor's browser to get at them.
const (
	NoRequests PageAccess = iota
	SignedRequests
	AllRequests // for an origin that the operator has named
)

// Access returns what the pages of an origin may send to b. A bucket with rules gets nothing from the store.
func (o StoreOrigins) Access(b *metadata.Bucket, origin string) (access PageAccess) {
	for _, pattern := range o.patterns(b) {
		rule := s3rules.CORSRule{Origins: []string{pattern}}
		admitsStrangers := allowsOrigin(rule, "https://origin.invalid") || allowsOrigin(rule, "http://origin.invalid")
		switch {
		case !allowsOrigin(rule, origin):
		case !admitsStrangers:
			return AllRequests
		case !b.NamedOriginsOnly:
			access = SignedRequests
		}
	}
	return access
}

func (o StoreOrigins) patterns(b *metadata.Bucket) []string {
	switch {
	case len(b.CORS) > 0:
		return nil
	case len(o.Configured) > 0:
		return o.Configured
	case !b.LikeMinIO && !o.MinIOForAll:
		return nil
	case len(o.MinIO) > 0:
		return o.MinIO
	}
	return []string{"*"}
}

// AllowPage is AllowOrigin for a page that needs no rule. It never allows credentials, such as cookies.
func AllowPage(response http.Header, r *http.Request) bool {
	all := []string{"*"}
	rule := s3rules.CORSRule{Origins: all, Methods: []string{"GET", "HEAD", "PUT", "POST", "DELETE"}, Headers: all, ExposeHeaders: []string{"ETag", "*"}}
	if !AllowOrigin(response, []s3rules.CORSRule{rule}, r) {
		return false
	}
	response.Set("Access-Control-Allow-Origin", r.Header.Get("Origin")) // with *, a careless cache would admit every origin
	return true
}

// AnnouncesAuthorization reports whether a preflight is for a request with the header Authorization.
func AnnouncesAuthorization(r *http.Request) bool {
	return slices.Contains(announcedHeaders(r), "authorization")
}
