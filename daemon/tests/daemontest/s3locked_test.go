package daemontest_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/volumepb"
)

// Rule N12. The client is an admin of the cluster, has the owner's key, and knows the ids of the blobs.
func TestNoWayInRemovesALockedVersion(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, []cluster.Role{cluster.RoleMaster | cluster.RoleVolume}, func(cfg *config.Config) { cfg.Master.DefaultReplication = 0 })
		n, h := l.Nodes[0], &s3BackupHost{backupHost: newBackupHost(t, l.Cluster)}
		photos := metadata.BucketRef{Name: "photos"}
		n.MustSubmit("collection=only", []byte("a file"))
		l.must(n, http.MethodPut, "/retained", []byte("in the backup"))
		h.backUp()

		// One is the null version, which a restore could replace. Both are old versions, which rules expire.
		data := l.bytes(2 * labBlobSize)
		l.must(n, http.MethodPut, "/retained", data)
		h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}})
		l.must(n, http.MethodPut, "/held", data)
		h.do(metadata.Command{Bucket: photos, UpdateObject: &metadata.UpdateObject{Key: "held", LegalHold: new(true)}})
		h.do(metadata.Command{Bucket: photos, UpdateObject: &metadata.UpdateObject{Key: "retained", Retention: &metadata.Retention{Mode: metadata.Compliance, Until: time.Now().AddDate(1, 0, 0)}}})
		locked, blobs := h.versions("photos", ""), []volume.FileID{l.blobsOf("held")[0].ID, l.blobsOf("retained")[0].ID}
		l.must(n, http.MethodDelete, "/held", nil)
		l.must(n, http.MethodDelete, "/retained", nil)

		h.restore(0, "s3://photos --overwrite", "restored 1 object")
		for i, o := range locked {
			refuseRemoval(t, l, o)
			refuseOverHTTP(t, n, blobs[i], l.collection)
			refuseOverGRPC(t, n, blobs[i], l.collection)
		}
		for _, method := range []string{"VolumeDelete", "DeleteCollection", "WriteNeedleBlob", "VolumeUnmount"} {
			err := n.VolumeGRPC().Invoke(t.Context(), "/volume_server_pb.VolumeServer/"+method, &volumepb.VolumeStatusRequest{VolumeId: uint32(blobs[0].Volume)}, &volumepb.VolumeStatusResponse{})
			if status.Code(err) != codes.Unimplemented {
				t.Errorf("%s: %v", method, err)
			}
		}
		l.must(n, http.MethodDelete, "/retained", nil)
		h.update("photos", metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "all", ExpireDays: 1, OldVersionDays: 1}}})
		if exit, _, said := l.weedd("s3 key remove app"); exit != 0 {
			t.Fatal(said)
		}
		for line, cause := range map[string]string{
			"s3 bucket remove photos": "not empty", "collection delete --yes " + l.collection: "S3", "rm " + blobs[0].String(): "S3", "forget --yes " + blobs[0].Volume.String(): "copy",
		} {
			if exit, out, said := l.weedd(line); exit == 0 || !strings.Contains(out+said, cause) {
				t.Errorf("weedd %s: exit %d, %q, %q", line, exit, out, said)
			}
		}
		l.raiseFloor()
		l.weedd("s3 check --sweep")
		l.awaitCounts(4, 0) // the rule has deleted the restored version
		vacuum(l.Cluster, n, "0.000001")

		h.do(metadata.Command{PutKey: &metadata.PutKey{Key: labKey}})
		h.update("photos", metadata.UpdateBucket{Owner: &labKey.Name})
		for _, o := range locked {
			l.expect(n, "/"+o.Key+"?versionId="+string(o.Version), data)
		}

		// The check would have noticed the loss of an old version.
		hollow := metadata.Content{Blobs: []metadata.Blob{{ID: volume.FileID{Volume: blobs[0].Volume, Key: 1 << 50, Cookie: 1}, Size: 1}}}
		version := h.ask(metadata.Query{Bucket: photos, GetObject: &metadata.GetObject{Key: "held", Version: locked[0].Version}}).Object
		version.Version, version.Size, version.Parts = metadata.NullVersion, 1, nil
		h.do(metadata.Command{Bucket: photos, RestoreObject: &metadata.RestoreObject{Object: *version, Content: hollow}})
		if exit, out, said := l.weedd("s3 check"); exit != 1 || !strings.Contains(out, "held") || !strings.Contains(out, "null") {
			t.Errorf("weedd s3 check: exit %d, %q, %q", exit, out, said)
		}
	})
}

// refuseRemoval tries to delete and to replace a version, as its bucket's owner and as an admin.
func refuseRemoval(t *testing.T, l *blobLab, o metadata.Object) {
	for path, want := range map[string]int{"/" + o.Key + "?versionId=" + string(o.Version): http.StatusForbidden, "": http.StatusConflict} {
		resp, err := l.send(l.Nodes[0], http.MethodDelete, path, bytes.NewReader(nil), 0)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("DELETE %s: %s", path, resp.Status)
		}
	}
	empty := o
	empty.Size = 0
	for _, c := range []metadata.Command{
		{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: o.Key, Version: o.Version}}, BypassGovernance: true}},
		{RestoreObject: &metadata.RestoreObject{Object: empty}},
		{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: o.Key, Version: o.Version, Place: o.Place, DeleteMarker: true}}},
	} {
		c.Caller, c.Bucket = metadataAdmin, metadata.BucketRef{Name: "photos"}
		result, err := l.Nodes[0].Metadata().Do(t.Context(), c)
		if len(result.Refused) != 1 && (err == nil || !strings.Contains(err.Error(), "object lock")) {
			t.Errorf("%s: %+v, %v", o.Key, result, err)
		}
	}
}
