package restore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"weedd/daemon/backup"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

// errSkippedKey concerns one object, and is no damage: the backup may have all its bytes (rule N16).
var errSkippedKey = errors.New("it needs the encryption key")

// errLostKey concerns one object of the store. Only ObjectOptions.Repair replaces its bytes, because the key
// may turn up (rule N16).
var errLostKey = errors.New("which no master has; put that key back, or restore with --repair once a new key is in use")

// writeFile writes the plain bytes of a blob from the file that holds it, and nothing unless all are authentic.
func (s *ObjectSelection) writeFile(w io.Writer, b metadata.Blob, f *backup.File) error {
	if !b.IsSealed() {
		return f.WriteData(w)
	}
	plain := bytes.NewBuffer(make([]byte, 0, b.Size))
	opener, err := s.Keys.NewOpener(plain, b.Seal, b.Size, 0, b.Size)
	if err != nil {
		return err
	}
	err = cmp.Or(f.WriteData(opener), opener.Close())
	if errors.Is(err, seal.ErrNotAuthentic) {
		return fmt.Errorf("%w: blob %s: %v", backup.ErrDamaged, b.ID, err)
	}
	if err == nil {
		_, err = plain.WriteTo(w)
	}
	return err
}

// checkKeysOf refuses the blobs of a part if one of their keys is missing.
func (s *ObjectSelection) checkKeysOf(blobs []metadata.Blob) error {
	for _, b := range blobs {
		if b.IsSealed() && !s.Keys.Has(b.Seal.Key) {
			return fmt.Errorf("%w %s", errSkippedKey, b.Seal.Key)
		}
	}
	return nil
}

// openSecrets returns k with its plain secrets, which the store encrypts anew. A secret that cannot be decrypted stays as it is.
func (s *ObjectSelection) openSecrets(k metadata.Key) metadata.Key {
	all := k.AllAccessKeys()
	for i, a := range all {
		if secret, err := s.Keys.OpenSecret(a.Sealed, a.ID); err == nil {
			all[i].Secret, all[i].Sealed = secret, ""
		}
	}
	k.Further = all[1:]
	return k.WithFirst(all[0])
}

// LastWith returns the newest earlier run with metadata that needs no other encryption keys than these.
func (s *ObjectSelection) LastWith(keys *seal.Keys) (RunID, bool) {
	runs, _, _ := s.dir.Runs()
	isMissing := func(id seal.KeyID) bool { return !keys.Has(id) }
	for _, run := range slices.Backward(runs) {
		if run.Number < s.run.Number && run.Metadata != nil && !slices.ContainsFunc(run.Metadata.EncryptionKeys, isMissing) {
			return idOf(run), true
		}
	}
	return RunID{}, false
}
