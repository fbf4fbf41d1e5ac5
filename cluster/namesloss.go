package cluster

import (
	"slices"
	"time"

	"weedd/volume"
)

// NamesLoss is a loss of names of S3 that the operator has not accepted yet (rule N10).
type NamesLoss struct {
	Store string `json:"store"`
	// At is the time up to which the names were whole. It is zero if that is not known.
	At time.Time `json:"at,omitzero"`
	// Dropped describes the changes that are known to be lost; "" if none is known.
	Dropped string `json:"dropped,omitempty"`
	// Keys are the access keys whose removal or new secret is among those changes.
	Keys []string `json:"keys,omitempty"`
}

// Follows reports whether a backup of a store, begun at that time, may be from before the loss.
func (l NamesLoss) Follows(store string, began time.Time) bool {
	return store == l.Store && (l.At.IsZero() || !began.After(l.At))
}

// Losses returns the losses of the present store, and one for each earlier store whose objects are left
// over. The former are known only while the names have a leader. s may be nil.
func (s *ViewS3) Losses() (losses []NamesLoss) {
	if s == nil {
		return nil
	}
	if c := s.Contents; c != nil && c.Recovered {
		losses = slices.Clone(c.Losses)
		if len(losses) == 0 { // an older master has kept it from being described
			losses = []NamesLoss{{Store: s.Store}}
		}
	}
	for _, collection := range s.Leftovers {
		losses = append(losses, NamesLoss{Store: volume.StoreOf(collection)})
	}
	return losses
}
