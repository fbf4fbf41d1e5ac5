package metadb

import (
	"sync/atomic"
	"time"
)

// usage is the latest measurement of the disk.
type usage struct {
	latest    atomic.Pointer[measurement]
	measuring atomic.Bool
}

type measurement struct {
	at         time.Time
	size       int64
	logSize    int64
	disk       uint64
	nearlyFull bool
}

// Size returns the bytes that the rows take on disk. The log comes on top, and so do the files that
// only the checkpoint still has.
func (db *DB) Size() int64 { return db.measure().size }

// SizeWithLog adds raft's files to Size. Only they have the newest rows, which are all rows of a small store.
func (db *DB) SizeWithLog() int64 {
	m := db.measure()
	return m.size + m.logSize
}

// DiskSize returns the size of the disk with the rows; 0 if that is not known.
func (db *DB) DiskSize() uint64 { return db.measure().disk }

// NearlyFull reports whether the disk should take no more metadata. Enough is left then for the log,
// and for the compactions that deleting needs.
func (db *DB) NearlyFull() bool { return db.measure().nearlyFull }

// measure returns the size of the rows, and whether the disk is nearly full. It asks the disk at most
// once a second, and while it does, other callers get the earlier result.
func (db *DB) measure() (m measurement) {
	if latest := db.usage.latest.Load(); latest != nil {
		m = *latest
	}
	if time.Since(m.at) < time.Second || !db.usage.measuring.CompareAndSwap(false, true) {
		return m
	}
	defer db.usage.measuring.Store(false)
	e := db.engine.Load()
	_ = e.use(func() error { // a closed engine keeps its size
		m.size = int64(e.db.Metrics().DiskSpaceUsage())
		return nil
	})
	m.logSize = db.measureLog()
	if disk, err := db.fs.GetDiskUsage(db.dir); err == nil {
		m.disk = disk.TotalBytes
		m.nearlyFull = disk.AvailBytes < Reserve(disk.TotalBytes, uint64(m.size))
	}
	m.at = time.Now()
	db.usage.latest.Store(&m)
	return m
}

// measureLog adds up the files beside the directories of the rows and the checkpoints. It leaves out what it cannot see,
// and bypasses the guard, so that a figure never stops the DB.
func (db *DB) measureLog() (size int64) {
	names, _ := db.fs.FS.List(db.dir)
	for _, name := range names {
		if info, err := db.fs.FS.Stat(db.path(name)); err == nil && !info.IsDir() {
			size += info.Size()
		}
	}
	return size
}

// Reserve returns how many bytes of a disk must stay free for rows of that size.
func Reserve(disk, size uint64) uint64 { return min(256<<20, disk/10) + min(size/4, 4<<30) }
