package store

import (
	"fmt"

	"weedd/volume/store/format"
	"weedd/volume/vfs"
)

// Unmark removes the mark by which SeaweedFS does not write to a foreign volume. It
// changes nothing else in the volume info, and does so in one step.
func (v *Volume) Unmark() error {
	v.work.Lock()
	defer v.work.Unlock()
	if !v.Foreign() || !v.MarkedReadOnly() {
		return nil
	}
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtVif)
	if err == nil {
		b, err = format.WithoutReadOnlyMark(b)
	}
	if err == nil {
		err = v.put(format.ExtVif, b)
	}
	if err != nil {
		return fmt.Errorf("volume %d: remove the read-only mark from its volume info: %w", v.id, err)
	}
	v.unmarked.Store(true)
	return nil
}
