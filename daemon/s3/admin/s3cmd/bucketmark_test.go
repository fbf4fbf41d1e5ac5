package s3cmd_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"weedd/daemon/cli/clitest"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/admin/s3cmd"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/declaration"
)

func TestABucketIsMarkedAsLikeMinIO(t *testing.T) {
	m := startMaster(t)
	says := func(line string, texts ...string) {
		t.Helper()
		stdout, stderr, err := clitest.RunCommand(t, s3cmd.Command(), append(strings.Fields(line), "--master", m.addr)...)
		for _, text := range texts {
			if got := fmt.Sprint(stdout, stderr, err); !strings.Contains(got, text) {
				t.Errorf("%s: no %q in %s", line, text, got)
			}
		}
	}
	const mark = "bucket set photos --like-minio"
	says("bucket add photos --versioning --like-minio --json", `"like_minio": true`)
	says("bucket set photos --acl public-read", "allows nothing")
	says(mark+"=false", "become public: 0,", "was changed")

	const denial = `{"Version":"2012-10-17","Statement":[{%s"Effect":"Deny","Action":"s3:GetObject","Resource":"arn:aws:s3:::%s//secret/*"}]}`
	m.must("key add app")
	m.do(metadata.Command{PutKeyPolicy: &metadata.PutKeyPolicy{Key: "app", Policy: metadata.KeyPolicy{Name: "p", Text: fmt.Sprintf(denial, "", "pho*")}}})
	says(mark, "a policy of key app has a denial")
	m.do(metadata.Command{DeleteKey: new("app")})
	m.do(metadata.Command{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: new(fmt.Sprintf(denial, `"Principal":"*",`, "photos"))}})
	says(mark, "its policy has a denial")
	m.do(metadata.Command{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: new("")}})

	m.do(metadata.Command{Bucket: photos, PutObject: &metadata.PutObject{Key: "private"}})
	for i := range metadata.MaxPage + 2 {
		m.do(metadata.Command{Bucket: photos, PutObject: &metadata.PutObject{Key: fmt.Sprint(i % metadata.MaxPage), Meta: metadata.Meta{ACL: rights.PublicRead}}})
	}
	says(mark, "become private: 1000, and 2 old versions", "add --yes")
	says(mark+" --yes", "was changed")
	says(mark, "is so already")
	says(mark+"=false", "become public: 1000,", "add --yes")
	says("bucket list", "like MinIO")
}

func TestADeclarationMarksOnlyANewBucket(t *testing.T) {
	m := startMaster(t)
	m.must("bucket add older")
	var log strings.Builder
	declared := []declaration.Bucket{{Name: "older", Anonymous: "none", LikeMinIO: new(true)}, {Name: "newer", Anonymous: "none", LikeMinIO: new(true)}}
	declaration.NewApplier(declaration.Options{
		Buckets: declared, Metadata: m.store,
		Note: func(context.Context, metadata.Report) {}, Log: slog.New(slog.NewTextHandler(&log, nil)),
	}).Run(t.Context())
	if list := m.must("bucket list"); strings.Count(list, "like MinIO") != 1 || !strings.Contains(log.String(), "weedd s3 bucket set older --like-minio") {
		t.Errorf("%s%s", list, &log)
	}
}
