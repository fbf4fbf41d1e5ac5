package mastergrpc_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/mastergrpc"
	"weedd/cluster/masterpb"
	"weedd/cluster/summary"
	"weedd/volume"
)

// told is a master whose leader gives the answers that a test sets.
type told struct {
	*master.Master
	view    cluster.View
	asked   []any // Memos and Compacts
	holder  *cluster.LockHolder
	granted bool // the client that asks gets the lease
}

func (m *told) View(context.Context) (cluster.View, error)    { return m.view, nil }
func (m *told) Outline(context.Context) (cluster.View, error) { return m.view, nil }

func (m *told) Summary(_ context.Context, q cluster.ViewQuery) (cluster.View, error) {
	return summary.Of(m.view, q), nil
}

func (m *told) Compact(_ context.Context, what cluster.Compact) error {
	m.asked = append(m.asked, what)
	return nil
}

func (m *told) Memo(_ context.Context, q cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	m.asked = append(m.asked, q)
	if q.Lease != nil && m.granted {
		h := q.Lease.Wanted
		h.Since = 77
		m.holder = &h
	}
	return cluster.MemoryResponse{Holder: m.holder}, nil
}

// newTold makes one with a view of n volumes with two copies, one erasure-coded volume, and a node
// that is away.
func newTold(t testing.TB, n int) (mastergrpc.Options, *told) {
	o := options(t, three())
	m := &told{Master: o.Master.(*master.Master)}
	o.Master = m
	for i, id := range []volume.NodeID{"a", "b", "c", "gone"} {
		m.view.Nodes = append(m.view.Nodes, cluster.ViewNode{Alive: id != "gone", Ready: true,
			ID: id, URL: string(id) + ":8080", GRPC: 18080 + i, DataCenter: "dc" + string("121"[i%3]), Rack: "r",
			Disks: []volume.DiskReport{{Dir: "/hdd", Max: 2 * n, AllB: 1000, FreeB: 300}, {Dir: "/more", Max: 3, AllB: 10, FreeB: 10}, {Dir: "/ssd", Disk: "ssd", Max: 5}}})
	}
	for id := volume.ID(1); id <= volume.ID(n); id++ {
		spec := volume.Spec{Collection: "c", Placement: 10, TTL: volume.TTL{Count: 3, Unit: 2}}
		if id == 1 {
			spec = volume.Spec{Disk: "ssd", Placement: 10}
		}
		vol := cluster.ViewVolume{Entry: volume.Entry{Volume: id, Spec: spec, State: volume.StateOpen, Primary: "a", InSync: []volume.Holder{{Node: "a"}, {Node: "gone"}}}}
		for _, h := range vol.Entry.InSync {
			vol.Copies = append(vol.Copies, cluster.ViewCopy{Node: h.Node, InSync: true, Report: &volume.CopyReport{
				Volume: id, Spec: spec, State: volume.CopyHealthy, Size: 100, Files: 9, Deleted: 2, DeletedB: 20, Revision: 4, Dir: "/more", ReadOnly: id == 2, Modified: time.Unix(1_500_000_000, 0)}})
		}
		m.view.Volumes = append(m.view.Volumes, vol)
	}
	coded := cluster.ViewForeign{Entry: volume.Entry{Volume: 1_000_000, Spec: volume.Spec{Collection: "old"}}}
	for node, here := range map[volume.NodeID]uint32{"b": 0b0011, "c": 0b0110} {
		coded.Copies = append(coded.Copies, cluster.ViewCopy{Node: node, Report: &volume.CopyReport{
			Volume: 1_000_000, Spec: coded.Entry.Spec, Size: 1000, Files: 5, Dir: "/hdd", Shards: volume.Shards{Here: here, Data: 10, Parity: 4, Length: 100, Run: 8}}})
	}
	m.view.Foreign = append(m.view.Foreign, coded)
	return o, m
}

func TestVolumeList(t *testing.T) {
	t.Parallel()
	o, _ := newTold(t, 5)
	client := dial(t, o)
	all, err := client.VolumeList(t.Context(), &masterpb.VolumeListRequest{})
	if err != nil || all.VolumeSizeLimitMb != 30000 {
		t.Fatalf("%v, %v", all, err)
	}
	var got []string
	say := func(indent, name string, disks map[string]*masterpb.DiskInfo) {
		for _, kind := range []string{"", "ssd"} {
			d := disks[kind]
			got = append(got, fmt.Sprintf("%s%s %q %q: %d volumes, %d active, %d places, %d free; %d of %d bytes free", indent, name, kind, d.GetType(),
				d.GetVolumeCount(), d.GetActiveVolumeCount(), d.GetMaxVolumeCount(), d.GetFreeVolumeCount(), d.GetDiskFreeBytes(), d.GetDiskTotalBytes()))
		}
	}
	top := all.TopologyInfo
	say("", top.Id, top.DiskInfos)
	for _, dc := range top.DataCenterInfos {
		say(" ", dc.Id, dc.DiskInfos)
		for _, rack := range dc.RackInfos {
			say("  ", rack.Id, rack.DiskInfos)
			for _, n := range rack.DataNodeInfos {
				say("   ", fmt.Sprintf("%s %s.%d", n.Id, n.Address, n.GrpcPort), n.DiskInfos)
			}
		}
	}
	want := `
topo "" "": 4 volumes, 3 active, 39 places, 33 free; 930 of 3030 bytes free
topo "ssd" "ssd": 1 volumes, 1 active, 15 places, 14 free; 0 of 0 bytes free
 dc1 "" "": 4 volumes, 3 active, 26 places, 21 free; 620 of 2020 bytes free
 dc1 "ssd" "ssd": 1 volumes, 1 active, 10 places, 9 free; 0 of 0 bytes free
  r "" "": 4 volumes, 3 active, 26 places, 21 free; 620 of 2020 bytes free
  r "ssd" "ssd": 1 volumes, 1 active, 10 places, 9 free; 0 of 0 bytes free
   a:8080 a:8080.18080 "" "": 4 volumes, 3 active, 13 places, 9 free; 310 of 1010 bytes free
   a:8080 a:8080.18080 "ssd" "ssd": 1 volumes, 1 active, 5 places, 4 free; 0 of 0 bytes free
   c:8080 c:8080.18082 "" "": 0 volumes, 0 active, 13 places, 12 free; 310 of 1010 bytes free
   c:8080 c:8080.18082 "ssd" "ssd": 0 volumes, 0 active, 5 places, 5 free; 0 of 0 bytes free
 dc2 "" "": 0 volumes, 0 active, 13 places, 12 free; 310 of 1010 bytes free
 dc2 "ssd" "ssd": 0 volumes, 0 active, 5 places, 5 free; 0 of 0 bytes free
  r "" "": 0 volumes, 0 active, 13 places, 12 free; 310 of 1010 bytes free
  r "ssd" "ssd": 0 volumes, 0 active, 5 places, 5 free; 0 of 0 bytes free
   b:8080 b:8080.18081 "" "": 0 volumes, 0 active, 13 places, 12 free; 310 of 1010 bytes free
   b:8080 b:8080.18081 "ssd" "ssd": 0 volumes, 0 active, 5 places, 5 free; 0 of 0 bytes free`
	if text := "\n" + strings.Join(got, "\n"); text != want {
		t.Errorf("the topology is%s\nnot%s", text, want)
	}

	disk := top.DataCenterInfos[0].RackInfos[0].DataNodeInfos[0].DiskInfos[""]
	if len(disk.VolumeInfos) != 4 || disk.MaxVolumeCountByDisk[0] != 10 || disk.MaxVolumeCountByDisk[1] != 3 {
		t.Fatalf("%v", disk)
	}
	if got, want := disk.VolumeInfos[0], (&masterpb.VolumeInformationMessage{Id: 2, Size: 100, Collection: "c", FileCount: 9, DeleteCount: 2, DeletedByteCount: 20, ReadOnly: true,
		ReplicaPlacement: 10, Version: 3, Ttl: 3<<8 | 2, CompactRevision: 4, ModifiedAtSecond: 1_500_000_000, DiskId: 1}); !proto.Equal(got, want) {
		t.Errorf("a volume is %v, not %v", got, want)
	}
	shards := top.DataCenterInfos[1].RackInfos[0].DataNodeInfos[0].DiskInfos[""].EcShardInfos
	if want := (&masterpb.VolumeEcShardInformationMessage{Id: 1_000_000, Collection: "old", EcIndexBits: 3, ShardSizes: []int64{100, 100}, FileCount: 5, EncodeTsNs: 8}); len(shards) != 1 || !proto.Equal(shards[0], want) {
		t.Errorf("shards are %v, not %v", shards, want)
	}

	for _, row := range []struct {
		q    *masterpb.VolumeListRequest
		want []uint32
	}{
		{&masterpb.VolumeListRequest{}, []uint32{1, 2, 3, 4, 5, 1_000_000}},
		{&masterpb.VolumeListRequest{Collection: "old"}, []uint32{1_000_000}},
		{&masterpb.VolumeListRequest{VolumeId: 3}, []uint32{3}},
		{&masterpb.VolumeListRequest{DefaultCollectionOnly: true}, []uint32{1}},
	} {
		header, ids, _ := streamed(t, client, row.q)
		if !slices.Equal(ids, row.want) || header.TopologyInfo.DiskInfos[""].VolumeCount != 4 {
			t.Errorf("%v: volumes %v, counted %v", row.q, ids, header.TopologyInfo.DiskInfos[""])
		}
	}
}

// streamed returns the answer of VolumeListStream: the header, the volumes by number, and the
// number of messages after the header.
func streamed(t testing.TB, client masterpb.SeaweedClient, q *masterpb.VolumeListRequest) (header *masterpb.VolumeListResponse, ids []uint32, parts int) {
	t.Helper()
	stream, err := client.VolumeListStream(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			slices.Sort(ids)
			return header, slices.Compact(ids), parts
		}
		if err != nil || (m.Header != nil) != (header == nil) {
			t.Fatalf("%v, %v", m, err)
		}
		if m.Header != nil {
			header = m.Header
			continue
		}
		parts++
		if len(m.VolumeInfos) > 10_000 || m.DataNode == "" || m.Rack == "" || m.DataCenter == "" {
			t.Errorf("%d volumes at once, on %s", len(m.VolumeInfos), m.DataNode)
		}
		for _, v := range m.VolumeInfos {
			ids = append(ids, v.Id)
		}
		for _, v := range m.EcShardInfos {
			ids = append(ids, v.Id)
		}
	}
}

func TestSums(t *testing.T) {
	t.Parallel()
	o, _ := newTold(t, 5)
	client := dial(t, o)
	const free = 3 * (300 + 10)
	for _, row := range []struct {
		q    *masterpb.StatisticsRequest
		want *masterpb.StatisticsResponse
	}{
		{&masterpb.StatisticsRequest{Replication: "000"}, &masterpb.StatisticsResponse{TotalSize: 1400 + free, UsedSize: 1400, FileCount: 50, LogicalUsedSize: 1500, LogicalTotalSize: 1500 + free}},
		{&masterpb.StatisticsRequest{Replication: "001", Collection: "c"}, &masterpb.StatisticsResponse{TotalSize: 800 + free, UsedSize: 800, FileCount: 36, LogicalUsedSize: 400, LogicalTotalSize: 400 + free/2}},
	} {
		if got, err := client.Statistics(t.Context(), row.q); err != nil || !proto.Equal(got, row.want) {
			t.Errorf("%v: %v, %v; not %v", row.q, got, err, row.want)
		}
	}
	got, err := client.CollectionStatistics(t.Context(), &masterpb.CollectionStatisticsRequest{})
	if err != nil || len(got.Collections) != 3 {
		t.Fatalf("%v, %v", got, err)
	}
	if c, want := got.Collections[1], (&masterpb.CollectionStatisticsResponse_CollectionStatistics{Collection: "c", FileCount: 36, DeleteCount: 8, DeletedByteCount: 80, Size: 400, PhysicalSize: 800, VolumeCount: 4}); !proto.Equal(c, want) {
		t.Errorf("%v, not %v", c, want)
	}
	for kind, want := range map[bool]string{true: ",c", false: "old"} {
		list, err := client.CollectionList(t.Context(), &masterpb.CollectionListRequest{IncludeNormalVolumes: kind, IncludeEcVolumes: !kind})
		var names []string
		for _, c := range list.GetCollections() {
			names = append(names, c.Name)
		}
		if strings.Join(names, ",") != want {
			t.Errorf("normal %t: %q, %v", kind, names, err)
		}
	}
}

// df on a mount shows what the disks can still take.
func TestFreeSpace(t *testing.T) {
	t.Parallel()
	const open = 1 + volume.SpareSlots
	for name, c := range map[string]struct {
		disks []volume.DiskReport
		want  uint64
	}{
		"more than the spare slots hold": {[]volume.DiskReport{{Dir: "/more", Used: 1, Max: open, FreeB: 1 << 40}}, 1 << 40},
		"two volumes at most":            {[]volume.DiskReport{{Dir: "/more", Used: 1, Max: 2, FreeB: 1 << 40}}, 2*1000 - 100},
		"one file system":                {[]volume.DiskReport{{Dir: "/a", Max: 9, FreeB: 700, Device: "x"}, {Dir: "/b", Max: 9, FreeB: 700, Device: "x"}}, 700},
		"a full and a failed disk":       {[]volume.DiskReport{{Dir: "/a", Max: 9, FreeB: 5, Full: true, Fenced: "full"}, {Dir: "/b", Max: 9, FreeB: 700, Fenced: "I/O error"}}, 0},
	} {
		o, m := newTold(t, 1)
		o.VolumeLimit = 1000
		m.view.Nodes[0].Disks, m.view.Nodes[1].Disks, m.view.Nodes[2].Disks = c.disks, nil, nil
		got, err := mastergrpc.New(o).Statistics(t.Context(), &masterpb.StatisticsRequest{Collection: "old"})
		if err != nil || got.TotalSize-got.UsedSize != c.want {
			t.Errorf("%s: %v, %v; want %d free", name, got, err, c.want)
		}
	}
}

func TestLookupEcVolume(t *testing.T) {
	t.Parallel()
	o, _ := newTold(t, 1)
	client := dial(t, o)
	got, err := client.LookupEcVolume(t.Context(), &masterpb.LookupEcVolumeRequest{VolumeId: 1_000_000})
	if err != nil || len(got.ShardIdLocations) != 32 {
		t.Fatalf("%v, %v", got, err)
	}
	for shard, want := range []string{"b:8080", "b:8080 c:8080", "c:8080", ""} {
		var at []string
		for _, l := range got.ShardIdLocations[shard].Locations {
			at = append(at, l.Url)
		}
		if strings.Join(at, " ") != want || got.ShardIdLocations[shard].ShardId != uint32(shard) {
			t.Errorf("shard %d is on %q, not %q", shard, at, want)
		}
	}
	if _, err := client.LookupEcVolume(t.Context(), &masterpb.LookupEcVolumeRequest{VolumeId: 1}); status.Code(err) != codes.Unknown || !strings.Contains(err.Error(), "ec volume 1 not found") {
		t.Errorf("of one that is not: %v", err)
	}
}

func TestAdminLocks(t *testing.T) {
	t.Parallel()
	o, m := newTold(t, 0)
	client, ctx := dial(t, o), t.Context()
	if got, err := client.GetAdminLockStatus(ctx, &masterpb.GetAdminLockStatusRequest{LockName: "shell"}); err != nil || got.IsLocked {
		t.Errorf("%v, %v", got, err)
	}
	m.granted = true
	lease, err := client.LeaseAdminToken(ctx, &masterpb.LeaseAdminTokenRequest{LockName: "shell", ClientName: "ann", Message: "moves volumes", PreviousToken: 3, PreviousLockTime: 4})
	asked := m.asked[len(m.asked)-1].(cluster.MemoryRequest).Lease
	if err != nil || lease.Token == 0 || lease.Token != asked.Wanted.Token || lease.LockTsNs != 77 || asked.Lock != "shell" || asked.Had != (cluster.LockProof{Token: 3, Since: 4}) {
		t.Errorf("%v, %v; asked %+v", lease, err, asked)
	}
	m.granted = false
	if _, err := client.LeaseAdminToken(ctx, &masterpb.LeaseAdminTokenRequest{LockName: "shell", ClientName: "bob"}); status.Code(err) != codes.Unknown || !strings.Contains(err.Error(), "already locked by ann: moves volumes") {
		t.Errorf("a lock of another: %v", err)
	}
	if got, err := client.GetAdminLockStatus(ctx, &masterpb.GetAdminLockStatusRequest{LockName: "shell"}); err != nil || !got.IsLocked || got.ClientName != "ann" || got.Message != "moves volumes" {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := client.ReleaseAdminToken(ctx, &masterpb.ReleaseAdminTokenRequest{LockName: "shell", PreviousToken: lease.Token, PreviousLockTime: 77}); err != nil {
		t.Error(err)
	}
	if r := m.asked[len(m.asked)-1].(cluster.MemoryRequest).Release; r == nil || r.Lock != "shell" || r.Had != (cluster.LockProof{Token: lease.Token, Since: 77}) {
		t.Errorf("released with %+v", r)
	}
}

func TestUpkeep(t *testing.T) {
	t.Parallel()
	o, m := newTold(t, 0)
	client, ctx := dial(t, o), t.Context()
	_, err1 := client.VacuumVolume(ctx, &masterpb.VacuumVolumeRequest{GarbageThreshold: 0.25, VolumeId: 7, Collection: "c"})
	_, off := client.DisableVacuum(ctx, &masterpb.DisableVacuumRequest{ByPlugin: true})
	_, on := client.EnableVacuum(ctx, &masterpb.EnableVacuumRequest{ByPlugin: true})
	if off != nil || on != nil || len(m.asked) != 1 {
		t.Fatalf("weed admin is not ignored: %v, %v, %+v", off, on, m.asked)
	}
	_, err2 := client.DisableVacuum(ctx, &masterpb.DisableVacuumRequest{})
	_, err3 := client.EnableVacuum(ctx, &masterpb.EnableVacuumRequest{})
	if err1 != nil || err2 != nil || err3 != nil {
		t.Fatal(err1, err2, err3)
	}
	if _, err := client.VacuumVolume(ctx, &masterpb.VacuumVolumeRequest{GarbageThreshold: float32(math.NaN())}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a share that is no number: %v", err)
	}
	if m.asked[0] != (cluster.Compact{Share: 0.25, Volume: 7, Collection: "c"}) || *m.asked[1].(cluster.MemoryRequest).Vacuum != (cluster.Vacuum{Off: true}) || *m.asked[2].(cluster.MemoryRequest).Vacuum != (cluster.Vacuum{}) {
		t.Errorf("asked %+v", m.asked)
	}
	for _, row := range []struct {
		q    *masterpb.VolumeGrowRequest
		code codes.Code
	}{
		{&masterpb.VolumeGrowRequest{WritableVolumeCount: 3, Collection: "g", Replication: "000", DataNode: "b:8080"}, codes.OK},
		{&masterpb.VolumeGrowRequest{WritableVolumeCount: 1000, Replication: "000"}, codes.Unknown},
		{&masterpb.VolumeGrowRequest{WritableVolumeCount: 1, Collection: "../x"}, codes.InvalidArgument},
	} {
		if _, err := client.VolumeGrow(ctx, row.q); status.Code(err) != row.code {
			t.Errorf("%v: %v", row.q, err)
		}
	}
	for port, code := range map[uint32]codes.Code{8080: codes.Unimplemented, 8081: codes.OK} {
		if _, err := client.VolumeMarkReadonly(ctx, &masterpb.VolumeMarkReadonlyRequest{Ip: "a", Port: port, VolumeId: 1, IsReadonly: true}); status.Code(err) != code {
			t.Errorf("a copy at port %d takes no writes: %v", port, err)
		}
	}
}

// weed admin crashes on an address that is not a host and a number.
func TestRaftListClusterServers(t *testing.T) {
	t.Parallel()
	o := options(t, three())
	o.Masters = func() []cluster.ViewMaster {
		return []cluster.ViewMaster{{ID: "m1", Address: "m1:9333", GRPC: 5, Voter: true}, {ID: "m2", Address: "[::1]:9333", Leader: true, Voter: true}, {Address: "10.0.0.3:9332"}, {ID: "m4", Address: "m4:9333"}}
	}
	client := dial(t, o)
	got, err := client.RaftListClusterServers(t.Context(), &masterpb.RaftListClusterServersRequest{})
	var list []string
	for _, s := range got.GetClusterServers() {
		list = append(list, fmt.Sprintf("%s %s %s %t", s.Id, s.Address, s.Suffrage, s.IsLeader))
	}
	if want := []string{"m1:9333 m1:5 Voter false", "[::1]:9333 [::1]:19333 Voter true", "m4:9333 m4:19333 Nonvoter false"}; err != nil || !slices.Equal(list, want) {
		t.Errorf("%q, %v", list, err)
	}
}

func BenchmarkVolumeListStream(b *testing.B) {
	o, _ := newTold(b, 10_000)
	client := dial(b, o)
	for b.Loop() {
		streamed(b, client, &masterpb.VolumeListRequest{})
	}
}
