package metadb

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
)

// headerFile describes the checkpoint in its directory. It is the length of the JSON of a
// checkpoint, that JSON, and its CRC-32C. Both numbers have 4 bytes, big-endian.
const headerFile = "checkpoint"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checkpoint is a directory of Pebble's files that never change.
type checkpoint struct {
	Index uint64 `json:"index"` // in the log
	Rows  uint64 `json:"rows"`  // the last entry in its rows, which have all commands up to Index
	Meta  []byte `json:"meta"`
	Files []file `json:"files"`

	headerSize int
}

type file struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc,omitempty"` // not of tables, which are large and have their own
}

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

func (c *checkpoint) describe() consensus.Checkpoint {
	return consensus.Checkpoint{Index: c.Index, Meta: c.Meta, Size: c.streamSize()}
}

func (c *checkpoint) header() []byte {
	text, _ := json.Marshal(c) // never fails for these types
	return frame(text)
}

// frame puts text between its length and its checksum.
func frame(text []byte) []byte {
	b := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(text, castagnoli))
}

// parseHeader decodes a headerFile, which is JSON between 4 bytes of length and 4 bytes of CRC. It refuses a file
// name that would lead out of the checkpoint's directory, since a header may come from another node.
func parseHeader(b []byte) (*checkpoint, error) {
	if len(b) < 8 || int64(binary.BigEndian.Uint32(b)) != int64(len(b)-8) {
		return nil, errors.New("its header is incomplete")
	}
	text, c := b[4:len(b)-4], new(checkpoint)
	if crc32.Checksum(text, castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return nil, errors.New("its header has a wrong checksum")
	}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, err
	}
	for _, f := range c.Files {
		isInDir := filepath.IsLocal(f.Name) && filepath.Base(f.Name) == f.Name && f.Name != "."
		if !isInDir || f.Name == headerFile || f.Size < 0 {
			return nil, fmt.Errorf("it has a file %q of %d bytes", f.Name, f.Size)
		}
	}
	c.headerSize = len(c.header())
	return c, nil
}

// listFiles describes the files that Pebble has put into dir.
func listFiles(fs vfs.FS, dir string) (files []file, err error) {
	list, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(list)
	for _, name := range list {
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return nil, err
		}
		f := file{Name: name, Size: info.Size()}
		if !isTable(name) { // a table has checksums of its own
			b, err := readFile(fs, fs.PathJoin(dir, name))
			if err != nil {
				return nil, err
			}
			f.CRC = crc32.Checksum(b, castagnoli)
		}
		files = append(files, f)
	}
	return files, nil
}

// checkpoints keeps the newest checkpoint of a member, and older ones while they are being sent.
type checkpoints struct {
	fs  *guardedFS
	dir string

	mu      sync.Mutex
	current *checkpoint         // nil for none
	users   map[*checkpoint]int // being the newest counts as a use
}

func (cs *checkpoints) path(index uint64) string {
	return cs.fs.PathJoin(cs.dir, strconv.FormatUint(index, 10))
}

// newest returns the newest checkpoint, or an empty one.
func (cs *checkpoints) newest() *checkpoint {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.current == nil {
		return new(checkpoint)
	}
	return cs.current
}

// readNewest reads the header of the newest checkpoint on disk, and returns nil if there is none. It
// also returns all other names in the directory, which are older checkpoints or leftovers.
func (cs *checkpoints) readNewest() (c *checkpoint, others []string, err error) {
	list, err := cs.fs.List(cs.dir)
	if err != nil && !isMissing(err) {
		return nil, nil, err
	}
	var newest uint64
	for _, name := range list {
		if index, err := strconv.ParseUint(name, 10, 64); err == nil {
			newest = max(newest, index)
		}
	}
	if newest == 0 {
		return nil, list, nil
	}
	b, err := readFile(cs.fs, cs.fs.PathJoin(cs.path(newest), headerFile))
	if err == nil {
		c, err = parseHeader(b)
	}
	if err != nil {
		return nil, nil, damagef("checkpoint %d: %w", newest, err)
	}
	return c, slices.DeleteFunc(list, func(name string) bool { return name == strconv.FormatUint(newest, 10) }), nil
}

// load finds the newest checkpoint, and removes all others. It reads no tables.
func (cs *checkpoints) load() error {
	// A process that was killed may have renamed a checkpoint without making that durable.
	if err := errors.Join(cs.fs.makeDurableDir(cs.dir), cs.fs.syncDir(cs.dir)); err != nil {
		return err
	}
	c, others, err := cs.readNewest()
	if err != nil {
		return err
	}
	if c != nil {
		for _, f := range c.Files {
			if info, err := cs.fs.Stat(cs.fs.PathJoin(cs.path(c.Index), f.Name)); err != nil || info.Size() != f.Size {
				return damagef("checkpoint %d: %s is missing or has the wrong size", c.Index, f.Name)
			}
		}
		cs.setNewest(c)
	}
	for _, name := range others {
		_ = cs.fs.RemoveAll(cs.fs.PathJoin(cs.dir, name))
	}
	return nil
}

// add makes c the newest checkpoint, durably. fill must create the temporary directory that it is given, put synced
// files there, and list them in c. add then writes the header and renames the directory. If the newest checkpoint
// has c's index already, add only returns the failure that has stopped the DB, if any. An older c is an error. Calls
// must not overlap.
func (cs *checkpoints) add(c *checkpoint, fill func(dir string) error) error {
	switch have := cs.newest().Index; {
	case c.Index == have:
		return cs.fs.failure.err()
	case c.Index < have:
		return fmt.Errorf("this master has the newer checkpoint %d", have)
	}
	dir := cs.path(c.Index)
	tmp := dir + tmpSuffix
	if err := fill(tmp); err != nil {
		return errors.Join(err, cs.fs.RemoveAll(tmp))
	}
	header := c.header()
	c.headerSize = len(header)
	// The first of these steps that fails stops the DB, and cs.fs then makes no further change on the disk.
	err := errors.Join(
		writeFile(cs.fs, cs.fs.PathJoin(tmp, headerFile), bytes.NewReader(header)), cs.fs.syncDir(tmp),
		cs.fs.Rename(tmp, dir), cs.fs.syncDir(cs.dir))
	if err != nil {
		return cs.fs.failure.err()
	}
	cs.setNewest(c)
	return nil
}

// setNewest makes c the newest checkpoint. The one before is deleted once nobody is sending it.
func (cs *checkpoints) setNewest(c *checkpoint) {
	cs.mu.Lock()
	old := cs.current
	if cs.users == nil {
		cs.users = map[*checkpoint]int{}
	}
	cs.current = c
	cs.users[c] = 1 // being the newest counts as a use
	cs.mu.Unlock()
	if old != nil {
		cs.release(old)
	}
}

// acquire returns the newest checkpoint, and keeps its files until release is called.
func (cs *checkpoints) acquire() (_ *checkpoint, release func(), err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.current
	if c == nil {
		return nil, nil, errors.New("this master has no checkpoint")
	}
	cs.users[c]++
	return c, sync.OnceFunc(func() { cs.release(c) }), nil
}

// release ends one use of a checkpoint, and deletes its files after the last.
func (cs *checkpoints) release(c *checkpoint) {
	cs.mu.Lock()
	cs.users[c]--
	unused := cs.users[c] == 0
	if unused {
		delete(cs.users, c)
	}
	cs.mu.Unlock()
	if unused {
		_ = cs.fs.RemoveAll(cs.path(c.Index))
	}
}

// link creates dir with the files of c, for Pebble to open. Tables never change, so they are hard
// links. The other files are verified and copied.
func (cs *checkpoints) link(c *checkpoint, dir string) error {
	_ = cs.fs.MkdirAll(dir, 0) // guardedFS chooses the mode, and reports a failure at syncDir
	for _, f := range c.Files {
		from, to := cs.fs.PathJoin(cs.path(c.Index), f.Name), cs.fs.PathJoin(dir, f.Name)
		var err error
		if isTable(f.Name) {
			err = vfs.LinkOrCopy(cs.fs, from, to)
		} else {
			err = verifyFile(cs.fs, from, f)
			if err == nil {
				err = vfs.Copy(cs.fs, from, to)
			}
		}
		if err != nil {
			return err
		}
	}
	return cs.fs.syncDir(dir)
}
