package bulk

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"weedd/volume"
)

// Lists is one node's copies, for listings. A response has everything that was acknowledged before
// the call. The work of one call is bounded, so a page may be empty although more follow. Errors
// are those of Logs. Safe for concurrent use.
type Lists interface {
	// ListFiles returns the files of a volume that are neither deleted nor expired, by key. Files
	// that are Damaged are returned whatever the filter says.
	ListFiles(ctx context.Context, id volume.ID, q ListQuery) (FileList, error)
	// ListChunks returns the chunks that the manifests of a volume name, wherever they are stored.
	// from is 0 or the Next of a response.
	ListChunks(ctx context.Context, id volume.ID, from volume.Key) (ChunkList, error)
}

// MaxListed is the most files in one page.
const MaxListed = 2000

// ListQuery asks for a page of files.
type ListQuery struct {
	From   volume.Key `json:"from"`  // the lowest key
	Limit  int        `json:"limit"` // from 1 to MaxListed
	Filter Filter     `json:"filter,omitzero"`
	Pairs  bool       `json:"pairs,omitempty"` // asks for FileList.Pairs
}

// FileList is a page of the files of one volume.
type FileList struct {
	Files []File     `json:"files"`
	Next  volume.Key `json:"next,omitempty"` // From of the next page; 0 if there is none
	// Pairs has an element for each of Files, if the query asks for them. Older nodes send none.
	Pairs []Pairs `json:"pairs,omitempty"`
}

// Pairs is what the writer of a file has stored with it, and when.
type Pairs struct {
	JSON       string `json:"json"`
	AppendedAt int64  `json:"appended_at"` // nanoseconds since 1970
}

// ChunkList is a page of the chunks that the manifests of one volume name.
type ChunkList struct {
	Chunks []string   `json:"chunks"`
	Unread int        `json:"unread,omitempty"` // records that are damaged on this copy, and may be manifests
	Next   volume.Key `json:"next,omitempty"`   // 0 if there are no more
}

// Page is a page of the files of a collection.
type Page struct {
	Files []File `json:"files"`
	// Problems say what could not be read. The listing is incomplete if any page has one.
	Problems []string `json:"problems,omitempty"`
	// Preparing is set while the chunks of the collection are still being identified. It is the
	// share of that work that is done, in percent. The page has no files then.
	Preparing *int `json:"preparing,omitempty"`
	// Next is the cursor of the next page, and "" on the last one.
	Next string `json:"next,omitempty"`
}

// File is a listed file.
type File struct {
	ID string `json:"fid"`
	// Size is the length of the content: of all chunks, and without gzip. For gzip it comes from the
	// stream's last four bytes, which count the last member only.
	Size    int64     `json:"size"`
	Time    time.Time `json:"time,omitzero"` // as Last-Modified; for an empty file, when it was stored
	Name    string    `json:"name"`
	Type    string    `json:"type,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	Chunks  int       `json:"chunks,omitempty"` // how many it is stored in
	Fault   Fault     `json:"fault,omitempty"`  // if set, only ID is known; its cookie is 0 if that is damaged too
}

// Fault says why a listed file cannot be read.
type Fault string

// The faults of a listed file.
const (
	Damaged Fault = "damaged" // its record fails a check
	Lost    Fault = "lost"    // it was lost with its shards
)

// Filter selects files. The zero value selects all.
type Filter struct {
	Name    string    `json:"name,omitempty"`     // a pattern for the whole name, with *, ? and [a-z]
	Since   time.Time `json:"since,omitzero"`     // the earliest Time
	MinSize int64     `json:"min_size,omitempty"` // the smallest Size
}

// maxPattern is the length limit of Filter.Name, in bytes.
const maxPattern = 1024

// IsZero reports whether f selects all files.
func (f Filter) IsZero() bool { return f.Name == "" && f.Since.IsZero() && f.MinSize == 0 }

// Check returns volume.ErrBadRequest if the pattern is malformed.
func (f Filter) Check() error {
	if _, err := matchName(f.Name, ""); err != nil || len(f.Name) > maxPattern {
		return fmt.Errorf(`%w: %.80q is not a pattern for names; examples: *.jpg, img_????.png, [a-c]*; write \[ for a bracket`, volume.ErrBadRequest, f.Name)
	}
	return nil
}

// Match reports whether f selects a file. Only the zero Filter selects a file with a Fault.
func (f Filter) Match(file File) bool {
	if file.Fault != "" {
		return f.IsZero()
	}
	if file.Size < f.MinSize || file.Time.Before(f.Since) {
		return false
	}
	if f.Name == "" {
		return true
	}
	match, _ := matchName(f.Name, file.Name) // a malformed pattern matches nothing
	return match
}

// matchName is path.Match, except that a slash is a character like any other.
func matchName(pattern, name string) (bool, error) {
	return path.Match(strings.ReplaceAll(pattern, "/", "\x00"), strings.ReplaceAll(name, "/", "\x00"))
}
