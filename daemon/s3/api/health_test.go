package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
)

func TestTheHealthChecksOfMinIOAnswerUnlessABucketHasThatName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		for _, check := range []string{"live", "ready", "cluster", "cluster/read"} {
			l.anonymous.send("GET /minio/health/"+check, "").is(200, "ready")
			l.anonymous.send("HEAD /minio/health/"+check, "").is(200)
		}
		l.anonymous.send("GET /minio/health/cluster?maintenance=true", "").lacks("ready") // it asks whether the node may be stopped
		l.anonymous.send("GET http://minio.example.org/health/live", "").fails(s3error.NoSuchBucket)
		l.ann.send("GET /minio/health/live", "").fails(s3error.NoSuchBucket)

		l.metadata.before = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		began := time.Now()
		l.anonymous.send("GET /minio/health/ready", "").is(503, "metadata")
		if took := time.Since(began); took != healthWait {
			t.Errorf("the check took %v", took)
		}
		l.metadata.before = nil

		l.ann.send("PUT /minio", "").is(200)
		l.ann.send("PUT /minio/health/live", "an object", "X-Amz-Acl: public-read").is(200)
		l.anonymous.send("GET /minio/health/live", "").is(200, "an object")
		l.anonymous.send("GET /minio/health/ready", "").fails(s3error.AccessDenied)
	})
}
