package s3import

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"weedd/daemon/s3/api/objects"
)

// transportHeaders begin the names of the headers that servers and proxies add, and of those that come by other means.
var transportHeaders = strings.Fields(`Accept-Ranges Access-Control- Age Connection Content-Length Content-Md5
	Content-Range Date Etag Keep-Alive Last-Modified Seaweed- Server Transfer-Encoding Vary Via X-Amz- X-Cache
	X-Minio-Compressed X-Rgw- X-Seaweed X-Weedd-`)

// otherHeaders says which headers of a version weedd recodes or drops. It returns "" if all come as they are.
func (s *Source) otherHeaders(header http.Header) string {
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(header)) {
		beginsName := func(start string) bool { return strings.HasPrefix(name, start) }
		isTransport := slices.ContainsFunc(transportHeaders, beginsName)
		switch isKept := objects.IsMetaHeader(name); {
		case isKept && isRecoded(name, strings.Join(header[name], ",")):
			changes = append(changes, name+" is recoded")
		case !isKept && !isTransport && s.usual[name] == nil:
			changes = append(changes, name+" is dropped")
		}
	}
	return strings.Join(changes, ", ")
}

// isRecoded reports whether weedd stores another value for a header than the source has. weedd turns Latin-1 into
// UTF-8, and removes aws-chunked.
func isRecoded(name, value string) bool {
	isChunked := name == "Content-Encoding" && strings.Contains(strings.ToLower(value), "aws-chunked")
	isBrokenUTF8 := strings.ContainsRune(value, utf8.RuneError)
	return isChunked || isBrokenUTF8
}
