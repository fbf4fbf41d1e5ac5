package objects

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/membudget"
	"weedd/volume/web"
)

// A ZIP file ends with a directory of its entries, which stays in memory until then. These bound it.
const (
	maxArchiveObjects = 200_000
	maxArchiveKeys    = 16 << 20  // bytes
	archiveEntrySize  = 400       // bytes of memory, without the name
	archiveMemory     = 128 << 20 // for all archives of a master. They last too long to share that of listings.
)

// maxArchiveNames bounds the queries that one request can cause without finding an object.
const maxArchiveNames = 1000

// zipEndSearch is more than the distance from a file's end at which programs look for the directory of a ZIP file.
const zipEndSearch = 128 << 10

// archiveEntry is an object, and its path in an archive. The path of a folder's marker ends with a slash.
type archiveEntry struct{ key, path string }

// Archive sends the objects below the parameter prefix as one ZIP file. The parameter names may select
// some: it is a list in JSON of what follows the prefix, in which a folder ends with a slash. The caller
// needs the rights that the same listings and reads would need.
func (h *Handlers) Archive(w http.ResponseWriter, r *s3request.Request) error {
	if r.Caller.AccessKey == "" {
		return s3error.New(s3error.AccessDenied, "Access denied: a request for an archive must be signed.")
	}
	prefix := r.Query.Get("prefix")
	list := archiveList{folder: prefix[:strings.LastIndex(prefix, "/")+1], memory: h.archives.NewCharge()}
	list.memory.Owner = membudget.Owner(r.Caller.AccessKey)
	defer list.memory.End()
	if err := h.listForArchive(r, &list); err != nil {
		return err
	}
	fileName := safeSegment(path.Base(r.Bucket+"/"+list.folder)) + ".zip"
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": fileName}))

	body := &lateStatus{w: w, status: http.StatusOK}
	archive := zip.NewWriter(body)
	for _, entry := range list.distinctEntries() {
		if err := h.addToArchive(r, archive, entry); err != nil {
			// The gateway breaks the connection. If a client keeps the bytes all the same, a stored ZIP file near
			// their end must not pass for the archive.
			if hasBegun := body.status == 0; hasBegun {
				_, _ = body.Write(make([]byte, zipEndSearch)) // fails only if the client is gone
			}
			return err
		}
	}
	return archive.Close()
}

// listForArchive adds all that r selects to a list. That happens before anything is sent, so too much gets a refusal.
func (h *Handlers) listForArchive(r *s3request.Request, list *archiveList) error {
	var selected []string
	if json.Unmarshal([]byte(cmp.Or(r.Query.Get("names"), `[""]`)), &selected) != nil || len(selected) > maxArchiveNames {
		return s3request.InvalidArgument("names", r.Query.Get("names"), fmt.Sprintf("must be a list in JSON of at most %d texts", maxArchiveNames))
	}
	for _, name := range selected {
		key := r.Query.Get("prefix") + name
		var err error
		if name == "" || strings.HasSuffix(name, "/") {
			err = h.listPrefix(r, key, list)
		} else {
			err = list.add(r.Context(), []metadata.Object{{Key: key}})
		}
		if err != nil {
			return err
		}
	}
	if len(list.entries) == 0 {
		return s3error.New(s3error.NoSuchKey, "There is nothing to download: no object has this prefix.")
	}
	return nil
}

func (h *Handlers) listPrefix(r *s3request.Request, prefix string, list *archiveList) error {
	for page := (metadata.Page{Prefix: prefix, Limit: metadata.MaxPage}); ; {
		answer, err := h.ask(r, metadata.Query{ListObjects: &page})
		if err != nil {
			return err
		}
		if err := list.add(r.Context(), answer.Objects); err != nil || !answer.More {
			return err
		}
		page.After = answer.Objects[len(answer.Objects)-1].Key
	}
}

// addToArchive writes one object, unless it was deleted since the listing.
func (h *Handlers) addToArchive(r *s3request.Request, archive *zip.Writer, entry archiveEntry) error {
	answer, err := h.ask(r, metadata.Query{GetObject: &metadata.GetObject{Key: entry.key, Blobs: true}})
	switch {
	case s3error.CodeOf(err) == s3error.NoSuchKey:
		return nil
	case err != nil:
		return err
	case answer.Object.NeedsCustomerKey():
		return errNoArchive(answer.Object)
	}
	content, err := archive.CreateHeader(&zip.FileHeader{Name: entry.path, Modified: answer.Object.Modified})
	if err != nil {
		return err
	}
	if r.AuditRead != nil {
		r.AuditRead(entry.key, answer.Object.Version)
	}
	return h.newReader(answer).copyTo(r.Context(), content, web.Range{Length: answer.Object.Size})
}

func errNoArchive(o *metadata.Object) error { return errNeedsKey(o, "no archive can hold it") }

// archiveList collects the entries of an archive, whose paths start in folder.
type archiveList struct {
	folder   string
	entries  []archiveEntry
	keyBytes int
	memory   membudget.GateCharge
}

func (l *archiveList) add(ctx context.Context, objects []metadata.Object) error {
	size := 0
	for _, o := range objects {
		if o.NeedsCustomerKey() {
			return errNoArchive(&o)
		}
		segments := strings.Split(o.Key[len(l.folder):], "/")
		for i, segment := range segments {
			if endsMarker := segment == "" && i == len(segments)-1 && o.Size == 0; !endsMarker {
				segments[i] = safeSegment(segment)
			}
		}
		if entry := (archiveEntry{o.Key, strings.Join(segments, "/")}); entry.path != "" { // else it marks the folder itself
			l.entries = append(l.entries, entry)
		}
		l.keyBytes += len(o.Key)
		size += archiveEntrySize + 3*len(o.Key) // as a key, as a path, and in small letters
	}
	if len(l.entries) > maxArchiveObjects || l.keyBytes > maxArchiveKeys {
		return s3error.New(s3error.InvalidRequest, "An archive holds at most %d objects, with %d MiB of keys. Download smaller folders, or use aws s3 sync.",
			maxArchiveObjects, maxArchiveKeys>>20)
	}
	return l.memory.Add(ctx, int64(size))
}

// distinctEntries returns each object once. It renames a file that would take the place of another one or
// of a folder, also where capital and small letters are the same.
func (l *archiveList) distinctEntries() []archiveEntry {
	slices.SortFunc(l.entries, func(a, b archiveEntry) int { return strings.Compare(a.key, b.key) })
	entries := slices.CompactFunc(l.entries, func(a, b archiveEntry) bool { return a.key == b.key })
	all, given := make([]string, len(entries)), map[string]bool{}
	for i, entry := range entries {
		all[i] = strings.ToLower(entry.path)
	}
	slices.Sort(all)
	isTaken := func(file string) bool {
		next, _ := slices.BinarySearch(all, file+"/")
		return given[file] || next < len(all) && strings.HasPrefix(all[next], file+"/")
	}
	for i := range entries {
		entry := &entries[i]
		for !strings.HasSuffix(entry.path, "/") && isTaken(strings.ToLower(entry.path)) {
			extension := path.Ext(entry.path)
			entry.path = fmt.Sprintf("%s~%d%s", strings.TrimSuffix(entry.path, extension), i, extension)
		}
		given[strings.ToLower(entry.path)] = true
	}
	return entries
}

var (
	// unsafeInName matches what some file system refuses, drops or takes for a part of a path, and what reorders a name.
	unsafeInName = regexp.MustCompile(`[\p{Cc}\x{202a}-\x{202e}\x{2066}-\x{2069}\\:*?"<>|]|[. ]$|^$`)
	deviceName   = regexp.MustCompile(`(?i)^(con|prn|aux|nul|com\d|lpt\d) *(\.|$)`) // of Windows
)

// safeSegment returns a name that every system takes for one plain file or folder.
func safeSegment(segment string) string {
	return deviceName.ReplaceAllString(unsafeInName.ReplaceAllString(segment, "_"), "_$0")
}
