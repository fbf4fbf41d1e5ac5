//go:build e2e

package drill

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

// This file checks S3 on a whole cluster. No client runs.

// checkS3 holds metadata and bytes against the model, and ends all doubts.
func (w *world) checkS3(view cluster.View) {
	if !w.hasS3 {
		return
	}
	w.s3.sender.http.CloseIdleConnections()
	if (w.objects.isForgetful() || !w.s3.ready.Load()) && !w.s3.prepare() {
		w.fail(checkStatus, "the cluster is whole, and takes no key or no bucket")
	}
	w.checkMembers()
	w.checkHistories()
	for _, f := range w.objects.list() {
		w.checkFolder(f)
	}
	w.team.checkMetadata()
	w.deleteLostObjects()
	w.readAllObjects(w.addresses.Load().gateways)
	w.checkBlobRedundancy(view)
	for _, key := range w.objects.revoked {
		w.s3.checkRevoked(key)
	}
	w.checkHistories()
	if w.events != nil && w.objects.isForgetful() {
		w.events.forget(w.objects.sureBefore(time.Now()))
	}
	w.objects.newChapter()
	w.team.prepare()
	w.team.readAll()
	w.prepareTargets()
	w.checkTargets()
	for _, h := range w.hosts {
		h.lacksMetadata = false
	}
}

func (w *world) checkHistories() {
	for _, f := range w.objects.list() {
		if err := f.checkLinearizable(w.journal.began); err != nil {
			w.fail(checkObjects, "%v", err)
		}
	}
}

// readRows calls f with the rows of a master, once they have all that was acknowledged.
func (w *world) readRows(h *host, f func(metagroup.Snapshot) error) {
	rows, err := h.process.Daemon().Metadata().Snapshot(context.Background())
	if err != nil {
		w.fail(checkStatus, "the cluster is whole, and %s has no metadata: %v", h, err)
	}
	if err := errors.Join(f(rows), rows.Close()); err != nil {
		w.fail(checkObjects, "the metadata of %s is wrong: %v", h, err)
	}
}

// checkMembers checks that each master has rows that fit together, and that all have the same.
func (w *world) checkMembers() {
	w.await("the masters never have the same entries of the metadata", func() error {
		sums := map[uint64]string{}
		for _, h := range w.masters() {
			w.readRows(h, func(rows metagroup.Snapshot) error {
				index, indexErr := metadata.Applied(rows)
				sum, sumErr := sumOfRows(rows)
				if other, ok := sums[index]; ok && other != sum {
					return fmt.Errorf("after entry %d they differ from another master's", index)
				}
				sums[index] = sum
				return errors.Join(indexErr, sumErr, metadata.Verify(rows))
			})
		}
		if len(sums) > 1 {
			return fmt.Errorf("%v", sums)
		}
		return nil
	})
}

func sumOfRows(rows metadata.Reader) (string, error) {
	cursor, err := rows.Scan([]byte{0}, []byte{0xff})
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for ok := cursor.Seek([]byte{0}); ok; ok = cursor.Next() {
		fmt.Fprintf(sum, "%x=%x,", cursor.Key(), cursor.Value())
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), cursor.Close()
}

// export returns all keys and buckets, and the objects of bucketName.
func (w *world) export() (items []metadata.Item) {
	bucket := ""
	for _, item := range w.exportAll() {
		if item.Bucket != nil {
			bucket = item.Bucket.Name
		}
		if item.Target == nil && (item.Object == nil || bucket == bucketName) {
			items = append(items, item)
		}
	}
	return items
}

func (w *world) exportAll() (items []metadata.Item) {
	w.readRows(w.masters()[0], func(rows metagroup.Snapshot) error {
		return metadata.Export(rows, func(item metadata.Item) error { items = append(items, item); return nil })
	})
	return items
}

// checkFolder checks what the histories cannot: what the metadata must keep although it may forget.
func (w *world) checkFolder(f *folder) {
	began := time.Now()
	seen, r := w.s3.list(w.addresses.Load().gateways[0], f, "")
	if !r.ok() {
		w.fail(checkStatus, "the cluster is whole, and %s cannot be listed: %s", f.prefix, r)
	}
	w.checkStates(f, seen, began)
	for key, etag := range seen {
		if w.objects.isForgetful() { // what is there now is owed from now on
			f.end(f.begin(access{key: key, isWrite: true, isFound: true, etag: etag}), succeeded, etags{})
		}
	}
}

// checkStates checks the objects that a folder had at a time.
func (w *world) checkStates(f *folder, seen etags, at time.Time) {
	for key, etag := range seen {
		if states := f.statesBetween(key, w.objects.sureBefore(at), at); !slices.Contains(states, etag) {
			w.fail(checkObjects, "%s has the ETag %q, and must have one of %q", f.path(key), etag, states)
		}
	}
}

// findKey returns the folder of a path.
func (m *objects) findKey(path string) (_ *folder, key int) {
	f := find(m.list(), func(f *folder) bool { return strings.HasPrefix(path, f.prefix) })
	if f != nil {
		key, _ = strconv.Atoi(strings.TrimPrefix(path, f.prefix))
	}
	return f, key
}

// s3Report is the output of weedd s3 check.
type s3Report struct {
	collector.Counts
	MissingBlobs []collector.Missing `json:"missing_blobs"`
	Skipped      []collector.Skipped `json:"skipped_volumes"`
}

func (w *world) runS3Check(flags ...string) (report s3Report, passed bool) {
	stdout, stderr, code := w.operator.exec(nil, w.operator.withMasters(append([]string{"s3", "check", "--json"}, flags...)...)...)
	w.journal.note("$ weedd s3 check %s\n%s%sexit code %d", strings.Join(flags, " "), strings.Join(strings.Fields(string(stdout)), " "), stderr, code)
	return report, json.Unmarshal(stdout, &report) == nil && code == 0
}

// deleteLostObjects deletes what weedd s3 check reports. The status is healthy, so the operator has accepted each loss.
func (w *world) deleteLostObjects() {
	report, passed := w.runS3Check()
	missing := report.MissingBlobs
	if !passed && (len(missing) == 0 || len(report.Skipped) > 0) {
		w.fail(checkStatus, "the cluster is whole, and weedd s3 check fails: %+v", report)
	}
	w.checkLosses(missing)
	for _, m := range missing {
		if !m.Accepted {
			w.fail(checkStatus, "the cluster is healthy, and %s/%s lacks the blob %s", m.Bucket, m.Key, m.Blob)
		}
	}
	owners := w.blobOwners()
	gateway := w.addresses.Load().gateways[0]
	for _, m := range missing {
		if f, key := w.objects.findKey(m.Key); m.Bucket != bucketName {
			w.team.deleteLost(m.Bucket, owners[m.Blob])
		} else if owners[m.Blob] == nil {
			w.abortUploads(m.Key)
		} else if !w.s3.delete(gateway, f, access{key: key, ifMatch: owners[m.Blob].ETag}) {
			w.fail(checkStatus, "the cluster is whole, and %s cannot be deleted", m.Key)
		}
	}
}

// blobOwners returns the version that each blob is of.
func (w *world) blobOwners() map[string]*metadata.Object {
	owners := map[string]*metadata.Object{}
	for _, item := range w.exportAll() {
		for _, blob := range slices.Concat(item.Blobs...) {
			owners[blob.ID.String()] = item.Object
		}
	}
	return owners
}

func (w *world) checkLosses(missing []collector.Missing) {
	owners := w.blobOwners()
	for _, m := range missing {
		w.checkLoss(m, owners[m.Blob])
	}
}

// checkLoss fails unless a fault explains a missing blob. The object is nil for a part of an upload.
func (w *world) checkLoss(m collector.Missing, o *metadata.Object) {
	blob, err := volume.ParseFileID(m.Blob)
	w.must(err)
	sent, mayBeCollected := time.Time{}, w.objects.isForgetful()
	if f, key := w.objects.findKey(m.Key); o != nil && m.Bucket != bucketName {
		sent = w.team.firstSent(o.ETag)
	} else if o != nil {
		// An object that returns may find its bytes collected, if another write had replaced it, or resealing had replaced its blobs (limit 4).
		sent = f.firstSent(key, o.ETag)
		mayBeCollected = mayBeCollected && (f.wasContested(key, sent) || w.encryption.hasResealed.Load())
	}
	if !mayBeCollected && !w.objects.wasDestroyed(blob, sent) {
		w.fail(checkObjects, "%s lacks the blob %s, though a disk had it after every fault", m.Key, m.Blob)
	}
}

func (w *world) abortUploads(prefix string) {
	gateway := w.addresses.Load().gateways[0]
	var l listing
	r := w.s3.send(gateway, s3Request{method: http.MethodGet, path: "?uploads&prefix=" + prefix})
	err := xml.Unmarshal(r.body, &l)
	for i := 0; i < len(l.Upload) && r.ok(); i++ {
		r = w.s3.send(gateway, s3Request{method: http.MethodDelete, path: l.Upload[i].Key + "?uploadId=" + l.Upload[i].UploadId})
	}
	if err != nil || !r.ok() {
		w.fail(checkStatus, "the cluster is whole, and the uploads of %q cannot be aborted: %s", prefix, r)
	}
}

// readAllObjects reads each object at one of the gateways.
func (w *world) readAllObjects(gateways []string) {
	for i, f := range w.objects.list() {
		for key := range folderKeys {
			if f.guess(key) == "" {
				continue
			}
			if _, r := w.s3.get(choose(i+key, gateways...), f, key, byteRange{}); !r.ok() && r.code() != s3error.NoSuchKey {
				w.fail(checkObjects, "the cluster was whole, and %s cannot be read: %s", f.path(key), r)
			}
		}
	}
}

// inspectObjects fails if the status says that the cluster is healthy, and no gateway serves some object. Faults may be in
// effect.
func (w *world) inspectObjects(view cluster.View) {
	if !saysHealthy(view) || !w.s3.ready.Load() || w.objects.isForgetful() {
		return
	}
	err := w.readBucketAnywhere(bucketName, appKey)
	for _, f := range w.team.features {
		if w.team.isActive.Load() {
			err = errors.Join(err, w.readBucketAnywhere(f.bucket(), teamKey))
		}
	}
	if view, _ := w.operator.status(); err != nil && saysHealthy(view) && w.objects.acceptedLosses == 0 {
		w.fail(checkStatus, "the cluster is healthy, and %v", err)
	}
}

// readBucketAnywhere returns an error for the first version that no gateway serves.
func (w *world) readBucketAnywhere(bucket string, as credentials) error {
	gateways := slices.Clone(w.addresses.Load().gateways)
	get := func(path string) (r s3Response, failures error) {
		for i, gateway := range gateways {
			r = w.s3.send(gateway, s3Request{bucket: bucket, method: http.MethodGet, path: path, as: as}, s3error.NoSuchVersion)
			if r.ok() || r.code() == s3error.NoSuchVersion { // a rule or a request in doubt may have deleted it
				gateways[0], gateways[i] = gateways[i], gateways[0] // it is asked first from now on
				return r, nil
			}
			failures = errors.Join(failures, errors.New(r.String()))
		}
		return r, fmt.Errorf("no gateway serves %s/%s:\n%w", bucket, path, failures)
	}
	listing, err := get("?versions")
	if err != nil {
		return err
	}
	for _, v := range (place{c: w.s3, bucket: bucket}).parseVersions(listing) {
		if v.etag == "" {
			continue
		}
		r, err := get(versionPath(v))
		if err != nil {
			return err
		}
		if r.ok() && !bytes.Equal(r.body, w.objects.plainBytes(bucket, v.key, r.etag())) {
			w.fail(checkObjects, "%s of %s has %d wrong bytes: %s", v, bucket, len(r.body), r)
		}
	}
	return nil
}

// checkBlobRedundancy holds a status that passes --whole against the disks.
func (w *world) checkBlobRedundancy(view cluster.View) {
	items := w.exportAll()
	disks, entries := w.readDisks(), entries(view)
	for _, item := range items {
		var offset int64
		for _, blob := range slices.Concat(item.Blobs...) {
			want := contentOf(w.objects.storedBytes(item.Object)[offset:][:blob.Size])
			if err := disks.redundancy(blob.ID, want, entries[blob.ID.Volume]); err != nil {
				w.fail(checkStatus, "the cluster is whole, and the blob %s of %s is not safe: %v", blob.ID, item.Object.Key, err)
			}
			offset += blob.Size
		}
	}
}

// readObjectsWithout proves what --whole promises, while h is stopped.
func (w *world) readObjectsWithout(h *host) {
	if w.hasS3 {
		w.readAllObjects(slices.DeleteFunc(slices.Clone(w.addresses.Load().gateways), func(g string) bool { return g == h.gatewayAddr() }))
	}
}

// garbageAfter is s3.garbage_after. It is so short that garbage is collected among the faults.
const garbageAfter = 10 * time.Second

// checkS3Rest lets two days pass. Then the disks must have exactly the blobs that objects refer to, and
// none once all objects are deleted.
func (w *world) checkS3Rest() {
	if !w.hasS3 {
		return
	}
	state := w.metadataState()
	collection := volume.ReservedCollection(state.Store)
	for _, name := range state.Leftovers {
		w.operator.run("collection", "delete", "--yes", name)
	}
	isResealed := w.resealAll()
	w.abortUploads("")
	if w.site != nil {
		w.team.at(replicaBucket).abortUploads()
	}
	if w.shape.secrets && w.team.wasPrepared {
		w.team.at(secretBucket).abortUploads()
	}
	if report, _ := w.runS3Check(); w.objects.everForgot && (report.Spared.Blobs > 0 || w.shape.team || w.shape.trash > 0) { // lifecycle and trash wait for it too
		w.runS3Check("--sweep")
	}
	w.team.checkMetadata()
	w.passTwoDays()
	w.await("after two days, no object refers to these blobs", func() error { return w.findOrphans(collection) })
	if report, passed := w.runS3Check(); !passed || report.Young.Blobs+report.Spared.Blobs+report.Orphans.Blobs > 0 {
		w.fail(checkObjects, "an object refers to each blob, and weedd s3 check says: %+v", report)
	}
	if isResealed {
		w.retireKeys()
	}
	w.readAllObjects(w.addresses.Load().gateways)
	w.team.checkLater()
	w.deleteObjects()
	w.removeTargets()
	w.team.deleteAll()
	if w.shape.small { // garbage has its default time
		w.passTwoDays()
	}
	w.await("deleted objects keep their space", func() error {
		w.operator.request(w.addresses.Load().masters[0], "/vol/vacuum?garbageThreshold=0.001")
		return errors.Join(w.findOrphans(collection), w.findLargeRecords(collection))
	})
	w.checkMembers()
	w.checkHistories()
}

// passTwoDays moves all clocks. The collector gets a turn for each day. It notes the ceiling once an hour,
// and the store's time follows a jump only after some seconds. So the last hour of each day passes by itself.
func (w *world) passTwoDays() {
	poll := garbageAfter // of the collector
	if w.shape.small {
		poll = time.Minute
	}
	for range 2 {
		w.skip(day - time.Hour)
		w.sleep(storeTimeLag)
		w.skip(time.Hour)
		w.sleep(poll + time.Second)
	}
}

const day = 24 * time.Hour

func (w *world) skip(d time.Duration) {
	w.journal.note("%v pass", d)
	w.skipped.Add(int64(d))
}

func (w *world) findOrphans(collection string) (err error) {
	items := w.exportAll()
	stored := w.readDisks().intactBlobs(func(c *storedCopy) bool { return c.collection == collection })
	for _, item := range items {
		for _, blob := range slices.Concat(item.Blobs...) {
			delete(stored, blobID{blob.ID.Volume, blob.ID.Key})
		}
	}
	for id, c := range stored {
		err = errors.Join(err, fmt.Errorf("key %x of volume %d, with %s", uint64(id.key), id.volume, c))
	}
	return err
}

func (w *world) deleteObjects() {
	for _, item := range w.export() {
		if item.Object == nil {
			continue
		}
		if f, key := w.objects.findKey(item.Object.Key); !w.s3.delete(w.addresses.Load().gateways[0], f, access{key: key}) {
			w.fail(checkStatus, "the cluster is whole, and %s cannot be deleted", item.Object.Key)
		}
	}
}

// findLargeRecords returns an error if a file of a collection still has the bytes of a large blob.
func (w *world) findLargeRecords(collection string) error {
	for _, h := range w.present() {
		for _, d := range h.disks {
			files, all := volumeFiles(d)
			for _, name := range all {
				if collectionOf(name) == collection && holdsRecords(name) &&
					slices.ContainsFunc(parseLog(files[name]), func(r record) bool { return r.content.size > chunkSize/8 }) {
					return fmt.Errorf("%s:%s%s", h, d.path, name)
				}
			}
		}
	}
	return nil
}
