package masterhttp

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/web"
	"weedd/volume/web/access"
)

// growResponse is the response of /vol/grow. Count counts copies, because clients add it up like that.
type growResponse struct {
	Count   int         `json:"count"`
	Volumes []volume.ID `json:"volumes,omitempty"`
}

// handleGrow serves /vol/grow: it creates count volumes, and returns when they are open.
func (a *API) handleGrow(w http.ResponseWriter, r *http.Request, q url.Values) error {
	count, err := strconv.Atoi(q.Get("count"))
	if err != nil || count < 0 {
		return fmt.Errorf("%w: can not parse parameter count %s", volume.ErrBadSpec, volume.Clip(q.Get("count")))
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
	if access.IsAnswer(r) {
		return access.SendResult(w, r, fmt.Sprintf("Volumes created: %d", len(out.Volumes)))
	}
	return writeOK(w, r, out)
}

// handleVacuum has volumes compacted, and answers like /dir/status when that is done.
func (a *API) handleVacuum(w http.ResponseWriter, r *http.Request, q url.Values) error {
	share := a.opts.GarbageThreshold
	if s := q.Get("garbageThreshold"); s != "" {
		var err error
		share, err = strconv.ParseFloat(s, 64)
		if err != nil || math.IsNaN(share) {
			return fmt.Errorf("%w: garbageThreshold %s is not a valid float number", volume.ErrBadSpec, volume.Clip(s))
		}
	}
	if err := a.opts.Master.Compact(r.Context(), cluster.Compact{Share: share}); err != nil {
		return err
	}
	if access.IsAnswer(r) {
		return access.SendResult(w, r, "The compaction is done")
	}
	return a.handleDirStatus(w, r)
}

// handleDeleteCollection serves /col/delete. A collection that does not exist is a bad request.
func (a *API) handleDeleteCollection(w http.ResponseWriter, r *http.Request, q url.Values) error {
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
			return fmt.Errorf("%w: collection %s does not exist", volume.ErrBadRequest, volume.Clip(name))
		}
		return err
	}
	if len(away) > 0 {
		w.Header().Set(headerAway, strings.Join(away, ", "))
	}
	if access.IsAnswer(r) {
		return access.SendResult(w, r, "The collection is deleted")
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

// handleCollectionInfo serves /collection/info: the totals of a collection, or with "detail" those of each
// kind of volume in it.
func (a *API) handleCollectionInfo(w http.ResponseWriter, r *http.Request, q url.Values) error {
	name := q.Get("collection")
	if name == "" {
		return fmt.Errorf("%w: collection is required", volume.ErrBadRequest)
	}
	v, err := a.opts.Master.Summary(r.Context(), cluster.ViewQuery{})
	if err != nil {
		return err
	}
	describe := func(groups []cluster.ViewGroup) collectionInfo {
		sum := summary.Total(groups)
		return collectionInfo{Collection: name, FileCount: sum.Files, TotalSize: int64(sum.Copies) * a.opts.VolumeLimit, UsedSize: sum.Disk, Version: a.version, VolumeCount: sum.Volumes}
	}
	groups := summary.ByCollection(v.Summary.Groups)[name]
	if len(groups) == 0 {
		return fmt.Errorf("%w: collection %s does not exist", volume.ErrBadRequest, volume.Clip(name))
	}
	if !web.IsYes(q.Get("detail")) {
		return writeOK(w, r, describe(groups))
	}
	var kinds []collectionInfo
	for _, same := range groupBySpec(groups) {
		kind := describe(same)
		kind.VolumeCount = 0
		kinds = append(kinds, kind)
	}
	return writeOK(w, r, kinds)
}

// groupBySpec joins the foreign groups with the adopted ones of the same Spec. It keeps their order.
func groupBySpec(groups []cluster.ViewGroup) (out [][]cluster.ViewGroup) {
	at := map[volume.Spec]int{}
	for _, g := range groups {
		if _, ok := at[g.Spec]; !ok {
			at[g.Spec] = len(out)
			out = append(out, nil)
		}
		out[at[g.Spec]] = append(out[at[g.Spec]], g)
	}
	return out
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

// handleDirStatus serves /dir/status: the volume servers by data center and rack, and the writable volumes of
// each kind.
func (a *API) handleDirStatus(w http.ResponseWriter, r *http.Request) error {
	v, err := a.opts.Master.Outline(r.Context())
	if err != nil {
		return err
	}
	var t topology
	held := volumesByNode(v)
	for _, n := range cluster.SortByLocation(v.Nodes) {
		ids := held[n.ID]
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
	return writeOK(w, r, struct {
		Topology   topology
		TopologyId string //nolint:stylecheck // the name is part of the API
		Version    string
	}{t, v.ClusterID, a.version})
}

func volumesByNode(v cluster.View) map[volume.NodeID][]volume.ID {
	held := map[volume.NodeID][]volume.ID{}
	for _, vol := range v.All() {
		for _, h := range vol.Entry.InSync {
			held[h.Node] = append(held[h.Node], vol.Entry.Volume)
		}
	}
	for _, ids := range held {
		slices.Sort(ids)
	}
	return held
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
		b.WriteString(" " + ids[i].String())
		if j > i {
			b.WriteString("-" + ids[j].String())
		}
		i = j + 1
	}
	return b.String()
}

// layouts returns one layout for each kind of volume, with the volumes that are open for new files.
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

// volStatus is the response of /vol/status.
type volStatus struct {
	Version string
	Volumes struct {
		Max         int
		Free        int
		DataCenters map[string]map[string]map[string][]web.VolumeRecord
	}
	Next volume.ID `json:",omitempty"` // the parameter after for the next page
}

func (a *API) handleVolStatus(w http.ResponseWriter, r *http.Request) error {
	return a.withView(r, func(v cluster.View) { web.WriteJSON(w, r, http.StatusOK, a.volStatusOf(v)) })
}

// volStatusOf converts a view, or one page of it, into the response of /vol/status: the copies on each server,
// by data center and rack.
func (a *API) volStatusOf(v cluster.View) volStatus {
	status := volStatus{Version: a.version}
	out := &status.Volumes
	out.DataCenters = map[string]map[string]map[string][]web.VolumeRecord{}
	reports := reportsByNode(v)
	var copies []volume.CopyReport
	for _, n := range v.Nodes {
		dc := out.DataCenters[n.DataCenter]
		if dc == nil {
			dc = map[string]map[string][]web.VolumeRecord{}
			out.DataCenters[n.DataCenter] = dc
		}
		if dc[n.Rack] == nil {
			dc[n.Rack] = map[string][]web.VolumeRecord{}
		}
		copies = copies[:0]
		for _, r := range reports[n.ID] {
			copies = append(copies, *r)
		}
		records := web.VolumeRecords(copies)
		used := len(records)
		if v.Summary != nil { // the page has only some of its copies
			used = usedSlots(n)
		}
		out.Max += n.Slots()
		out.Free += max(n.Slots()-used, 0)
		dc[n.Rack][n.URL] = records
	}
	if v.Summary != nil {
		status.Next = v.Summary.Next
	}
	return status
}

func reportsByNode(v cluster.View) map[volume.NodeID][]*volume.CopyReport {
	reports := map[volume.NodeID][]*volume.CopyReport{}
	for _, vol := range v.All() {
		for _, c := range vol.Copies {
			if c.Report != nil {
				reports[c.Node] = append(reports[c.Node], c.Report)
			}
		}
	}
	return reports
}

func usedSlots(n cluster.ViewNode) (used int) {
	for _, d := range n.Disks {
		used += d.Used
	}
	return used
}
