package metadata

import (
	"slices"
	"time"

	"weedd/volume"
)

// maxLosses bounds the losses in the state, which each entry writes.
const maxLosses = 8

// Loss describes metadata that was lost, for the operator.
type Loss struct {
	At      time.Time // the metadata was whole up to then
	Dropped string    // the changes that are known to be lost; "" for none
	Keys    []string  // the names of the keys whose removal, disabling or new secret is among them
}

// NoteLoss records a loss until ResumeSweep. As after Recovered, no blob with a key below Ceiling counts
// as an orphan meanwhile (rule N15). Without a Ceiling it only describes a loss that is still open.
type NoteLoss struct {
	Ceiling volume.Key
	Loss    Loss
}

// noteLoss spares the blobs below the ceiling of c, and records its loss for the operator. Several
// members may report the same loss, so one of the same time is recorded only once.
func (s *state) noteLoss(c *NoteLoss) {
	s.Spared = max(s.Spared, c.Ceiling)
	known := slices.ContainsFunc(s.Losses, func(l Loss) bool { return l.At.Equal(c.Loss.At) })
	if s.isRecovered() && !known && len(s.Losses) < maxLosses {
		s.Losses = append(s.Losses, c.Loss)
	}
}
