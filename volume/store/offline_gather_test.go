package store

import (
	"bytes"
	"fmt"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/offline"
	"weedd/volume/store/volumedir"
)

func TestAVolumeInShardsIsReadFromTheFilesOfItsCopies(t *testing.T) {
	t.Parallel()
	h, disks := &holders{}, []vfs.FS{}
	for i := range 3 {
		fs := newDisk(t, uint64(i))
		v, err := openStore(t, fs, func(o *Options) { o.Small = 0 }).Create(7, volume.Spec{}, volume.CopyID(70+i))
		must(t, err)
		h.copies, disks = append(h.copies, v), append(disks, fs)
	}
	files := someFiles(t, h.copies...)
	files[21] = bytes.Repeat([]byte{1, 2, 3, 4, 5}, 700_000) // in all data shards
	h.append(t, record(t, h.copies[0], 21, files[21]))
	c := volume.Coding{End: h.copies[0].Committed(), Data: 4, Parity: 2}
	for i, v := range h.copies {
		must(t, v.Coder().EncodeShards(t.Context(), c, 0b11<<(2*i), nil))
		must(t, v.Coder().Shed())
	}
	delete(files, 5)
	must(t, write(h.copies[2], tombstone(t, h.copies[2], 5))) // the others have missed it
	for name, dirs := range map[string][]string{
		"several directories": {"/a", "/b", "/c"}, "one that gathers them": {"/a", "/a", "/a"}, "without two shards": {"", "/b", "/c"},
	} {
		fs, list := newDisk(t, 9), []offline.Found{}
		for i, dir := range dirs {
			if dir == "" {
				continue
			}
			must(t, volumedir.MakeDir(fs, dir))
			names, err := volumedir.FilesOf(disks[i], "/d/7")
			must(t, err)
			for _, name := range names {
				b, err := vfs.ReadFile(disks[i], "/d/"+name)
				must(t, err)
				must(t, vfs.Write(fs, dir+"/"+name, b))
			}
			if i == 2 || dirs[i+1] != dir {
				found, err := offline.Find(fs, dir)
				must(t, err)
				list = append(list, found...)
			}
		}
		f, err := offline.Gather(fs, list)
		must(t, err)
		read := 0
		bad, err := offline.ReadFiles(t.Context(), fs, f, false, func(n *needle.Needle, _ bool) error {
			read++
			if !bytes.Equal(n.Data, files[n.Key]) {
				return fmt.Errorf("file %d is deleted, or has other bytes", n.Key)
			}
			return nil
		}, nil)
		if err != nil || len(bad) > 0 || read != len(files) {
			t.Errorf("%s: %d of %d files, %v, %v", name, read, len(files), bad, err)
		}
	}
}
