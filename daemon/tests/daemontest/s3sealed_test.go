package daemontest_test

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"slices"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// entryOf returns the catalog's entry of a volume; the zero value if no leader tells it.
func (l *blobLab) entryOf(id volume.ID) volume.Entry {
	view, _ := l.View()
	for _, v := range view.Volumes {
		if v.Entry.Volume == id {
			return v.Entry
		}
	}
	return volume.Entry{}
}

func TestEncryptedAndPlainObjectsShareAVolumeThroughItsLife(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, threeFullNodes, func(cfg *config.Config) {
			cfg.Limits.FileSize, cfg.Master.WritableVolumes, cfg.Master.Files, cfg.S3.GarbageAfter = 2*config.MiB, 1, false, config.Default().S3.GarbageAfter
			cfg.S3.GarbageAfterSet = true
		})
		var picture bytes.Buffer
		if err := png.Encode(&picture, image.NewGray(image.Rect(0, 0, 40, 20))); err != nil {
			t.Fatal(err)
		}
		objects := map[string][]byte{"/plain": l.bytes(1000), "/during": l.bytes(3<<20 + 1<<19), "/picture": picture.Bytes()}
		l.must(l.Nodes[0], http.MethodPut, "/plain", objects["/plain"])
		finish := l.beginPut(l.Nodes[1], "/during", objects["/during"])
		l.Encrypt(daemontest.KeyA)
		if status := finish(); status != http.StatusOK || slices.ContainsFunc(l.blobsOf("during"), func(b metadata.Blob) bool { return !b.IsSealed() }) {
			t.Fatalf("the upload during which encryption began has got %d, and the blobs %v", status, l.blobsOf("during"))
		}
		l.must(l.Nodes[2], http.MethodPut, "/picture", objects["/picture"])
		readAll := func() {
			for _, n := range l.Nodes {
				for path, data := range objects {
					l.expect(n, path, data)
				}
			}
		}
		readAll()

		id := l.blobsOf("during")[0].ID.Volume
		l.Skip(2 * config.Default().S3.GarbageAfter)
		l.awaitCounts(4, 0) // the plain blobs of that upload are deleted
		l.Await("the volume is compacted", func() error {
			_, _, said := l.weedd("s3 compact")
			if l.entryOf(id).Generation == 0 {
				return fmt.Errorf("not yet: %s", said)
			}
			return nil
		})
		readAll()

		l.OrderShards(id)
		l.Await("the volume is only in shards", func() error {
			if e := l.entryOf(id); e.Coding == nil || e.Coding.Stage != volume.CodingDone {
				return fmt.Errorf("%+v", e)
			}
			return nil
		})
		readAll()
		if small, err := png.DecodeConfig(bytes.NewReader(l.must(l.Nodes[0], http.MethodGet, "/picture?width=10", nil))); err != nil || small.Width != 10 {
			t.Errorf("the picture is %d wide, %v", small.Width, err)
		}
		l.awaitCounts(4, 0)
	})
}
