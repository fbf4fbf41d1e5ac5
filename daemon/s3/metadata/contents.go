package metadata

import (
	"cmp"
	"weedd/daemon/s3/api/s3error"
	"weedd/volume"
)

// checkContent refuses a content that is too large, that has a malformed checksum, that is not sealed
// with the active key, or that has a blob which checkBlob refuses.
func checkContent(w *writer, c Content) error {
	seen := blobSet{}
	for _, b := range c.Blobs {
		if err := checkBlob(w, b, seen); err != nil {
			return err
		}
	}
	if size := sizeOf(c.Blobs); size > MaxPutSize {
		return s3error.New(s3error.EntityTooLarge, "The upload has %d bytes; the limit is %d.", size, int64(MaxPutSize))
	}
	return cmp.Or(c.Checksum.checkSum(), checkNoChecksum(c.Customer.Check, c.Checksum), w.state.checkSealed(c.Blobs))
}

// blobSet holds file ids without their cookies, as the rows do.
type blobSet map[volume.FileID]bool

// checkBlob refuses a blob that has an owner (rule N5), or that the sweep may have deleted (rule
// N6). It adds any other to seen.
func checkBlob(w *writer, b Blob, seen blobSet) error {
	id := volume.FileID{Volume: b.ID.Volume, Key: b.ID.Key}
	switch {
	case b.ID.Volume == 0 || b.Size <= 0 || b.Size > MaxBlobSize:
		return s3error.New(s3error.InternalError, "A blob of %d bytes in volume %d is not valid.", b.Size, b.ID.Volume)
	case b.ID.Key < w.state.Floor:
		return s3error.New(s3error.ServiceUnavailable, "The upload took so long that its first bytes may have been deleted. Try again.")
	case seen[id] || w.has(blobKey(id.Volume, id.Key)):
		return s3error.New(s3error.InternalError, "Blob %d of volume %d belongs to another upload.", id.Key, id.Volume)
	}
	seen[id] = true
	return nil
}

// discardRefused turns the blobs of a refused command into garbage, so that the collector deletes them.
// It leaves out those that checkBlob refuses: they belong to another content, or the sweep deletes them.
func discardRefused(w *writer, blobs []Blob) {
	var own []Blob
	seen := blobSet{}
	for _, b := range blobs {
		if checkBlob(w, b, seen) == nil {
			own = append(own, b)
		}
	}
	if len(own) > 0 {
		w.discardContent(w.addContent(contentOwner{}, own), sizeOf(own), w.state.Now)
	}
}
