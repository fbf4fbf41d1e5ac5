package format

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/erasure"
)

func FuzzDecodeCopy(f *testing.F) {
	f.Add(EncodeCopyFile(7, 70, nil))
	f.Add(EncodeCopyFile(7, 70, []volume.EpochStart{{Epoch: 1, Start: 8}, {Epoch: 2, Start: 1 << 34, Generation: 3}}))
	f.Add(EncodeCopyFile(7, 70, []volume.EpochStart{{Epoch: 1, Start: 8}})[:40])
	f.Fuzz(func(t *testing.T, b []byte) {
		c, epochs, err := decodeCopyFile(b, 7)
		if err != nil {
			return
		}
		c2, again, err := decodeCopyFile(EncodeCopyFile(7, c, epochs), 7)
		if err != nil || c2 != c || !slices.Equal(again, epochs) {
			t.Fatalf("%v, was %v: %v", again, epochs, err)
		}
	})
}

func FuzzDecodeCheckpoint(f *testing.F) {
	c := Checkpoint{Volume: 7, Copy: 70, Durable: 3 << 20, Committed: 2<<20 + 8, Rows: 5, Boot: 1, Sums: Sums{Blocks: []uint32{1, 2}, Last: 3}}
	f.Add(c.Encode())
	f.Add((&Checkpoint{Durable: 8, Committed: 8}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= 4 { // as if it had been written so
			b = AppendChecksum(bytes.Clone(b[:len(b)-4]), 0)
		}
		c, err := DecodeCheckpoint(b)
		if err != nil {
			return
		}
		if again, err := DecodeCheckpoint(c.Encode()); err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v, was %+v: %v", again, c, err)
		}
	})
}

func FuzzDecodeMark(f *testing.F) {
	m := CompactionMark{
		Generation: 3, At: 1 << 20, Clock: time.Unix(1e9, 0), End: 5 << 20,
		Checkpoint: Checkpoint{Volume: 7, Copy: 70, Durable: 2<<20 + 8, Committed: 2<<20 + 8, Rows: 5, Sums: Sums{Blocks: []uint32{1, 2}, Last: 3}},
	}
	f.Add(m.Encode())
	f.Add(m.Encode()[:60])
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= 4 { // as if it had been written so
			b = AppendChecksum(bytes.Clone(b[:len(b)-4]), 0)
		}
		m, err := DecodeCompactionMark(b)
		if err != nil {
			return
		}
		if again, err := DecodeCompactionMark(m.Encode()); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v, was %+v: %v", again, m, err)
		}
	})
}

func FuzzParseVif(f *testing.F) {
	f.Add(NewVif(volume.TTL{}, time.Now()))
	f.Add([]byte(`{"bytes_offset":"5","files":[{}],"replication":"011"}`))
	f.Add([]byte(`{"version":3,"datFileSize":"1048576","expireAtSec":"0","ecShardConfig":{"dataShards":2,"parityShards":1,"encodeTsNs":"5"}}`))
	f.Add([]byte(`{"ecShardConfig":{"data_shards":40,"parityShards":"-1"},"datFileSize":-3}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := parseVif(b)
		if err == nil && v.Placement != nil && v.Placement.Copies() < 1 {
			t.Fatal("impossible placement")
		}
		if data, parity := v.ShardCounts(); data < 1 || parity < 0 || data+parity > erasure.MaxShards || v.DatSize < 0 {
			t.Fatalf("%d and %d shards of %d bytes", data, parity, v.DatSize)
		}
	})
}

// Rows of either width decode to what was encoded.
func FuzzDecodeRow(f *testing.F) {
	f.Add(append(Row{1, 8, 20}.Append(nil), 0))
	f.Add(append(Row{^volume.Key(0), MaxOffset - 7, -1}.Append(nil), 0))
	f.Add(append(Row{5, 0, 0}.Append(nil), 9))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < wideRowSize {
			return
		}
		r := DecodeRow(b)
		if r.Offset < 0 || r.Offset > MaxOffset || r.Size < -1 || r.Offset == 0 && r.Size >= 0 {
			t.Fatalf("%+v", r)
		}
		if again := DecodeRow(r.Append(nil)); again != r {
			t.Fatalf("%+v, was %+v", again, r)
		}
		wide := DecodeRowOf(b, true)
		if wide.Offset < 0 || wide.Offset >= 1<<43 || wide.Size < -1 || wide.Offset == 0 && wide.Size >= 0 {
			t.Fatalf("%+v", wide)
		}
		if again := DecodeRowOf(wide.AppendWide(nil), true); again != wide {
			t.Fatalf("%+v, was %+v", again, wide)
		}
	})
}

func FuzzDecodeSuperBlock(f *testing.F) {
	f.Add([]byte{3, 1, 5, 1, 0, 7, 0, 0})
	f.Add([]byte{1, 255, 255, 255, 255, 255, 0, 8})
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < SuperBlockSize {
			return
		}
		s, err := DecodeSuperBlock(b)
		if again := s.Encode(); err == nil && !bytes.Equal(again[:], b[:SuperBlockSize]) {
			t.Fatalf("%x, was %x", again, b)
		}
	})
}

// Rows of an erasure-coded volume are returned sorted, or not at all.
func FuzzSortedRows(f *testing.F) {
	var narrow, wide []byte
	for _, r := range []Row{{1, 8, 20}, {2, 1 << 20, -1}, {9, 3 << 30, 0}} {
		narrow, wide = r.Append(narrow), r.AppendWide(wide)
	}
	f.Add(narrow)
	f.Add(wide)
	f.Fuzz(func(t *testing.T, b []byte) {
		rows, _, err := ParseSortedRows(b)
		if err == nil && !slices.IsSortedFunc(rows, func(a, b Row) int { return cmp.Compare(a.Key, b.Key) }) {
			t.Fatalf("%+v", rows)
		}
	})
}

func FuzzDecodeScrub(f *testing.F) {
	f.Add(EncodeScrubState(7, 70, 1, ScrubState{Pos: 4096, Done: time.Unix(1, 5)}))
	f.Add(EncodeScrubState(7, 70, 2, ScrubState{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, ok := DecodeScrubState(b, 7, 70, 1)
		if s.Pos < SuperBlockSize {
			t.Fatalf("%+v", s)
		}
		if !ok {
			return
		}
		if again, ok := DecodeScrubState(EncodeScrubState(7, 70, 1, s), 7, 70, 1); !ok || !again.Done.Equal(s.Done) || again.Pos != s.Pos {
			t.Fatalf("%+v, was %+v", again, s)
		}
	})
}
