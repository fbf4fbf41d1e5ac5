package volumecmd

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/store/offline"
)

// incompleteFile is a file in chunks of which only the list of chunks was exported.
type incompleteFile struct {
	FID   string      `json:"fid"`
	Name  string      `json:"name"`
	Needs []volume.ID `json:"needs,omitempty"` // volumes with its chunks that were not found
	Why   string      `json:"why,omitempty"`   // if it needs none: what is wrong
}

// chunkedFile is a file in chunks whose list was exported.
type chunkedFile struct {
	chunked.Manifest
	list *tar.Header
	ids  []volume.FileID // of Chunks
	bad  error           // of the list
}

// newChunked parses the list of chunks in n, which was exported under the header list. If the list is
// invalid, the result says so in bad.
func newChunked(list *tar.Header, n *needle.Needle) chunkedFile {
	c := chunkedFile{list: list}
	var text bytes.Buffer
	_, c.bad = writeContent(&text, n, chunked.MaxManifest+1)
	if c.bad == nil {
		c.Manifest, c.bad = chunked.ParseManifest(text.Bytes())
	}
	c.Name = cmp.Or(c.Name, string(n.Name))
	for _, chunk := range c.Chunks {
		id, err := volume.ParseFileID(chunk.FileID)
		c.ids = append(c.ids, id)
		c.bad = cmp.Or(c.bad, err)
	}
	return c
}

// writeContent writes at most limit bytes of a file's content, as a reader would get it.
func writeContent(w io.Writer, n *needle.Needle, limit int64) (int64, error) {
	var r io.Reader = bytes.NewReader(n.Data)
	if n.Has(needle.FlagGzip) {
		if zr, err := gzip.NewReader(bytes.NewReader(n.Data)); err == nil { // else the flag is wrong, and the data is taken as it is
			r = zr
		}
	}
	return io.Copy(w, io.LimitReader(r, limit))
}

type joiner struct {
	open   map[volume.ID]*offline.Picked
	failed map[volume.ID]error // volume.ErrNoVolume for those that were not found
}

// joinChunks puts each file in chunks together and appends it to out. It opens every volume with chunks
// once. A file that cannot be read whole is noted in r.Incomplete instead.
func joinChunks(ctx context.Context, out *tar.Writer, fs vfs.FS, files []chunkedFile, o tarExport, r *exportReport) (err error) {
	j := joiner{map[volume.ID]*offline.Picked{}, map[volume.ID]error{}}
	defer func() {
		for _, p := range j.open {
			err = errors.Join(err, p.Close())
		}
	}()
	for id, keys := range chunkKeys(files) {
		f, err := o.Volume(id)
		if err != nil {
			j.failed[id] = err
			continue
		}
		p, err := offline.OpenPicked(ctx, fs, f, keys)
		if err != nil {
			j.failed[id] = err
			continue
		}
		j.open[id] = p
	}
	for _, c := range files {
		fid := c.list.PAXRecords[recFID]
		size, lacks := j.checkReadable(ctx, c)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if lacks != nil {
			lacks.FID, lacks.Name = fid, c.Name
			r.Incomplete = append(r.Incomplete, *lacks)
			continue
		}
		h := &tar.Header{Typeflag: tar.TypeReg, Name: entryName(fid, c.Name), Size: size, Mode: c.list.Mode, ModTime: c.list.ModTime,
			PAXRecords: map[string]string{recJoined: fid}, Format: tar.FormatPAX}
		err = out.WriteHeader(h)
		if err == nil {
			err = j.copy(ctx, out, c)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		r.Joined++
	}
	return nil
}

// chunkKeys returns the keys of all chunks that have content, by volume.
func chunkKeys(files []chunkedFile) map[volume.ID]map[volume.Key]bool {
	keys := map[volume.ID]map[volume.Key]bool{}
	for _, c := range files {
		for i, id := range c.ids {
			if c.bad != nil || c.Chunks[i].Size == 0 {
				continue
			}
			if keys[id.Volume] == nil {
				keys[id.Volume] = map[volume.Key]bool{}
			}
			keys[id.Volume][id.Key] = true
		}
	}
	return keys
}

// checkReadable returns the size of c, or says what c lacks. It reads the whole file without writing
// it, because an entry of a tar file cannot be taken back.
func (j joiner) checkReadable(ctx context.Context, c chunkedFile) (size int64, lacks *incompleteFile) {
	needs := map[volume.ID]bool{}
	for _, id := range c.ids {
		if errors.Is(j.failed[id.Volume], volume.ErrNoVolume) {
			needs[id.Volume] = true
		}
	}
	if len(needs) > 0 {
		return 0, &incompleteFile{Needs: slices.Sorted(maps.Keys(needs))}
	}
	size, err := j.verify(ctx, c)
	if err != nil {
		return 0, &incompleteFile{Why: strings.ReplaceAll(err.Error(), "\n", "; ")}
	}
	return size, nil
}

// verify reads all chunks of c, compares them with its digest if it has one, and returns its length.
func (j joiner) verify(ctx context.Context, c chunkedFile) (int64, error) {
	size, err := c.Length()
	if err := cmp.Or(c.bad, err); err != nil {
		return 0, err
	}
	sum := sha256.New()
	if err := j.copy(ctx, sum, c); err != nil {
		return 0, err
	}
	if c.SHA256 != nil && !bytes.Equal(sum.Sum(nil), c.SHA256) {
		return 0, errors.New("its chunks do not have the sha256 that was stored with it")
	}
	return size, nil
}

// copy writes the content of c to w, chunk by chunk.
func (j joiner) copy(ctx context.Context, w io.Writer, c chunkedFile) error {
	for i, id := range c.ids {
		if size := c.Chunks[i].Size; size > 0 {
			if err := cmp.Or(ctx.Err(), j.failed[id.Volume]); err != nil {
				return fmt.Errorf("chunk %s: %w", id, err)
			}
			if err := copyChunk(w, j.open[id.Volume], id, size); err != nil {
				return fmt.Errorf("chunk %s: %w", id, err)
			}
		}
	}
	return nil
}

// copyChunk writes the content of one chunk to w. It fails unless the chunk has the size that the list
// gives, and is not itself a list.
func copyChunk(w io.Writer, from *offline.Picked, id volume.FileID, size int64) error {
	n, err := from.Read(id)
	if err != nil {
		return err
	}
	defer n.Release()
	got, err := writeContent(w, n, size+1)
	if err == nil && (got != size || n.Has(needle.FlagManifest)) {
		err = errors.New("it is not the chunk that the list describes")
	}
	return err
}
