package objects

import (
	"net/http"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume/web"
)

const (
	ifMatch           = "If-Match"
	ifNoneMatch       = "If-None-Match"
	ifModifiedSince   = "If-Modified-Since"
	ifUnmodifiedSince = "If-Unmodified-Since"
)

// parseWriteCondition reads the condition of a write. The metadata decides it (rule N2).
func parseWriteCondition(header http.Header) (c metadata.Condition, err error) {
	if c.IfMatch, err = parseOneETag(ifMatch, header[ifMatch]); err != nil {
		return c, err
	}
	c.IfNoneMatch, err = parseOneETag(ifNoneMatch, header[ifNoneMatch])
	return c, err
}

// parseOneETag returns the ETag of a condition without its quotes, or "" if there are no values.
// An empty value is refused: it must not make a write unconditional.
func parseOneETag(name string, values []string) (string, error) {
	if len(values) == 0 {
		return "", nil
	}
	text := strings.Join(values, ",")
	etag := unquote(text)
	if etag == "" || len(etag) > maxETagLength || strings.ContainsAny(etag, `",/`) {
		return "", s3request.InvalidArgument(name, text, "must be * or one strong ETag")
	}
	return etag, nil
}

// maxETagLength is well above the length of any ETag that an object can have.
const maxETagLength = 128

// unquote returns an ETag without its quotes. S3 accepts it in both forms.
func unquote(etag string) string {
	etag = strings.TrimSpace(etag)
	if len(etag) >= 2 && etag[0] == '"' && etag[len(etag)-1] == '"' {
		return etag[1 : len(etag)-1]
	}
	return etag
}

func validatorsOf(object *metadata.Object) web.Validators {
	return web.Validators{Tag: quote(object.ETag), Modified: object.Modified.Truncate(time.Second)}
}

// checkReadConditions evaluates If-Match, If-None-Match and the two conditions on dates against an
// object. The names of the headers begin with prefix, which is not empty for the source of a copy. It
// returns an error if a condition has failed, and unchanged if the client has the object already.
func checkReadConditions(header http.Header, prefix string, object *metadata.Object) (unchanged bool, err error) {
	conditions := http.Header{}
	for _, name := range []string{ifMatch, ifNoneMatch, ifModifiedSince, ifUnmodifiedSince} {
		value := strings.Join(header[prefix+name], ",")
		if value == "" {
			continue
		}
		if name == ifMatch || name == ifNoneMatch {
			value = quoteBareETags(value)
		}
		conditions[name] = []string{value}
	}
	switch validatorsOf(object).Check(conditions) {
	case http.StatusNotModified:
		return true, nil
	case http.StatusPreconditionFailed:
		if conditions[ifMatch] != nil { // with it, the date is not evaluated
			return false, conditionFailed(prefix+ifMatch, object)
		}
		return false, conditionFailed(prefix+ifUnmodifiedSince, object)
	}
	return false, nil
}

// quoteBareETags gives a list of ETags the quotes that HTTP demands, and that S3 does not.
func quoteBareETags(list string) string {
	etags := strings.Split(list, ",")
	for i, etag := range etags {
		etag = strings.TrimSpace(etag)
		if etag != "*" && !strings.Contains(etag, `"`) {
			etags[i] = quote(etag)
		}
	}
	return strings.Join(etags, ",")
}

func conditionFailed(name string, object *metadata.Object) error {
	return s3error.New(s3error.PreconditionFailed, "The condition %s does not hold. The object has the ETag %s, and was last modified on %s.",
		name, object.ETag, httpTime(object.Modified)).With("Condition", name)
}

func httpTime(t time.Time) string { return t.UTC().Format(http.TimeFormat) }
