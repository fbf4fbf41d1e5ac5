package metadata

import (
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// ImportMark says that a bucket was created as the copy of one in another store. Until the import is finished, only
// Command.Import changes its objects. Only CreateBucket sets a mark. The zero value is none.
type ImportMark struct {
	Source string // the URL of that store, without credentials
	// AddsOnly says that the bucket may have had a client's write, so the import may delete nothing (rule N12). It is never cleared.
	AddsOnly bool
	Aborting bool      // a part of the bucket is deleted already, so it cannot be finished
	Finished time.Time // zero while the import goes on
}

// IsOpen reports whether the bucket is being imported.
func (m ImportMark) IsOpen() bool { return m.Source != "" && m.Finished.IsZero() }

// UnfinishedImport describes the import of b for operators. It is the zero value unless b is being imported.
func (b *Bucket) UnfinishedImport() cluster.S3Import {
	if !b.Import.IsOpen() {
		return cluster.S3Import{}
	}
	return cluster.S3Import{Bucket: b.Name, Source: b.Import.Source, AddsOnly: b.Import.AddsOnly, Aborting: b.Import.Aborting}
}

// maxSourceLength bounds ImportMark.Source, since each write stores the row of its bucket.
const maxSourceLength = 300

// checkNew refuses a mark that no new bucket can have. Its error does not quote the source, which may hold a secret.
func (m ImportMark) checkNew() error {
	isAddress := isTargetURL(m.Source) && len(m.Source) <= maxSourceLength && !strings.ContainsAny(m.Source, "?#")
	if m != (ImportMark{}) && (!isAddress || m.Aborting || !m.IsOpen()) {
		return invalid("The source of an import must begin with http:// or https://, name no user and no query, and have at most %d bytes.", maxSourceLength)
	}
	return nil
}

// checkImporting refuses a command that would change the objects of an importing bucket, unless it belongs to the
// import, a restore or a repair. Only commands of admins get here, since package rights refuses those of clients.
func checkImporting(b *bucket, c *Command) error {
	isAboutBucket := c.UpdateBucket != nil || c.Grant != nil || c.DeleteBucket != nil
	isPartOfRestore := c.restores() || c.CreateUpload != nil || c.PutPart != nil || c.AbortUpload != nil
	if !b.Import.IsOpen() || c.Import != nil || c.SwapBlobs != nil || isAboutBucket || isPartOfRestore {
		return nil
	}
	return rights.ErrImporting(b.name)
}

// restores reports whether c brings back something that a client may have written.
func (c *Command) restores() bool {
	return c.RestoreObject != nil || c.UpdateObject != nil && c.Via == ViaRestore
}

// checkCopyOf refuses to make an importing bucket the source or the target of a mirror or replica. An import announces
// no changes, so a copy would lack objects without knowing it.
func checkCopyOf(b *bucket) error {
	if b.Import.IsOpen() {
		return s3error.New(s3error.InvalidBucketState, "Bucket %q is being imported, so it can neither have a mirror or replica, nor be one. Finish the import first.", b.name)
	}
	return nil
}

// forbidDeletions leaves the import of a bucket, if it has one, only the right to add (rule N12).
func forbidDeletions(w *writer, b *bucket) {
	if b.Import.IsOpen() && !b.Import.AddsOnly {
		b.Import.AddsOnly, b.Import.Aborting = true, false // so that it can be completed and finished
		w.putBucket(b)
	}
}

// doubtImports forbids every open import to delete, after a loss of entries. The lost entries may have finished such an
// import, so clients may have written to its bucket.
func doubtImports(w *writer) {
	var importing []*bucket
	for row, value := range w.under(bucketTable) {
		if b := (&bucket{string(row[1:]), decode[bucketRow](w.reader, row, value)}); b.Import.IsOpen() {
			importing = append(importing, b)
		}
	}
	for _, b := range importing {
		forbidDeletions(w, b)
	}
}

// checkDeletion decides whether an import may delete a version or weaken its lock. It is the only exception from locks (rule N12).
func (c *Import) checkDeletion(b *bucket, breaksLock bool) error {
	switch {
	case b.Import.AddsOnly:
		return s3error.New(s3error.ImportAddsOnly,
			"Bucket %q was restored or recovered, and may have had writes of clients. So its import deletes nothing, and weakens no lock. Finish the import, and then delete with an S3 client.", b.name)
	case breaksLock && !c.Unanimous:
		return s3error.New(s3error.ImportNeedsAllMasters,
			"The import can end a lock in bucket %q only while all masters run, since one of them may know that it was finished. See weedd status.", b.name)
	}
	return nil
}
