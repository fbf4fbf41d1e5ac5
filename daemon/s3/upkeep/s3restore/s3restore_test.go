package s3restore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/upkeep/admincall"
	"weedd/daemon/s3/upkeep/rewrite"
	"weedd/volume"
)

// clientOf calls s without HTTP.
func clientOf(s *rewrite.Store) Client {
	calls := maps.Clone(Calls)
	maps.Copy(calls, admincall.MetadataCalls)
	return Client{func(ctx context.Context, c admincall.Call) error {
		in := io.Reader(bytes.NewReader(c.Head))
		if c.In != nil {
			in = io.MultiReader(in, c.In)
		}
		result, err := calls[c.Name](ctx, admincall.Master{Store: s}, in, c.Out)
		if err != nil {
			return err
		}
		b, _ := json.Marshal(result)
		return json.Unmarshal(b, c.Result)
	}}
}

func TestOnlyBytesWithTheirMD5GetAName(t *testing.T) {
	stored, bucket := new(blobstest.Store), metadata.BucketRef{Name: "photos"}
	client := clientOf(&rewrite.Store{Metadata: metatest.New(), Blobs: stored})
	if _, err := client.Do(t.Context(), metadata.Command{Bucket: bucket, CreateBucket: &metadata.CreateBucket{}}); err != nil {
		t.Fatal(err)
	}
	restore := metadata.Command{Bucket: bucket, RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "a", Size: 3}, Content: metadata.Content{MD5: md5.Sum([]byte("cat"))}}}
	for _, data := range []string{"dog", "ca", "cats", "cat"} {
		err := client.Write(t.Context(), restore, strings.NewReader(data), 3)
		_, missing := client.Ask(t.Context(), metadata.Query{Bucket: bucket, GetObject: &metadata.GetObject{Key: "a"}})
		if good := data == "cat"; (err == nil) != good || (s3error.CodeOf(missing) != s3error.NoSuchKey) != good || (len(stored.List()) > 0) != good {
			t.Errorf("%q: %v; the object: %v; blobs: %v", data, err, missing, stored.List())
		}
	}
}

func TestMessagesThatNoRestoreSendsAreRefused(t *testing.T) {
	client := clientOf(&rewrite.Store{Metadata: metatest.New(), Blobs: new(blobstest.Store)})
	blobs := metadata.Content{Blobs: []metadata.Blob{{ID: volume.FileID{Volume: 1, Key: 1}, Size: 1}}}
	for _, c := range []metadata.Command{
		{}, {Collected: &metadata.Collected{}}, {NoteCeiling: &metadata.NoteCeiling{}}, {DeleteObjects: &metadata.DeleteObjects{}},
		{RestoreObject: &metadata.RestoreObject{Content: blobs}}, {PutPart: &metadata.PutPart{Content: blobs}},
	} {
		if _, err := client.Do(t.Context(), c); !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for _, head := range []string{"", "\xff\xff\xff\xff", "\x00\x00\x00\x02x", "\x00\x00\x00\x01\x09", string(admincall.Head(metadata.Command{Hold: &metadata.Hold{}}))} {
		if err := client.Client(t.Context(), admincall.Call{Name: contentCall, Head: []byte(head)}); !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("%q: %v", head, err)
		}
	}
}

func TestTagsThatARestoreBringsBackCauseNoEvent(t *testing.T) {
	store, bucket := metatest.New(), metadata.BucketRef{Name: "photos"}
	client := clientOf(&rewrite.Store{Metadata: store, Blobs: new(blobstest.Store)})
	watch := metadata.Target{Name: "watch", Kind: metadata.Watch, Bucket: bucket}
	for _, c := range []metadata.Command{
		{Bucket: bucket, CreateBucket: &metadata.CreateBucket{}},
		{PutTarget: &metadata.PutTarget{Target: watch}},
		{Bucket: bucket, RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "a"}}},
		{Bucket: bucket, UpdateObject: &metadata.UpdateObject{Key: "a", Tags: &[]metadata.Pair{{Name: "a"}}}},
	} {
		if _, err := client.Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	if answer, err := client.Ask(t.Context(), metadata.Query{Changes: &metadata.ChangePage{Target: watch.Ref()}}); err != nil || len(answer.Changes) > 0 {
		t.Errorf("%+v, %v", answer.Changes, err)
	}
	if _, err := client.Ask(t.Context(), metadata.Query{TargetSecret: new(watch.Ref())}); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("the secret of a target: %v", err)
	}
}
