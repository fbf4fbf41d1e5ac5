//go:build e2e

package drill

import (
	"slices"

	"weedd/daemon/tests/warnings"
)

// disaster is every cause by which stored bytes are gone.
const disaster = damaged | restored | stateLost

// entriesDropped is logged by a master whose metadata has entries that a restored leader lacks.
var entriesDropped = slices.Concat(warnings.MetadataLost, []string{"this master's metadata of S3 has stopped"})

// inboxUnreached is logged by a master that is frozen while a message is due.
var inboxUnreached = []string{"a message to the owner cannot be sent"}

// explainedBy has the warnings and errors that each cause explains. Every other one fails the story.
var explainedBy = map[cause][]string{
	operated:     warnings.Operated,
	stopped:      warnings.Stopped,
	died:         warnings.Died,
	partitioned:  slices.Concat(warnings.Partitioned, inboxUnreached),
	diskTrouble:  slices.Concat(warnings.DiskTrouble, warnings.RecordDamaged), // what a backup cannot read is repaired
	damaged:      warnings.Damaged,
	restored:     slices.Concat(warnings.Restored, entriesDropped),
	stateLost:    slices.Concat(warnings.StateLost, []string{"the recovered metadata of S3 is not used"}), // the others still have theirs
	metadataLost: slices.Concat(warnings.MetadataLost, []string{"the scrub has found damage in this master's metadata"}),
	powerLost:    warnings.CopyDiffers,
	moved:        warnings.AddressTaken,
	wrongClock:   warnings.WrongClock,
}
