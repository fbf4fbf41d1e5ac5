package masterhttp

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/web/httpparam"
	"weedd/volume/web/nodestatus"
	"weedd/volume/web/respond"
)

// growResponse is the response of /vol/grow. Count counts copies, because clients add it up like that.
type growResponse struct {
	Count   int         `json:"count"`
	Volumes []volume.ID `json:"volumes,omitempty"`
}

func (a *API) handleGrow(w http.ResponseWriter, r *http.Request) error {
	q, err := parseParams(w, r)
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(q.Get("count"))
	if err != nil || count < 0 {
		return fmt.Errorf("%w: can not parse parameter count %s", volume.ErrBadSpec, shorten(q.Get("count")))
	}
	req, err := a.parsePlacementParams(q)
	if err != nil {
		return err
	}
	var out growResponse
	if count > 0 {
		created, err := a.opts.Master.Grow(r.Context(), placement.GrowRequest{
			Spec: req.Spec, Usual: req.Usual, Count: count, DataCenter: req.DataCenter, Rack: req.Rack, Node: req.Node})
		if err != nil {
			return err
		}
		for _, e := range created {
			out.Count += len(e.InSync)
			out.Volumes = append(out.Volumes, e.Volume)
		}
	}
	respond.JSON(w, r, http.StatusOK, out)
	return nil
}

// handleVacuum has volumes compacted, and answers like /dir/status when that is done.
func (a *API) handleVacuum(w http.ResponseWriter, r *http.Request) error {
	q, err := parseParams(w, r)
	if err != nil {
		return err
	}
	share := a.opts.GarbageThreshold
	if s := q.Get("garbageThreshold"); s != "" {
		if share, err = strconv.ParseFloat(s, 64); err != nil || math.IsNaN(share) {
			return fmt.Errorf("%w: garbageThreshold %s is not a valid float number", volume.ErrBadSpec, shorten(s))
		}
	}
	if err := a.opts.Master.Compact(r.Context(), cluster.Compact{Share: share}); err != nil {
		return err
	}
	return a.handleDirStatus(w, r)
}

func (a *API) handleDeleteCollection(w http.ResponseWriter, r *http.Request) error {
	q, err := parseParams(w, r)
	if err != nil {
		return err
	}
	if err := a.opts.Access.CheckAdmin(r); err != nil {
		return err
	}
	name := q.Get("collection")
	if name == "" {
		return fmt.Errorf("%w: collection is required", volume.ErrBadRequest)
	}
	away, err := a.opts.Master.DeleteCollection(r.Context(), name)
	if err != nil {
		if volume.IsAny(err, volume.ErrNotFound, volume.ErrNoVolume) {
			return fmt.Errorf("%w: collection %s does not exist", volume.ErrBadRequest, shorten(name))
		}
		return err
	}
	if len(away) > 0 {
		w.Header().Set(headerAway, strings.Join(away, ", "))
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// headerAway lists, in a response without a body, the nodes that are down and may use the old state
// for a moment once they are back.
const headerAway = "Weedd-Away"

// collectionInfo is the response of /collection/info. With "detail" it is also an element of its list,
// one for each kind of volume, without VolumeCount.
type collectionInfo struct {
	Collection  string
	FileCount   uint64
	TotalSize   int64
	UsedSize    int64
	Version     string
	VolumeCount int `json:",omitempty"`
}

func (c *collectionInfo) add(vol cluster.ViewVolume, limit int64) {
	sum := vol.Sum()
	c.VolumeCount++
	c.TotalSize += int64(len(vol.Copies)) * limit
	c.UsedSize += sum.Physical
	c.FileCount += sum.Files
}

func (a *API) handleCollectionInfo(w http.ResponseWriter, r *http.Request) error {
	q, err := parseParams(w, r)
	if err != nil {
		return err
	}
	name := q.Get("collection")
	if name == "" {
		return fmt.Errorf("%w: collection is required", volume.ErrBadRequest)
	}
	v, err := a.opts.Master.View(r.Context())
	if err != nil {
		return err
	}
	all := collectionInfo{Collection: name, Version: a.version}
	var kinds []collectionInfo
	at := map[volume.Spec]int{}
	for _, vol := range v.All() {
		spec := vol.Entry.Spec
		if spec.Collection != name {
			continue
		}
		if _, ok := at[spec]; !ok {
			at[spec] = len(kinds)
			kinds = append(kinds, collectionInfo{Collection: name, Version: a.version})
		}
		kinds[at[spec]].add(vol, a.opts.VolumeLimit)
		all.add(vol, a.opts.VolumeLimit)
	}
	switch {
	case len(kinds) == 0:
		return fmt.Errorf("%w: collection %s does not exist", volume.ErrBadRequest, shorten(name))
	case httpparam.Yes(q.Get("detail")):
		for i := range kinds {
			kinds[i].VolumeCount = 0
		}
		respond.JSON(w, r, http.StatusOK, kinds)
	default:
		respond.JSON(w, r, http.StatusOK, all)
	}
	return nil
}

// The types of /dir/status. No member is ever omitted.
type (
	topology struct {
		Max         int
		Free        int
		DataCenters []dataCenter
		Layouts     []layout
	}
	dataCenter struct {
		Id    string //nolint:stylecheck // the name is part of the API
		Racks []rack
	}
	rack struct {
		Id        string //nolint:stylecheck // the name is part of the API
		DataNodes []dataNode
	}
	dataNode struct {
		Url       string //nolint:stylecheck // the name is part of the API
		PublicUrl string //nolint:stylecheck // the name is part of the API
		Volumes   int
		EcShards  int
		Max       int
		VolumeIds string //nolint:stylecheck // the name is part of the API
	}
	layout struct {
		Replication string      `json:"replication"`
		TTL         string      `json:"ttl"`
		Writables   []volume.ID `json:"writables"`
		Collection  string      `json:"collection"`
		DiskType    string      `json:"diskType"`
	}
)

func (a *API) handleDirStatus(w http.ResponseWriter, r *http.Request) error {
	v, err := a.opts.Master.Outline(r.Context())
	if err != nil {
		return err
	}
	var t topology
	for _, n := range cluster.SortByLocation(v.Nodes) {
		ids := volumesOn(v, n.ID)
		dn := dataNode{Url: n.URL, PublicUrl: n.PublicURL, Volumes: len(ids), Max: n.Slots(), VolumeIds: formatIDRanges(ids)}
		t.Max += dn.Max
		t.Free += max(dn.Max-dn.Volumes, 0)
		if len(t.DataCenters) == 0 || t.DataCenters[len(t.DataCenters)-1].Id != n.DataCenter {
			t.DataCenters = append(t.DataCenters, dataCenter{Id: n.DataCenter})
		}
		dc := &t.DataCenters[len(t.DataCenters)-1]
		if len(dc.Racks) == 0 || dc.Racks[len(dc.Racks)-1].Id != n.Rack {
			dc.Racks = append(dc.Racks, rack{Id: n.Rack})
		}
		rk := &dc.Racks[len(dc.Racks)-1]
		rk.DataNodes = append(rk.DataNodes, dn)
	}
	t.Layouts = layouts(v)
	respond.JSON(w, r, http.StatusOK, struct {
		Topology   topology
		TopologyId string //nolint:stylecheck // the name is part of the API
		Version    string
	}{t, v.ClusterID, a.version})
	return nil
}

func volumesOn(v cluster.View, node volume.NodeID) (ids []volume.ID) {
	for _, vol := range v.All() {
		if _, inSync, ok := vol.Entry.Holder(node); ok && inSync {
			ids = append(ids, vol.Entry.Volume)
		}
	}
	slices.Sort(ids)
	return ids
}

// formatIDRanges formats sorted ids as " 1-4 7", each with a blank in front; one blank if there are none.
func formatIDRanges(ids []volume.ID) string {
	if len(ids) == 0 {
		return " "
	}
	var b strings.Builder
	for i := 0; i < len(ids); {
		j := i
		for j+1 < len(ids) && ids[j+1] == ids[j]+1 {
			j++
		}
		if b.WriteString(" " + ids[i].String()); j > i {
			b.WriteString("-" + ids[j].String())
		}
		i = j + 1
	}
	return b.String()
}

func layouts(v cluster.View) (out []layout) {
	at := map[volume.Spec]int{}
	for _, vol := range v.Volumes {
		s := vol.Entry.Spec
		i, ok := at[s]
		if !ok {
			i = len(out)
			at[s] = i
			out = append(out, layout{Replication: s.Placement.String(), TTL: s.TTL.String(), Collection: s.Collection,
				DiskType: cmp.Or(string(s.Disk), "hdd"), Writables: []volume.ID{}})
		}
		if vol.Entry.State == volume.StateOpen {
			out[i].Writables = append(out[i].Writables, vol.Entry.Volume)
		}
	}
	return out
}

func (a *API) handleVolStatus(w http.ResponseWriter, r *http.Request) error {
	v, err := a.opts.Master.View(r.Context())
	if err != nil {
		return err
	}
	type volumes struct {
		Max         int
		Free        int
		DataCenters map[string]map[string]map[string][]nodestatus.Volume
	}
	out := volumes{DataCenters: map[string]map[string]map[string][]nodestatus.Volume{}}
	all := v.All()
	for _, n := range v.Nodes {
		dc := out.DataCenters[n.DataCenter]
		if dc == nil {
			dc = map[string]map[string][]nodestatus.Volume{}
			out.DataCenters[n.DataCenter] = dc
		}
		if dc[n.Rack] == nil {
			dc[n.Rack] = map[string][]nodestatus.Volume{}
		}
		var copies []volume.CopyReport
		for _, vol := range all {
			for _, c := range vol.Copies {
				if c.Node == n.ID && c.Report != nil {
					copies = append(copies, *c.Report)
				}
			}
		}
		records := nodestatus.Volumes(copies)
		out.Max += n.Slots()
		out.Free += max(n.Slots()-len(records), 0)
		dc[n.Rack][n.URL] = records
	}
	respond.JSON(w, r, http.StatusOK, struct {
		Version string
		Volumes volumes
	}{a.version, out})
	return nil
}
