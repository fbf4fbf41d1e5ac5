package volume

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
