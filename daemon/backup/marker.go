package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"filippo.io/age"
)

// The kinds of lines in the marker.
const (
	markerKind = "weedd-backup"
	keyKind    = "age"
)

// encryptedFormat is that of the marker of an encrypted backup. A build that would take the other files
// for damaged ones, and add plain files to them, refuses it.
const encryptedFormat = 2

// readMarker returns the id of the backup's key, or "" for a plain backup. The marker is not encrypted, and
// has checksums. So it tells a wrong key from damage.
func (d *Dir) readMarker() (keyID string, _ error) {
	f, err := d.fs.OpenFile(d.join(markerFile), os.O_RDONLY)
	if errors.Is(err, syscall.ENOTDIR) {
		return "", fmt.Errorf("%s is %w", d.path, errNotBackup)
	}
	if err != nil {
		return "", readError(markerFile, err)
	}
	defer f.Close()
	text := make([]byte, 128)
	n, err := f.ReadAt(text, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", readError(markerFile, err)
	}
	rest, encrypted := bytes.CutPrefix(text[:n], firstLine(markerKind, encryptedFormat))
	if !encrypted {
		return "", checkFirstLine(bytes.NewReader(text[:n]), markerFile, markerKind, encryptedFormat)
	}
	line, _, whole := bytes.Cut(rest, []byte("\n"))
	kind, id, ok := parseLine(line)
	if !whole || !ok || kind != keyKind {
		return "", damaged(markerFile, "has a bad second line")
	}
	return string(id), nil
}

func (s *Session) writeMarker() error {
	t, err := s.newPlainTemp()
	if err != nil {
		return err
	}
	defer t.discard()
	text := firstLine(markerKind, Format)
	if s.key != nil {
		text = appendLine(firstLine(markerKind, encryptedFormat), keyKind, []byte(s.key.id))
	}
	if err := t.write(text); err != nil {
		return err
	}
	return s.publish(t, markerFile)
}

// keyWithID returns the one of keys that an intact marker names, or nil for a plain backup.
func (d *Dir) keyWithID(id string, keys []*Key) (*Key, error) {
	i := slices.IndexFunc(keys, func(k *Key) bool { return k.id == id })
	switch {
	case i >= 0:
		return keys[i], nil
	case id == "" && len(keys) == 0:
		return nil, nil
	case id == "":
		return nil, fmt.Errorf("%w: %s is not encrypted, and cannot become so; leave the key out, or begin encrypted backups in a new place", ErrKey, d.path)
	case len(keys) == 0:
		return nil, fmt.Errorf("%w: %s is encrypted, and needs the file with the key %s", ErrKey, d.path, id)
	}
	return nil, fmt.Errorf("%w: %s is encrypted with the key %s, and that file has %s", ErrKey, d.path, id, keyIDs(keys))
}

// keyOfFiles is keyWithID for a marker that is missing or damaged. One file that a key opens proves that
// key, and one encrypted file proves that a key is needed. A directory without files gets the first key.
func (d *Dir) keyOfFiles(keys []*Key) (*Key, error) {
	files, err := d.storedFiles()
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		head, err := d.readHead(file)
		if err != nil && !errors.Is(readError(file, err), ErrDamaged) {
			return nil, err
		}
		if len(keys) == 0 && bytes.HasPrefix(head, []byte(ageIntro)) {
			return nil, fmt.Errorf("%w: %s is encrypted, as its file %s shows, and needs its key", ErrKey, d.path, file)
		}
		for _, key := range keys {
			if _, err := age.Decrypt(bytes.NewReader(head), key.identity); err == nil {
				return key, nil
			}
		}
	}
	switch {
	case len(keys) == 0:
		return nil, nil
	case len(files) == 0:
		return keys[0], nil
	}
	return nil, fmt.Errorf("%w: the key opens no file of %s, whose file %s is missing or damaged; the backup may have another key, or none", ErrKey, d.path, markerFile)
}

// storedFiles returns all runs, files of metadata and segments.
func (d *Dir) storedFiles() (files []string, _ error) {
	runs, runsErr := d.runNames()
	metadata, metadataErr := d.metadataFiles()
	ids, volumesErr := d.volumeIDs()
	if err := errors.Join(runsErr, metadataErr, volumesErr); err != nil {
		return nil, err
	}
	for _, r := range runs {
		files = append(files, r.File())
	}
	for _, twins := range metadata {
		files = append(files, twins[0].path())
	}
	for _, id := range ids {
		g, err := d.Segments(id)
		if err != nil {
			return nil, err
		}
		for _, s := range g.all {
			files = append(files, s.file())
		}
	}
	return files, nil
}

// readHead returns the beginning of a file, with room for a header of age.
func (d *Dir) readHead(file string) ([]byte, error) {
	f, err := d.fs.OpenFile(d.join(file), os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, 4<<10))
}
