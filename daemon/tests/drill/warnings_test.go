//go:build e2e

package drill

import (
	"slices"

	"weedd/daemon/tests/warnings"
)

// disaster is every cause by which stored bytes are gone.
const disaster = damaged | restored | stateLost

// explainedBy has the warnings and errors that each cause explains. Every other one fails the story.
var explainedBy = map[cause][]string{
	operated:    warnings.Operated,
	stopped:     warnings.Stopped,
	died:        warnings.Died,
	partitioned: warnings.Partitioned,
	diskTrouble: slices.Concat(warnings.DiskTrouble, warnings.RecordDamaged), // what a backup cannot read is repaired
	damaged:     warnings.Damaged,
	restored:    warnings.Restored,
	stateLost:   warnings.StateLost,
	namesLost:   warnings.NamesLost,
	powerLost:   warnings.CopyDiffers,
	wrongClock:  warnings.WrongClock,
}
