package buckettest

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
)

// What a Server knows. The access key Reader may only read.
const (
	Bucket         = "backups"
	Writer, Reader = "writer", "reader"
	Secret         = "secret-of-both"
)

// Server is one bucket in memory. It checks signatures and their times as weedd does, demands a checksum,
// and ignores conditions. Safe for concurrent use, once its fields are set.
type Server struct {
	Ahead     time.Duration // of its clock
	Region    string        // "" for any
	Token     string        // the session token that it demands
	Page      int           // keys in a listing; 0 for 1,000
	Lifecycle string

	IgnoresCRC, RefusesCRC bool // as servers do that know only Content-MD5

	mu      sync.Mutex
	objects map[string]object
}

type object struct {
	Key          string
	Size         int
	LastModified time.Time
	data         []byte
}

// Keys returns the keys that contain part, in order.
func (s *Server) Keys(part string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(key string) bool { return !strings.Contains(key, part) })
}

// Objects returns the content of each object by its key.
func (s *Server) Objects() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string][]byte{}
	for key, o := range s.objects {
		all[key] = o.data
	}
	return all
}

// Put stores an object, or deletes it if data is nil.
func (s *Server) Put(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		s.objects = map[string]object{}
	}
	s.objects[key] = object{key, len(data), time.Now().Add(s.Ahead), data}
	if data == nil {
		delete(s.objects, key)
	}
}

// Remember returns a function that brings back the objects that the bucket has now.
func (s *Server) Remember() (rewind func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	objects := maps.Clone(s.objects)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.objects = maps.Clone(objects)
	}
}

func refuse(w http.ResponseWriter, status int, code s3error.Code) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Date", time.Now().Add(s.Ahead).UTC().Format(http.TimeFormat))
	if code := s.serve(w, r); code != "" {
		refuse(w, code.Status(), code)
	}
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) s3error.Code {
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	if strings.HasPrefix(r.Host, Bucket+".") {
		bucket, key = Bucket, r.URL.Path[1:]
	}
	query := r.URL.Query()
	claim, err := signature.Parse(r, "", time.Now().Add(s.Ahead))
	if err == nil {
		err = claim.Verify(Secret)
	}
	switch {
	case err != nil:
		return s3error.CodeOf(err)
	case !strings.Contains(r.Header.Get("Authorization")+query.Get("X-Amz-Credential"), s.Region+"/s3/"):
		w.Header().Set("X-Amz-Bucket-Region", s.Region)
		return s3error.AuthorizationHeaderMalformed
	case claim.AccessKey != Writer && claim.AccessKey != Reader:
		return s3error.InvalidAccessKeyID
	case r.Header.Get("X-Amz-Security-Token")+query.Get("X-Amz-Security-Token") != s.Token:
		return "InvalidToken"
	case bucket != Bucket:
		return s3error.NoSuchBucket
	case query.Has("lifecycle"):
		fmt.Fprintf(w, "<LifecycleConfiguration>%s</LifecycleConfiguration>", s.Lifecycle)
	case key == "":
		s.list(w, query.Get("prefix"), query.Get("continuation-token"), query.Has("delimiter"))
	case r.Method == http.MethodGet:
		return s.get(w, r, key)
	case claim.AccessKey == Reader:
		return s3error.AccessDenied
	case r.Method == http.MethodDelete:
		s.Put(key, nil)
		w.WriteHeader(http.StatusNoContent)
	default:
		return s.put(w, r, claim, key)
	}
	return ""
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, key string) s3error.Code {
	s.mu.Lock()
	o, found := s.objects[key]
	s.mu.Unlock()
	if !found {
		return s3error.NoSuchKey
	}
	w.Header().Set("ETag", `"1"`)
	http.ServeContent(w, r, "", o.LastModified, bytes.NewReader(o.data))
	return ""
}

func (s *Server) put(w http.ResponseWriter, r *http.Request, claim *signature.Claim, key string) s3error.Code {
	crc := r.Header.Get(crcHeader)
	body, err := claim.Body(r, signature.BodyOptions{IgnoreChecksum: s.IgnoresCRC})
	if err != nil || crc+r.Header.Get("Content-MD5") == "" || crc != "" && s.RefusesCRC {
		return s3error.InvalidRequest
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return s3error.CodeOf(err)
	}
	s.Put(key, data)
	if crc != "" && !s.IgnoresCRC {
		w.Header().Set(crcHeader, crc)
	}
	w.Header().Set("ETag", `"1"`)
	return ""
}

func (s *Server) list(w io.Writer, prefix, after string, flat bool) {
	s.mu.Lock()
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []object
		CommonPrefixes        []struct{ Prefix string }
		IsTruncated           bool
		NextContinuationToken string
	}
	for _, key := range slices.Sorted(maps.Keys(s.objects)) {
		rest, within := strings.CutPrefix(key, prefix)
		folder, _, isBelow := strings.Cut(rest, "/")
		if flat && isBelow {
			key = prefix + folder + "/"
		}
		if !within || key <= after {
			continue
		}
		page.IsTruncated = len(page.Contents)+len(page.CommonPrefixes) == cmp.Or(s.Page, 1000)
		if page.IsTruncated {
			page.NextContinuationToken = after
			break
		}
		after = key
		if flat && isBelow {
			page.CommonPrefixes = append(page.CommonPrefixes, struct{ Prefix string }{key})
		} else {
			page.Contents = append(page.Contents, s.objects[key])
		}
	}
	s.mu.Unlock()
	_ = xml.NewEncoder(w).Encode(page)
}
