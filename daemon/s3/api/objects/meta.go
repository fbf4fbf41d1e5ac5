package objects

import (
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

const (
	userPrefix         = "x-amz-meta-"
	storageClassHeader = "X-Amz-Storage-Class"
	redirectHeader     = "X-Amz-Website-Redirect-Location"
	standardClass      = "STANDARD"
)

// storedHeaders are the headers that an object keeps from its upload.
var storedHeaders = []string{"Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Type", "Expires"}

// parseMeta reads what the headers of an upload say about its object, and checks S3's limits.
func parseMeta(header http.Header) (meta metadata.Meta, err error) {
	if err := checkStorageClass(header.Get(storageClassHeader)); err != nil {
		return meta, err
	}
	if meta.ACL, err = s3request.ParseCannedACL(header.Get("X-Amz-Acl")); err != nil {
		return meta, err
	}
	if meta.Tags, err = s3request.ParseTagHeader(strings.Join(header.Values("X-Amz-Tagging"), "&")); err != nil {
		return meta, err
	}
	if meta.Lock, err = s3request.ParseLock(header); err != nil {
		return meta, err
	}
	meta.Headers, meta.User = parseStoredHeaders(header), parseUserMetadata(header)
	return meta, metadata.CheckMeta(meta)
}

// MetaOfAnswer returns the headers and the user metadata of an object that another S3 has answered with.
func MetaOfAnswer(header http.Header) metadata.Meta {
	return metadata.Meta{Headers: parseStoredHeaders(header), User: parseUserMetadata(header)}
}

// storageClasses are Amazon's. None of them promises more than standardClass, which every object gets.
var storageClasses = strings.Fields(`STANDARD REDUCED_REDUNDANCY STANDARD_IA ONEZONE_IA INTELLIGENT_TIERING GLACIER GLACIER_IR DEEP_ARCHIVE
	OUTPOSTS SNOW EXPRESS_ONEZONE FSX_OPENZFS FSX_ONTAP AWS_BACKUP_WARM AWS_BACKUP_LOW_COST_WARM`)

func checkStorageClass(class string) error {
	if class != "" && !slices.Contains(storageClasses, class) {
		return s3error.New(s3error.InvalidStorageClass, "%.40q is not a storage class. weedd has only %s.", class, standardClass)
	}
	return nil
}

func parseStoredHeaders(header http.Header) (stored []metadata.Pair) {
	for _, name := range storedHeaders {
		value := strings.Join(header[name], ",")
		if name == "Content-Encoding" {
			value = withoutChunking(value)
		}
		if value != "" {
			stored = append(stored, metadata.Pair{Name: name, Value: asUTF8(value)})
		}
	}
	if target := header.Get(redirectHeader); target != "" {
		stored = append(stored, metadata.Pair{Name: redirectHeader, Value: asUTF8(target)})
	}
	return stored
}

// withRedirectOf returns the stored headers with the redirect of others in place of their own.
func withRedirectOf(stored, others []metadata.Pair) []metadata.Pair {
	isRedirect := func(p metadata.Pair) bool { return p.Name == redirectHeader }
	stored = slices.DeleteFunc(slices.Clone(stored), isRedirect)
	if i := slices.IndexFunc(others, isRedirect); i >= 0 {
		stored = append(stored, others[i])
	}
	return stored
}

// withoutChunking removes aws-chunked from a list of encodings. It describes only the upload.
func withoutChunking(encodings string) string {
	kept := slices.DeleteFunc(strings.Split(encodings, ","), func(encoding string) bool {
		return strings.EqualFold(strings.TrimSpace(encoding), "aws-chunked")
	})
	return strings.TrimSpace(strings.Join(kept, ","))
}

func parseUserMetadata(header http.Header) (user []metadata.Pair) {
	values := map[string][]string{}
	for name, list := range header {
		if len(name) >= len(userPrefix) && strings.EqualFold(name[:len(userPrefix)], userPrefix) {
			values[strings.ToLower(name[len(userPrefix):])] = list
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		user = append(user, metadata.Pair{Name: name, Value: asUTF8(strings.Join(values[name], ","))})
	}
	return user
}

// asUTF8 reads a value that is not UTF-8 as Latin-1, which HTTP once prescribed.
func asUTF8(value string) string {
	if utf8.ValidString(value) {
		return value
	}
	runes := make([]rune, len(value))
	for i := range len(value) {
		runes[i] = rune(value[i])
	}
	return string(runes)
}

// IsMetaHeader reports whether an object keeps a header of its upload. The name is canonical.
func IsMetaHeader(name string) bool {
	return slices.Contains(storedHeaders, name) || name == redirectHeader || strings.HasPrefix(strings.ToLower(name), userPrefix)
}

// SetMetaHeaders sets the headers that the writer of an object has given it. User metadata has its
// names in lower case, because clients pass them on as they are. Values that are not ASCII are
// encoded by RFC 2047, as at Amazon.
func SetMetaHeaders(header http.Header, meta metadata.Meta) {
	header.Set("Content-Type", s3request.DefaultContentType)
	for _, stored := range meta.Headers {
		header.Set(stored.Name, stored.Value)
	}
	for _, item := range meta.User {
		header[userPrefix+item.Name] = []string{mime.BEncoding.Encode("UTF-8", item.Value)}
	}
}
