package transfer

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"weedd/daemon/client"
	"weedd/volume"
)

// manifestEntry is one line of a manifest: a stored file, and how to find and verify it.
type manifestEntry struct {
	Path   string `json:"path"` // with slashes, relative to the parent of the command-line argument
	FID    string `json:"fid"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"` // hex
}

// sizeUnknown marks a size that a spreadsheet has rounded. The sha256 is enough to verify
// the file.
const sizeUnknown = -1

// numericFileID matches a file id that a spreadsheet took for a number, such as 3,0163703712.
var numericFileID = regexp.MustCompile(`^[-+]?[0-9][0-9., ]*([eE][-+]?[0-9]+)?$`)

// check returns what is wrong with an entry that was read.
func (e manifestEntry) check() error {
	const advice = "a spreadsheet probably converted it to a number; use the original manifest, or import that column as text"
	id, err := volume.ParseFileID(e.FID)
	if numericFileID.MatchString(e.FID) && (err != nil || id.String() != e.FID) {
		return fmt.Errorf("fid %q is not a file id: %s", e.FID, advice)
	}
	if err != nil {
		return err
	}
	if sum, err := hex.DecodeString(e.SHA256); err != nil || len(sum) != 32 {
		if numericFileID.MatchString(e.SHA256) {
			return fmt.Errorf("sha256 %q is not 64 hex digits: %s", e.SHA256, advice)
		}
		return fmt.Errorf("sha256 %q is not 64 hex digits", e.SHA256)
	}
	if e.Path == "." || !filepath.IsLocal(filepath.FromSlash(e.Path)) {
		return fmt.Errorf("path %q leads out of the directory", e.Path)
	}
	return nil
}

// matches reports whether a file has the size and hash of the entry.
func (e manifestEntry) matches(ctx context.Context, file client.Source) (bool, error) {
	body, size, err := file.Open()
	if err != nil {
		return false, err
	}
	defer body.Close()
	if e.Size != sizeUnknown && size != e.Size {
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
func writeManifest(name string, entries []manifestEntry) error {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(encodeManifest(f, entries), f.Chmod(0o644), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}

func encodeManifest(w io.Writer, entries []manifestEntry) error {
	out := bufio.NewWriter(w)
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	for _, e := range entries {
		if err := enc.Encode(e); err != nil {
			return err
		}
	}
	return out.Flush()
}
