package daemontest_test

import (
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/cli/admin"
	"weedd/daemon/config"
	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

// adminPath begins the paths of the routes with which admins manage S3.
const adminPath = "/cluster/s3/"

// unauditedRoutes change no key, bucket, object or target, and give out no secret.
var unauditedRoutes = []string{"list", "explain", "explain-token", "lifecycle", "replica/conflicts", "backup/read", "backup/verify", "backup/download", "backup/compact"}

// auditedChange is a use of a route, with the operation that the audit log must get for it.
type auditedChange struct {
	route, operation string
	send             func() error
}

// changesOfAdmins returns a change for each route that can make one. Later ones build on earlier ones.
func (h *s3BackupHost) changesOfAdmins(c *admin.Cluster) []auditedChange {
	ctx, photos, calls := h.t.Context(), metadata.BucketRef{Name: "photos"}, c.S3()
	post := func(route, operation, body string) auditedChange {
		return auditedChange{route, operation, func() error { return c.Post(ctx, adminPath+route, json.RawMessage(body), new(any)) }}
	}
	restore := func(key string, content metadata.Content) metadata.Command {
		return metadata.Command{Bucket: photos, RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: key, Size: 3}, Content: content}}
	}
	h.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
	h.do(metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(time.Hour)}})
	h.s3("PUT", "/photos/cat", "cat")
	blobs := h.ask(metadata.Query{Bucket: photos, GetObject: &metadata.GetObject{Key: "cat", Blobs: true}}).Blobs[0]
	beforeDeletion := time.Now().Format(time.RFC3339)
	time.Sleep(time.Minute)
	h.s3("DELETE", "/photos/cat", "")
	mirror := metadata.Target{Name: "far", Kind: metadata.Mirror, Bucket: photos, URL: "http://far.test", RemoteBucket: "photos", AccessKey: "AKfar", Secret: "secret-of-far"}
	h.do(metadata.Command{PutTarget: &metadata.PutTarget{Target: mirror, Restored: true}}) // so it is paused
	h.node().SetEncryptionKeys(daemontest.KeyA)

	return []auditedChange{
		post("keys", "PutKey", `{"action": "add", "name": "new", "access_key": "AKNEW", "secret": "secret-of-new"}`),
		post("access-keys", "AddAccessKey", `{"action": "add", "key": "new", "access_key": "AKNEW2", "secret": "second-secret-of-new"}`),
		post("key-policies", "PutKeyPolicy", fmt.Sprintf(`{"action": "set", "key": "new", "name": "read", "document": %q}`,
			`{"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}}`)),
		post("policies", "ChangePolicy", fmt.Sprintf(`{"action": "add", "name": "read", "document": %q}`, sharedPolicy("Allow", "GetObject"))),
		post("groups", "ChangeGroup", `{"action": "add", "name": "staff"}`),
		post("buckets", "CreateBucket", `{"action": "add", "name": "copy"}`),
		post("replica", "UpdateBucket", `{"action": "accept", "bucket": "copy", "key": "new"}`),
		post("rewind", "Rewind", fmt.Sprintf(`{"bucket": "photos", "at": %q, "apply": true}`, beforeDeletion)),
		post("trash", "EmptyTrash", `{"bucket": "photos", "empty": true}`),
		post("check", "ResumeSweep", `{"phase": "sweep"}`),
		post("reset-time", "ResetTime", `{}`),
		post("targets", "PutTarget", `{"action": "add", "name": "hook", "kind": "webhook", "url": "http://hook.test/", "secret": "whsec_hush"}`),
		post("targets/compare", "SteerTarget", `{"name": "far", "heal": true}`),
		post("targets/watch", "PutTarget", `{"action": "add", "id": "1", "bucket": "photos"}`),
		{"backup/export", "ExportSecrets", func() error { return errorOf(s3backup.Export(ctx, calls, io.Discard)) }},
		{"backup/query", "ExportSecrets", func() error { return errorOf(calls.Ask(ctx, metadata.Query{Secret: &h.key.AccessKey})) }},
		{"backup/command", "UpdateObject", func() error {
			return errorOf(calls.Do(ctx, metadata.Command{Bucket: photos, UpdateObject: &metadata.UpdateObject{Key: "cat", Tags: &[]metadata.Pair{{Name: "a"}}}}))
		}},
		{"backup/content", "RestoreBackup", func() error {
			return calls.Write(ctx, restore("dog", metadata.Content{MD5: md5.Sum([]byte("dog"))}), strings.NewReader("dog"), 3)
		}},
		{"backup/copy", "RestoreBackup", func() error {
			return calls.Copy(ctx, restore("found", metadata.Content{Blobs: blobs}))
		}},
		{"backup/vacate", "SwapBlobs", func() error { return calls.Vacate(ctx, blobs[0].ID.Volume) }},
		{"backup/import", "FinishImport", func() error {
			b, err := calls.BeginImport(ctx, "moved", "http://minio.test", metadata.CreateBucket{})
			if err != nil {
				return err
			}
			return b.Finish(ctx)
		}},
		post("encryption", "UseEncryptionKey", `{}`),
		{"backup/reseal", "ResealSecret", func() error { return errorOf(calls.ResealSecrets(ctx)) }},
	}
}

// changingRoutes returns the routes below adminPath that have another method than GET. TestOpenAPIHasEveryRoute
// sees to it that none is missing.
func changingRoutes(t *testing.T) (routes []string) {
	var document struct {
		Paths map[string]struct{ Post, Put, Delete any }
	}
	text, err := os.ReadFile("../../docs/reference/openapi.json")
	if err := errors.Join(err, json.Unmarshal(text, &document)); err != nil {
		t.Fatal(err)
	}
	for path, methods := range document.Paths {
		if route, ok := strings.CutPrefix(path, adminPath); ok && (methods.Post != nil || methods.Put != nil || methods.Delete != nil) {
			routes = append(routes, route)
		}
	}
	return routes
}

func TestEveryRouteOfAnAdminIsAudited(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.jsonl")
		h := newS3BackupHost(t, 1, func(_ int, c *config.Config) { c.S3.AuditLog = path })
		c, err := admin.New(admin.Options{Masters: []string{h.node().Self.MasterHTTP}, Dial: h.c.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		count := func(operation string) int {
			time.Sleep(time.Second) // of fake time, in which the log writes all that waits
			text, _ := os.ReadFile(path)
			return strings.Count(string(text), `"actor":"admin","address":"127.0.0.1","operation":"`+operation+`"`)
		}
		known := slices.Clone(unauditedRoutes)
		for _, change := range h.changesOfAdmins(c) {
			known = append(known, change.route)
			before := count(change.operation)
			if err := change.send(); err != nil || count(change.operation) == before {
				t.Errorf("%s must succeed, and add %s to the audit log; its error is %v", change.route, change.operation, err)
			}
		}
		for _, route := range changingRoutes(t) {
			if !slices.Contains(known, route) {
				t.Errorf("%s%s needs a change in changesOfAdmins, or a place in unauditedRoutes if it changes nothing", adminPath, route)
			}
		}
	})
}
