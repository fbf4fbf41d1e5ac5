package store

import (
	"errors"
	"fmt"
	"os"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// SetReplication notes the replication of a volume in the volume info of a copy, in case
// SeaweedFS gets the files. Errors are as for Remove; the old value stays then.
func (s *Store) SetReplication(id volume.ID, copy volume.CopyID, p volume.Placement) (err error) {
	defer volume.Wrap(&err, "record replication %s of volume %d", p, id)
	return s.runOperation(id, func(*operation) error {
		d, _, served, err := s.findCopy(id, copy, false)
		v, _ := served.(*Volume)
		switch {
		case err != nil:
			return err
		case v == nil:
			return fmt.Errorf("%w: its files are set aside", volume.ErrNoVolume)
		}
		if err := d.CheckWritable(); err != nil {
			return err
		}
		if err := v.changeVif("replication", fmt.Sprintf("%q", p)); err != nil {
			return err
		}
		v.placement.Store(&p)
		return nil
	})
}

// changeVif changes fields of the volume info in one step. fields has names and JSON values in turn. A
// volume info that is missing or invalid is made anew.
func (v *Volume) changeVif(fields ...string) error {
	v.vifMu.Lock()
	defer v.vifMu.Unlock()
	b, err := vfs.ReadFile(v.opts.FS, v.base+format.ExtVif)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if format.VifFieldsOf(b) == nil { // SeaweedFS ignores it, too
		b = format.NewVif(v.spec.TTL, v.opts.Now())
	}
	for i := 0; i < len(fields); i += 2 {
		b = format.SetVifField(b, fields[i], fields[i+1])
	}
	return v.Location().Replace(format.ExtVif, b)
}
