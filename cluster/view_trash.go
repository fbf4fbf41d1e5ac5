package cluster

import "slices"

// S3Trash describes the deleted and replaced objects that a rewind can bring back.
type S3Trash struct {
	Seconds  int64 `json:"seconds"` // for which they stay; 0 while the trash is off
	Objects  int64 `json:"objects"`
	Bytes    int64 `json:"bytes"`
	RowBytes int64 `json:"row_bytes"` // about what it takes in the metadata of each master
}

// WantedTrash returns the longest trash that a master's configuration asks for, in seconds, and whether any asks.
// isAgreed says that every master has answered, and asks for just that.
func (s NamesState) WantedTrash() (seconds int64, isSet, isAgreed bool) {
	for _, m := range s.Members {
		seconds, isSet = max(seconds, m.TrashSeconds), isSet || m.SetsTrash
	}
	differs := func(m NamesMember) bool { return m.ID != "" && (!m.SetsTrash || m.TrashSeconds != seconds) }
	return seconds, isSet, isSet && !slices.ContainsFunc(s.Members, differs)
}
