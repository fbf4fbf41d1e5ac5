package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"filippo.io/age"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/needle"
)

// keyedFS makes the helpers of the tests give keys.
type keyedFS struct {
	vfs.FS
	keys []*Key
}

func keyed(fs vfs.FS, keys ...*Key) vfs.FS { return keyedFS{fs, keys} }

func keysOf(fs vfs.FS) []*Key {
	k, _ := fs.(keyedFS)
	return k.keys
}

func newKey(t testing.TB) *Key {
	//lint:ignore SA1019 older releases of age-keygen make such keys
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	keys, err := ParseKeys("# created: today\n" + identity.String() + "\n")
	must(t, err)
	return keys[0]
}

const markerPath = dirPath + "/" + markerFile

// spyFS keeps all bytes that were ever written.
type spyFS struct {
	vfs.FS
	written *[]byte
}

type spyFile struct {
	vfs.File
	written *[]byte
}

func (s spyFS) OpenFile(path string, flag int) (vfs.File, error) {
	f, err := s.FS.OpenFile(path, flag)
	if err != nil || path == dirPath+"/"+LeaseFile { // a timer writes that
		return f, err
	}
	return spyFile{f, s.written}, nil
}

func (s spyFile) WriteAt(p []byte, off int64) (int, error) {
	*s.written = append(*s.written, p...)
	return s.File.WriteAt(p, off)
}

// The stream breaks within a record, so the temporary file is also cut.
func TestNoPlainByteIsEverWritten(t *testing.T) {
	t.Parallel()
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	hybrid, err := ParseKeys(identity.String())
	must(t, err)
	for _, keys := range [][]*Key{nil, {newKey(t)}, hybrid} {
		var written []byte
		fs := keyed(spyFS{faultfs.New(1), &written}, keys...)
		whole := newTestLog(7, 0).put(1, strings.Repeat("content ", blockSize/5))
		log := whole.put(2, strings.Repeat("content ", blockSize/5))
		s := create(t, fs)
		w, err := s.NewWriter(7, volume.LogPrefix{})
		must(t, err)
		_, _ = w.Write(log.bytes[:len(log.bytes)-9]) // Close has the error
		if reached, err := w.Close(); reached != prefixOf(whole.bytes) || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("reached %v: %v", reached, err)
		}
		must(t, s.Close())
		mustBackUp(t, fs, 9, log)
		r := backUpMetadata(t, fs, sampleMetadata)

		wantBytes(t, fs, log)
		wantFiles(t, openLog(t, fs, log), log)
		if lines, err := readMetadata(t, open(t, fs), r); lines != sampleMetadata || err != nil {
			t.Errorf("the metadata is %q: %v", lines, err)
		}
		if report := check(t, fs); report.Damaged != 0 || report.Segments != 2 {
			t.Errorf("%+v", report)
		}
		const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00"
		for _, plain := range []string{"content ", indexMagic, runFileKind, gzipHeader} {
			if bytes.Contains(written, []byte(plain)) != (keys == nil) {
				t.Errorf("%q with %d keys", plain, len(keys))
			}
		}
		if keys != nil && bytes.Contains(written, fmt.Append(nil, keys[0].recipient)) {
			t.Error("the backup shows its public key")
		}
	}
}

func TestAWrongKeyIsRefusedBeforeAnyWrite(t *testing.T) {
	t.Parallel()
	right, other, log := newKey(t), newKey(t), newTestLog(7, 0).put(1, "a")
	states := map[string]func(*faultfs.FS){
		"an intact marker": func(*faultfs.FS) {},
		"a damaged format": func(fs *faultfs.FS) { fs.Flip(markerPath, 22) },
		"a damaged end":    func(fs *faultfs.FS) { fs.Flip(markerPath, int64(len(fs.Files()[markerPath])-2)) },
		"no marker":        func(fs *faultfs.FS) { fs.Unlink(markerPath) },
		"only segments": func(fs *faultfs.FS) {
			fs.Unlink(markerPath)
			fs.Unlink(filesIn(fs, runsFolder)[0])
		},
	}
	for state, harm := range states {
		for name, c := range map[string]struct{ has, given []*Key }{
			"no key":                   {[]*Key{right}, nil},
			"another key":              {[]*Key{right}, []*Key{other}},
			"a key for a plain backup": {nil, []*Key{right}},
		} {
			fs := faultfs.New(1)
			mustBackUp(t, keyed(fs, c.has...), 9, log)
			harm(fs)
			fs.SetFault(func(op faultfs.Op) error {
				if slices.Contains([]faultfs.Kind{faultfs.Write, faultfs.Rename, faultfs.Remove}, op.Kind) {
					t.Errorf("%s with %s: %+v", name, state, op)
				}
				return nil
			})
			_, opened := Open(fs, dirPath, c.given...)
			_, created := Create(fs, dirPath, c.given...)
			for _, err := range []error{opened, created} {
				if !errors.Is(err, ErrKey) || errors.Is(err, ErrDamaged) {
					t.Errorf("%s with %s: %v", name, state, err)
				}
			}
			fs.SetFault(nil)
			if c.has != nil {
				c.has = []*Key{other, right} // of several keys, the one that fits is used
			}
			mustBackUp(t, keyed(fs, c.has...), 9, log)
			if r := check(t, keyed(fs, c.has...)); r.Damaged != 0 {
				t.Errorf("the right key does not mend %s: %+v", state, r)
			}
		}
	}
}

func TestDamageIsNeverAWrongKey(t *testing.T) {
	t.Parallel()
	disk, log := faultfs.New(1), newTestLog(7, 0).put(1, "a")
	fs := keyed(disk, newKey(t))
	mustBackUp(t, fs, 9, log)
	backUpMetadata(t, fs, sampleMetadata)
	for path, content := range disk.Files() {
		content = slices.Clone(content)
		step := 19 // each open costs a key exchange
		if path == markerPath {
			step = 1
		}
		for at := 0; at < len(content); at += step * stride() {
			flipped := slices.Clone(content)
			flipped[at] ^= 1
			for _, bad := range [][]byte{flipped, content[:at]} {
				must(t, vfs.Write(disk, path, bad))
				if r := check(t, fs); r.Damaged != 1 || dirPath+"/"+r.Damage[0].File != path {
					t.Fatalf("%s, byte %d: %+v", path, at, r)
				}
			}
		}
		must(t, vfs.Write(disk, path, content))
	}
}

func TestAFailedReadIsNoDamage(t *testing.T) {
	t.Parallel()
	disk := faultfs.New(1)
	fs := keyed(disk, newKey(t))
	mustBackUp(t, fs, 9, newTestLog(7, 0).put(1, strings.Repeat("a", 2*chunkSize)))
	d := open(t, fs)
	for failing := 1; ; failing++ {
		reads := 0
		disk.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.Read {
				reads++
				if reads == failing {
					return syscall.ETIMEDOUT
				}
			}
			return nil
		})
		r, err := d.Check(t.Context(), nil)
		if reads < failing {
			must(t, err)
			return
		}
		if r.Damaged != 0 || !errors.Is(err, syscall.ETIMEDOUT) {
			t.Fatalf("read %d fails: %+v, %v", failing, r, err)
		}
	}
}

func TestAPlantedFileIsDamageThatARunRepairs(t *testing.T) {
	t.Parallel()
	log := newTestLog(7, 0).put(1, "a")
	for _, forgerKeys := range [][]*Key{nil, {newKey(t)}} {
		disk, forged := faultfs.New(1), faultfs.New(1)
		fs := keyed(disk, newKey(t))
		mustBackUp(t, fs, 9, log)
		mustBackUp(t, keyed(forged, forgerKeys...), 9, log)
		must(t, vfs.Write(disk, filesIn(disk, volumesFolder)[0], forged.Files()[filesIn(forged, volumesFolder)[0]]))
		_, err := findRecord(openLog(t, fs, log), log.fid(1))
		wantError(t, err, ErrDamaged)

		s := create(t, fs)
		must(t, saveSpan(s, log, Span{To: prefixOf(log.bytes)}))
		must(t, s.Close())
		wantFiles(t, openLog(t, fs, log), log)
		_, err = prune(t, fs, 1)
		must(t, err)
		if r := check(t, fs); r.Damaged != 0 || r.Segments != 1 {
			t.Errorf("after a repair and a prune: %+v", r)
		}

		planted := mustBackUp(t, keyed(forged, forgerKeys...), 9, log).File()
		must(t, vfs.Write(disk, dirPath+"/"+planted, forged.Files()[dirPath+"/"+planted]))
		if runs, unreadable, err := open(t, fs).Runs(); len(runs) != 1 || len(unreadable) != 1 || err != nil {
			t.Errorf("with a planted run: %+v, %+v, %v", runs, unreadable, err)
		}
		disk.Unlink(markerPath)
		_, err = Create(disk, dirPath)
		wantError(t, err, ErrKey)
	}
}

// A power cut may keep a segment and lose the marker. A run with another key would build on that segment.
func TestAFirstRunThatCrashesIsContinuedOnlyWithItsKey(t *testing.T) {
	t.Parallel()
	key, other, log := newKey(t), newKey(t), newTestLog(7, 0).put(1, "a").put(2, "b")
	for i, done := 0, false; !done; i++ {
		synctest.Test(t, func(t *testing.T) { // the next session may wait for the lease
			disk := faultfs.New(uint64(i))
			disk.SetFault(func(op faultfs.Op) error {
				if op.N >= i {
					return faultfs.ErrCrashed
				}
				return nil
			})
			_, err := backUp(keyed(disk, key), 1, log)
			done = err == nil
			disk = disk.Crash(uint64(i))
			fs := keyed(disk, other)
			if _, err := backUp(fs, 1, log); err != nil {
				wantError(t, err, ErrKey)
				fs = keyed(disk, key)
				mustBackUp(t, fs, 1, log)
			}
			wantBytes(t, fs, log)
		})
	}
}

func TestAnEncryptedFileReadsLikeAPlainOne(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	near := func() int { return max(0, rng.IntN(4)*chunkSize+rng.IntN(3)-1) }
	s := create(t, keyed(faultfs.New(1), newKey(t)))
	for i := range 20 {
		content := make([]byte, near())
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		temp, err := s.newTemp()
		must(t, err)
		must(t, temp.write(content))
		content = content[:min(len(content), near())]
		must(t, temp.truncate(int64(len(content))))
		must(t, s.publish(temp, fmt.Sprint(i)))
		temp.discard()
		f, err := s.openFile(fmt.Sprint(i))
		must(t, err)
		for range 50 {
			off, got := int64(near()), make([]byte, max(1, near()))
			want := slices.Clone(got)
			n, err := f.ReadAt(got, off)
			wantN, wantErr := bytes.NewReader(content).ReadAt(want, off)
			if n != wantN || err != wantErr || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes at %d of %d: %d, %v; want %d, %v", len(got), off, len(content), n, err, wantN, wantErr)
			}
		}
		must(t, f.Close())
	}
}

func TestACheckDoesNotTrustWhatWasDecryptedBefore(t *testing.T) {
	t.Parallel()
	disk := faultfs.New(1)
	fs := keyed(disk, newKey(t))
	log := newTestLog(7, 0)
	for key := range volume.Key(2 * chunkSize / rowSize) { // so the index has a chunk that is not the last
		log.bytes, _ = needle.Append(log.bytes, &needle.Needle{Key: key + 1})
	}
	mustBackUp(t, fs, maxRows, log)
	d := open(t, fs)
	l, err := d.OpenLog(log.volume())
	must(t, err)
	defer l.Close()
	for _, err := range l.Files(t.Context(), epoch) {
		must(t, err)
	}
	disk.Flip(filesIn(disk, volumesFolder)[0], int64(len(log.bytes))+chunkSize)
	if r, err := d.Check(t.Context(), nil); r.Damaged != 1 || err != nil {
		t.Errorf("%+v, %v", r, err)
	}
}

// Releases up to 0.3.0 check the marker in this way before they write.
func TestOlderBuildsRefuseAnEncryptedBackup(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	mustBackUp(t, keyed(fs, newKey(t)), 9)
	wantError(t, checkFirstLine(bytes.NewReader(fs.Files()[markerPath]), markerFile, markerKind, 1), ErrNewer)
}
