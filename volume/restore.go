package volume

import "slices"

// LogPrefix identifies the first End bytes of a volume's log by their CRC-32C. The zero value is the
// empty prefix, which every log has.
type LogPrefix struct {
	End int64  `json:"end"`
	Sum uint32 `json:"sum"`
}

// Restoring marks a volume that is being filled from a backup (rule R27). It serves no file and takes
// no other write until its log is Log. The other fields say what it becomes then.
type Restoring struct {
	Log      LogPrefix `json:"log"`
	ReadOnly bool      `json:"readonly,omitempty"`
	Adopted  bool      `json:"adopted,omitempty"` // it gets no new file ids
	Form     Form      `json:"form,omitempty"`
}

// AbandonedRestore is a restore that started over, or was given up, before it had ended (rule R27).
type AbandonedRestore struct {
	Copies     []CopyID `json:"copies"` // that its last entry named
	Generation uint32   `json:"generation"`
	End        int64    `json:"end"` // of the log that they waited for
}

// AbandonedRestores are those of one volume, the oldest first.
type AbandonedRestores []AbandonedRestore

// LeftPartial reports whether a copy, which now has that generation and size, is an incomplete one of
// these restores. It then has only bytes of a backup, and may be deleted. The copy's own length is the
// proof, because the masters may have lost the end of the restore (rule R3).
func (restores AbandonedRestores) LeftPartial(id CopyID, generation uint32, size int64) bool {
	return slices.ContainsFunc(restores, func(a AbandonedRestore) bool {
		return generation <= a.Generation && size < a.End && slices.Contains(a.Copies, id)
	})
}

// StaysWhole reports whether a restored volume with that spec is kept out of shards, whatever the cluster's settings are.
func (r Restoring) StaysWhole(spec Spec) bool {
	return r.Form == FormPlain || r.ReadOnly || !spec.TTL.IsZero() || spec.Placement.Copies() == 1
}
