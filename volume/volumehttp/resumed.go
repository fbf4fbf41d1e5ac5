package volumehttp

import (
	"io"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/needle"
)

// resumed is a long file on this node. Reading it may fail partway, because its volume was
// compacted or moved meanwhile, or a disk fails. The rest is then read like a chunk, from
// its new location or from another node.
type resumed struct{ *chunkReader }

// original identifies the file that a response began with.
type original struct {
	tag    string
	packed bool // it is stored with gzip
}

func (a *API) resumed(s *slot, id volume.FileID, n *needle.Needle) resumed {
	all := chunked.Chunk{FileID: id.String(), Size: n.Len()}
	first := &piece{
		chunk: all, body: content{long: n.Long, size: all.Size},
		needle: &needle.Needle{Long: n.Long}, // n is released by who got it
	}
	of := &original{quotedTag(n.Checksum), n.Has(needle.FlagGzip)}
	return resumed{&chunkReader{api: a, slot: s, list: []chunked.Chunk{all}, of: of, piece: first}}
}

// Len implements needle.Long.
func (r resumed) Len() int64 { return r.list[0].Size }

// CopyTo implements needle.Long.
func (r resumed) CopyTo(w io.Writer, off, n int64) error { return r.copyTo(w, off, n) }
