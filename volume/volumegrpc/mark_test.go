package volumegrpc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/server/scrub"
	"weedd/volume/volumepb"
)

// A request to mark a volume becomes a decision of the masters, or is refused before
// anything has changed.
func TestMarksAreDecidedOrRefused(t *testing.T) {
	t.Parallel()
	var decided []string
	s := New(Options{Blobs: &role{}, ReadOnly: func(_ context.Context, id volume.ID, undo bool) error {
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
	problem := func(repaired bool) []scrub.Problem {
		return []scrub.Problem{{Offset: 8, What: "bad sum", Repaired: repaired, Err: "no other copy", Key: "1f"}}
	}
	r := &role{copies: map[volume.ID]volume.CopyReport{1: {Files: 5, Deleted: 2}, 2: {Files: 1}, 3: {}}, scrubs: []scrub.Report{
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

// The calls that the commands of weed shell make to the two holders of a volume.
func TestToolsLeaveAVolumeAsItWas(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, calls string
		from, to    bool // read-only
	}{
		{"volume.fsck", "a.thaw b.thaw b.freeze a.freeze", true, true},
		{"volume.mark just after volume.fsck", "a.thaw b.thaw b.freeze a.freeze b.thaw a.thaw", true, false},
		{"volume.fsck, if the copy has failed", "a.thaw a.freeze", false, false},
		{"ec.encode", "a.shards b.shards a.thaw b.thaw", true, true},
		{"ec.encode of a writable volume", "a.shards b.shards a.thaw b.thaw", false, false},
		{"a tool that begins by freezing", "a.freeze b.freeze a.thaw b.thaw", true, true},
		{"volume.mark a while after ec.encode", "a.shards wait a.thaw", true, false},
		{"volume.move just after volume.mark", "a.thaw a.freeze a.thaw", true, false},
		{"volume.tier.upload a while after volume.mark", "a.thaw wait a.freeze", true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &role{copies: map[volume.ID]volume.CopyReport{7: {Copy: 70, ReadOnly: c.from}}}
			o := Options{Blobs: r, ReadOnly: func(_ context.Context, id volume.ID, undo bool) error {
				r.copies[id] = volume.CopyReport{Copy: 70, ReadOnly: !undo}
				return nil
			}}
			nodes := map[string]*Service{"a": New(o), "b": New(o)}
			for call := range strings.FieldsSeq(c.calls) {
				switch node, what, _ := strings.Cut(call, "."); what { // tools go on after errors
				case "thaw":
					_, _ = nodes[node].VolumeMarkWritable(t.Context(), &volumepb.VolumeMarkWritableRequest{VolumeId: 7})
				case "freeze":
					_, _ = nodes[node].VolumeMarkReadonly(t.Context(), &volumepb.VolumeMarkReadonlyRequest{VolumeId: 7})
				case "shards":
					nodes[node].NoteRefusal("VolumeEcShardsUnmount")
				default:
					time.Sleep(reopenWindow)
				}
			}
			if got := r.copies[7].ReadOnly; got != c.to {
				t.Errorf("%s: read-only: %t, and afterwards %t", c.name, c.from, got)
			}
		})
	}
}
