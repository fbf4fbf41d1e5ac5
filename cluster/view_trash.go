package cluster

import (
	"slices"
	"time"
)

// TrashVersion is the protocol version that introduced the trash.
const TrashVersion = 7

// MassDeletion is the type of the problem of a bucket that has lost most of its older data.
const MassDeletion = "mass-deletion"

// S3Trash describes the deleted and replaced objects that a rewind can bring back.
type S3Trash struct {
	Seconds  int64 `json:"seconds"` // for which they stay; 0 while the trash is off
	Objects  int64 `json:"objects"`
	Bytes    int64 `json:"bytes"`
	RowBytes int64 `json:"row_bytes"` // about what it takes in the metadata of each master
	// BrakedBytes are those of the buckets whose trash stays longer, after an accident.
	BrakedBytes int64 `json:"braked_bytes,omitempty"`
	// Held says that a backup would keep the bytes of whatever is released.
	Held bool `json:"held,omitempty"`
	// IsSuggested is set for a week in a store that has never had the choice of a trash.
	IsSuggested bool `json:"suggested,omitempty"`

	Accidents int64        `json:"accidents,omitempty"` // that no admin has answered
	Largest   []S3Accident `json:"largest,omitempty"`   // of these
}

// S3Accident is the loss of most of a bucket's older data.
type S3Accident struct {
	Bucket      string    `json:"bucket"`
	Began       time.Time `json:"began"`
	By          string    `json:"by"` // in words, as in `key app`
	LostObjects int64     `json:"lost_objects"`
	LostBytes   int64     `json:"lost_bytes"`
	OfObjects   int64     `json:"of_objects"`
	OfBytes     int64     `json:"of_bytes"`
	KeptUntil   time.Time `json:"kept_until"`
	Incomplete  bool      `json:"incomplete,omitempty"` // the trash may lack something that was removed since Began
}

// TrashSpace says how much of the trash should give way. It counts bytes of objects.
type TrashSpace struct {
	// Excess is what must go so that a tenth of the store is free, and rebuilds have room.
	Excess int64 `json:"excess,omitempty"`
	// ForUploads is one step, while uploads lack room that only the trash can give.
	ForUploads int64 `json:"for_uploads,omitempty"`
}

// WantedTrash returns the longest trash that a master's configuration asks for, in seconds, and whether any asks.
// isAgreed says that every master has answered, and asks for just that.
func (s NamesState) WantedTrash() (seconds int64, isSet, isAgreed bool) {
	for _, m := range s.Members {
		seconds, isSet = max(seconds, m.TrashSeconds), isSet || m.SetsTrash
	}
	differs := func(m NamesMember) bool {
		hasNoSay := m.ID == "" || m.Alive && m.S3 == "" // it is no master, or one without [s3]
		return !hasNoSay && (!m.SetsTrash || m.TrashSeconds != seconds)
	}
	return seconds, isSet, isSet && !slices.ContainsFunc(s.Members, differs)
}
