package s3import

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
)

// ofVersion5 refuses later commands with an error, unless that is nil.
type ofVersion5 struct {
	metadata.Store
	refusal error
}

func (s ofVersion5) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if c.Version() > 5 && s.refusal != nil {
		return metadata.Result{}, s.refusal
	}
	return s.Store.Do(ctx, c)
}

func TestABucketFromMinIOIsMarkedUnlessAMasterIsTooOld(t *testing.T) {
	for name, c := range map[string]struct {
		isMinIO           bool
		origin            string
		refusal           error
		marked, namedOnly bool
		note              string
	}{
		"another store":        {note: "[]"},
		"MinIO":                {isMinIO: true, origin: "*", marked: true, note: "any origin"},
		"restricted origins":   {isMinIO: true, marked: true, namedOnly: true, note: "opens none"},
		"at an old master":     {isMinIO: true, refusal: volume.ErrBadRequest, note: "set photos --like-minio"},
		"beside an old master": {isMinIO: true, refusal: &cluster.UpgradeError{Masters: []string{"old"}}, note: "set photos --like-minio"},
	} {
		master := &admincall.Master{Metadata: ofVersion5{metatest.New(), c.refusal}}
		store := func(ctx context.Context, call admincall.Call) error {
			result, err := admincall.Calls[call.Name](master, ctx, bytes.NewReader(call.Head), nil)
			if err != nil {
				return err
			}
			text, _ := json.Marshal(result)
			return json.Unmarshal(text, call.Result)
		}
		s, err := readSettings(t, c.isMinIO, answers{"origin": c.origin})
		if err != nil {
			t.Fatal(err)
		}
		b, err := s.begin(t.Context(), store, "http://old.test", time.Time{})
		if err != nil {
			t.Fatal(name, err)
		}
		_, differs := s.updateOf(&b.Bucket)
		notes := fmt.Sprint(s.markNotes(b))
		if b.LikeMinIO != c.marked || b.NamedOriginsOnly != c.namedOnly || differs || !strings.Contains(notes, c.note) {
			t.Errorf("%s: %+v, differs %t, %s", name, b.Bucket, differs, notes)
		}
	}
}

func TestAnImportLeavesWhatABucketExpects(t *testing.T) {
	b := metadata.Bucket{Expect: metadata.Expectation{Every: time.Hour}}
	if change, differs := new(settings).updateOf(&b); differs || change.Expect != nil {
		t.Errorf("the change is %+v", change)
	}
}

func TestTheOriginsOfAnotherStoreDoNotCome(t *testing.T) {
	s, err := readSettings(t, false, answers{"origin": "*", "location": "<LocationConstraint/>"})
	if err != nil {
		t.Fatal(err)
	}
	wantNotes(t, s, "every origin")
}

func TestAnImportLeavesTheTrashOfABucketAsItIs(t *testing.T) {
	for _, isOff := range []bool{false, true} {
		source := &settings{Bucket: metadata.Bucket{NoTrash: !isOff}}
		if change, differs := source.updateOf(&metadata.Bucket{NoTrash: isOff}); differs || change.NoTrash != nil {
			t.Errorf("with NoTrash %t, the import would send %+v", isOff, change)
		}
	}
}
