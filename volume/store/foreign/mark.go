package foreign

import (
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// Unmark removes the mark by which SeaweedFS does not write to a foreign volume. It
// changes nothing else in the volume info, and does so in one step.
func (v *Volume) Unmark() (err error) {
	v.vifMu.Lock()
	defer v.vifMu.Unlock()
	if !v.MarkedReadOnly() {
		return nil
	}
	defer volume.Wrap(&err, "volume %d: remove the read-only mark from its volume info", v.opts.ID)
	marked, err := vfs.ReadFile(v.opts.FS, v.opts.Base+format.ExtVif)
	if err != nil {
		return err
	}
	unmarked, err := format.WithoutReadOnlyMark(marked)
	if err != nil {
		return err
	}
	if err := v.opts.Dir.CheckPresent(); err != nil {
		return err
	}
	err = vfs.Replace(v.opts.FS, v.opts.Base+format.ExtVif, unmarked)
	v.unmarked.Store(err == nil)
	return err
}

// MarkedReadOnly reports whether a foreign volume is marked read-only in SeaweedFS.
func (v *Volume) MarkedReadOnly() bool { return v.header.Info.ReadOnly && !v.unmarked.Load() }
