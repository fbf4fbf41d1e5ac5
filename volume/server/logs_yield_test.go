package server_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/bulk"
)

func TestSlowRestoresOfLargeFilesHoldUpNoUpload(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		uploads := membudget.NewUploads(8<<20, time.Second)
		c := (&cluster{t: t, uploads: uploads}).start("a")
		c.master.grow(7, volume.Spec{}, "a")
		c.open(7, 1)
		var restores sync.WaitGroup
		var resume []func()
		for key := 1; key <= 2; key++ {
			n := file(fileID(7, key), strings.Repeat("x", 2<<20))
			record := encode(t, n)
			in, out := io.Pipe()
			restores.Go(func() {
				if _, err := c.node("a").Logs().PutRecord(t.Context(), 7, in, int64(len(record)), bulk.PutOptions{}); err != nil {
					t.Errorf("restore file %d: %v", key, err)
				}
			})
			_, _ = out.Write(record[:16]) // its header
			resume = append(resume, func() { _, _ = out.Write(record[16:]) })
			synctest.Wait()
		}
		time.Sleep(time.Minute)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if forwarded, err := uploads.AdmitWhole(ctx, 1000); err != nil {
			t.Errorf("an upload that another node forwards: %v", err)
		} else {
			forwarded.End()
		}
		if direct, err := uploads.Admit(&http.Request{ContentLength: 1000}, 1000, nil); err != nil {
			t.Errorf("an upload of a client: %v", err)
		} else {
			direct.End()
		}
		for _, send := range resume {
			send()
		}
		restores.Wait()
	})
}

func TestARestoreOfLargeFilesReachesTheRepairRate(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(8, volume.Spec{}, "a")
		c.open(8, 1)
		c.node("a").mustPut(t, fileID(8, 1), "a client") // so the throttle begins with its smallest share
		c.node("a").SetRepair(32<<20, false)
		l := saveLog(t, slices.Repeat([]string{strings.Repeat("x", 3<<20)}, 6)...)
		c.beginRestore(l, "a")
		time.Sleep(2 * time.Second)
		began := time.Now()
		c.finishRestore(l)
		if took := time.Since(began); took < time.Second/2 || took > 5*time.Second {
			t.Errorf("18 MiB took %v; the share begins with 2 MiB a second, and doubles each second", took)
		}
	})
}
