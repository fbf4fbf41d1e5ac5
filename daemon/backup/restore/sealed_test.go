package restore

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"weedd/daemon/backup"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// The checksums of the backup fit the forged blob, so only its tags can tell.
func TestNoByteOfAForgedBlobIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, _ := seal.ParseKeys([]byte(strings.Repeat("ab", 32)))
		key, _ := keys.Get(keys.IDs()[0])
		plain := strings.Repeat("x", seal.FrameSize+10)
		stamp, sealed := key.Seal([]byte(plain))
		forged := slices.Clone(sealed)
		forged[len(forged)-20] ^= 1 // in the second frame
		a := newArchive(t)
		intactID, forgedID := a.put(1, 1, string(sealed), 0), a.put(1, 2, string(forged), 0)
		a.commit()
		s := a.source(At{}).noneOf(backup.Run{})
		defer s.Close()
		s.Keys, s.volumes = keys, a.volumes
		write := func(id volume.FileID) (string, error) {
			var out bytes.Buffer
			err := s.writeBlob(&out, metadata.Blob{ID: id, Size: int64(len(plain)), Seal: stamp})
			return out.String(), err
		}
		if got, err := write(intactID); got != plain || err != nil {
			t.Errorf("the intact blob gives %d bytes: %v", len(got), err)
		}
		if got, err := write(forgedID); got != "" || !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("the forged blob gives %d bytes: %v", len(got), err)
		}
	})
}
