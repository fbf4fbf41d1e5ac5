package volumehttp

import (
	"context"
	"io"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/wire"
)

// resumed is a long file on this node. Reading it may fail partway, because its volume was
// compacted or moved meanwhile, or a disk fails. The rest is then read like a chunk, from
// its new location or from another node.
type resumed struct{ *chunked }

func (a *API) resumed(ctx context.Context, id volume.FileID, n *needle.Needle) resumed {
	all := wire.Chunk{FileID: id.String(), Size: n.Len()}
	first := &piece{
		chunk: all, gate: a.downloads, body: content{long: n.Long, size: all.Size},
		needle: &needle.Needle{Long: n.Long}, // n is released by who got it
	}
	a.downloads.Add(first.needle.Memory())
	return resumed{&chunked{api: a, ctx: ctx, list: []wire.Chunk{all}, tag: quotedTag(n.Checksum), piece: first}}
}

// Len implements needle.Long.
func (r resumed) Len() int64 { return r.list[0].Size }

// CopyTo implements needle.Long.
func (r resumed) CopyTo(w io.Writer, off, n int64) error { return r.copyTo(w, off, n) }
