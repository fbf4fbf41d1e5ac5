package metadata_test

import (
	"errors"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func export(l *lab) (items []metadata.Item) {
	wantCode(l.t, metadata.Export(l.table, func(item metadata.Item) error {
		items = append(items, item)
		return nil
	}), "")
	return items
}

func restore(o metadata.Object, c metadata.Content, upload string) metadata.Command {
	o.Parts = nil
	return metadata.Command{Caller: admin, Bucket: photos, RestoreObject: &metadata.RestoreObject{Object: o, Content: c, Upload: upload}}
}

func restoreItem(l *lab, item metadata.Item) {
	switch {
	case item.Key != nil:
		l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: *item.Key, Replace: true}})
	case item.Bucket != nil:
		l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{CORS: &item.Bucket.CORS, Tags: &item.Bucket.Tags}}))
		for key, right := range item.Bucket.Grants {
			l.must(grant(key, right))
		}
	default:
		var contents []metadata.Content
		for i, part := range item.Object.Parts {
			contents = append(contents, metadata.Content{Blobs: item.Blobs[i], MD5: part.MD5, Checksum: part.Checksum})
		}
		if item.Object.PartCount == 0 {
			l.must(restore(*item.Object, contents[0], ""))
		} else {
			l.must(restore(*item.Object, metadata.Content{}, l.upload(item.Object.Key, metadata.Checksum{}, contents...).Upload.ID))
		}
	}
}

// withoutIDs clears what a restore does not keep.
func withoutIDs(items []metadata.Item) []metadata.Item {
	for _, item := range items {
		switch {
		case item.Key != nil:
			item.Key.Serial = 0
		case item.Bucket != nil:
			item.Bucket.Usage = metadata.Usage{} // it counts open uploads
		default:
			for i := range item.Object.Parts {
				item.Object.Parts[i].Content, item.Object.Parts[i].Modified = 0, time.Time{}
			}
		}
	}
	return items
}

func TestAnExportRestoresAllMetadata(t *testing.T) {
	source, target := newLab(t), newLab(t)
	history(source)
	target.pass(time.Hour)
	items := export(source)
	for _, item := range items {
		restoreItem(target, item)
	}
	equal(t, withoutIDs(export(target)), withoutIDs(items))
	equal(t, len(items), 6)
	equal(t, []string{items[1].Key.Secret, items[2].Bucket.CORS[0].Origins[0], items[5].Object.ETag}, []string{"s", "*", "e"})
	equal(t, target.summary().Usage, metadata.Usage{Objects: 3, Bytes: 2*metadata.MinPartSize + 3})

	visits := 0
	err := metadata.Export(source.table, func(metadata.Item) error { visits++; return errDisk })
	equal(t, errors.Is(err, errDisk) && visits == 1, true)
}

func TestARestoreRefusesMissingBytesAndHonoursItsCondition(t *testing.T) {
	l := newLab(t)
	l.expect(s3error.InvalidRequest, restore(metadata.Object{Key: "k", Size: 2}, l.content(1), ""))
	l.expect(s3error.InvalidRequest, restore(metadata.Object{Key: "k", Size: 2}, metadata.Content{}, l.largeUpload("k", 1).Upload.ID))
	l.expect(s3error.InvalidRequest, restore(metadata.Object{Key: "k"}, metadata.Content{}, l.largeUpload("k", 0).Upload.ID))
	l.must(l.put("k", l.content()))
	c := restore(metadata.Object{Key: "k", Size: 1}, l.content(1), "")
	c.RestoreObject.Condition.IfNoneMatch = "*"
	l.expect(s3error.PreconditionFailed, c)
}
