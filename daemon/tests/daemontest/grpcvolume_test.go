package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/volumepb"
)

func volumeClient(n *daemontest.Node) volumepb.VolumeServerClient {
	return volumepb.NewVolumeServerClient(n.VolumeGRPC())
}

// again lists words that tell a filer to retry a deletion later. With any other error it
// gives up.
var again = []string{"is read only", "timeout", "deadline exceeded", "context canceled", "too many requests", "try again"}

// filer deletes files like a SeaweedFS filer: at every node, with another attempt for
// what is left. It returns how often each file was found and deleted.
type filer struct {
	t       *testing.T
	clients []volumepb.VolumeServerClient
	batches atomic.Int64
}

func (f *filer) delete(fids []string) map[string]int {
	deleted := map[string]int{}
	for left := fids; len(left) > 0; {
		done := map[string]bool{}
		for _, c := range f.clients {
			resp, err := c.BatchDelete(f.t.Context(), &volumepb.BatchDeleteRequest{FileIds: left, SkipCookieCheck: true})
			f.batches.Add(1)
			if err != nil {
				continue // the node was killed: retry all
			}
			for i, r := range resp.Results {
				switch {
				case r.FileId != left[i]:
					f.t.Errorf("an answer for %s in place of %s", r.FileId, left[i])
				case r.Status == http.StatusAccepted && r.Size > 0:
					deleted[r.FileId]++
					done[r.FileId] = true
				case r.Status == http.StatusAccepted, r.Status == http.StatusNotModified:
					done[r.FileId] = true
				case !slices.ContainsFunc(again, func(word string) bool { return strings.Contains(r.Error, word) }):
					f.t.Errorf("%s is forgotten: %d %s", r.FileId, r.Status, r.Error)
					done[r.FileId] = true
				}
			}
		}
		left = slices.DeleteFunc(slices.Clone(left), func(fid string) bool { return done[fid] })
	}
	return deleted
}

// A node dies while a filer deletes. Every deleted file is gone, none returns with the
// node, and the others stay.
func TestAFilerDeletesWhileAPrimaryDies(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		const workers, each, batch = 4, 45, 9
		c := daemontest.Start(t, 3)
		f := &filer{t: t}
		for _, n := range c.Nodes {
			f.clients = append(f.clients, volumeClient(n))
		}
		var all [workers][]string
		var work sync.WaitGroup
		for w := range workers {
			work.Go(func() {
				for i := range each {
					fid, err := c.Nodes[i%3].Submit("replication=001", []byte("x"))
					if err != nil {
						t.Error(err)
					}
					all[w] = append(all[w], fid)
				}
			})
		}
		work.Wait()
		kept, leads := all[0][0], c.Nodes[0]
		all[0] = all[0][1:]
		for _, n := range c.Nodes {
			if v, err := c.View(); err != nil {
				t.Fatal(err)
			} else if slices.ContainsFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Primary == n.Self.ID }) {
				leads = n
			}
		}
		half := make(chan struct{})
		var once sync.Once
		for _, fids := range all {
			work.Go(func() {
				for part := range slices.Chunk(fids, batch) {
					for fid, n := range f.delete(part) {
						if n > 1 {
							t.Errorf("%s was deleted %d times", fid, n)
						}
					}
					if f.batches.Load() > 3*workers {
						once.Do(func() { close(half) })
					}
				}
			})
		}
		<-half
		leads.Kill()
		work.Wait()
		leads.Start()
		c.AwaitInSync()
		for _, n := range c.Nodes {
			for _, fid := range slices.Concat(all[:]...) {
				wantRead(t, n, fid, "")
			}
			wantRead(t, n, kept, "x")
		}
	})
}

// A volume server's answers to SeaweedFS's shell agree with its other pages, and
// read-only marks apply to all nodes.
func TestAShellAsksAVolumeServer(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3)
		fid := c.Nodes[0].MustSubmit("replication=001", []byte("content"))
		file, err := volume.ParseFileID(fid)
		if err != nil {
			t.Fatal(err)
		}
		id := uint32(file.Volume)
		var clients []volumepb.VolumeServerClient // of nodes that have the volume
		for i, n := range c.Nodes {
			client, other := volumeClient(n), c.Nodes[(i+1)%3]
			var page struct {
				DiskStatuses []struct {
					Dir string
					All uint64
				}
				Volumes []struct {
					ID   uint32
					Size uint64
				}
			}
			if _, body, err := n.Do(http.MethodGet, "/status", nil); err != nil || json.Unmarshal(body, &page) != nil {
				t.Fatalf("%s %v", body, err)
			}
			at := slices.IndexFunc(page.Volumes, func(v struct {
				ID   uint32
				Size uint64
			}) bool {
				return v.ID == id
			})
			v, err := client.VolumeStatus(t.Context(), &volumepb.VolumeStatusRequest{VolumeId: id})
			if at < 0 {
				if status.Code(err) != codes.Unknown || status.Convert(err).Message() != fmt.Sprintf("not found volume id %d", id) {
					t.Errorf("without volume %d: %v, %v", id, v, err)
				}
				continue
			}
			clients = append(clients, client)
			if err != nil || v.VolumeSize != page.Volumes[at].Size || v.FileCount != 1 || v.FileDeletedCount != 0 || v.IsReadOnly {
				t.Errorf("volume %d: %v, %v; its page: %+v", id, v, err, page.Volumes)
			}
			s, err := client.VolumeServerStatus(t.Context(), &volumepb.VolumeServerStatusRequest{})
			if err != nil || len(s.DiskStatuses) != 1 || s.DiskStatuses[0].Dir != page.DiskStatuses[0].Dir || s.DiskStatuses[0].All != page.DiskStatuses[0].All ||
				s.State.Maintenance || s.MemoryStatus.Self == 0 || s.MemoryStatus.Free > s.MemoryStatus.All {
				t.Errorf("server: %v, %v", s, err)
			}
			master := fmt.Sprintf("%s.%d", other.Self.MasterHTTP, other.Self.MasterGRPC)
			if p, err := client.Ping(t.Context(), &volumepb.PingRequest{Target: master, TargetType: "master"}); err != nil || p.StartTimeNs > p.RemoteTimeNs || p.RemoteTimeNs > p.StopTimeNs {
				t.Errorf("ping a master: %v, %v", p, err)
			}
			if p, err := client.Ping(t.Context(), &volumepb.PingRequest{Target: c.Nodes[0].Self.VolumeHTTP, TargetType: "volumeServer"}); err != nil || p.RemoteTimeNs == 0 {
				t.Errorf("ping a volume server: %v, %v", p, err)
			}
			if _, err := client.Ping(t.Context(), &volumepb.PingRequest{Target: "127.0.0.1:1", TargetType: "master"}); status.Code(err) != codes.InvalidArgument {
				t.Errorf("ping a stranger: %v", err)
			}
			r, err := client.ScrubVolume(t.Context(), &volumepb.ScrubVolumeRequest{Mode: volumepb.VolumeScrubMode_FULL, VolumeIds: []uint32{id}})
			if err != nil || r.TotalVolumes != 1 || r.TotalFiles != 1 || len(r.BrokenVolumeIds) != 0 {
				t.Errorf("scrub: %v, %v", r, err)
			}
		}
		if len(clients) != 2 {
			t.Fatalf("volume %d is on %d nodes", id, len(clients))
		}
		a, b := clients[0], clients[1]
		if _, err := a.VolumeMarkReadonly(t.Context(), &volumepb.VolumeMarkReadonlyRequest{VolumeId: id}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("the first step of a move: %v", err)
		}
		for _, readOnly := range []bool{false, true, false} {
			if readOnly {
				_, err = a.VolumeMarkReadonly(t.Context(), &volumepb.VolumeMarkReadonlyRequest{VolumeId: id, Persist: true})
			} else {
				_, err = b.VolumeMarkWritable(t.Context(), &volumepb.VolumeMarkWritableRequest{VolumeId: id})
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, client := range clients {
				c.Await("both nodes show the mark", func() error {
					v, err := client.VolumeStatus(t.Context(), &volumepb.VolumeStatusRequest{VolumeId: id})
					if err == nil && v.IsReadOnly != readOnly {
						err = fmt.Errorf("read-only: %v", v.IsReadOnly)
					}
					return err
				})
			}
		}
	})
}
