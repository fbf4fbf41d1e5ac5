package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"

	"weedd/daemon/cli/filelist"
	"weedd/daemon/client"
)

// matchesEntry reports whether a file has the size and hash of the entry.
func matchesEntry(ctx context.Context, e filelist.Entry, file client.Source) (bool, error) {
	body, size, err := file.Open()
	if err != nil {
		return false, err
	}
	defer body.Close()
	if e.Size != filelist.SizeUnknown && size != e.Size {
		return false, nil
	}
	sum := sha256.New()
	_, err = io.Copy(sum, readerFunc(func(p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		return body.Read(p)
	}))
	return hex.EncodeToString(sum.Sum(nil)) == e.SHA256, err
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// writeManifest writes entries as JSON Lines to a file that appears complete or not at
// all.
func writeManifest(name string, entries []filelist.Entry) error {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_ = f.Chmod(0o644) // some file systems have no modes
	if err := errors.Join(filelist.Encode(f, entries), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}
