package daemontest_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// backUpFilesAndRebuild saves files in the volumes 1 to 3, loses the cluster, and goes on with a new one.
func (h *s3BackupHost) backUpFilesAndRebuild(hosts int, settings ...func(int, *config.Config)) (files map[string][]byte) {
	for _, query := range []string{"", "collection=docs", "collection=pics"} {
		h.put(query, 100)
	}
	h.s3("PUT", "/photos/old", "from the backup")
	h.backUp()
	files, h.files = h.files, map[string][]byte{}
	h.node().Kill()
	h.c = h.c.Neighbor().Start(hosts, append(settings, s3BackupSettings)...)
	h.c.AddS3Key("app")
	return files
}

func TestObjectsOfATrialMoveOutOfTheWayOfARestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		files := h.backUpFilesAndRebuild(3, twoCopies)
		h.s3("PUT", "/trial", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		h.s3("PUT", "/trial/held", "held", "X-Amz-Object-Lock-Legal-Hold", "ON")
		h.putInParts("/trial/parts", "in parts")
		upload := h.beginUpload("/trial/open")
		part, _ := h.s3("PUT", "/trial/open?partNumber=1&uploadId="+upload, "still open")
		away := h.holders(h.blobsOf("trial", "held")[0][0].ID.String())[0]
		h.restore(0, "--dry-run", "would restore 3 volumes", "in place of this cluster's own volume")

		// A host returns with its copy of a volume whose number means another one by then.
		away.Stop()
		h.restore(0, "", "restored 1 object")
		h.c.Expect("copy set aside", "copy set aside instead of deleted")
		away.Start()
		h.c.AwaitReady()
		h.c.AwaitWhole()
		h.c.Await("the host has given up its copies of S3's old volumes", func() error {
			for fid := range files {
				if status, body, _ := away.Do("GET", "/"+fid, nil); status == http.StatusUnauthorized {
					return fmt.Errorf("%s: %s", fid, body)
				}
			}
			return nil
		})
		h.c.WantFiles(files)
		h.s3("POST", "/trial/open?uploadId="+upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+part.Get("ETag")+"</ETag></Part></CompleteMultipartUpload>")
		for target, want := range map[string]string{"/trial/held": "held", "/trial/parts": "in parts", "/trial/open": "still open", "/photos/old": "from the backup"} {
			h.wantObject(target, want)
		}
		h.c.Await("the garbage in the deleted volumes is collected", func() error {
			h.do(metadata.Command{Hold: &metadata.Hold{ID: "none"}})
			if h.summary().Garbage > 0 {
				return fmt.Errorf("%+v", h.summary())
			}
			return nil
		})
		h.files = files
		h.backUp()
	})
}

func TestAVolumeOfATrialStaysWhileAnObjectOrABackupNeedsIt(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		files := h.backUpFilesAndRebuild(1)
		h.s3("PUT", "/trial", "")
		h.s3("PUT", "/trial/first", "first")

		// The leader does not take the command's word that the objects have moved.
		h.c.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{1}}})
		asked := cluster.RestoreVolume{Volume: 1, Origin: "other", Restoring: volume.Restoring{Log: volume.LogPrefix{End: 8}}}
		out, err := h.c.TryOperate(cluster.Operation{Restore: &cluster.Restore{Cluster: "other", Reuse: true, Volumes: []cluster.RestoreVolume{asked}}})
		if err != nil || out.Restore[0].State != cluster.RestoreRefused {
			t.Fatalf("%+v, %v", out.Restore, err)
		}

		// A backup of the new cluster needs the old blobs.
		h.do(metadata.Command{Hold: &metadata.Hold{ID: "backup", For: time.Hour}})
		h.restore(1, "", "while a backup or an upload runs")
		for _, v := range h.c.Operate(cluster.Operation{Inventory: &cluster.InventoryQuery{}}).Inventory.Volumes {
			if volume.IsReserved(v.Entry.Spec.Collection) && v.Entry.State == volume.StateReadOnly {
				t.Errorf("volume %d stays read-only", v.Entry.Volume)
			}
		}
		h.do(metadata.Command{Hold: &metadata.Hold{ID: "backup"}})

		h.restore(0, "", "in place of this cluster's own")
		h.wantObject("/trial/first", "first")
		h.c.WantFiles(files)
	})
}

func TestAVolumeOfATrialStaysWhileAnUploadNeedsIt(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		files := h.backUpFilesAndRebuild(1)
		h.s3("PUT", "/trial", "")
		data := bytes.Repeat([]byte("x"), 2<<20+1000)
		finish := h.beginPut("/trial/slow", data, 2<<20+1)
		status := make(chan int, 1)
		time.AfterFunc(10*time.Second, func() { status <- finish() })
		h.restore(0, "", "restored 3 volumes", "in place of this cluster's own volume 1")
		if got := <-status; got != http.StatusOK {
			t.Fatalf("the upload got %d", got)
		}
		h.wantObject("/trial/slow", string(data))
		h.c.WantFiles(files)
	})
}

// beginPut sends the first bytes of an object, and waits until a blob of it is stored.
func (h *s3BackupHost) beginPut(target string, data []byte, first int) (finish func() int) {
	r, w := io.Pipe()
	req := h.node().S3Request(h.key, "PUT", target, r)
	req.ContentLength = int64(len(data))
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if res, err := h.c.HTTP.Do(req); err == nil {
			res.Body.Close()
			status <- res.StatusCode
		}
	}()
	w.Write(data[:first])
	time.Sleep(time.Second)
	return func() int {
		w.Write(data[first:])
		w.Close()
		return <-status
	}
}

func TestFilesOfATrialGiveTheirNumbersUpOnceTheyAreDeleted(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		files := h.backUpFilesAndRebuild(1)
		h.put("collection=trial", 100)
		unnamed := h.put("", 100)
		trial := maps.Clone(h.files)
		masters := " --master " + h.node().Self.MasterHTTP
		h.run(0, "backup /trial"+masters)
		h.restore(1, "", "nothing was restored", "weedd collection delete trial", "weedd ls '(default)' | weedd rm -")
		h.c.WantFiles(trial)

		h.run(0, "collection delete trial --yes"+masters)
		h.delete(unnamed)
		h.restore(0, "", "restored 3 volumes")
		h.c.WantFiles(files)
		for fid := range trial {
			wantStatus(t, h.node(), "GET", fid, http.StatusNotFound, "")
		}
		if said := h.run(1, "restore /trial"+masters, "uses that number for other files"); strings.Contains(said, "in use and left alone") {
			t.Errorf("a volume of the trial passes for the restored one: %s", said)
		}
	})
}
