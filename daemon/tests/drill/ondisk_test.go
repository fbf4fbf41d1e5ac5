//go:build e2e

package drill

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/reedsolomon"

	"weedd/volume"
)

// This file reads the disks without the store, by the formats in daemon/docs/internals/FORMATS.md. So the
// drill knows what has survived, whatever the daemons believe.

var (
	volumeName = regexp.MustCompile(`(?:^|_)(\d+)\.[a-z0-9]+$`)
	recordFile = regexp.MustCompile(`\.(dat|wlog|ec\d\d)$`)
	shardFile  = regexp.MustCompile(`\.ec\d\d$`)
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func volumeOf(name string) (volume.ID, bool) {
	m := volumeName.FindStringSubmatch(path.Base(name))
	if m == nil {
		return 0, false
	}
	id, err := strconv.ParseUint(m[1], 10, 32)
	return volume.ID(id), err == nil
}

func collectionOf(name string) string {
	name = path.Base(name)
	return name[:max(strings.LastIndexByte(name, '_'), 0)]
}

func baseOf(name string) string     { return strings.TrimSuffix(name, path.Ext(name)) }
func holdsRecords(name string) bool { return recordFile.MatchString(name) }

// A record is an intact write or deletion in a log.
type record struct {
	key      volume.Key
	content  content // of a sealed blob, the plain one
	isSealed bool
	dataAt   int64
	end      int64
}

// parseLog returns the intact records of a .dat. It finds its way back after damage and holes.
func parseLog(log []byte) (records []record) {
	const header, trailer, maxLabel = 16, 12, 1024 + 4096 // with its padding
	inStep := true                                        // a tombstone has no checksum that proves it
	for at := int64(8); at+header+trailer <= int64(len(log)); {
		b := log[at:]
		r := record{key: volume.Key(binary.BigEndian.Uint64(b[4:])), dataAt: at + header + 4}
		size, length := int64(binary.BigEndian.Uint32(b[12:])), int64(binary.BigEndian.Uint32(b[header:]))
		r.end = at + (header+size+trailer)/8*8 + 8
		switch {
		case r.key == 0 || r.end > int64(len(log)) || size == 0 && !inStep || size > 0 && (length+5 > size || size-length > maxLabel):
			at, inStep = at+8, false
			continue
		case size == 0:
			records = append(records, r)
		default:
			r.content = contentOf(b[header+4:][:length])
			if r.content.sum != binary.BigEndian.Uint32(b[header+size:]) {
				r.content = damagedContent
			} else {
				r.content, r.isSealed = openRecord(r.content, b[header+4:][:length], b[header+4+length:header+size])
			}
			records = append(records, r)
		}
		at, inStep = r.end, true
	}
	return records
}

// A storedCopy is one copy of a volume on a disk.
type storedCopy struct {
	host       *host
	collection string
	expires    bool                     // the volume has a time to live
	generation uint16                   // the compaction revision; 0 if its beginning is in shards
	latest     []map[volume.Key]content // the last record of each key; several if shards can be read in several ways
	log        []byte                   // nil unless its beginning is in shards
	shards     *shardSet
	kept       uint32 // a bit for each shard that it has
}

// A shardSet is the shards of one encoding of a volume.
type shardSet struct {
	data   int
	shards [][]byte // nil for one that is missing
	images [][]byte // see beginnings
}

// stored is what the disks have of each volume.
type stored map[volume.ID][]*storedCopy

// readDisks reads all disks that are not lost, whether their hosts run or not.
func (w *world) readDisks() stored {
	all, sets := stored{}, map[string]*shardSet{}
	for _, h := range w.present() {
		for _, d := range h.disks {
			if d.dead {
				continue
			}
			files, names := volumeFiles(d)
			for _, name := range names {
				if base := baseOf(name); path.Ext(name) == ".wckpt" && !d.broken[base] {
					id, _ := volumeOf(name)
					c := readCopy(files, base, sets)
					c.host, all[id] = h, append(all[id], c)
				}
			}
		}
	}
	for _, copies := range all {
		for _, c := range copies {
			c.readShards()
		}
	}
	return all
}

// readTails reads the records in cut/ on some hosts.
func (w *world) readTails(some func(*host) bool) stored {
	all := stored{}
	for _, h := range w.present() {
		for _, d := range h.disks {
			for name, data := range d.fs.Files() {
				if id, ok := volumeOf(name); ok && some(h) && strings.HasPrefix(name, "/cut/") {
					all[id] = append(all[id], &storedCopy{host: h, latest: []map[volume.Key]content{latestOf(parseLog(data))}})
				}
			}
		}
	}
	return all
}

func readCopy(files map[string][]byte, base string, sets map[string]*shardSet) *storedCopy {
	c := &storedCopy{collection: collectionOf(base), log: files[base+".wlog"]}
	if dat := files[base+".dat"]; len(dat) >= 8 {
		c.generation, c.latest = binary.BigEndian.Uint16(dat[4:]), append(c.latest, latestOf(parseLog(dat)))
		c.expires = dat[2] != 0
	}
	mark := files[base+".wcode"]
	if len(mark) < 24 {
		return c
	}
	rest := mark[20:]
	for _, unit := range []uint32{1, 4} { // the checkpoint, and the records without a cookie
		rest = rest[min(int(4+unit*binary.BigEndian.Uint32(rest)), len(rest)-4):]
	}
	encoding := base + string(rest[:len(rest)-4]) // the checksums of all shards
	if sets[encoding] == nil {
		sets[encoding] = &shardSet{data: int(mark[10]), shards: make([][]byte, mark[10]+mark[11])}
	}
	c.shards = sets[encoding]
	for i := range c.shards.shards {
		if shard := files[fmt.Sprintf("%s.ec%02d", base, i)]; shard != nil && binary.BigEndian.Uint32(mark[12:])>>i&1 == 1 {
			c.shards.shards[i], c.kept = shard, c.kept|1<<i
		}
	}
	return c
}

func latestOf(records []record) map[volume.Key]content {
	latest := map[volume.Key]content{}
	for _, r := range records {
		latest[r.key] = r.content
	}
	return latest
}

// readShards completes a copy whose beginning is in shards.
func (c *storedCopy) readShards() {
	if c.log == nil || c.shards == nil {
		return
	}
	for _, beginning := range c.shards.beginnings() {
		records := parseLog(beginning)
		if len(records) == 0 {
			continue
		}
		c.generation = binary.BigEndian.Uint16(beginning[4:])
		end := min(records[len(records)-1].end, int64(len(c.log)))
		c.latest = append(c.latest, latestOf(append(records, parseLog(c.log[end-8:])...)))
	}
}

// beginnings returns what the shards decode to: nothing if they are too few, and if they
// contradict one another, also what they decode to without each of them.
func (s *shardSet) beginnings() [][]byte {
	if s.images != nil {
		return s.images
	}
	code, err := reedsolomon.New(s.data, len(s.shards)-s.data)
	if err != nil {
		return nil
	}
	for without := -1; without < len(s.shards); without++ {
		shards := slices.Clone(s.shards)
		if without >= 0 {
			shards[without] = nil
		}
		if code.Reconstruct(shards) != nil {
			continue
		}
		var rows [][]byte
		for at := 0; at < len(shards[0]); at += 1 << 20 {
			for _, shard := range shards[:s.data] {
				rows = append(rows, shard[at:min(at+1<<20, len(shard))])
			}
		}
		s.images = append(s.images, bytes.Join(rows, nil))
		if agree, _ := code.Verify(shards); agree && without < 0 {
			break
		}
	}
	return s.images
}

// has reports whether the last record of a key is one of contents.
func (c *storedCopy) has(key volume.Key, contents ...content) bool {
	return slices.ContainsFunc(c.latest, func(latest map[volume.Key]content) bool {
		found, ok := latest[key]
		return ok && slices.Contains(contents, found)
	})
}

// knows reports whether the copy has any record of a key.
func (c *storedCopy) knows(key volume.Key) bool {
	return slices.ContainsFunc(c.latest, func(latest map[volume.Key]content) bool { _, ok := latest[key]; return ok })
}

// holds reports whether some copy has a file in one of the given states. A deletion is also
// held by a compaction that came after every copy with the file, and if no copy has the file.
func (s stored) holds(id volume.FileID, contents ...content) bool {
	copies := s[id.Volume]
	if slices.ContainsFunc(copies, func(c *storedCopy) bool { return c.has(id.Key, contents...) }) {
		return true
	}
	with, without := -1, -1
	for _, c := range copies {
		if c.knows(id.Key) {
			with = max(with, int(c.generation))
		} else if len(c.latest) > 0 {
			without = max(without, int(c.generation))
		}
	}
	return slices.Contains(contents, gone) && (with < 0 || without > with)
}

// hasTooFewShards reports whether the disks have only shards of a volume, and too few to read it.
func (s stored) hasTooFewShards(id volume.ID) bool {
	hasShards := func(c *storedCopy) bool { return c.shards != nil }
	isReadable := func(c *storedCopy) bool { return len(c.latest) > 0 && len(c.latest[0]) > 0 }
	return slices.ContainsFunc(s[id], hasShards) && !slices.ContainsFunc(s[id], isReadable)
}

// contents returns what all records hold, and in which volumes.
func (s stored) contents() map[content]volume.ID {
	all := map[content]volume.ID{}
	for id, copies := range s {
		for _, c := range copies {
			for _, latest := range c.latest {
				for _, found := range latest {
					all[found] = id
				}
			}
		}
	}
	return all
}

// redundancy returns an error unless the file survives the loss of any host, as far as its
// volume asks for that.
func (s stored) redundancy(id volume.FileID, want content, e volume.Entry) error {
	whole, shards := map[*host]bool{}, map[*host]uint32{}
	var all uint32
	for _, c := range s[id.Volume] {
		if c.has(id.Key, want) && c.log == nil {
			whole[c.host] = true
		}
		shards[c.host], all = shards[c.host]|c.kept, all|c.kept
	}
	copies := e.Spec.Placement.Copies()
	if len(whole) >= copies {
		return nil
	}
	if e.Coding == nil || !s.holds(id, want) {
		return fmt.Errorf("%d hosts have it, and its replication is %s", len(whole), e.Spec.Placement)
	}
	for lost := range shards {
		var left uint32
		for h, kept := range shards {
			if h != lost {
				left |= kept
			}
		}
		if n := bits.OnesCount32(left); copies > 1 && n < e.Coding.Data && (len(whole) == 0 || len(whole) == 1 && whole[lost]) {
			return fmt.Errorf("without %s, %d of its shards are left, and reading needs %d", lost, n, e.Coding.Data)
		}
	}
	return nil
}
