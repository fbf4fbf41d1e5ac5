package needle

import "weedd/volume"

// A rewrite puts a mark in place of a file that it cannot read from damaged shards. The mark
// is a good record, so it is copied, compacted and deleted like any other. It has a flag that
// no upload can set. It is also an invalid manifest, so that builds which do not know the
// flag refuse to serve it.
const (
	lostFlags = 0x40 | FlagManifest
	lostData  = "!"

	// LostSize is the size of the body of such a mark. Uploaded files are larger or empty,
	// because they have the time of their modification.
	LostSize = 4 + int32(len(lostData)) + 1
)

// MarkLost makes an empty n the mark of a lost file.
func (n *Needle) MarkLost(key volume.Key, cookie volume.Cookie) {
	n.Key, n.Cookie, n.Flags, n.Data = key, cookie, lostFlags, []byte(lostData)
}

// Lost reports whether n is the mark of a lost file.
func (n *Needle) Lost() bool { return n.Flags == lostFlags && string(n.Data) == lostData }
