package metadata

import (
	"bytes"
	"slices"

	"weedd/daemon/s3/data/seal"
)

// KeyUse counts what one encryption key has sealed. Garbage counts until it is collected: downloads that are under way
// still need its key, and deleting an object must not cost a read for each of its parts.
type KeyUse struct {
	ID           seal.KeyID
	Blobs, Bytes int64
	Secrets      int64 // of access keys and of targets
}

// KeyUses has the keys that are in use, sorted by id.
type KeyUses []KeyUse

// Of returns the use of a key, which may be none.
func (uses KeyUses) Of(id seal.KeyID) KeyUse {
	if i, found := uses.find(id); found {
		return uses[i]
	}
	return KeyUse{ID: id}
}

func (uses KeyUses) find(id seal.KeyID) (i int, found bool) {
	return slices.BinarySearchFunc(uses, id, func(u KeyUse, id seal.KeyID) int { return bytes.Compare(u.ID[:], id[:]) })
}

// add changes the counts of a key. What is plain is not counted, because older builds have stored it without counting.
func (uses *KeyUses) add(d KeyUse) {
	if d.ID.IsZero() {
		return
	}
	i, found := uses.find(d.ID)
	if !found {
		*uses = slices.Insert(*uses, i, KeyUse{ID: d.ID})
	}
	u := &(*uses)[i]
	u.Blobs += d.Blobs
	u.Bytes += d.Bytes
	u.Secrets += d.Secrets
	if *u == (KeyUse{ID: d.ID}) {
		*uses = slices.Delete(*uses, i, i+1)
	}
}

// countBlob counts a blob that gets its row, with n = 1, or that loses it, with n = -1.
func (uses *KeyUses) countBlob(b Blob, n int64) {
	uses.add(KeyUse{ID: b.Seal.Key, Blobs: n, Bytes: n * b.Size})
}

// StoredBytes returns the plain size of all blobs that have a row, trash and garbage included.
func (s *Summary) StoredBytes() int64 { return s.Usage.Bytes + s.Trash.Usage.Bytes + s.GarbageBytes }

// PlainBytes returns how much of StoredBytes is not sealed.
func (s *Summary) PlainBytes() int64 {
	plain := s.StoredBytes()
	for _, u := range s.KeysInUse {
		plain -= u.Bytes
	}
	return plain
}
