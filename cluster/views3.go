package cluster

import (
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// ViewS3 is what a master knows of S3. It may be some seconds old.
type ViewS3 struct {
	NamesState
	// UnservedSeconds is for how long this master has found that the names are not served.
	UnservedSeconds int64 `json:"unserved_seconds,omitempty"`
	// Doubt changes whenever objects may have lost blobs. Only the leading master sets it.
	Doubt string `json:"doubt,omitempty"`
}

// S3Contents is what the leader of the names says about the store.
type S3Contents struct {
	Buckets      int64 `json:"buckets"`
	Keys         int64 `json:"keys"`
	Objects      int64 `json:"objects"`
	Uploads      int64 `json:"uploads"`       // multipart uploads that are open
	Bytes        int64 `json:"bytes"`         // of objects and uploads
	GarbageBytes int64 `json:"garbage_bytes"` // of deleted and replaced objects, until their blobs are deleted
	// GarbageOverdueSeconds is for how long the oldest garbage has been due; 0 while a backup holds it.
	GarbageOverdueSeconds int64 `json:"garbage_overdue_seconds,omitempty"`
	// GarbageHeld says that a backup holds garbage.
	GarbageHeld bool `json:"garbage_held,omitempty"`
	// AheadSeconds is by how much the store's time is ahead of the masters' time.
	AheadSeconds int64 `json:"ahead_seconds,omitempty"`
	// Recovered says that names may have been lost, so the sweep spares what was stored before.
	Recovered bool `json:"recovered,omitempty"`
	// Losses describes that, as far as it is known. See ViewS3.Losses.
	Losses []NamesLoss `json:"losses,omitempty"`
	// Usage may be 20 s older than the rest.
	Usage S3Usage `json:"usage,omitzero"`
	S3Sweep
}

// S3Sweep is what the leader of the names has found among the blobs.
type S3Sweep struct {
	Lost *S3Loss `json:"lost,omitempty"` // nil if it is of an older build

	Orphans     int64  `json:"orphans,omitempty"`     // so many have stopped the sweep; 0 while it runs
	Undeletable string `json:"undeletable,omitempty"` // a volume whose garbage could not be deleted, and why
	Unswept     string `json:"unswept,omitempty"`     // a volume that could not be swept, and why
}

// IsServed reports whether the names answer requests.
func (s ViewS3) IsServed() bool { return s.Phase == NamesOpen && s.Leader != "" }

// Addresses returns where S3 is served, by masters that answer.
func (s ViewS3) Addresses() (addresses []string) {
	for _, m := range s.Members {
		if m.Alive && m.S3 != "" {
			addresses = append(addresses, m.S3)
		}
	}
	return addresses
}

// CountCurrent returns how many members vote and are current.
func (s ViewS3) CountCurrent() (n int) {
	for _, m := range s.Members {
		if m.Voter && m.Current {
			n++
		}
	}
	return n
}

// ViewFact is one line of a summary.
type ViewFact struct{ Label, Text string }

// Facts returns the lines about S3 for weedd status and the page.
func (s ViewS3) Facts() []ViewFact {
	if !s.IsServed() {
		return []ViewFact{{"S3", "not served: " + s.whyUnserved()}}
	}
	at := "no master that is up has the section [s3]"
	if addresses := s.Addresses(); len(addresses) > 0 {
		at = strings.Join(addresses, ", ")
	}
	names := fmt.Sprintf("%d of %s current", s.CountCurrent(), volume.Count(len(s.Members), "member"))
	if i := slices.IndexFunc(s.Members, func(m NamesMember) bool { return m.ID == s.Leader }); i >= 0 {
		names = fmt.Sprintf("%s leads, %s, %s on its disk", s.Members[i].Address, names, Bytes(s.Members[i].Size))
	}
	facts := []ViewFact{{"S3", at}, {"names", names}}
	if c := s.Contents; c != nil {
		facts = append(facts, ViewFact{"objects", fmt.Sprintf("%d in %s, %s; %s of garbage", c.Objects, volume.Count(c.Buckets, "bucket"), Bytes(c.Bytes), Bytes(c.GarbageBytes))})
	}
	return facts
}

func (s ViewS3) whyUnserved() string {
	switch s.Phase {
	case NamesWaiting:
		return "the names are not founded yet"
	case NamesFounding:
		return "the names are being founded"
	case NamesRecovering:
		return "the names are being recovered"
	case NamesLost:
		return "the names are lost"
	case NamesOpen:
		return "the names have no leader"
	}
	return "the state of the names is not known"
}

// CollectionNote returns what a collection is to S3; "" for an ordinary one.
func (v View) CollectionNote(collection string) string {
	switch {
	case !volume.IsReserved(collection):
		return ""
	case v.S3 != nil && slices.Contains(v.S3.Leftovers, collection):
		return "earlier S3"
	}
	return "S3"
}
