package s3

import (
	"net/http"
	"slices"
	"testing"

	"weedd/cluster/names"
	"weedd/cluster/names/rights"
)

func TestEachRequestCausesItsEvent(t *testing.T) {
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		watch := names.Target{Name: "watch", Kind: names.Watch, Bucket: names.BucketRef{Name: "bucket"}}
		l.command(names.Command{PutTarget: &names.PutTarget{Target: watch}})
		l.update(names.UpdateBucket{ACL: new(rights.PublicReadWrite)})
		l.put("a", "text")
		then := mark()
		l.ann.send("PUT /bucket/a", "", "X-Amz-Copy-Source: bucket/a", "X-Amz-Metadata-Directive: REPLACE").is(200)
		form := "--x\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\na\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\nother\r\n--x--\r\n"
		l.anonymous.send("POST /bucket", form, "Content-Type: multipart/form-data; boundary=x").is(204)
		l.put("b", "text")
		l.ann.rewind(http.MethodPost, then+"&remove-newer=true")
		l.ann.send("PUT /bucket/a?tagging", "<Tagging><TagSet></TagSet></Tagging>").is(200)
		l.ann.send("DELETE /bucket/a?tagging", "").is(204)

		answer, err := l.metadata.Ask(t.Context(), names.Query{Caller: names.Caller{Admin: true}, Changes: &names.ChangePage{Target: watch.Ref()}})
		got := map[string][]names.Event{}
		for _, c := range answer.Changes {
			got[c.Key] = append(got[c.Key], c.Event)
		}
		wantA := []names.Event{names.CreatedByPut, names.CreatedByCopy, names.CreatedByPost, names.CreatedByCopy, names.TagsPut, names.TagsDeleted}
		if err != nil || !slices.Equal(got["a"], wantA) || !slices.Equal(got["b"], []names.Event{names.CreatedByPut, names.RemovedByMarker}) {
			t.Errorf("%v, %v", got, err)
		}
	})
}
