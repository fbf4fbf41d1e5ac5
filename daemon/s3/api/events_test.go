package api

import (
	"net/http"
	"slices"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

func TestEachRequestCausesItsEvent(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		watch := metadata.Target{Name: "watch", Kind: metadata.Watch, Bucket: metadata.BucketRef{Name: "bucket"}}
		l.command(metadata.Command{PutTarget: &metadata.PutTarget{Target: watch}})
		l.update(metadata.UpdateBucket{ACL: new(rights.PublicReadWrite)})
		l.put("a", "text")
		then := mark()
		l.ann.send("PUT /bucket/a", "", "X-Amz-Copy-Source: bucket/a", "X-Amz-Metadata-Directive: REPLACE").is(200)
		form := "--x\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\na\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\nother\r\n--x--\r\n"
		l.anonymous.send("POST /bucket", form, "Content-Type: multipart/form-data; boundary=x").is(204)
		l.put("b", "text")
		l.ann.rewind(http.MethodPost, then+"&remove-newer=true")
		l.ann.send("PUT /bucket/a?tagging", "<Tagging><TagSet></TagSet></Tagging>").is(200)
		l.ann.send("DELETE /bucket/a?tagging", "").is(204)

		answer, err := l.metadata.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Changes: &metadata.ChangePage{Target: watch.Ref()}})
		got := map[string][]metadata.Event{}
		for _, c := range answer.Changes {
			got[c.Key] = append(got[c.Key], c.Event)
		}
		wantA := []metadata.Event{metadata.CreatedByPut, metadata.CreatedByCopy, metadata.CreatedByPost, metadata.CreatedByCopy, metadata.TagsPut, metadata.TagsDeleted}
		if err != nil || !slices.Equal(got["a"], wantA) || !slices.Equal(got["b"], []metadata.Event{metadata.CreatedByPut, metadata.RemovedByMarker}) {
			t.Errorf("%v, %v", got, err)
		}
	})
}
