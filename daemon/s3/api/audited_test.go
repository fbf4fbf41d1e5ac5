package api

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vfs/faultfs"
)

func TestTheAuditLogHasEachRequestAndEachDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := faultfs.New(1)
		log := audit.Open(audit.Options{FS: fs, Now: time.Now, Log: slog.Default()})
		log.SetPath("/audit")
		l := newLab(t, func(o *Options) { o.Audit = log })
		l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
		forger := l.clientOf(metadata.Key{AccessKey: "AKann", Secret: "wrong"})
		swapped := l.clientOf(metadata.Key{AccessKey: "secret-of-ann", Secret: "AKann"})

		put := l.ann.send("PUT /bucket/a", "hello").is(200)
		version := put.Header().Get("X-Amz-Version-Id")
		l.ann.send("GET /bucket/a", "").is(200)
		l.bob.send("GET /bucket/a", "").fails(s3error.AccessDenied)
		forger.send("GET /bucket/a", "").fails(s3error.SignatureDoesNotMatch)
		swapped.send("GET /bucket/a", "").fails(s3error.InvalidAccessKeyID)
		l.anonymous.send("GET /bucket/a?X-Amz-Signature=0123&X-Amz-Credential=AKann", "")
		l.ann.send("PUT /bucket/b", "", "X-Amz-Copy-Source: /bucket/a?X-Amz-Signature=0123")
		l.ann.send("DELETE /bucket/a", "").is(204)
		deletions := `<Delete><Quiet>true</Quiet><Object><Key>a</Key><VersionId>` + version + `</VersionId></Object><Object><Key>c</Key><VersionId>x</VersionId></Object></Delete>`
		sum := md5.Sum([]byte(deletions))
		l.ann.send("POST /bucket?delete", deletions, "Content-MD5: "+base64.StdEncoding.EncodeToString(sum[:])).is(200)
		log.Close()

		text := fs.Files()["/audit"]
		if secret := regexp.MustCompile(`secret-of|AKann|Signature=`).Find(text); secret != nil {
			t.Errorf("the log has %s:\n%s", secret, text)
		}
		var got []string
		for encoded := range bytes.Lines(text) {
			var e audit.Line
			if err := json.Unmarshal(encoded, &e); err != nil || e.RequestID == "" || e.Address != "192.0.2.1" || e.Bucket != "bucket" || !e.Time.Equal(time.Now()) {
				t.Errorf("%v: %s", err, encoded)
			}
			if got == nil && (e.RequestID != put.Header().Get("X-Amz-Request-Id") || e.BytesIn != 5) || len(got) == 1 && e.BytesOut != 5 {
				t.Errorf("the id or the bytes are wrong: %s", encoded)
			}
			if e.Version == version {
				e.Version = "V"
			} else if e.Marker && e.Version != "" {
				e.Version = "marker"
			}
			got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.KeyName+"/"+e.ClaimedName, e.Operation, e.Object, e.Version, e.CopySource, e.Status, e.Error)), " "))
		}
		want := []string{
			"ann/ PutObject a V 200",
			"ann/ GetObject a V 200",
			"bob/ GetObject a 403 AccessDenied",
			"/ann GetObject a 403 SignatureDoesNotMatch",
			"/ GetObject a 403 InvalidAccessKeyId",
			"/ none a 400 AuthorizationQueryParametersError",
			"ann/ CopyObject b /bucket/a 404 NoSuchKey",
			"ann/ DeleteObject a marker 204",
			"ann/ DeleteObjects 200",
			"ann/ DeleteObjects a V 200",
			"ann/ DeleteObjects c x 400 InvalidArgument",
		}
		if !slices.Equal(got, want) {
			t.Errorf("the log has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}
