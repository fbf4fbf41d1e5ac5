package store

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/reedsolomon"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
)

// foreignBuilder are the files of a volume 7 as SeaweedFS writes them, made record by
// record.
type foreignBuilder struct {
	dat  []byte
	rows []format.Row
}

func newForeign(version needle.Version) *foreignBuilder {
	b := format.SuperBlock{Version: version}.Encode()
	return &foreignBuilder{dat: b[:]}
}

func (a *foreignBuilder) put(t testing.TB, v needle.Version, key volume.Key, data string) {
	t.Helper()
	row := format.Row{Key: key, Offset: int64(len(a.dat)), Size: 0}
	var err error
	n := needle.Needle{Key: key, Cookie: cookieOf(key), Data: []byte(data), AppendedAt: uint64(len(a.dat)), Tombstone: data == "gone"}
	a.dat, err = needle.AppendVersion(a.dat, &n, v)
	must(t, err)
	row.Size = int32(n.BodySize(v))
	if n.Tombstone {
		row.Size = -1
	}
	a.rows = append(a.rows, row)
}

func (a *foreignBuilder) idx() (b []byte) {
	for _, r := range a.rows {
		b = r.Append(b)
	}
	return b
}

func (a *foreignBuilder) wideIdx() (b []byte) {
	for _, r := range a.rows {
		b = binary.BigEndian.AppendUint64(b, uint64(r.Key))
		b = binary.BigEndian.AppendUint32(b, uint32(r.Offset/format.RowUnit))
		b = binary.BigEndian.AppendUint32(append(b, byte(r.Offset/format.RowUnit>>32)), uint32(r.Size))
	}
	return b
}

// openForeign opens a directory with these files, by suffix.
func openForeign(t testing.TB, files map[string][]byte) (*faultfs.FS, *Store) {
	t.Helper()
	fs := faultfs.New(1)
	must(t, fs.Mkdir("/d"))
	for ext, b := range files {
		must(t, vfs.Write(fs, "/d/7"+ext, b))
	}
	return fs, openStore(t, fs)
}

func foreignVolume(t testing.TB, s *Store) *foreign.Volume {
	t.Helper()
	v, err := s.Foreign(7)
	if err != nil {
		t.Fatalf("%v; set aside: %v", err, s.Aside())
	}
	return v
}

func TestFormatsOfSeaweedFS(t *testing.T) {
	t.Parallel()
	var m struct {
		Replication, TTL map[string]string
		Rows             []struct {
			Key        string
			ByteOffset int64 `json:"byte_offset"`
			Size       int32
			Row16      string `json:"row16_hex"`
			Row17      string `json:"row17_hex"`
		}
	}
	b, err := os.ReadFile("testdata/vectors/formats.json")
	must(t, err)
	must(t, json.Unmarshal(b, &m))
	if len(m.Replication) != 256 || len(m.TTL) < 20 || len(m.Rows) != 7 {
		t.Fatalf("%d placements, %d times, %d rows", len(m.Replication), len(m.TTL), len(m.Rows))
	}
	for code, text := range m.Replication {
		raw, err := hex.DecodeString(text)
		must(t, err)
		s, err := format.DecodeSuperBlock(raw)
		if again := s.Encode(); err != nil || s.Placement.String() != code || string(again[:]) != string(raw) {
			t.Errorf("super block %s: %+v, written again %x, %v", text, s, again, err)
		}
	}
	for text, means := range m.TTL {
		raw, err := hex.DecodeString("03000000" + "00000000")
		must(t, err)
		_, err = hex.Decode(raw[2:], []byte(text))
		must(t, err)
		if s, err := format.DecodeSuperBlock(raw); err != nil || s.TTL.String() != means {
			t.Errorf("time to live %s: %s, want %s, %v", text, s.TTL, means, err)
		}
	}
	for _, r := range m.Rows {
		row16, err := hex.DecodeString(r.Row16)
		must(t, err)
		row17, err := hex.DecodeString(r.Row17)
		must(t, err)
		wide := format.DecodeRowOf(row17, true)
		if fmt.Sprintf("%x", uint64(wide.Key)) != r.Key || wide.Offset != r.ByteOffset || wide.Size != r.Size {
			t.Errorf("row %s: %+v", r.Row17, wide)
		}
		if len(row16) == 0 {
			continue // it does not fit
		}
		if narrow := format.DecodeRow(row16); narrow != wide || string(narrow.Append(nil)) != string(row16) {
			t.Errorf("row %s: %+v", r.Row16, narrow)
		}
	}
}

// An index with 5-byte offsets is read, and recognized without the volume info.
func TestAnIndexForLargeDisksIsRead(t *testing.T) {
	t.Parallel()
	a := newForeign(needle.V3)
	for k := range volume.Key(20) {
		a.put(t, needle.V3, k, fmt.Sprint("data ", k))
	}
	a.put(t, needle.V3, 3, "gone")
	for _, vif := range []string{`{"version":3,"bytesOffset":5}`, `{"version":3,"bytesOffset":4}`, ""} {
		_, s := openForeign(t, map[string][]byte{format.ExtDat: a.dat, format.ExtIdx: a.wideIdx(), format.ExtVif: []byte(vif)})
		v := foreignVolume(t, s)
		expect(t, v, 19, []byte("data 19"))
		expect(t, v, 3, nil)
		if s := v.Stats(); s.Files != 20 || s.Deleted != 1 || !strings.Contains(v.Unconvertible(), "5-byte") {
			t.Errorf("%d files, %d deleted, %q", s.Files, s.Deleted, v.Unconvertible())
		}
	}
}

// sparse makes a volume of SeaweedFS with records at the given offsets, which may
// be past 32 GiB.
func sparse(t *testing.T, at map[int64]*foreignBuilder) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "7.dat"))
	must(t, err)
	cleanup(t, func() { f.Close() })
	for off, a := range at {
		_, err := f.WriteAt(a.dat[format.SuperBlockSize:], off)
		must(t, err)
	}
	_, err = f.WriteAt(newForeign(needle.V3).dat, 0)
	must(t, err)
	return f
}

// Records past 32 GiB are found where they are. Deletions and overwrites there
// count, wherever the file was before.
func TestVolumesLongerThan32GiB(t *testing.T) {
	t.Parallel()
	low, high, end := newForeign(needle.V3), newForeign(needle.V3), newForeign(needle.V3)
	for k := range volume.Key(4) {
		low.put(t, needle.V3, k, fmt.Sprint("low ", k))
	}
	high.put(t, needle.V3, 1, "high")
	high.put(t, needle.V3, 9, "high 9")
	end.put(t, needle.V3, 2, "gone")
	end.put(t, needle.V3, 9, "gone")
	end.put(t, needle.V3, 4, "end")
	offsets := []int64{format.SuperBlockSize, index.PageSize + format.RowUnit, 3*(format.MaxOffset+1) + 800}
	f := sparse(t, map[int64]*foreignBuilder{offsets[0]: low, offsets[1]: high, offsets[2]: end})
	all := newForeign(needle.V3)
	for i, a := range []*foreignBuilder{low, high, end} {
		for _, r := range a.rows {
			r.Offset += offsets[i] - format.SuperBlockSize
			all.rows = append(all.rows, r)
		}
	}
	dir := filepath.Dir(f.Name())
	must(t, os.WriteFile(filepath.Join(dir, "7.idx"), all.wideIdx(), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "7.vif"), []byte(`{"bytesOffset":5}`), 0o644))
	s, err := Open(testOptions(vfs.OS{}, dir))
	must(t, err)
	defer s.Close()
	v := foreignVolume(t, s)
	for k, want := range map[volume.Key][]byte{0: []byte("low 0"), 1: []byte("high"), 2: nil, 3: []byte("low 3"), 4: []byte("end"), 9: nil} {
		expect(t, v, k, want)
	}
	for k, want := range map[volume.Key]string{2: "low 2", 9: "high 9"} {
		n, err := v.Get(k, cookieOf(k), time.Now(), true)
		if err != nil || string(n.Data) != want {
			t.Fatalf("key %d, deleted: %v", k, err)
		}
		n.Release()
	}
	if s := v.Stats(); s.Files != 7 || s.Deleted != 3 || s.MaxKey != 9 || s.Size != offsets[2]+int64(len(end.dat))-format.SuperBlockSize {
		t.Errorf("%+v", s)
	}
}

// SeaweedFS appends deletions to a volume of 32 GiB, and their rows wrap.
func TestRowsThatWrapAt32GiB(t *testing.T) {
	t.Parallel()
	first, last := newForeign(needle.V3), newForeign(needle.V3)
	first.put(t, needle.V3, 1, "one")
	first.put(t, needle.V3, 2, "two")
	big := format.Row{Key: 5, Offset: int64(len(first.dat)), Size: 1 << 20}
	tail := big
	for tail.End(needle.V3) < format.MaxOffset-(1<<30) { // few rows, as large as can be
		tail.Size = 1<<30 - 64
		big = tail
		first.rows = append(first.rows, big)
		tail = format.Row{Key: 5, Offset: big.End(needle.V3), Size: 1 << 20}
	}
	tail.Size = int32(format.MaxOffset + 1 - tail.Offset)
	first.rows = append(first.rows, tail)
	last.put(t, needle.V3, 2, "gone")
	last.put(t, needle.V3, 3, "")
	f := sparse(t, map[int64]*foreignBuilder{format.SuperBlockSize: first, tail.End(needle.V3): last})
	for _, r := range last.rows {
		r.Offset += tail.End(needle.V3) - format.SuperBlockSize
		first.rows = append(first.rows, r) // append keeps 32 bits of it
	}
	dir := filepath.Dir(f.Name())
	must(t, os.WriteFile(filepath.Join(dir, "7.idx"), first.idx(), 0o644))
	s, err := Open(testOptions(vfs.OS{}, dir))
	must(t, err)
	defer s.Close()
	v := foreignVolume(t, s)
	expect(t, v, 1, []byte("one"))
	expect(t, v, 2, nil)
	expect(t, v, 3, []byte{})
	if row, ok := v.Lookup(3); !ok || row.Offset != first.rows[len(first.rows)-1].Offset {
		t.Errorf("row of the last record: %+v", row)
	}
}

// With the index gone, a damaged record in the middle does not hide those behind
// it, and is itself still known as damaged.
func TestADamagedRecordDoesNotEndTheWalk(t *testing.T) {
	t.Parallel()
	a := newForeign(needle.V3)
	for k := range volume.Key(4) {
		a.put(t, needle.V3, k+1, fmt.Sprint("data ", k+1))
	}
	a.dat[a.rows[1].Offset+22] ^= 1 // data of key 2
	a.dat[a.rows[3].Offset+22] ^= 1 // of the last one
	_, s := openForeign(t, map[string][]byte{format.ExtDat: a.dat})
	v := foreignVolume(t, s)
	expect(t, v, 1, []byte("data 1"))
	expect(t, v, 3, []byte("data 3"))
	if _, err := v.Get(2, cookieOf(2), time.Now(), false); !errors.Is(err, volume.ErrCorrupt) {
		t.Errorf("the damaged one: %v", err)
	}
	expect(t, v, 4, nil) // at the end nothing shows that it was ever whole
}

// What a client wrote into a file is never taken for a record, even if a row
// that does not fit leaves a gap there.
func TestRecordsWithinFilesAreNotFound(t *testing.T) {
	t.Parallel()
	inner := newForeign(needle.V3)
	inner.put(t, needle.V3, 66, "not a file")
	a := newForeign(needle.V3)
	a.put(t, needle.V3, 1, "1234"+string(inner.dat)+strings.Repeat("x", 60))
	a.put(t, needle.V3, 2, "two")
	for name, change := range map[string]func(r *format.Row){
		"the row of a deletion that names the data": func(r *format.Row) { r.Size = -1 },
		"a row of another key":                      func(r *format.Row) { r.Key, r.Size = 4, 0 },
		"a row that is too short":                   func(r *format.Row) { r.Size = 0 },
	} {
		b := *a
		b.rows = append([]format.Row(nil), a.rows...)
		change(&b.rows[0])
		_, s := openForeign(t, map[string][]byte{format.ExtDat: a.dat, format.ExtIdx: b.idx()})
		v := foreignVolume(t, s)
		if row, ok := v.Lookup(66); ok {
			t.Errorf("%s: found at %d", name, row.Offset)
		}
		expect(t, v, 2, []byte("two"))
	}
}

// Records of version 3 under an older super block are recognized even without
// an index.
func TestTheVersionIsFoundWithoutAnIndex(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ says, is needle.Version }{{needle.V1, needle.V3}, {needle.V2, needle.V3}, {needle.V2, needle.V2}, {needle.V1, needle.V1}} {
		a := newForeign(c.says)
		for k := range volume.Key(5) {
			a.put(t, c.is, k+1, strings.Repeat("x", int(k)+1))
		}
		_, s := openForeign(t, map[string][]byte{format.ExtDat: a.dat})
		v := foreignVolume(t, s)
		if v.Version() != c.is {
			t.Errorf("version %d, said to be %d: %d", c.is, c.says, v.Version())
		}
		expect(t, v, 5, []byte("xxxxx"))
	}
}

// Finishing a decided compaction removes files that were derived from the old
// index.
func TestAFinishedCompactionRemovesDerivedIndexes(t *testing.T) {
	t.Parallel()
	a := newForeign(needle.V3)
	a.put(t, needle.V3, 1, "one")
	fs := faultfs.New(1)
	must(t, fs.Mkdir("/d"))
	must(t, fs.Mkdir("/d/7.ldb"))
	for name, b := range map[string][]byte{"7.dat": a.dat[:8], "7.cpd": a.dat, "7.cpx": a.idx(), "7.cpc": nil, "7.rdb": nil, "7.ldb/LOG": nil} {
		must(t, vfs.Write(fs, "/d/"+name, b))
	}
	s := openStore(t, fs)
	expect(t, foreignVolume(t, s), 1, []byte("one"))
	names, err := fs.ReadDir("/d")
	must(t, err)
	if got := strings.Join(names, " "); got != ".weedd-disk 7.dat 7.idx vol_dir.uuid" {
		t.Errorf("files: %s", got)
	}
}

const codedVif = `{"version":3,"datFileSize":"%d","expireAtSec":"0","ecShardConfig":{"dataShards":2,"parityShards":1,"encodeTsNs":"%d"}}`

// code cuts a volume into two data shards and one for parity, of one block each.
func (a *foreignBuilder) code(t testing.TB, block int) map[string][]byte {
	t.Helper()
	enc, err := reedsolomon.New(2, 1)
	must(t, err)
	shards := [][]byte{make([]byte, block), make([]byte, block), make([]byte, block)}
	copy(shards[1], a.dat[copy(shards[0], a.dat):])
	must(t, enc.Encode(shards))
	return map[string][]byte{
		".ec00": shards[0], ".ec01": shards[1], ".ec02": shards[2], format.ExtShardIndex: a.idx(),
		format.ExtVif: fmt.Appendf(nil, codedVif, len(a.dat), 1),
	}
}

func newForeignShards(t testing.TB) (*foreignBuilder, map[string][]byte) {
	t.Helper()
	a := newForeign(needle.V3)
	a.put(t, needle.V3, 1, "one")
	a.put(t, needle.V3, 2, strings.Repeat("two ", 1<<18))
	a.put(t, needle.V3, 3, "three")
	return a, a.code(t, 1<<20)
}

func noShards(files map[string][]byte) {
	delete(files, ".ec00")
	delete(files, ".ec01")
	delete(files, ".ec02")
}

func TestCodedVolumes(t *testing.T) {
	t.Parallel()
	two := []byte(strings.Repeat("two ", 1<<18))
	expires := strings.Replace(fmt.Sprintf(codedVif, 1<<20+128, 1), `"expireAtSec":"0"`, `"expireAtSec":"1000"`, 1)
	for name, c := range map[string]struct {
		change func(a *foreignBuilder, files map[string][]byte)
		served bool
		want   map[volume.Key][]byte
	}{
		"whole":                  {func(*foreignBuilder, map[string][]byte) {}, true, map[volume.Key][]byte{1: []byte("one"), 2: two, 3: []byte("three")}},
		"without one shard":      {func(_ *foreignBuilder, f map[string][]byte) { delete(f, ".ec00") }, true, map[volume.Key][]byte{1: []byte("one"), 2: two, 3: []byte("three")}},
		"without any":            {func(_ *foreignBuilder, f map[string][]byte) { noShards(f) }, true, nil}, // others may have them
		"without any, or a size": {func(_ *foreignBuilder, f map[string][]byte) { noShards(f); delete(f, format.ExtVif) }, false, nil},
		"with a bad shard":       {func(_ *foreignBuilder, f map[string][]byte) { f[".ec01"][0] ^= 1 }, true, map[volume.Key][]byte{2: two, 3: []byte("three")}},
		"with bad checksums":     {func(_ *foreignBuilder, f map[string][]byte) { f[format.ExtShardSums] = []byte("ECSU") }, true, map[volume.Key][]byte{3: []byte("three")}},
		"with deletions":         {func(_ *foreignBuilder, f map[string][]byte) { f[format.ExtDeleted] = []byte{7: 3, 8: 1} }, true, map[volume.Key][]byte{1: []byte("one"), 3: nil}},
		"with folded deletions":  {func(a *foreignBuilder, f map[string][]byte) { a.rows[0].Size = -1; f[format.ExtShardIndex] = a.idx() }, true, map[volume.Key][]byte{1: nil, 2: two}},
		"with wide rows":         {func(a *foreignBuilder, f map[string][]byte) { f[format.ExtShardIndex] = a.wideIdx() }, true, map[volume.Key][]byte{1: []byte("one"), 3: []byte("three")}},
		"with a stub":            {func(a *foreignBuilder, f map[string][]byte) { f[format.ExtDat] = a.dat[:8] }, true, map[volume.Key][]byte{2: two}},
		"with its .dat":          {func(a *foreignBuilder, f map[string][]byte) { f[format.ExtDat], f[format.ExtIdx] = a.dat, nil }, true, map[volume.Key][]byte{2: two}},
		"expired":                {func(_ *foreignBuilder, f map[string][]byte) { f[format.ExtVif] = []byte(expires) }, true, map[volume.Key][]byte{1: nil, 2: nil}},
		"with rows past its end": {func(a *foreignBuilder, f map[string][]byte) {
			a.rows[2].Offset += 1 << 21
			f[format.ExtShardIndex] = a.idx()
		}, false, nil},
		"with rows in no order": {func(a *foreignBuilder, f map[string][]byte) {
			a.rows[0], a.rows[1] = a.rows[1], a.rows[0]
			f[format.ExtShardIndex] = a.idx()
		}, false, nil},
		"with an unfinished copy of its .dat": {func(a *foreignBuilder, f map[string][]byte) { f[format.ExtDat], f[format.ExtNote] = a.dat[:200], nil }, true, map[volume.Key][]byte{2: two}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, files := newForeignShards(t)
			c.change(a, files)
			_, s := openForeign(t, files)
			if !c.served {
				if len(s.AllServed()) != 0 || len(s.Aside()) != 1 {
					t.Fatalf("%d volumes, set aside: %v", len(s.AllServed()), s.Aside())
				}
				return
			}
			v := foreignVolume(t, s)
			for k, want := range c.want {
				expect(t, v, k, want)
			}
			if _, err := s.Volume(7); !strings.Contains(v.Unconvertible(), "erasure-coded") || !errors.Is(err, volume.ErrNoVolume) {
				t.Errorf("%q, as a copy of ours: %v", v.Unconvertible(), err)
			}
			var found []Damage
			must(t, s.ScrubForeign(t.Context(), v, ScrubOptions{Found: func(d Damage) { found = append(found, d) }}))
			if (len(found) > 0) != (name == "with a bad shard") {
				t.Errorf("scrub tells of %+v", found)
			}
			if v.Unconvertible() != "" && v.End() != int64(len(a.dat)) {
				t.Errorf("%d bytes, want %d", v.End(), len(a.dat))
			}
		})
	}
}

// Shards shorter than those of the .dat next to them are of an encoding that
// was not finished, and so is an .ecx without any shards: the .dat is the
// volume.
func TestUnfinishedCoding(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(files map[string][]byte){
		"short shards": func(f map[string][]byte) {
			for _, ext := range []string{".ec00", ".ec01", ".ec02"} {
				f[ext] = f[ext][:1<<19]
			}
		},
		"no shards":        noShards,
		"shards, no index": func(f map[string][]byte) { delete(f, format.ExtShardIndex) },
	} {
		a, files := newForeignShards(t)
		files[format.ExtDat], files[format.ExtIdx] = a.dat, a.idx()
		change(files)
		fs, s := openForeign(t, files)
		v := foreignVolume(t, s)
		expect(t, v, 3, []byte("three"))
		if v.Unconvertible() != "" {
			t.Errorf("%s: %s", name, v.Unconvertible())
		}
		for ext := range files {
			if there, err := vfs.Exists(fs, "/d/7"+ext); err != nil || !there {
				t.Errorf("%s: %s is gone: %v", name, ext, err)
			}
		}
	}
}

// The shards may be on several disks of a node. Those of another run of the
// encoder are not mixed in, and are reported.
func TestShardsOnSeveralDisks(t *testing.T) {
	t.Parallel()
	for run, whole := range map[int]bool{1: true, 2: false} {
		a, files := newForeignShards(t)
		fs := faultfs.New(1)
		for _, d := range []string{"/d", "/e"} {
			must(t, fs.Mkdir(d))
		}
		for ext, b := range files {
			d := "/d/7"
			if ext == ".ec00" || ext == ".ec01" {
				d = "/e/7"
			}
			must(t, vfs.Write(fs, d+ext, b))
		}
		must(t, vfs.Write(fs, "/e/7.vif", fmt.Appendf(nil, codedVif, len(a.dat), run)))
		s, err := Open(testOptions(fs, "/e", "/d"))
		must(t, err)
		v := s.ForeignVolumes()[0]
		if whole {
			expect(t, foreignVolume(t, s), 3, []byte("three"))
		} else if err := has(v, 3, []byte("three")); !errors.Is(err, volume.ErrUnavailable) || v.Shards().Here != 1<<2 {
			t.Errorf("one shard of two that are needed: %v, shards %b", err, v.Shards().Here)
		}
		if stray := s.Aside(); whole != (len(stray) == 0) {
			t.Errorf("run %d: set aside %v", run, stray)
		}
		must(t, s.Close())
	}
}

// Each directory with shards may have its own index and journal, as SeaweedFS makes
// them. They are one volume, and deletions are in all journals.
func TestShardsWithAnIndexOnEachDisk(t *testing.T) {
	t.Parallel()
	_, files := newForeignShards(t)
	fs := faultfs.New(1)
	for i, d := range []string{"/d", "/e"} {
		must(t, fs.Mkdir(d))
		for ext, b := range files {
			if ext != format.ShardExt(i) {
				must(t, vfs.Write(fs, d+"/7"+ext, b))
			}
		}
	}
	must(t, vfs.Write(fs, "/e/7.ecj", []byte{7: 2}))
	for range 2 {
		s, err := Open(testOptions(fs, "/d", "/e"))
		must(t, err)
		v := foreignVolume(t, s)
		if v.Shards().Here != 7 || len(s.Aside()) != 0 {
			t.Errorf("shards %b; set aside: %v", v.Shards().Here, s.Aside())
		}
		expect(t, v, 2, nil)
		must(t, v.Delete(2, 3, 9))
		expect(t, v, 3, nil)
		must(t, s.Close())
	}
	for _, d := range []string{"/d", "/e"} {
		if b, err := vfs.ReadFile(fs, d+"/7.ecj"); err != nil || !strings.HasSuffix(string(b), "\x00\x00\x00\x03") {
			t.Errorf("journal in %s: %x, %v", d, b, err)
		}
	}
}

// A volume of ours that SeaweedFS began to encode is no longer only ours.
func TestACodedVolumeOfOursIsSetAside(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	must(t, fs.Mkdir("/d"))
	s := openStore(t, fs)
	_, err := s.Create(7, volume.Spec{}, 70)
	must(t, err)
	must(t, s.Close())
	must(t, vfs.Write(fs, "/d/7.ecx", nil))
	s = openStore(t, fs)
	if len(s.AllServed()) != 0 || len(s.Aside()) != 1 || !strings.Contains(s.Aside()[0].Reason, "erasure-code") {
		t.Errorf("%d volumes, set aside: %v", len(s.AllServed()), s.Aside())
	}
}

// The read-only mark that SeaweedFS was given is kept.
func TestReadOnlyMarks(t *testing.T) {
	t.Parallel()
	a := newForeign(needle.V3)
	a.put(t, needle.V3, 1, "one")
	for vif, want := range map[string]bool{`{"readOnly":true}`: true, `{"read_only":true}`: true, `{"readOnly":false}`: false, `{"readOnly":true,"extra":1}`: false} {
		_, s := openForeign(t, map[string][]byte{format.ExtDat: a.dat, format.ExtIdx: a.idx(), format.ExtVif: []byte(vif)})
		if v := foreignVolume(t, s); v.MarkedReadOnly() != want {
			t.Errorf("%s: %v", vif, v.MarkedReadOnly())
		}
	}
}
