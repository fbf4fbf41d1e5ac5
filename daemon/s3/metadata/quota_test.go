package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func (l *lab) setQuota(q metadata.Quota) {
	l.t.Helper()
	l.must(metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Quota: &q}})
}

func TestOnlyAdminsSetAQuotaAndPassIt(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.AccessDenied, l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{}}}))
	l.expect(s3error.InvalidArgument, metadata.Command{Caller: admin, Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: -1}}})
	l.setQuota(metadata.Quota{Bytes: 10})
	l.must(l.put("a", l.content(7)))
	refused := l.content(4)
	if _, err := l.do(l.put("b", refused)); err == nil || !strings.Contains(err.Error(), `"photos" has a quota of 10 bytes and uses 7, so 4 more`) {
		t.Errorf("the refusal is %v", err)
	}
	equal(t, l.garbageBlobs(), refused.Blobs)
	l.must(metadata.Command{Caller: admin, Bucket: photos, RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "b", Size: 9}, Content: l.content(9)}})
	equal(t, l.summary().Usage.Bytes, 16)
}

// The oracle is the same command without a quota. With one it must be refused exactly if it would
// grow the bucket past a limit. Room must foresee that.
func TestAQuotaRefusesExactlyWhatGrowsABucketPastIt(t *testing.T) {
	refused, passedOver := 0, 0
	for seed := range uint64(12) {
		l, rng := newLab(t), rand.New(rand.NewPCG(seed, 0))
		var quota metadata.Quota
		var uploads []*metadata.CompleteUpload
		for step := range 80 {
			if rng.IntN(8) == 0 {
				quota = metadata.Quota{Bytes: rng.Int64N(30), Objects: rng.Int64N(7)}
				l.setQuota(quota)
			}
			if seed%3 > 0 && rng.IntN(15) == 0 {
				state := []metadata.Versioning{metadata.VersioningEnabled, metadata.VersioningSuspended}[rng.IntN(2)]
				l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: &state}}))
			}
			c, room := l.randomWrite(rng, uploads)
			before, after := l.summary().Usage, l.usageWithoutQuota(c)
			over := quota.Bytes > 0 && after.Bytes > max(quota.Bytes, before.Bytes) ||
				quota.Objects > 0 && after.CountedObjects() > max(quota.Objects, before.CountedObjects())
			if room != nil {
				if _, err := metadata.Ask(l.table, metadata.Query{Caller: admin, Bucket: photos, Room: room}); over != (err != nil) && (over || after != before) {
					t.Fatalf("seed %d, step %d: Room says %v of %+v to %+v under %+v", seed, step, err, before, after, quota)
				}
			}
			result, err := l.do(c)
			if over != (s3error.CodeOf(err) == s3error.QuotaExceeded) || over && (c.DeleteObjects != nil || c.CompleteUpload != nil) {
				t.Fatalf("seed %d, step %d: %v for %+v to %+v under %+v", seed, step, err, before, after, quota)
			}
			if result.UploadID != "" {
				uploads = append(uploads, &metadata.CompleteUpload{Upload: metadata.UploadRef{Key: c.CreateUpload.Key, ID: result.UploadID}})
			}
			if over {
				refused++
			} else if err == nil && quota.Share(after) > 1 {
				passedOver++
			}
		}
	}
	if refused < 50 || passedOver < 50 {
		t.Errorf("only %d commands were refused, and %d passed over the quota", refused, passedOver)
	}
}

// randomWrite returns a command, and the query that asks for its room if there is one.
func (l *lab) randomWrite(rng *rand.Rand, uploads []*metadata.CompleteUpload) (metadata.Command, *metadata.Room) {
	key, size := fmt.Sprint("k", rng.IntN(4)), 1+rng.Int64N(8)
	content := l.content(size)
	switch kind := rng.IntN(8); {
	case kind == 0:
		return l.delete(key), nil
	case kind == 1:
		return l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: key}}), nil
	case kind == 2 && len(uploads) > 0:
		return l.complete(uploads[len(uploads)-1]), nil
	case kind <= 4 && len(uploads) > 0:
		u := uploads[len(uploads)-1]
		u.Parts = []metadata.ChosenPart{{Number: 1, ETag: etagOf(content)}}
		return l.putPart(u.Upload, 1, content), &metadata.Room{Key: u.Upload.Key, Size: size, Upload: u.Upload.ID, Part: 1}
	}
	return l.put(key, content), &metadata.Room{Key: key, Size: size}
}

func (l *lab) usageWithoutQuota(c metadata.Command) metadata.Usage {
	free := *l
	free.table = l.table.Clone()
	free.setQuota(metadata.Quota{})
	_, _ = free.do(c) // a refusal leaves the usage as it was
	return free.summary().Usage
}
