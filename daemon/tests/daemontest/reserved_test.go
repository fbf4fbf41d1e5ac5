package daemontest_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/cluster/masterpb"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/volumepb"
)

// Rule N7. The client is an admin, and knows the id of a blob.
func TestNoPublicWayLeadsToTheBlobsOfS3(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes, func(cfg *config.Config) { cfg.Master.Collections = 1 })
		l.Nodes[0].MustSubmit("collection=only", []byte("the limit is reached, and does not keep S3 out"))
		data := l.bytes(1000)
		l.must(l.Nodes[0], http.MethodPut, "/private", data)
		blob := l.blobsOf("private")[0].ID
		l.AwaitWhole()
		l.Expect("request failed")  // the chunk of a manifest counts as missing
		for _, n := range l.Nodes { // the primary, a follower, and a node without a copy
			refuseOverHTTP(t, n, blob, l.collection)
			refuseAsChunk(t, n, blob, data)
			refuseOverGRPC(t, n, blob, l.collection)
		}
		for _, line := range []string{"ls " + l.collection, "collection delete --yes " + l.collection, "rm " + blob.String(), "get " + blob.String()} {
			if exit, out, said := l.weedd(line); exit == 0 || !strings.Contains(said, "S3") {
				t.Errorf("weedd %s: exit %d, %q, %q", line, exit, out, said)
			}
		}
		restored := cluster.RestoreVolume{Volume: 99, Spec: volume.Spec{Collection: l.collection}}
		if _, err := l.TryOperate(cluster.Operation{Restore: &cluster.Restore{Cluster: "other", Volumes: []cluster.RestoreVolume{restored}}}); err == nil || !strings.Contains(err.Error(), "S3") {
			t.Errorf("a restore: %v", err)
		}
		l.expect(l.Nodes[0], "/private", data)
		l.awaitCounts(1, 0)

		if exit, _, said := l.weedd("replication " + l.collection + " 002"); exit != 0 {
			t.Fatalf("weedd replication: exit %d, %s", exit, said)
		}
		l.must(l.Nodes[1], http.MethodPut, "/later", data)
		for _, v := range l.AwaitWhole().Volumes {
			if e := v.Entry; e.Spec.Collection == l.collection && (len(e.InSync) != 3 || !e.Spec.TTL.IsZero()) {
				t.Errorf("after a change of replication: %+v", e)
			}
		}
	})
}

func refuseOverHTTP(t *testing.T, n *daemontest.Node, blob volume.FileID, collection string) {
	unused := volume.FileID{Volume: blob.Volume, Key: blob.Key + 1, Cookie: 1}
	fill := strings.NewReplacer("BLOB", blob.String(), "UNUSED", unused.String(), "RESERVED", collection)
	for _, line := range []string{
		"volume GET /BLOB", "volume GET /BLOB?readDeleted=true", "volume GET /BLOB?stat=true", "volume GET /BLOB?width=10",
		"volume PUT /BLOB", "volume POST /UNUSED", "volume DELETE /BLOB", "volume POST /delete?fid=BLOB",
		"master GET /BLOB", "master GET /dir/assign?collection=RESERVED", "master POST /submit?collection=RESERVED",
		"master POST /vol/grow?collection=RESERVED&count=1&ttl=1m", "master POST /col/delete?collection=RESERVED",
		"master DELETE /cluster/collection?collection=RESERVED", "master GET /cluster/files?collection=RESERVED",
	} {
		words, send := strings.Fields(fill.Replace(line)), n.Master
		if words[0] == "volume" {
			send = func(method, path string) (int, []byte, error) { return n.Do(method, path, []byte("other bytes")) }
		}
		if code, answer, err := send(words[1], words[2]); err != nil || !bytes.Contains(answer, []byte("S3")) {
			t.Errorf("%s: %d %.200q, %v", line, code, answer, err)
		}
	}
	if code, answer, err := n.Master(http.MethodGet, "/cluster/thumbnail?fid="+blob.String()); err != nil || code != http.StatusNotFound {
		t.Errorf("a thumbnail: %d %.200q, %v", code, answer, err)
	}
}

// refuseAsChunk stores a manifest that names the blob, reads it, and deletes it.
func refuseAsChunk(t *testing.T, n *daemontest.Node, blob volume.FileID, data []byte) {
	fid := n.MustSubmit("collection=only", []byte("replaced by the manifest"))
	manifest := fmt.Appendf(nil, `{"size":%d,"chunks":[{"fid":%q,"offset":0,"size":%[1]d}]}`, len(data), blob)
	if code, answer, err := n.Do(http.MethodPut, "/"+fid+"?cm=true", manifest); err != nil || code != http.StatusCreated {
		t.Fatalf("store a manifest: %d %q, %v", code, answer, err)
	}
	if code, answer, _ := n.Do(http.MethodGet, "/"+fid, nil); code == http.StatusOK || bytes.Contains(answer, data[:20]) {
		t.Errorf("read a manifest: %d %.200q", code, answer)
	}
	if code, answer, err := n.Do(http.MethodDelete, "/"+fid, nil); err != nil || code != http.StatusAccepted {
		t.Errorf("delete a manifest: %d %q, %v", code, answer, err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func firstErrorOf[T any](stream grpc.ServerStreamingClient[T], err error) error {
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

func refuseOverGRPC(t *testing.T, n *daemontest.Node, blob volume.FileID, collection string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m, v, id := masterpb.NewSeaweedClient(n.MasterGRPC()), volumeClient(n), uint32(blob.Volume)
	calls := map[string]error{
		"Assign":           errorOf(m.Assign(ctx, &masterpb.AssignRequest{Collection: collection})),
		"VolumeGrow":       errorOf(m.VolumeGrow(ctx, &masterpb.VolumeGrowRequest{Collection: collection})),
		"CollectionDelete": errorOf(m.CollectionDelete(ctx, &masterpb.CollectionDeleteRequest{Name: collection})),
	}
	if copyOf(n, blob.Volume) != "" {
		calls["ReadNeedleBlob"] = errorOf(v.ReadNeedleBlob(ctx, &volumepb.ReadNeedleBlobRequest{VolumeId: id, Offset: 8, Size: 1000}))
		calls["ReadNeedleMeta"] = errorOf(v.ReadNeedleMeta(ctx, &volumepb.ReadNeedleMetaRequest{VolumeId: id, Offset: 8, Size: 1000}))
		calls["VolumeNeedleStatus"] = errorOf(v.VolumeNeedleStatus(ctx, &volumepb.VolumeNeedleStatusRequest{VolumeId: id, NeedleId: uint64(blob.Key)}))
		calls["ReadVolumeFileStatus"] = errorOf(v.ReadVolumeFileStatus(ctx, &volumepb.ReadVolumeFileStatusRequest{VolumeId: id}))
		calls["VolumeSyncStatus"] = errorOf(v.VolumeSyncStatus(ctx, &volumepb.VolumeSyncStatusRequest{VolumeId: id}))
		calls["ReadAllNeedles"] = firstErrorOf(v.ReadAllNeedles(ctx, &volumepb.ReadAllNeedlesRequest{VolumeIds: []uint32{id}}))
		calls["CopyFile"] = firstErrorOf(v.CopyFile(ctx, &volumepb.CopyFileRequest{VolumeId: id, Collection: collection, Ext: ".dat", StopOffset: 1 << 20}))
		calls["VolumeIncrementalCopy"] = firstErrorOf(v.VolumeIncrementalCopy(ctx, &volumepb.VolumeIncrementalCopyRequest{VolumeId: id}))
		calls["VolumeTailSender"] = firstErrorOf(v.VolumeTailSender(ctx, &volumepb.VolumeTailSenderRequest{VolumeId: id}))
	}
	for name, err := range calls {
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "S3") {
			t.Errorf("%s: %v", name, err)
		}
	}
	deleted, err := v.BatchDelete(ctx, &volumepb.BatchDeleteRequest{FileIds: []string{blob.String()}, SkipCookieCheck: true})
	if err != nil || deleted.Results[0].Status != http.StatusUnauthorized {
		t.Errorf("BatchDelete: %v, %v", deleted, err)
	}
	volumes, err := m.VolumeList(ctx, &masterpb.VolumeListRequest{})
	if text := volumes.String(); err != nil || strings.Contains(text, collection) || !strings.Contains(text, `"only"`) {
		t.Errorf("VolumeList: %s, %v", text, err)
	}
	listed, err := m.CollectionList(ctx, &masterpb.CollectionListRequest{IncludeNormalVolumes: true})
	if err != nil || !slices.EqualFunc(listed.Collections, []string{"only"}, func(c *masterpb.Collection, name string) bool { return c.Name == name }) {
		t.Errorf("CollectionList: %v, %v", listed, err)
	}
}
