package cluster

// S3Loss counts the blobs that objects and open uploads lack, without those whose loss an operator
// has accepted.
type S3Loss struct {
	Blobs int64 `json:"blobs"`
	Bytes int64 `json:"bytes"`
	// Known is false until the check has covered all that has happened. More may be lost meanwhile.
	Known bool `json:"known"`
	// Checked is the ViewS3.Doubt that the last complete check began with.
	Checked string `json:"checked,omitempty"`
}

// LostBlobs returns nil while S3 is not served, or an older build leads its names. s may be nil.
func (s *ViewS3) LostBlobs() *S3Loss {
	if s == nil || s.Contents == nil {
		return nil
	}
	return s.Contents.Lost
}

// IsUnchecked reports whether objects may lack blobs that the view does not count yet. s may be nil.
func (s *ViewS3) IsUnchecked() bool {
	lost := s.LostBlobs()
	return lost != nil && !lost.Known && s.Contents.Bytes > 0
}
