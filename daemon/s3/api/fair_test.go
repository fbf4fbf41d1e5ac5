package api

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
)

func TestSlowDocumentsOfOneKeyLeaveMemoryForAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.gateway.SetLimits(Limits{Documents: 16 << 20, Hold: time.Second})
		l.bob.send("PUT /other", "").is(200)
		var running sync.WaitGroup
		defer running.Wait()
		rest, client := io.Pipe()
		defer client.Close()
		beginning := make([]byte, 70<<10)
		for range 100 {
			slow := l.ann.request("POST /bucket?delete", "")
			slow.Body, slow.ContentLength = io.NopCloser(io.MultiReader(bytes.NewReader(beginning), rest)), 1<<20
			running.Go(func() { l.serve(slow) })
		}
		synctest.Wait()
		l.bob.send("GET /other", "").is(200)
		l.ann.send("GET /bucket", "").fails(s3error.SlowDown)
	})
}
