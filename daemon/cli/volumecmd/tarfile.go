package volumecmd

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/offline"
)

// This file converts volumes to or from tar files.
//
// Any tar program reads the files, with their names and times. Everything else
// that a volume knows about a file is in PAX records such as WEEDD.fid. So a
// volume made from a tar file of ours has the same files under the same keys and
// cookies. The first header is a global one and describes the volume.
//
// Of a file in chunks the volume has only the list of chunks, which is exported as
// NAME.chunks.json. The file itself follows at the end, if its chunks can be read.
// An import ignores that entry.

// The PAX records.
const (
	recFID      = "WEEDD.fid"      // as 3,01637037d6
	recFlags    = "WEEDD.flags"    // of the record, in hex
	recName     = "WEEDD.name"     // as stored
	recMime     = "WEEDD.mime"     //
	recPairs    = "WEEDD.pairs"    // JSON
	recModified = "WEEDD.modified" // seconds since 1970
	recTTL      = "WEEDD.ttl"      // as 3d
	recAppended = "WEEDD.appended" // ns since 1970
	recDeleted  = "WEEDD.deleted"  // 1: the file was deleted
	recJoined   = "WEEDD.joined"   // instead of all others: the id of the file in chunks that this is
	// In the global header, besides recTTL:
	recCollection  = "WEEDD.collection"
	recReplication = "WEEDD.replication"
)

// tarEntry is one file that was imported.
type tarEntry struct {
	Name    string `json:"path"` // in the tar file
	FID     string `json:"fid"`
	Size    int64  `json:"size"`
	Deleted bool   `json:"deleted,omitempty"`
	New     bool   `json:"new,omitempty"` // the import gave it a new id
}

// tarExport says what is exported.
type tarExport struct {
	Deleted   bool        // also files that were deleted and are still in .dat
	NewerThan time.Time   // files appended after that; zero: all
	Progress  func(int64) // called with the bytes read of .dat, which is read twice; may be nil

	// Volume finds a volume that has chunks, or returns volume.ErrNoVolume. If it is nil, only
	// the lists of chunks are exported.
	Volume func(volume.ID) (offline.Found, error)
}

// writeTar writes the files of a volume to w. Files whose records are damaged are
// left out; the report says what is wrong with the volume. An export does not
// change it.
func writeTar(ctx context.Context, w io.Writer, fs vfs.FS, f offline.Found, o tarExport) (r exportReport, err error) {
	r = exportReport{Volume: f.ID, Problems: []offline.Finding{}, Incomplete: []incompleteFile{}}
	out := tar.NewWriter(w)
	spec := offline.Inspect(fs, f).Spec
	err = out.WriteHeader(&tar.Header{Typeflag: tar.TypeXGlobalHeader, Name: "volume", PAXRecords: map[string]string{
		recCollection: spec.Collection + "/", recReplication: spec.Placement.String(), recTTL: spec.TTL.String() + "/", // an empty value would delete the record
	}})
	if err != nil {
		return r, err
	}
	var inChunks []chunkedFile
	bad, err := offline.ReadFiles(ctx, fs, f, o.Deleted, func(n *needle.Needle, deleted bool) error {
		if !o.NewerThan.IsZero() && !appendTime(n).After(o.NewerThan) {
			return nil
		}
		h := tarHeader(f.ID, n, deleted)
		if err := out.WriteHeader(h); err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		if _, err := out.Write(n.Data); err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		r.Files++
		r.Bytes += h.Size
		if n.Has(needle.FlagManifest) && o.Volume != nil {
			inChunks = append(inChunks, newChunked(h, n))
		}
		return nil
	}, o.Progress)
	if err != nil {
		return r, err
	}
	r.Problems = append(r.Problems, bad...)
	if err := joinChunks(ctx, out, fs, inChunks, o, &r); err != nil {
		return r, err
	}
	return r, out.Close()
}

// appendTime returns when a record was written. Versions 1 and 2 have only the
// client's time, or none.
func appendTime(n *needle.Needle) time.Time {
	if n.AppendedAt != 0 {
		return time.Unix(0, int64(n.AppendedAt))
	}
	return time.Unix(int64(n.Modified), 0)
}

// tarHeader returns the tar header of a file, with all its fields in PAX records. The name gets a suffix
// if the data is a list of chunks, or is compressed.
func tarHeader(id volume.ID, n *needle.Needle, deleted bool) *tar.Header {
	fid := volume.FileID{Volume: id, Key: n.Key, Cookie: n.Cookie}.String()
	rec := map[string]string{recFID: fid, recFlags: strconv.FormatUint(uint64(n.Flags), 16)}
	set := func(name string, is bool, value string) {
		if is && value != "" {
			rec[name] = value
		}
	}
	set(recName, n.Has(needle.FlagName), string(n.Name))
	set(recMime, n.Has(needle.FlagMime), string(n.Mime))
	set(recPairs, n.Has(needle.FlagPairs), string(n.Pairs))
	set(recModified, n.Has(needle.FlagModified), strconv.FormatUint(n.Modified, 10))
	set(recTTL, n.Has(needle.FlagTTL), n.TTL.String())
	set(recAppended, n.AppendedAt != 0, strconv.FormatUint(n.AppendedAt, 10))
	set(recDeleted, deleted, "1")
	name := entryName(fid, rec[recName])
	if n.Has(needle.FlagManifest) {
		name += ".chunks.json"
	}
	if n.Has(needle.FlagGzip) {
		name += ".gz"
	}
	at := appendTime(n)
	if n.Has(needle.FlagModified) {
		at = time.Unix(int64(n.Modified), 0)
	}
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(n.Data)), Mode: 0o644, ModTime: at, PAXRecords: rec, Format: tar.FormatPAX}
}

// entryName returns the name of a file in a tar file: its id, followed by its stored name unless that
// is empty or begins with the id.
func entryName(fid, stored string) string {
	if safe := fileName(stored); safe != "" && !strings.HasPrefix(safe, fid) {
		return fid + "_" + safe
	}
	return fid
}

// fileName makes a stored name fit for a file system.
func fileName(s string) string {
	s = strings.ToValidUTF8(path.Base(strings.ReplaceAll(s, "\\", "/")), "_")
	if s == "." || s == "/" || s == ".." {
		return ""
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '_'
		}
		return r
	}, s)
}

// tarImport describes the new volume.
type tarImport struct {
	// Collection, Placement and TTL of the volume; nil: those of the volume that
	// was exported, else none.
	Collection *string
	Placement  *volume.Placement
	TTL        *volume.TTL
	Now        time.Time
	Skip       func(name, why string) // called for what is left out, if not nil
}

// readTar makes a new volume from a tar file, in a directory that no daemon uses,
// and reports its path and its files. Files without an id get a random cookie
// and a key above those before them, from 1 on. An existing volume is not touched:
// the error is volume.ErrExists.
func readTar(ctx context.Context, r io.Reader, fs vfs.FS, dir string, id volume.ID, o tarImport) (_ importReport, err error) {
	x := &importer{o: o, id: id, in: tar.NewReader(r), files: []tarEntry{}}
	h, err := x.nextFile(ctx) // on its way it reads the global header, which describes the volume
	if err != nil {
		return importReport{}, err
	}
	spec, err := x.spec()
	if err != nil {
		return importReport{}, err
	}
	if x.b, err = offline.Build(fs, dir, id, spec, o.Now); err != nil {
		return importReport{}, err
	}
	defer func() { err = errors.Join(err, x.b.Close()) }()
	for h != nil {
		if err := x.add(h); err != nil {
			return importReport{}, fmt.Errorf("%s: %w", h.Name, err)
		}
		if h, err = x.nextFile(ctx); err != nil {
			return importReport{}, err
		}
	}
	return importReport{Volume: id, Path: x.b.Path(), Files: x.files}, x.b.Finish()
}

type importer struct {
	o              tarImport
	id             volume.ID
	in             *tar.Reader
	global         map[string]string
	b              *offline.Builder
	files          []tarEntry
	maxKey         volume.Key // highest so far
	lastAppendTime uint64     // last append time used
}

// nextFile returns the header of the next regular file, or nil at the end. It keeps the first global
// header that it passes.
func (x *importer) nextFile(ctx context.Context) (*tar.Header, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		h, err := x.in.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("read the tar file: %w", err)
		case h.PAXRecords[recJoined] != "": // a file that an export put together; its list of chunks is imported instead
		case h.Typeflag == tar.TypeReg:
			return h, nil
		case h.Typeflag == tar.TypeXGlobalHeader:
			if x.global == nil {
				x.global = h.PAXRecords
			}
		case h.Typeflag != tar.TypeDir && x.o.Skip != nil:
			x.o.Skip(h.Name, "not a regular file")
		}
	}
}

// spec returns the settings of the new volume: those in the options, and otherwise those in the global
// header. An export has ended two of its values with "/", since a PAX record cannot be empty.
func (x *importer) spec() (s volume.Spec, err error) {
	s.Collection = strings.TrimSuffix(x.global[recCollection], "/")
	if x.o.Collection != nil {
		s.Collection = *x.o.Collection
	}
	if err := s.Placement.UnmarshalText([]byte(x.global[recReplication])); err != nil {
		return s, fmt.Errorf("volume settings in the tar file: %w", err)
	}
	if x.o.Placement != nil {
		s.Placement = *x.o.Placement
	}
	if err := s.TTL.UnmarshalText([]byte(strings.TrimSuffix(x.global[recTTL], "/"))); err != nil {
		return s, fmt.Errorf("volume settings in the tar file: %w", err)
	}
	if x.o.TTL != nil {
		s.TTL = *x.o.TTL
	}
	return s, nil
}

// add stores the file of h, under its old id if weedd exported it, and otherwise under a new one. A
// file that was exported as deleted is followed by its tombstone.
func (x *importer) add(h *tar.Header) error {
	if h.Size > math.MaxInt32 {
		return fmt.Errorf("%w: %d bytes", volume.ErrTooLarge, h.Size)
	}
	n := &needle.Needle{Data: make([]byte, h.Size)}
	if _, err := io.ReadFull(x.in, n.Data); err != nil {
		return fmt.Errorf("read the tar file: %w", err)
	}
	var err error
	if h.PAXRecords[recFID] != "" {
		err = restoreFields(n, h.PAXRecords)
	} else {
		err = x.assignID(n, h)
	}
	if err != nil {
		return err
	}
	if n.AppendedAt == 0 {
		x.lastAppendTime = max(x.lastAppendTime+1, uint64(x.o.Now.UnixNano()))
		n.AppendedAt = x.lastAppendTime
	}
	x.maxKey = max(x.maxKey, n.Key)
	if err := x.b.Add(n); err != nil {
		return err
	}
	deleted := h.PAXRecords[recDeleted] != ""
	if deleted {
		dead := &needle.Needle{Key: n.Key, Cookie: n.Cookie, Tombstone: true, Checksum: n.Checksum, AppendedAt: n.AppendedAt + 1}
		if err := x.b.Add(dead); err != nil {
			return err
		}
	}
	id := volume.FileID{Volume: x.id, Key: n.Key, Cookie: n.Cookie}
	x.files = append(x.files, tarEntry{Name: h.Name, FID: id.String(), Size: h.Size, Deleted: deleted, New: h.PAXRecords[recFID] == ""})
	return nil
}

// restoreFields sets the fields of n as they were when it was exported.
func restoreFields(n *needle.Needle, rec map[string]string) error {
	id, err := volume.ParseFileID(rec[recFID])
	if err != nil {
		return err
	}
	// number parses one record. It is 0 if the record is missing, and leaves the first error in err.
	number := func(name string, base, bits int) uint64 {
		if rec[name] == "" || err != nil {
			return 0
		}
		var v uint64
		if v, err = strconv.ParseUint(rec[name], base, bits); err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
		return v
	}
	n.Key, n.Cookie = id.Key, id.Cookie
	n.Flags = needle.Flags(number(recFlags, 16, 8))
	n.Name, n.Mime, n.Pairs = []byte(rec[recName]), []byte(rec[recMime]), []byte(rec[recPairs])
	n.Modified, n.AppendedAt = number(recModified, 10, 40), number(recAppended, 10, 64)
	if err == nil {
		err = n.TTL.UnmarshalText([]byte(rec[recTTL]))
	}
	return err
}

// assignID gives an id to a file that was not exported by weedd, and takes its name
// and time from the tar header.
func (x *importer) assignID(n *needle.Needle, h *tar.Header) error {
	if x.maxKey == math.MaxUint64 {
		return fmt.Errorf("%w: no key is left above the highest", volume.ErrBadRequest)
	}
	n.Key = x.maxKey + 1
	var b [4]byte
	rand.Read(b[:]) // never fails
	n.Cookie = volume.Cookie(binary.BigEndian.Uint32(b[:]))
	n.Flags, n.Name = needle.FlagName, []byte(needle.FitName(path.Base(h.Name)))
	if t := h.ModTime.Unix(); t > 0 && t < 1<<40 {
		n.Flags |= needle.FlagModified
		n.Modified = uint64(t)
	}
	return nil
}
