package volumegrpc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/server"
	"weedd/volume/store"
	"weedd/volume/volumepb"
)

// A request to mark a volume becomes a decision of the masters, or is refused before
// anything has changed.
func TestMarksAreDecidedOrRefused(t *testing.T) {
	t.Parallel()
	var decided []string
	s := New(Options{ReadOnly: func(_ context.Context, id volume.ID, undo bool) error {
		decided = append(decided, fmt.Sprintf("%d %v", id, undo))
		if id == 9 {
			return volume.ErrNoVolume
		}
		return nil
	}})
	read := func(id uint32, persist, canDelete bool) error {
		_, err := s.VolumeMarkReadonly(t.Context(), &volumepb.VolumeMarkReadonlyRequest{VolumeId: id, Persist: persist, CanDelete: canDelete})
		return err
	}
	write := func(id uint32) error {
		_, err := s.VolumeMarkWritable(t.Context(), &volumepb.VolumeMarkWritableRequest{VolumeId: id})
		return err
	}
	for _, c := range []struct {
		err  error
		code codes.Code
		says string
	}{
		{read(7, false, false), codes.FailedPrecondition, "weedd drain"},
		{read(7, true, true), codes.FailedPrecondition, "also refuses deletes"},
		{read(7, true, false), codes.OK, ""},
		{write(7), codes.OK, ""},
		{write(9), codes.Unknown, "not found volume id 9"},
	} {
		if status.Code(c.err) != c.code || c.err != nil && !strings.Contains(c.err.Error(), c.says) {
			t.Errorf("%v, want %s: %s", c.err, c.code, c.says)
		}
	}
	if want := []string{"7 false", "7 true", "9 true"}; !slices.Equal(decided, want) {
		t.Errorf("decided: %q, want %q", decided, want)
	}
}

func TestAScrubNamesWhatIsBrokenStill(t *testing.T) {
	t.Parallel()
	problem := func(repaired bool) []server.ScrubProblem {
		return []server.ScrubProblem{{Damage: store.Damage{Place: store.Place{Offset: 8}, What: "bad sum", Repaired: repaired, Err: "no other copy"}, Key: "1f"}}
	}
	r := &role{copies: map[volume.ID]volume.CopyReport{1: {Files: 5, Deleted: 2}, 2: {Files: 1}, 3: {}}, scrubs: []server.ScrubReport{
		{Volume: 1, Bad: 1, Repaired: 1, Problems: problem(true)}, {Volume: 2, Bad: 1, Problems: problem(false)}, {Volume: 3, Err: "overtaken"},
	}}
	var marked []volume.ID
	s := New(Options{Blobs: r, ReadOnly: func(_ context.Context, id volume.ID, _ bool) error {
		marked = append(marked, id)
		return errors.New("no leader")
	}})
	resp, err := s.ScrubVolume(t.Context(), &volumepb.ScrubVolumeRequest{Mode: volumepb.VolumeScrubMode_INDEX, MarkBrokenVolumesReadonly: true})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"volume 2: bad sum at 8, file 1f: no other copy", "volume 2: not marked read-only: rpc error: code = Unknown desc = no leader", "volume 3: the scrub did not finish: overtaken"}
	if resp.TotalVolumes != 3 || resp.TotalFiles != 4 || !slices.Equal(resp.BrokenVolumeIds, []uint32{2}) || !slices.Equal(marked, []volume.ID{2}) || !slices.Equal(resp.Details, want) {
		t.Errorf("%v, marked %d, want %q", resp, marked, want)
	}
	for _, req := range []*volumepb.ScrubVolumeRequest{{}, {Mode: volumepb.VolumeScrubMode_FULL, VolumeIds: []uint32{9}}} {
		if _, err := s.ScrubVolume(t.Context(), req); err == nil {
			t.Errorf("%v was taken", req)
		}
	}
}
