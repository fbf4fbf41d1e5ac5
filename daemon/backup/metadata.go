package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"path/filepath"
	"regexp"
	"slices"

	"weedd/daemon/s3/admin/s3backup"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
	"weedd/volume/bulk"
)

// Metadata is what a run has of S3. Its JSON is part of the format.
type Metadata struct {
	Store   string `json:"store"` // its id
	Sum     string `json:"sum"`   // the SHA-256 of the lines in the file of metadata
	Keys    int    `json:"keys"`
	Buckets int    `json:"buckets"`
	Objects int64  `json:"objects"`
	Bytes   int64  `json:"bytes"`             // of the objects
	Uploads int64  `json:"uploads,omitempty"` // open multipart uploads, which the run leaves out
	// Versions are the old versions and the delete markers. Objects lacks them, and Bytes has theirs.
	Versions int64 `json:"versions,omitempty"`
	// Missing are the objects whose blobs the run lacks, as s3://BUCKET/KEY.
	Missing bulk.Missing `json:"missing,omitzero"`
	// EncryptionKeys are those that its blobs and secrets are encrypted with.
	EncryptionKeys []seal.KeyID `json:"encryption_keys,omitempty"`
	// NewerKeys are those of Keys that releases before 0.5.0 cannot restore.
	NewerKeys int `json:"newer_keys,omitempty"`
	// MarkedBuckets are those of Buckets that are like MinIO, which releases before 0.6.0 cannot restore.
	MarkedBuckets int `json:"marked_buckets,omitempty"`
	// NewerRights counts the named policies, groups, keys and buckets' policies that releases before 0.6.0 cannot restore.
	NewerRights int `json:"newer_rights,omitempty"`
	// CustomerKeyVersions are encrypted with keys of their clients. Releases before 0.6.0 cannot restore them.
	CustomerKeyVersions int64 `json:"customer_key_versions,omitempty"`
	// TrashSeconds is for how long the store kept its trash; 0 if it had none, or the run does not say.
	TrashSeconds int64 `json:"trash_seconds,omitempty"`
	// Sizes has the buckets that are large enough for Shrunk, by name. It is nil in runs before 0.7.0.
	Sizes map[string]s3backup.Size `json:"sizes,omitzero"`
	// Shrunk says of what this run has far less than the runs just before it.
	Shrunk []Shrinkage `json:"shrunk,omitempty"`
	// ShrunkBefore repeats what earlier runs have said within SpareFor, since a prune may remove those.
	ShrunkBefore []Shrinkage `json:"shrunk_before,omitempty"`
}

// format returns the lowest format of a run that can have this metadata.
func (n *Metadata) format() int {
	return s3backup.Exported{
		EncryptionKeys: n.EncryptionKeys, NewerKeys: n.NewerKeys, MarkedBuckets: n.MarkedBuckets, NewerRights: n.NewerRights,
		CustomerKeyVersions: n.CustomerKeyVersions,
	}.Format()
}

// metadataFile is the name of a file of metadata. Files with the same sum are twins.
type metadataFile string

var metadataFilePattern = regexp.MustCompile(`^[0-9a-f]{64}-[0-9a-f]{8}\.gz$`)

func (f metadataFile) sum() string  { return string(f[:2*sha256.Size]) }
func (f metadataFile) path() string { return filepath.Join(metadataFolder, string(f)) }

// metadataFiles returns the files of metadata, by their sums.
func (d *Dir) metadataFiles() (map[string][]metadataFile, error) {
	list, err := d.list(metadataFolder)
	if err != nil {
		return nil, err
	}
	files := map[string][]metadataFile{}
	for _, name := range slices.Sorted(slices.Values(list)) {
		if f := metadataFile(name); metadataFilePattern.MatchString(name) {
			files[f.sum()] = append(files[f.sum()], f)
		}
	}
	return files, nil
}

func missingMetadata(sum string) error { return damaged(metadataFile(sum+"-*.gz").path(), whyMissing) }

// ReadMetadata calls visit for each line of a run's metadata, in constant memory. The value holds until
// visit returns. Each line has passed its checksum. ErrDamaged says that the rest is lost.
func (d *Dir) ReadMetadata(ctx context.Context, n *Metadata, visit func(kind string, value []byte) error) error {
	files, err := d.metadataFiles()
	if err != nil {
		return err
	}
	twins := files[n.Sum]
	if len(twins) == 0 {
		return missingMetadata(n.Sum)
	}
	best := twins[0]
	if len(twins) > 1 {
		intact, _, err := d.verifyMetadata(ctx, twins)
		if err != nil {
			return err
		}
		best = cmp.Or(intact, best)
	}
	return d.readMetadataFile(ctx, best, visit)
}

// verifyMetadata reads twins. It returns one that is intact, or "", and what is wrong with the others.
func (d *Dir) verifyMetadata(ctx context.Context, twins []metadataFile) (intact metadataFile, bad map[metadataFile]error, _ error) {
	bad = map[metadataFile]error{}
	for _, f := range twins {
		switch err := d.readMetadataFile(ctx, f, func(string, []byte) error { return nil }); {
		case err == nil:
			intact = f
		case errors.Is(err, ErrDamaged):
			bad[f] = err
		default:
			return "", nil, err
		}
	}
	return intact, bad, nil
}

// readMetadataFile calls visit for each line of one file of metadata. At the end it checks the lines
// against the sum in the file's name.
func (d *Dir) readMetadataFile(ctx context.Context, name metadataFile, visit func(kind string, value []byte) error) error {
	f, err := d.openFile(name.path())
	if err != nil {
		return readError(name.path(), err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return readError(name.path(), err)
	}
	raw, count := &failedReader{r: io.NewSectionReader(f, 0, size)}, 0
	damage := func() error {
		if raw.err != nil {
			return readError(name.path(), raw.err)
		}
		return damaged(name.path(), "fails its checksum after %s", volume.Count(count, "line"))
	}
	plain, err := gzip.NewReader(bufio.NewReaderSize(raw, 64<<10))
	if err != nil {
		return damage()
	}
	sum := sha256.New()
	lines := bufio.NewScanner(io.TeeReader(plain, sum))
	lines.Buffer(make([]byte, 64<<10), maxLine)
	for ; lines.Scan(); count++ {
		kind, value, ok := parseLine(lines.Bytes())
		if !ok {
			return damage()
		}
		if err := cmp.Or(ctx.Err(), visit(kind, value)); err != nil {
			return err
		}
	}
	if lines.Err() != nil || hex.EncodeToString(sum.Sum(nil)) != name.sum() {
		return damage()
	}
	return nil
}

// failedReader remembers the failure of a file, which gzip's own errors could be mistaken for.
type failedReader struct {
	r   io.Reader
	err error
}

func (f *failedReader) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if err != io.EOF {
		f.err = cmp.Or(f.err, err)
	}
	return n, err
}

// AddMetadata stores the lines that write writes as a file of metadata, and returns their sum. Each line
// is a kind, a blank and a value. If the directory has them intact, it gets no new file. An error of
// write is returned as it is.
func (s *Session) AddMetadata(ctx context.Context, write func(io.Writer) error) (sum string, err error) {
	t, err := s.newTemp()
	if err != nil {
		return "", err
	}
	defer t.discard()
	w := newMetadataWriter(t)
	if err := write(w); err != nil {
		return "", err
	}
	if sum, err = w.finish(); err != nil {
		return "", err
	}
	if err := s.mkdir(metadataFolder); err != nil {
		return "", err
	}
	files, err := s.metadataFiles()
	if err != nil {
		return "", err
	}
	if intact, _, err := s.verifyMetadata(ctx, files[sum]); err != nil || intact != "" {
		s.noteUnsynced(metadataFolder) // a killed run may have written it
		return sum, err
	}
	return sum, s.publishPart(t, metadataFile(fmt.Sprintf("%s-%08x.gz", sum, uint32(random64()))).path())
}

// metadataWriter gives lines their checksums, and compresses them.
type metadataWriter struct {
	zip     *gzip.Writer
	sum     hash.Hash
	partial []byte // the beginning of a line
	line    []byte
}

func newMetadataWriter(t *tempFile) *metadataWriter {
	zip, _ := gzip.NewWriterLevel(tempWriter{t}, gzip.BestSpeed) // the level is valid
	return &metadataWriter{zip: zip, sum: sha256.New()}
}

func (w *metadataWriter) Write(p []byte) (int, error) {
	for piece := range bytes.Lines(p) {
		w.partial = append(w.partial, piece...)
		if len(w.partial)+lineSumSize >= maxLine {
			return 0, fmt.Errorf("a line of the metadata is %w", volume.ErrTooLarge)
		}
		text, whole := bytes.CutSuffix(w.partial, []byte("\n"))
		if !whole {
			break
		}
		kind, value, _ := bytes.Cut(text, []byte(" "))
		w.line = appendLine(w.line[:0], string(kind), value)
		w.partial = w.partial[:0]
		w.sum.Write(w.line)
		if _, err := w.zip.Write(w.line); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *metadataWriter) finish() (sum string, err error) {
	if len(w.partial) > 0 {
		return "", errors.New("the last line of the metadata has no end")
	}
	return hex.EncodeToString(w.sum.Sum(nil)), w.zip.Close()
}

type tempWriter struct{ *tempFile }

func (t tempWriter) Write(p []byte) (int, error) {
	if err := t.write(p); err != nil {
		return 0, err
	}
	return len(p), nil
}
