package metadata_test

import (
	"math"
	"testing"

	"weedd/daemon/s3/metadata"
)

func TestASpanSelectsThePartsThatHoldItsBytes(t *testing.T) {
	l := newLab(t)
	// A restore allows small parts, so each byte can be tried.
	upload, total := l.largeUpload("k", 0).Upload, int64(0)
	for number, sizes := range [][]int64{1: {3}, 2: {3}, 4: {3}, 5: {1, 1}, 6: {}, 7: {1}, 8: {}} {
		if sizes != nil {
			l.must(l.putPart(upload, number, l.content(sizes...)))
		}
		for _, size := range sizes {
			total += size
		}
	}
	l.must(restore(metadata.Object{Key: "k", Size: total}, metadata.Content{}, upload.ID))
	all := l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true}})
	var starts []int64 // of each part
	var holders []int  // of each byte
	for i, part := range all.Object.Parts {
		starts = append(starts, int64(len(holders)))
		for range part.Size {
			holders = append(holders, i)
		}
	}
	expect := func(s metadata.Span, from, to int) {
		t.Helper()
		got := l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true, Only: &s}})
		if from == to {
			equal(t, []any{s, len(got.Object.Parts), got.Object.PartCount}, []any{s, 0, 7})
			return
		}
		equal(t, []any{s, got.Object.Parts, got.Blobs, got.Skipped}, []any{s, all.Object.Parts[from:to], all.Blobs[from:to], starts[from]})
	}
	for i := range starts {
		expect(metadata.Span{Place: i + 1}, i, i+1)
	}
	for start := range total {
		for length := int64(1); start+length <= total; length++ {
			expect(metadata.Span{Start: start, Length: length}, holders[start], holders[start+length-1]+1)
		}
		expect(metadata.Span{Start: start - total, Length: math.MaxInt64}, holders[start], 6)
	}
	expect(metadata.Span{Start: math.MinInt64, Length: math.MaxInt64}, 0, 6)
	for _, s := range []metadata.Span{{}, {Place: 8}, {Place: math.MaxInt}, {Start: total, Length: 1}, {Start: math.MaxInt64, Length: math.MaxInt64}} {
		expect(s, 0, 0)
	}
}
