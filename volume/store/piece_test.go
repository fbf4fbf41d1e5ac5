package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

// source is a copy to be damaged. Key i has the data files[i-1], and its record ends at ends[i].
type source struct {
	fs    *faultfs.FS
	v     *Volume
	files [][]byte
	ends  []int64
	good  []byte // all of .dat
}

func newSource(t *testing.T, sizes ...int) *source {
	fs, _, v := newVolume(t)
	s := &source{fs: fs, v: v, ends: []int64{v.End()}}
	for i, size := range sizes {
		s.files = append(s.files, bytes.Repeat([]byte{byte('a' + i)}, size))
		must(t, write(v, record(t, v, volume.Key(i+1), s.files[i])))
		s.ends = append(s.ends, v.End())
	}
	s.good = bytes.Clone(fs.Files()["/d/7.dat"])
	return s
}

// copyPieces does what a follower does with the pieces of from.
func copyPieces(from, to *Volume) error {
	for to.End() < from.End() {
		p, err := from.Piece(to.End())
		if err != nil {
			return err
		}
		records := make([]byte, p.End-p.Start)
		if _, err := from.ReadPastErrors(records, p.Start); err != nil {
			return err
		}
		if err := to.AppendPiece(p, records); err != nil {
			return err
		}
		if _, err := to.Sync(); err != nil {
			return err
		}
		to.Publish(from.Committed())
		if err := to.SettleDamage(); err != nil {
			return err
		}
	}
	return nil
}

// checkCopy checks that v has all files but the damaged ones and the sums of s, and is whole after a repair.
func (s *source) checkCopy(t *testing.T, v *Volume, damaged ...volume.Key) {
	t.Helper()
	for i, data := range s.files {
		if key := volume.Key(i + 1); !slices.Contains(damaged, key) {
			expect(t, v, key, data)
		}
	}
	if v.sums.Last != s.v.sums.Last || !slices.Equal(v.sums.Blocks, s.v.sums.Blocks) {
		t.Fatalf("the copy has the sums %+v, and its source %+v", v.sums, s.v.sums)
	}
	if !v.HasDamage() || !v.Scrubber().AwaitsScrub() {
		t.Error("the copy knows of no damage")
	}
	repair := func(_ context.Context, offset, length int64) ([]byte, error) {
		return s.good[offset : offset+length], nil
	}
	must(t, v.Scrubber().Scrub(t.Context(), ScrubOptions{FromStart: true, Repair: repair, Found: func(d Damage) {
		if !d.Repaired {
			t.Errorf("not repaired: %+v", d)
		}
	}}))
	repaired := make([]byte, len(s.good))
	if _, err := v.ReadAt(repaired, 0); err != nil || !bytes.Equal(repaired, s.good) {
		t.Errorf("after the repair it differs from what was written; %v", err)
	}
	if v.HasDamage() || v.Scrubber().AwaitsScrub() {
		t.Error("after the repair the copy knows of damage")
	}
}

// Rule R32, also for the bytes that no checksum of the record covers.
func TestABadByteAnywhereInARecordIsCopiedAsDamage(t *testing.T) {
	t.Parallel()
	ends := newSource(t, 3, 3, 3).ends
	for at := ends[1]; at < ends[2]; at++ {
		s := newSource(t, 3, 3, 3)
		flip(t, s.fs, "/d/7.dat", at)
		_, _, v := newVolume(t)
		must(t, copyPieces(s.v, v))
		s.checkCopy(t, v, 2)
		must(t, v.Append(record(t, s.v, 4, []byte("later"))))
	}
}

func TestDamageInSeveralMiBIsCopied(t *testing.T) {
	t.Parallel()
	const mib = format.SumBlock
	for name, c := range map[string]struct {
		flips   []int64
		damaged []volume.Key
	}{
		"twice in one MiB":           {[]int64{100, 700 << 10}, []volume.Key{1, 3}},
		"after a piece's whole MiB":  {[]int64{mib + 100}, []volume.Key{3}},
		"in each MiB of a long file": {[]int64{2*mib - 9, 2*mib + 9, 3*mib + 9}, []volume.Key{4}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSource(t, 300<<10, 300<<10, 600<<10, 2*mib, 100)
			must(t, s.v.Flush())
			for _, at := range c.flips {
				flip(t, s.fs, "/d/7.dat", at)
			}
			fs, store, v := newVolume(t)
			must(t, copyPieces(s.v, v))
			_, v = reopen(t, fs, store)
			s.checkCopy(t, v, c.damaged...)
		})
	}
}

func TestADamagedDeletionAndADamagedPendingRecordAreCopied(t *testing.T) {
	t.Parallel()
	s := newSource(t, 3, 3)
	must(t, write(s.v, tombstone(t, s.v, 1)))
	flip(t, s.fs, "/d/7.dat", s.ends[2]+11) // its key
	pending := s.v.End()
	must(t, s.v.Append(slices.Concat(record(t, s.v, 3, []byte("three")), record(t, s.v, 4, []byte("four")))))
	flip(t, s.fs, "/d/7.dat", pending+21)
	fs, _, v := newVolume(t)
	must(t, errors.Join(fs.SyncDir("/"), copyPieces(s.v, v)))
	expect(t, v, 4, nil)
	v.Publish(v.End())
	must(t, v.Flush())
	v, err := openStore(t, fs.Crash(0)).Volume(7)
	must(t, err)
	for key, data := range map[volume.Key][]byte{1: nil, 2: s.files[1], 4: []byte("four")} {
		expect(t, v, key, data)
	}
	if v.sums.Last != s.v.sums.Last {
		t.Error("the sums differ")
	}
}

// A copy that is cut off by a crash continues or is replaced, and one that has settled its damage has it all.
func TestACrashAtEachStepOfCopyingDamage(t *testing.T) {
	t.Parallel()
	s := newSource(t, 3, 3, 3)
	flip(t, s.fs, "/d/7.dat", s.ends[1]+21)
	for i, done := 0, false; !done; i++ {
		for seed := range uint64(3) {
			fs, _, v := newVolume(t)
			must(t, fs.SyncDir("/"))
			cutAt := fs.Ops() + i
			fs.SetFault(func(op faultfs.Op) error {
				if op.N >= cutAt {
					return faultfs.ErrCrashed
				}
				return nil
			})
			done = copyPieces(s.v, v) == nil
			fs.SetFault(nil)
			v, err := openStore(t, fs.Crash(seed)).Volume(7)
			must(t, err)
			if done && v.Committed() != s.v.End() {
				t.Fatalf("the copy has %d of %d bytes after it was settled", v.Committed(), s.v.End())
			}
			must(t, copyPieces(s.v, v))
			expect(t, v, 3, s.files[2])
			if !v.Scrubber().AwaitsScrub() {
				t.Fatalf("a crash at operation %d has hidden the damage", i)
			}
		}
	}
}

// badSectors fails the reads of /d/7.dat between two offsets.
type badSectors struct {
	vfs.FS
	from, to *int64
}

type badSectorsFile struct {
	vfs.File
	disk badSectors
}

func (d badSectors) OpenFile(path string, flag int) (vfs.File, error) {
	f, err := d.FS.OpenFile(path, flag)
	if err != nil || path != "/d/7.dat" {
		return f, err
	}
	return badSectorsFile{f, d}, nil
}

func (f badSectorsFile) ReadAt(p []byte, off int64) (int, error) {
	if off < *f.disk.to && off+int64(len(p)) > *f.disk.from {
		return 0, fmt.Errorf("read: %w", syscall.EIO)
	}
	return f.File.ReadAt(p, off)
}

func TestBadSectorsAreCopiedAsDamageButABadDiskIsNot(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to int64
		isCopied bool
	}{
		"a sector":        {20 << 10, 20<<10 + 512, true},
		"the super block": {0, 512, false},
		"a MiB":           {20 << 10, 1100 << 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, from, to := newSource(t, 10<<10, 2<<20, 100), int64(0), int64(0)
			must(t, s.v.Checkpoint())
			var err error
			s.v, err = openStore(t, badSectors{s.fs.Kill(), &from, &to}).Volume(7)
			must(t, err)
			from, to = c.from, c.to
			_, _, v := newVolume(t)
			err = copyPieces(s.v, v)
			if (err == nil) != c.isCopied {
				t.Fatalf("the copying has ended with %v", err)
			}
			if c.isCopied {
				s.checkCopy(t, v, 2)
			}
		})
	}
}

func TestALogIsRecognisedOnEitherSideOfItsDamage(t *testing.T) {
	t.Parallel()
	s := newSource(t, 3, 3, 3, 3)
	var sums []uint32
	for _, end := range s.ends {
		sum, err := s.v.Checksum(end)
		must(t, err)
		sums = append(sums, sum)
	}
	flip(t, s.fs, "/d/7.dat", s.ends[1]+21)
	for i, end := range s.ends {
		if !s.v.Resembles(end, sums[i]) || s.v.Resembles(end, sums[i]+1) {
			t.Errorf("after %d records it takes the wrong sum for right, or the right one for wrong", i)
		}
	}
}

// Rule R4: a replicated copy with damage after its checkpoint must not judge the others, and may be the last.
func TestAReplicatedCopyWithDamageAfterItsCheckpointFailsUntilItIsRevived(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	must(t, errors.Join(fs.Mkdir("/d"), fs.SyncDir("/")))
	v, err := openStore(t, fs).Create(7, volume.Spec{Placement: 1}, 70)
	must(t, err)
	must(t, write(v, record(t, v, 1, []byte("one"))))
	must(t, write(v, record(t, v, 2, []byte("two"))))
	must(t, v.Flush())
	must(t, write(v, record(t, v, 3, []byte("three"))))
	written := v.sums.Last
	fs = fs.Kill()
	flip(t, fs, "/d/7.dat", format.SuperBlockSize+21)
	s := openStore(t, fs)
	v, err = s.Volume(7)
	if err != nil || !errors.Is(v.Failed(), ErrSumsInDoubt) {
		t.Fatalf("the copy has not failed: %v", err)
	}
	expect(t, v, 2, []byte("two"))
	_, err = s.Revive(v)
	must(t, err)
	v, err = s.Volume(7)
	must(t, errors.Join(err, v.Failed()))
	v.Publish(v.End())
	expect(t, v, 3, []byte("three"))
	if v.sums.Last != written {
		t.Errorf("its sum is %x, and was %x when it was written", v.sums.Last, written)
	}
}

func TestACheckpointCoversDamageThatWasFound(t *testing.T) {
	t.Parallel()
	s := newSource(t, 3, 3)
	flip(t, s.fs, "/d/7.dat", s.ends[0]+21)
	must(t, s.v.Scrubber().Scrub(t.Context(), ScrubOptions{Found: func(Damage) {}}))
	if c := s.v.readBack(t); c.Committed != s.v.End() {
		t.Errorf("the checkpoint covers %d of %d bytes", c.Committed, s.v.End())
	}
}

// The last copy is on a disk that has become read-only, and moves to another one.
func TestADamagedCopyIsRescued(t *testing.T) {
	t.Parallel()
	s := newSource(t, 600<<10, 600<<10, 600<<10)
	flip(t, s.fs, "/d/7.dat", format.SumBlock+100)
	_, _, v := newVolume(t)
	for done := false; !done; {
		var err error
		done, err = v.CopyFrom(s.v, 1)
		must(t, err)
	}
	s.checkCopy(t, v, 2)
}
