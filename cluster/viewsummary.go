package cluster

import (
	"math"

	"weedd/volume"
)

// ViewQuery selects the volumes that a view lists. A volume must pass every filter that is set. The
// zero value lists none, which leaves the summary.
type ViewQuery struct {
	Volumes    []volume.ID `json:"volumes,omitempty"`
	Collection string      `json:"collection,omitempty"` // volume.NoCollection for the one without a name
	Problems   bool        `json:"problems,omitempty"`   // volumes that have a problem, or are not whole
	Shards     bool        `json:"shards,omitempty"`     // volumes that have shards, or that an operator wants in shards
	Text       string      `json:"text,omitempty"`       // the number, or a part of the collection, the state or a node's name

	After volume.ID `json:"after,omitempty"` // the list begins with the next higher number
	Limit int       `json:"limit,omitempty"` // the most volumes to list, or NoLimit

	// The status page counts its pages from the degraded volumes. It sets these instead of After.
	DegradedFirst bool `json:"degraded_first,omitempty"`
	Skip          int  `json:"skip,omitempty"`
}

// NoLimit is the ViewQuery.Limit that lists every volume that passes the filters.
const NoLimit = math.MaxInt32

// ViewSummary sums up all volumes in a view that lists only some of them.
type ViewSummary struct {
	Groups []ViewGroup `json:"groups"` // by their lowest volume, the foreign ones last
	Dirs   []ViewDir   `json:"dirs"`

	// These leave out foreign volumes.
	NotWhole int          `json:"not_whole"` // volumes that make weedd status --whole fail
	Degraded ViewDegraded `json:"degraded"`

	Problems int `json:"problems"` // volumes that pass the filter Problems

	Matches  int         `json:"matches"`            // volumes that pass the filters, on all pages
	Matching []ViewGroup `json:"matching,omitempty"` // those volumes, if a filter is set
	Next     volume.ID   `json:"next,omitempty"`     // After for the next page; 0 on the last
}

// ViewDegraded counts the degraded volumes, except those that are being created.
type ViewDegraded struct {
	Volumes     int `json:"volumes"`
	Unavailable int `json:"unavailable"`   // those that have lost every copy
	Unheard     int `json:"not_heard_yet"` // those whose remaining copies are all not heard yet
	Copies      int `json:"copies"`        // that they lack
}

// ViewGroup sums up the volumes that have the same Spec.
type ViewGroup struct {
	Spec    volume.Spec `json:"spec"`
	Foreign bool        `json:"foreign,omitempty"` // they are not adopted

	Volumes    int `json:"volumes"`
	Open       int `json:"open"`
	InShards   int `json:"in_shards"`
	Degraded   int `json:"degraded"`
	Unreported int `json:"unreported"` // volumes without any report

	Copies    int `json:"copies"` // that the entries name
	Requested int `json:"copies_requested"`
	Available int `json:"copies_available"`
	Unheard   int `json:"copies_not_heard_yet"`

	Files   uint64 `json:"files"` // overwritten and deleted ones included
	Deleted uint64 `json:"deleted"`
	Garbage int64  `json:"deleted_bytes"`
	Bytes   int64  `json:"bytes"`      // of one copy
	Disk    int64  `json:"disk_bytes"` // of all copies or shards
}

// ViewDir sums up the copies in one directory of a node.
type ViewDir struct {
	Node  NodeID `json:"node"`
	Dir   string `json:"dir"`
	Bytes int64  `json:"bytes"`      // the sizes of their volumes
	Disk  int64  `json:"disk_bytes"` // what their files take, which is less for shards
}
