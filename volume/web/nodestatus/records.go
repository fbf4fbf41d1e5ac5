// Package nodestatus has the JSON forms in which both roles report the state of a node: its
// volumes, its disks, and its readiness.
package nodestatus

import (
	"cmp"
	"slices"

	"weedd/volume"
)

// Volume is a volume in the responses of /status and /vol/status. SeaweedFS's
// members are always present.
type Volume struct {
	Collection        string
	DiskType          string // "" for hdd
	RemoteStorageName string
	ReplicaPlacement  Placement
	Ttl               TTL //nolint:stylecheck // the name is part of the API
	Size              int64
	DeletedByteCount  int64
	ModifiedAtSecond  int64
	Id                volume.ID //nolint:stylecheck // the name is part of the API
	DiskId            int       //nolint:stylecheck // the name is part of the API
	CompactRevision   uint16
	FileCount         uint64
	DeleteCount       uint64
	Version           int
	ReadOnly          bool
	Reason            string `json:",omitempty"` // why it is read-only; not in SeaweedFS
}

// Placement is a volume.Placement as an object: extra copies by distance.
type Placement struct {
	Node int `json:"node,omitempty"`
	Rack int `json:"rack,omitempty"`
	DC   int `json:"dc,omitempty"`
}

// TTL is a volume.TTL as an object, with the unit's code.
type TTL struct {
	Count byte
	Unit  byte
}

// NewVolume converts the report of a copy.
func NewVolume(c volume.CopyReport) Volume {
	dcs, racks, nodes := c.Spec.Placement.Digits()
	rec := Volume{
		Collection: c.Spec.Collection, DiskType: string(c.Spec.Disk),
		ReplicaPlacement: Placement{Node: nodes, Rack: racks, DC: dcs},
		Ttl:              TTL{c.Spec.TTL.Count, c.Spec.TTL.Unit},
		Size:             c.Size, DeletedByteCount: c.DeletedB,
		Id: c.Volume, CompactRevision: c.Revision,
		FileCount: c.Files, DeleteCount: c.Deleted,
		Version: cmp.Or(c.Version, 3), ReadOnly: c.ReadOnly || c.State == volume.CopyFailed, Reason: c.Reason,
	}
	if !c.Modified.IsZero() {
		rec.ModifiedAtSecond = c.Modified.Unix()
	}
	return rec
}

// Volumes returns the records of all copies that exist, sorted by volume; nil for
// none, which is null in JSON.
func Volumes(copies []volume.CopyReport) []Volume {
	var recs []Volume
	for _, c := range copies {
		if c.State != volume.CopyLost {
			recs = append(recs, NewVolume(c))
		}
	}
	slices.SortFunc(recs, func(a, b Volume) int { return cmp.Compare(a.Id, b.Id) })
	return recs
}

// Disk is a data directory in the response of /status.
type Disk struct {
	Dir         string  `json:"dir"`
	All         uint64  `json:"all"` // bytes
	Used        uint64  `json:"used"`
	Free        uint64  `json:"free"`
	PercentFree float32 `json:"percent_free"`
	PercentUsed float32 `json:"percent_used"`
	DiskType    string  `json:"disk_type,omitempty"` // absent for hdd
	Fenced      string  `json:"fenced,omitempty"`    // why nothing new is put there; not in SeaweedFS
}

// NewDisk converts the report of a directory.
func NewDisk(d volume.DiskReport) Disk {
	s := Disk{Dir: d.Dir, All: d.AllB, Free: min(d.FreeB, d.AllB), DiskType: string(d.Disk), Fenced: d.Fenced}
	s.Used = s.All - s.Free
	if s.All > 0 {
		s.PercentFree = float32(float64(s.Free) / float64(s.All) * 100)
		s.PercentUsed = float32(float64(s.Used) / float64(s.All) * 100)
	}
	return s
}
