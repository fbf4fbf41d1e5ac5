//go:build e2e

package harddisk

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Mount shows an image as the file dir/disk, which is as slow as d. With a loop device on that file, the disk also
// charges for the journal of a real file system. It needs root.
func (d *Disk) Mount(image *os.File, dir string) (unmount func() error, err error) {
	root := new(fs.Inode)
	server, err := fs.Mount(dir, root, &fs.Options{
		DirectMountStrict: true, MaxWrite: 1 << 20, DisableSplice: true,
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, &slowFile{disk: d, image: image}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return nil, err
	}
	return server.Unmount, nil
}

// slowFile is the file that Mount shows. Its methods are those of package fs.
type slowFile struct {
	fs.Inode
	disk  *Disk
	image *os.File
}

func (f *slowFile) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	var stat syscall.Stat_t
	err := syscall.Fstat(int(f.image.Fd()), &stat)
	out.FromStat(&stat)
	return fs.ToErrno(err)
}

func (f *slowFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, fs.OK
}

func (f *slowFile) Read(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	done := time.After(f.disk.Read(offset, int64(len(p))))
	n, err := f.image.ReadAt(p, offset)
	<-done
	return fuse.ReadResultData(p[:n]), fs.ToErrno(err)
}

func (f *slowFile) Write(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (uint32, syscall.Errno) {
	done := time.After(f.disk.Write(offset, int64(len(p))))
	n, err := f.image.WriteAt(p, offset)
	<-done
	return uint32(n), fs.ToErrno(err)
}

func (f *slowFile) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return fs.OK }
