package volume

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
)

// Source is a foreign copy of a volume: files that SeaweedFS left on a node, from
// which the cluster's own volume of the same number is made (rules R15, R16).
type Source struct {
	Node  NodeID `json:"node"`
	Print uint64 `json:"print"` // see CopyReport.Print
}

// Print is the fingerprint that identifies the content of a foreign copy. It changes when the
// files are changed in any way that shows in a report; it is not a checksum. Shards of one
// encoding have the same Print on every node, whatever is deleted from them.
func (r CopyReport) Print() uint64 {
	h := fnv.New64a()
	var b []byte
	numbers := []uint64{uint64(r.Volume), uint64(r.Size), r.Files, r.Deleted, uint64(r.DeletedB), uint64(r.MaxKey), uint64(r.Revision), uint64(r.Version)}
	if s := r.Shards; s.Data > 0 {
		numbers = []uint64{uint64(r.Volume), uint64(s.Data), uint64(s.Parity), uint64(s.Length), uint64(s.Run)}
	}
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	h.Write(append(b, r.Spec.Collection...)) // a hash never fails
	return h.Sum64()
}

// Adopted reports whether the volume was made from SeaweedFS's files. Such a
// volume gets no new file ids.
func (e Entry) Adopted() bool { return len(e.Sources) > 0 }

// Foreign reports whether e is not a decision, but describes a volume that only the
// reports of volume servers mention, not the catalog. Such a volume is read-only and has
// no primary. Every node with files of it is listed as in sync, with copy 0.
func (e Entry) Foreign() bool { return e.Version == 0 && e.Epoch == 0 && len(e.InSync) > 0 }

// IsForeign reports whether r is about SeaweedFS's files. Those have no copy id.
func (r *CopyReport) IsForeign() bool { return r.Copy == 0 }

// Adopting reports whether the volume still consists of the files that SeaweedFS left: it is
// read from all Sources, and accepts no writes.
func (e Entry) Adopting() bool { return e.State == StateNew && e.Adopted() }

// From reports whether the volume was adopted from the foreign copy that r describes on node. The volume then
// has everything that is in that copy. If r describes shards, the node does not matter, because all shards of
// one encoding have the same content.
func (e Entry) From(node NodeID, r CopyReport) bool {
	print := r.Print()
	return slices.ContainsFunc(e.Sources, func(s Source) bool { return s.Print == print && (s.Node == node || r.Shards.Data > 0) })
}

// Readers lists the nodes that serve reads of the volume: those with a copy in sync and, while the volume is
// being adopted, those with the files of SeaweedFS.
func (e Entry) Readers() []NodeID {
	nodes := NodesOf(e.InSync)
	for _, s := range e.Sources {
		if e.Adopting() && !slices.Contains(nodes, s.Node) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}
