package admincall

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs/blobstest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
)

const source = "https://minio.test"

// rig is a master without HTTP, with an importing bucket that has object lock.
type rig struct {
	*ImportedBucket
	blobs     blobstest.Store
	unanimous bool
}

func newRig(t *testing.T) *rig {
	r := new(rig)
	client := clientOf(&Master{Metadata: metatest.New(), Blobs: &r.blobs, IsUnanimous: func(context.Context) bool { return r.unanimous }})
	var err error
	r.ImportedBucket, err = client.BeginImport(t.Context(), "photos", source, metadata.CreateBucket{Lock: true})
	want(t, "", err)
	return r
}

func want(t *testing.T, code s3error.Code, err error) {
	t.Helper()
	if s3error.CodeOf(err) != code || code == "" && err != nil {
		t.Fatalf("got %q (%v), want %q", s3error.CodeOf(err), err, code)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// held returns a version with a legal hold.
func held(key string, second, size int64) ImportedVersion {
	at := time.Unix(second, 0).UTC()
	return ImportedVersion{Key: key, Size: size, ETag: "etag", Modified: at, Version: metadata.VersionIDAt(at, 7), Meta: metadata.Meta{Lock: metadata.Lock{LegalHold: new(true)}}}
}

func TestOnlyBytesWithTheStatedMD5AreImported(t *testing.T) {
	r, cat := newRig(t), md5.Sum([]byte("cat"))
	for _, data := range []string{"dog", "ca", "cats", "cat"} {
		_, err := r.Write(t.Context(), held("a", 1, 3), metadata.Content{MD5: cat}, strings.NewReader(data))
		page, _, _ := r.List(t.Context(), nil)
		if good := data == "cat"; (err == nil) != good || (len(page) > 0) != good || (len(r.blobs.List()) > 0) != good {
			t.Errorf("%q: %v; versions: %v; blobs: %v", data, err, page, r.blobs.List())
		}
	}
	if sum, err := r.Write(t.Context(), held("b", 1, 3), metadata.Content{}, strings.NewReader("cat")); err != nil || sum != cat {
		t.Errorf("without a stated MD5: %x, %v", sum, err)
	}
}

func TestAnUploadGoesOnWhereItWasInterrupted(t *testing.T) {
	r, ctx, v := newRig(t), t.Context(), held("large", 1, 5)
	v.PartCount = 2
	first, err := r.Upload(ctx, v)
	want(t, "", err)
	want(t, "", errorOf(first.WritePart(ctx, 1, 2, metadata.Content{}, strings.NewReader("ab"))))
	want(t, s3error.BadDigest, errorOf(first.WritePart(ctx, 2, 3, metadata.Content{MD5: [md5.Size]byte{1}}, strings.NewReader("cde"))))
	want(t, s3error.InvalidRequest, first.Complete(ctx))

	second, err := r.Upload(ctx, v)
	if err != nil || len(second.Stored) != 1 || second.Stored[1].MD5 != md5.Sum([]byte("ab")) {
		t.Fatalf("%+v, %v", second, err)
	}
	want(t, "", errorOf(second.WritePart(ctx, 2, 3, metadata.Content{}, strings.NewReader("cde"))))
	want(t, "", errors.Join(second.Complete(ctx), second.Complete(ctx), first.Abort(ctx)))
	if page, _, err := r.List(ctx, nil); err != nil || len(page) != 1 || page[0].PartCount != 2 || page[0].ETag != "etag" {
		t.Errorf("%+v, %v", page, err)
	}
}

func TestAListingAndAnAbortCoverAllPages(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	var written, listed []string
	for second := int64(metadata.MaxPage + 5); second > 0; second-- {
		v := held("a", second, 0)
		if len(written) == metadata.MaxPage-1 { // the first page ends with it
			v.Version, v.Place = metadata.NullVersion, v.Version
		}
		want(t, "", errorOf(r.Write(ctx, v, metadata.Content{}, nil)))
		written = append(written, fmt.Sprint(v.Version, true))
	}
	r.unanimous = true
	var after *metadata.Object
	for more := true; more; {
		page, hasMore, err := r.List(ctx, after)
		want(t, "", err)
		for _, o := range page {
			listed = append(listed, fmt.Sprint(o.Version, o.Meta.Lock.LegalHold != nil))
		}
		after, more = &page[len(page)-1], hasMore
		want(t, "", r.Remove(ctx, *after))
	}
	if !slices.Equal(listed, written) {
		t.Errorf("listed %d versions, which are not the %d that were written", len(listed), len(written))
	}
	var left []int64
	want(t, "", r.Abort(ctx, func(u metadata.Usage) { left = append(left, u.CountedObjects()) }))
	want(t, "", r.Abort(ctx, func(metadata.Usage) {}))
	want(t, s3error.NoSuchBucket, errorOf(r.client.OpenBucket(ctx, "photos")))
	if !slices.Equal(left, []int64{3}) {
		t.Errorf("the progress was %v", left)
	}
}

func TestOnlyTheMasterSaysThatAllMastersConfirm(t *testing.T) {
	r, v := newRig(t), held("a", 1, 0)
	want(t, "", errorOf(r.Write(t.Context(), v, metadata.Content{}, nil)))
	for _, step := range []metadata.ImportStep{metadata.RemoveImported, metadata.AbortImport} {
		_, err := r.do(t.Context(), metadata.Import{Step: step, Object: v.Object, Unanimous: true})
		want(t, s3error.ImportNeedsAllMasters, err)
		if !IsPassing(err) {
			t.Error("the caller would not wait for the masters")
		}
	}
}

func TestOnlyAnUnfinishedImportOfTheSameSourceGoesOn(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	if again, err := r.client.BeginImport(ctx, "photos", source, metadata.CreateBucket{}); err != nil || again.ID != r.ID {
		t.Errorf("%+v, %v", again, err)
	}
	want(t, s3error.BucketAlreadyExists, errorOf(r.client.BeginImport(ctx, "photos", "https://other.test", metadata.CreateBucket{})))
	want(t, "", r.Finish(ctx))
	want(t, "", errorOf(r.client.Do(ctx, metadata.Command{Bucket: metadata.BucketRef{Name: "ordinary"}, CreateBucket: &metadata.CreateBucket{}})))
	for _, name := range []string{"photos", "ordinary"} {
		want(t, s3error.BucketAlreadyExists, errorOf(r.client.BeginImport(ctx, name, source, metadata.CreateBucket{})))
	}
}

func TestMessagesThatNoImportSendsAreRefused(t *testing.T) {
	r, ctx := newRig(t), t.Context()
	foreign := metadata.Content{Blobs: []metadata.Blob{{ID: volume.FileID{Volume: 1, Key: 1}, Size: 1}}}
	_, _, bytesWithoutUse := r.send(ctx, metadata.Import{Step: metadata.FinishImport}, strings.NewReader("a"), 1)
	for i, err := range []error{
		bytesWithoutUse, errorOf(r.do(ctx, metadata.Import{Step: metadata.ImportVersion, Content: foreign})),
		errorOf(r.client.Do(ctx, metadata.Command{Bucket: r.ref(), Import: &metadata.Import{Step: metadata.AbortImport, Source: source, Unanimous: true}})),
		r.client(ctx, Call{Name: "import", Head: append(headOf(metadata.Command{Hold: &metadata.Hold{}}), make([]byte, 8)...)}),
	} {
		if !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("message %d: %v", i, err)
		}
	}
}
