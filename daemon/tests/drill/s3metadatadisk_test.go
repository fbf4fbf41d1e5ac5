//go:build e2e

package drill

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata/metagroup"
)

// This file has faults of the disk with the metadata. These need a whole cluster, so no seed draws them.

// fullMetadata leaves the metadata of one master nearly no space for a while. The others are a majority, so S3 must go on
// under the lead of one of them.
func fullMetadata(w *world, h *host, _ step) {
	if !w.s3.ready.Load() || len(w.masters()) < 3 {
		return
	}
	h = w.master(h)
	h.metadataNearlyFull.Store(true)
	defer h.metadataNearlyFull.Store(false)
	w.sleep(noticeTime)
	if w.host(-1) == h {
		w.fail(checkServed, "the disk with the metadata is nearly full on %s, and it still leads the metadata after %v", h, noticeTime)
	}
	view, _ := w.operator.status()
	if !slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Type == "names-disk-full" }) {
		w.fail(checkStatus, "the disk with the metadata is nearly full on %s, and the status does not say so", h)
	}
}

// damageTable damages a table of a master's metadata where only the scrub reads: Pebble keeps the intact file open. After
// the scrub the table must be gone, or the status must tell.
func damageTable(w *world, h *host, _ step) {
	const firstScrub = time.Minute // after a start
	if !w.s3.ready.Load() {
		return
	}
	h = w.master(h)
	w.clients.pause() // their rows could make a compaction replace the table
	defer w.clients.start()
	path := h.openTable()
	table, err := os.ReadFile(path)
	w.must(err)
	w.journal.note("flip a byte of %s", path)
	table[20] ^= 1
	w.must(errors.Join(os.Remove(path), os.WriteFile(path, table, 0o600)))
	h.noteMetadataLost()
	w.sleep(firstScrub + noticeTime)
	view, _ := w.operator.status()
	if left, _ := os.ReadFile(path); bytes.Equal(left, table) && saysHealthy(view) {
		w.fail(checkStatus, "the cluster is healthy, and %s has been damaged since before its scrub", path)
	}
}

// openTable makes a master write a table, and restarts it. It returns the path of a table that it has read since.
func (h *host) openTable() string {
	w := h.w
	w.growLog(34) // a checkpoint is due after 32 MiB
	w.await("the metadata gets no checkpoint", func() error {
		if len(h.metadataFiles("checkpoints/*[0-9]")) == 0 {
			return errors.New(h.String())
		}
		return nil
	})
	h.stop()
	h.start()
	w.sleep(noticeTime)
	w.readRows(h, func(rows metagroup.Snapshot) error {
		_, err := sumOfRows(rows)
		return err
	})
	return h.metadataFiles("rows/*.sst")[0]
}

// damageLog stores some objects, kills the only master, and damages the entry of the first one in its log. A recovery
// must then drop the others too.
func damageLog(w *world, h *host, _ step) {
	if !w.s3.ready.Load() || len(w.masters()) != 1 {
		return
	}
	h = w.master(h)
	f := w.objects.newFolder()
	for key := range folderKeys {
		if !w.s3.put(h.gatewayAddr(), f, access{key: key}, s3Request{body: drawBody(w.s3.random)}) {
			return
		}
	}
	h.kill()
	h.reap()
	first := []byte(f.path(0))
	for _, path := range slices.Concat(h.metadataFiles("raft.db"), h.metadataFiles("journal")) {
		log, err := os.ReadFile(path)
		w.must(err)
		w.journal.note("damage the entry of %s in %s", first, path)
		w.must(os.WriteFile(path, bytes.ReplaceAll(log, first, bytes.ToUpper(first)), 0o600))
	}
	h.doomedUploads = folderKeys - 1
	h.start()
}

// damageJournal kills a master, and fills its journal with zeros, so that its log only seems to end early. The
// master must notice that, or it would vote for a leader that lacks what it has acknowledged.
func damageJournal(w *world, h *host, s step) {
	h = w.master(h)
	h.kill()
	h.reap()
	found := h.metadataFiles("journal")
	if len(found) == 0 {
		w.fail(checkStatus, "%s has no journal", h)
		return
	}
	journal, err := os.ReadFile(found[0])
	w.must(errors.Join(err, os.WriteFile(found[0], make([]byte, len(journal)), 0o600)))
	h.noteMetadataLost()
	w.sleep(s.lasts)
	h.start()
	w.await("the damaged journal is not set aside", func() error {
		if len(h.metadataFiles("../member.damaged-*/journal")) == 0 {
			return errors.New(h.String())
		}
		return nil
	})
}

var droppedUploadsPattern = regexp.MustCompile(`dropped: .* (\d+) uploaded object`)

// checkDropsAreTold fails unless each output of weedd recover counts the uploads that it is known to drop.
func (w *world) checkDropsAreTold(h *host, outputs ...string) {
	for _, output := range outputs {
		told := 0
		if m := droppedUploadsPattern.FindStringSubmatch(output); m != nil {
			told, _ = strconv.Atoi(m[1]) // only digits
		}
		if told < h.doomedUploads {
			w.fail(checkAdvice, "weedd recover drops at least %d acknowledged objects, and says:\n%s", h.doomedUploads, output)
		}
	}
}
