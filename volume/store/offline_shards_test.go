package store

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/erasure"
	"weedd/volume/store/format"
	"weedd/volume/store/offline"
)

// cutBySeaweedFS makes a volume that SeaweedFS has cut into 14 shards, some of them here,
// with two files deleted since.
func cutBySeaweedFS(t *testing.T, here uint32) *faultfs.FS {
	t.Helper()
	fs := faultfs.New(1)
	must(t, fs.Mkdir("/d"))
	var away []string
	for _, i := range format.ShardList(^here & (1<<14 - 1)) {
		away = append(away, "30"+format.ShardExt(i))
	}
	unpack(t, fs, "testdata/vectors/ec-small/files.tar.gz", "encoded/", "/d", away...)
	unpack(t, fs, "testdata/vectors/ec-small/files.tar.gz", "deleted/", "/d", away...)
	return fs
}

// A volume in shards is checked, exported and left alone like any other, as far as its
// shards are here.
func TestHealthyShardsAreGood(t *testing.T) {
	t.Parallel()
	var all []volume.Key
	for _, c := range []struct {
		name  string
		here  uint32
		files int // that can be read
	}{{"all", 1<<14 - 1, 13}, {"any ten", 1<<14 - 1 - 0b10110001, 13}, {"two of them", 0b101, 0}, {"parity alone", 1 << 12, 0}} {
		t.Run(c.name, func(t *testing.T) {
			skipIfShortUnless(t, c.name, "any ten", "two of them")
			fs := cutBySeaweedFS(t, c.here)
			before := prints(t, fs, "/d")
			f := onlyVolume(t, fs, "/d")
			r := mustCheck(t, fs, f)
			if !r.Good {
				t.Errorf("check: %+v", r.Findings)
			}
			if done := mustFix(t, fs, f, false); !done.Good {
				t.Errorf("fix: %+v", done)
			}
			files, gone, bad := exported(t, fs, f)
			if all == nil {
				all = files
				if len(all) != 13 || len(gone) < 2 {
					t.Fatalf("files %x, deleted %x", all, gone)
				}
			}
			told := slices.ContainsFunc(bad, func(x offline.Finding) bool { return strings.Contains(x.What, "in shards on other nodes") })
			if c.files > 0 && (!slices.Equal(files, all) || len(bad) > 0) || c.files == 0 && !told {
				t.Errorf("exported %x, want %x; bad: %+v", files, all, bad)
			}
			if !reflect.DeepEqual(prints(t, fs, "/d"), before) {
				t.Error("files were changed")
			}
		})
	}
}

// Shards of one volume may be on several disks.
func TestShardsInTwoDirectoriesAreCheckedTogether(t *testing.T) {
	t.Parallel()
	fs := cutBySeaweedFS(t, 1<<14-1)
	must(t, fs.Mkdir("/e"))
	for i := range 7 {
		must(t, fs.Rename("/d/30"+format.ShardExt(i), "/e/30"+format.ShardExt(i)))
	}
	f := onlyVolume(t, fs, "/d")
	for _, c := range []struct {
		dirs  []string
		notes int // about missing shards and files
	}{{[]string{"/d", "/e"}, 0}, {nil, 2}} {
		f.Dirs = c.dirs
		if r := mustCheck(t, fs, f); !r.Good || len(r.Findings) != c.notes {
			t.Errorf("in %v: %+v", c.dirs, r.Findings)
		}
	}
}

// A damaged shard is found, does no harm to an export, and is repaired from the
// others.
func TestDamagedShardsAreFoundAndMended(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		summed bool
		here   uint32
		mended bool
	}{"with checksums": {true, 1<<14 - 1, true}, "without": {false, 1<<14 - 1, false}, "with too few others": {true, 0b1111111111, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			skipIfShortUnless(t, name, "with checksums")
			fs := cutBySeaweedFS(t, c.here)
			if !c.summed {
				must(t, fs.Remove("/d/30.ecsum"))
			}
			f := onlyVolume(t, fs, "/d")
			all, _, _ := exported(t, fs, f)
			want := prints(t, fs, "/d")
			flip(t, fs, "/d/30.ec01", 5000)
			if r := mustCheck(t, fs, f); r.Good {
				t.Errorf("check finds nothing: %+v", r.Findings)
			}
			files, _, bad := exported(t, fs, f)
			if len(bad) == 0 || c.here == 1<<14-1 && !slices.Equal(files, all) {
				t.Errorf("exported %x of %x; bad: %+v", files, all, bad)
			}
			plan := mustFix(t, fs, f, true)
			done := mustFix(t, fs, f, false)
			if !slices.Equal(plan.Done, done.Done) || len(plan.Left) != len(done.Left) || (len(done.Left) == 0) != c.mended {
				t.Errorf("planned %q, left %v; done %q, left %v", plan.Done, plan.Left, done.Done, done.Left)
			}
			is := prints(t, fs, "/d")
			maps.DeleteFunc(is, func(name string, _ uint32) bool { return strings.Contains(name, "before-fix") })
			if c.mended != reflect.DeepEqual(is, want) {
				t.Errorf("mended: %v", !c.mended)
			}
		})
	}
}

// A copy of ours whose beginning is in shards is checked and exported like any other, too: all
// of what follows the shards, and as much of them as is here.
func TestOwnShardsAreChecked(t *testing.T) {
	t.Parallel()
	w := newCodingRun(t, newDisk(t, 1), SyncGroup)
	open := func() *Store {
		return openStore(t, w.fs, func(o *Options) { o.RemoteShards = func(volume.ID) erasure.Remote { return w.others } })
	}
	s := open()
	v, err := s.Create(7, volume.Spec{Collection: "c", Placement: 1}, w.copy)
	must(t, err)
	must(t, w.enter(v))
	must(t, w.batch(v, 1, 2, 3, 5))
	c := volume.Coding{End: v.Committed(), Data: 2, Parity: 1, Parts: []volume.Part{{Copy: w.copy, Shards: 0b101}, {Copy: 1, Shards: 0b010}}}
	must(t, v.Coder().EncodeShards(t.Context(), c, 0b101, nil))
	must(t, w.batch(v, 2, 6, -1))
	look := func(what string, keys ...volume.Key) {
		t.Helper()
		before := everything(t, w.fs, "/d")
		f := onlyVolume(t, w.fs, "/d")
		r, info := mustCheck(t, w.fs, f), offline.Inspect(w.fs, f)
		if !r.Good || r.Copy != w.copy || info.State != volume.CopyHealthy || info.Shards.Here != 0b101 || info.Files-info.Deleted != 4 {
			t.Errorf("%s: %+v; %+v", what, r.Findings, info)
		}
		files, _, bad := exported(t, w.fs, f)
		slices.Sort(files)
		if !slices.Equal(files, keys) || (len(bad) > 0) != (len(keys) < 4) {
			t.Errorf("%s: exported %d; %+v", what, files, bad)
		}
		if done := mustFix(t, w.fs, f, false); !done.Good || !reflect.DeepEqual(everything(t, w.fs, "/d"), before) {
			t.Errorf("%s: fix: %+v", what, done)
		}
	}
	must(t, v.Checkpoint())
	look("with the whole .dat", 2, 3, 5, 6)
	must(t, v.Coder().Shed())
	must(t, s.Close())
	look("in shards alone", 2, 3, 5, 6) // two of three are enough
	must(t, w.fs.Remove("/d/c_7.ec02"))
	f := onlyVolume(t, w.fs, "/d")
	if r := mustCheck(t, w.fs, f); r.Good || !strings.Contains(fmt.Sprint(r.Findings), "shards [2] are lost") {
		t.Errorf("with a shard lost: %+v", r.Findings)
	}
	for path, want := range map[string]string{"/d/c_7.ec00": "differ from what was written", "/d/c_7.idx": "which describe the part in shards", "/d/c_7.wlog": "key 6"} {
		b, err := vfs.ReadFile(w.fs, path)
		must(t, err)
		at := int64(7) // in .idx it is a key
		if strings.HasSuffix(path, format.ExtLog) {
			at = int64(strings.LastIndex(string(b), string(w.files[6])))
		}
		flip(t, w.fs, path, at)
		r := mustCheck(t, w.fs, f)
		if said := fmt.Sprintf("%+v", r.Findings); r.Good || !strings.Contains(strings.ReplaceAll(said, "Key:", "key "), want) {
			t.Errorf("%s is damaged: %s", path, said)
		}
		if done := mustFix(t, w.fs, f, false); len(done.Done) > 0 {
			t.Errorf("%s: fix did %q", path, done.Done)
		}
		flip(t, w.fs, path, at)
	}
}
