package volume

// Deletions are files of one volume that are deleted together.
type Deletions struct {
	Volume ID
	Files  []Deletion
	Rule   DeleteRule
	After  Epoch // the past epoch of an earlier attempt with an unknown outcome; 0: there was none
}

// Deletion names a file of a known volume.
type Deletion struct {
	Key    Key
	Cookie Cookie
}

// DeleteRule says which files a deletion leaves alone.
type DeleteRule byte

// The rules for deletions.
const (
	DeleteOwn      DeleteRule = iota // those with another cookie: ErrCookie
	DeletePlain                      // those, too, and files that are kept in chunks: ErrManifest
	DeleteAny                        // none: the caller identifies the file by other means than its cookie
	DeleteInPrefix                   // those written after their volume went into shards: ErrNotFound
)

// Deleted is the outcome for one file: the size of the record's body, or an error.
type Deleted struct {
	Size int64
	Err  error
}
