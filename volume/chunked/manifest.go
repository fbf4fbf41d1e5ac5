// Package chunked reads files that are stored in chunks. Each chunk is a file of its own, and a
// Manifest lists them.
package chunked

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"weedd/volume"
)

// MaxManifest is the largest chunk manifest, in bytes of JSON.
const MaxManifest = 16 << 20

// Manifest describes a file that is stored in chunks, each a file of its own. It is stored
// as JSON, in a needle with needle.FlagManifest.
type Manifest struct {
	Name   string  `json:"name,omitempty"`
	Mime   string  `json:"mime,omitempty"`
	Size   int64   `json:"size,omitempty"`   // as the writer says; see Length
	Chunks []Chunk `json:"chunks"`           // sorted by offset
	SHA256 []byte  `json:"sha256,omitempty"` // of the whole file, if the writer knew it; not in SeaweedFS
}

// Chunk is one piece of a file.
type Chunk struct {
	FileID string `json:"fid"`
	Offset int64  `json:"offset"` // in the whole file
	Size   int64  `json:"size"`   // bytes of content
}

// ManifestMemory returns how much memory a manifest of n bytes of JSON takes, together with
// the result of ParseManifest.
func ManifestMemory(n int64) int64 { return 4 * n }

// ParseManifest reads JSON and sorts the chunks. It does not validate them:
// see Check. Errors are volume.ErrBadRequest.
func ParseManifest(data []byte) (m Manifest, err error) {
	if len(data) > MaxManifest {
		return m, fmt.Errorf("%w: chunk manifest: more than %d bytes", volume.ErrBadRequest, MaxManifest)
	}
	commas := bytes.Count(data, []byte(","))
	if commas > len(data)/8+1024 { // no list of chunks is so dense
		return m, fmt.Errorf("%w: chunk manifest: %d values in %d bytes", volume.ErrBadRequest, commas, len(data))
	}
	m.Chunks = make([]Chunk, 0, min(commas+1, bytes.Count(data, []byte("{"))))
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("%w: chunk manifest: %v", volume.ErrBadRequest, err)
	}
	slices.SortFunc(m.Chunks, func(a, b Chunk) int { return cmp.Compare(a.Offset, b.Offset) })
	return m, nil
}

// Check checks a manifest that is to be stored: every chunk has a valid file id, and the
// chunks follow one another without gaps from offset 0 on. Errors are
// volume.ErrBadRequest.
func (m Manifest) Check() error {
	var end int64
	for _, c := range m.Chunks {
		if _, err := volume.ParseFileID(c.FileID); err != nil {
			return fmt.Errorf("chunk manifest: %w", err)
		}
		if c.Offset != end || c.Size < 0 || c.Size > math.MaxInt64-end {
			return fmt.Errorf("%w: chunk manifest: chunk %.64s has offset %d and size %d, but the previous chunks end at %d", volume.ErrBadRequest, c.FileID, c.Offset, c.Size, end)
		}
		end += c.Size
	}
	return nil
}

// Length is how long the file is: the sum of its chunks. An error is
// volume.ErrCorrupt: the sizes make no sense.
func (m Manifest) Length() (n int64, err error) {
	for _, c := range m.Chunks {
		if c.Size < 0 || c.Size > math.MaxInt64-n {
			return 0, fmt.Errorf("%w: chunk manifest: %.64s has %d bytes", volume.ErrCorrupt, c.FileID, c.Size)
		}
		n += c.Size
	}
	return n, nil
}
