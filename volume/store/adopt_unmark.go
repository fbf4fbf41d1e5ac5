package store

import (
	"fmt"

	"weedd/volume"
	"weedd/volume/vfs"
)

// Unmark removes the mark by which SeaweedFS does not write to a foreign volume. It
// changes nothing else in the volume info, and does so in one step.
func (v *Volume) Unmark() error {
	v.work.Lock()
	defer v.work.Unlock()
	if !v.Foreign() || !v.Marked() {
		return nil
	}
	b, err := vfs.ReadFile(v.opts.FS, v.base+extVif)
	if err == nil {
		b, err = unmarked(b)
	}
	if err == nil {
		err = v.put(extVif, b)
	}
	if err != nil {
		return fmt.Errorf("volume %d: remove the read-only mark from its volume info: %w", v.id, err)
	}
	v.unmarked.Store(true)
	return nil
}

// unmarked returns the volume info without the read-only mark, and otherwise the same
// to the byte.
func unmarked(vif []byte) ([]byte, error) {
	if from, to := findVif(vif, "readonly"); string(vif[from:to]) != "true" {
		return nil, fmt.Errorf("%w: it has no such mark", volume.ErrStale)
	}
	return setVif(vif, "readOnly", "false"), nil
}
