package objects

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/web"
)

// A reader asks for the blobs of so many parts at a time, or of fewer if they reach this size.
// That is about 7,000 full blobs at most, whatever the size of the object.
const (
	batchParts = 256
	batchBytes = 8 << 30
)

// reader reads the stored bytes of one version of an object. It asks for blobs by their content, never by
// the object's key, so an overwrite cannot make it mix versions.
type reader struct {
	metadata metadata.Store
	blobs    blobs.Store
	object   *metadata.Object
	start    int64             // of the first of object.Parts, which may be only some of its parts
	first    [][]metadata.Blob // of the first of these, which came with the object
}

// newReader returns the reader of the object in an answer to GetObject.
func (h *Handlers) newReader(answer metadata.Answer) *reader {
	return &reader{metadata: h.metadata, blobs: h.blobs, object: answer.Object, start: answer.Skipped, first: answer.Blobs}
}

// copyTo writes a range of the object to w. It finds the part in which the range begins, and then
// fetches and reads the blobs of a batch of parts at a time.
func (r *reader) copyTo(ctx context.Context, w io.Writer, want web.Range) error {
	parts, index, offset := r.object.Parts, 0, want.Start-r.start
	if offset < 0 {
		return fmt.Errorf("read object %q: the metadata gave no part before byte %d", r.object.Key, r.start)
	}
	for index < len(parts) && offset >= parts[index].Size {
		offset -= parts[index].Size
		index++
	}
	for left := want.Length; left > 0; {
		lists, err := r.blobsFrom(ctx, index, offset+left)
		if err != nil {
			return err
		}
		size, err := checkSizes(parts[index:], lists)
		if err != nil {
			return fmt.Errorf("read object %q: %w", r.object.Key, err)
		}
		length := min(left, size-offset)
		if err := r.blobs.Read(ctx, w, slices.Concat(lists...), offset, length); err != nil {
			return r.readError(err)
		}
		index += len(lists)
		left -= length
		offset = 0
	}
	return nil
}

// blobsFrom returns the blobs of a batch of parts, one list for each, beginning with the part at index. It uses those
// that came with the object if it can. Otherwise it asks the metadata, for no more parts than hold the needed bytes.
func (r *reader) blobsFrom(ctx context.Context, index int, needed int64) ([][]metadata.Blob, error) {
	if index < len(r.first) {
		return r.first[index:], nil
	}
	var contents []metadata.ContentID
	var size int64
	for _, part := range r.object.Parts[index:] {
		contents = append(contents, part.Content)
		size += part.Size
		if size >= min(needed, batchBytes) || len(contents) == batchParts {
			break
		}
	}
	// The query names neither caller nor bucket: a download that was allowed to begin may finish.
	answer, err := r.metadata.Ask(ctx, metadata.Query{GetBlobs: &metadata.GetBlobs{Contents: contents}})
	return answer.Blobs, err
}

// checkSizes checks that each list of blobs has the size of the part at the same index, and returns
// their total. With a wrong size, every later byte would be sent in the wrong place.
func checkSizes(parts []metadata.Part, lists [][]metadata.Blob) (total int64, err error) {
	if len(lists) == 0 || len(lists) > len(parts) {
		return 0, fmt.Errorf("the metadata gave the blobs of %d parts where %d are left", len(lists), len(parts))
	}
	for i, list := range lists {
		var size int64
		for _, blob := range list {
			size += blob.Size
		}
		if size != parts[i].Size {
			return 0, fmt.Errorf("content %d has %d bytes, but its blobs have %d", parts[i].Content, parts[i].Size, size)
		}
		total += size
	}
	return total, nil
}

// readError wraps the error of a read. The object exists, so a missing blob is a fault of the server:
// the result then no longer matches "not found", and is logged.
func (r *reader) readError(err error) error {
	if errors.Is(err, volume.ErrNotFound) || errors.Is(err, volume.ErrNoVolume) || errors.Is(err, volume.ErrCookie) {
		return fmt.Errorf("a blob of object %q is missing: %v", r.object.Key, err)
	}
	return fmt.Errorf("read object %q: %w", r.object.Key, err)
}
