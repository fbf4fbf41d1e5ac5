package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"weedd/volume/base/vfs"
)

// The journal's file is a row of records, followed by zeros or by records with earlier salts.
const (
	journalFile = "journal"
	journalSize = 4 << 20
	// Each record begins a page of its own, so a write that is torn or fails cannot harm an earlier record.
	journalPage = 4096
)

// record holds the entries of one append: the salt, the length and the checksum of the rest, and then the entries in
// MessagePack. The salt is random, so that no bytes of a client look like a record.
type record []byte

const (
	saltSize         = 16
	recordLengthAt   = saltSize
	recordChecksumAt = recordLengthAt + 4
	recordHeaderSize = recordChecksumAt + 4
)

// msgpack is shared, because a handle remembers the types that it has met.
var msgpack = new(codec.MsgpackHandle)

// newRecord returns a record of whole pages, without its salt.
func newRecord(logs []*raft.Log) (record, error) {
	var body []byte
	if err := codec.NewEncoderBytes(&body, msgpack).Encode(logs); err != nil {
		return nil, fmt.Errorf("encode entries: %w", err)
	}
	r := make(record, wholePages(recordHeaderSize+len(body)))
	binary.BigEndian.PutUint32(r[recordLengthAt:], uint32(len(body)))
	copy(r[recordChecksumAt:], checksum(body))
	copy(r[recordHeaderSize:], body)
	return r, nil
}

func (r record) withSalt(salt []byte) record {
	copy(r, salt)
	return r
}

func wholePages(size int) int { return (size + journalPage - 1) / journalPage * journalPage }

// decodeRecord returns the entries and the size of the record at the start of pages. There are no entries unless
// the record is intact, and has the salt.
func decodeRecord(pages, salt []byte) (logs []*raft.Log, size int) {
	length, rest := binary.BigEndian.Uint32(pages[recordLengthAt:]), pages[recordHeaderSize:]
	if !bytes.Equal(pages[:saltSize], salt) || int64(length) > int64(len(rest)) {
		return nil, 0
	}
	body := rest[:length]
	if !bytes.Equal(pages[recordChecksumAt:recordHeaderSize], checksum(body)) || codec.NewDecoderBytes(body, msgpack).Decode(&logs) != nil {
		return nil, 0
	}
	return logs, wholePages(recordHeaderSize + len(body))
}

// readJournal calls each with the entries of the journal in dir, in order, and returns their records. A nil salt stands for
// that of the first record.
//
// The error is a *damagedError if the file lacks its size, or has a gap before a record; each is still called
// for all that can be read. A bad last record is no damage here, because a crash may have torn it.
func readJournal(fs vfs.FS, dir string, size int64, salt []byte, each func(*raft.Log)) (records []byte, damage error) {
	file, err := vfs.ReadFile(fs, filepath.Join(dir, journalFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, damaged("the journal is missing")
	}
	if err != nil {
		return nil, fmt.Errorf("read the journal: %w", err)
	}
	if int64(len(file)) < size {
		damage = damaged("the journal is truncated to %d bytes, expected %d", len(file), size)
	}
	end := 0 // of the last record
	for at := 0; at+journalPage <= len(file); at = max(at+journalPage, end) {
		if salt == nil {
			salt = file[:saltSize]
		}
		logs, recordSize := decodeRecord(file[at:], salt)
		if len(logs) == 0 {
			continue
		}
		if at != end && damage == nil {
			damage = damaged("the journal has no intact record from byte %d to %d", end, at)
		}
		for _, log := range logs {
			each(log)
		}
		end = at + recordSize
	}
	return file[:end], damage
}
