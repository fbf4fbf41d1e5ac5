// Package datadir keeps a node's identity in its data directory.
package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/kernel"
	"weedd/volume/base/vfs"
)

// Names in the data directory.
const (
	NodeFile        = "node-id"        // the node id: 16 hex digits
	ClusterFile     = "cluster-id"     // the cluster that this directory belongs to
	MembersFile     = "members"        // addresses of nodes, kept by gossip
	RaftDir         = "raft"           // raft's own state
	MetadataDir     = "names"          // the metadata of S3, kept by masters
	stuckFile       = "raft-stuck"     // marks that the last run ended because raft could not commit
	disksFile       = "disks"          // volume directories in use
	CopiesFile      = "copies"         // ledger of all copies ever made on this node
	ForeignFile     = "foreign"        // ids of volume servers with foreign volumes, kept by masters
	SeenFile        = "seen"           // ids, addresses and versions of the nodes, kept by masters
	EventsFile      = "events"         // the cluster's event log, kept by masters
	BackupFile      = "backed-up"      // when the last good backup began, kept by masters
	BackupPlaceFile = "backed-up-to"   // that time again, and where the backup went
	BackupKeysFile  = "backed-up-with" // that time again, and the encryption keys that the backup needs
	BackupByFile    = "backed-up-by"   // that time again, and the latest format that the backup's command knows
	BackupProofFile = "backup-proof"   // what the last backup knew of the data in its place
	HistoryFile     = "history"        // hourly figures of the store, kept by masters
	AlertWaitsFile  = "alert-waits"    // how long each problem has been listed, kept by masters
	lockFile        = "lock"
)

// MinIOCORSFile is there if the node has begun with config.S3.MinIOCORS.
const MinIOCORSFile = "minio-cors"

// Dir is the directory that holds a node's identity. It is locked against a second
// process while open. Safe for concurrent use.
type Dir struct {
	fs   vfs.FS // has all files but the lock and those of raft
	path string
	lock *os.File
	id   volume.NodeID

	mu      iolock.Mutex           // held while files are changed
	cluster atomic.Pointer[string] // set under mu; readers do not wait for the disk
}

// InUse reports whether a running weedd holds the data directory, as far as this user
// can tell.
func InUse(path string) bool {
	f, err := os.Open(filepath.Join(path, lockFile))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer vfs.LockedFile{File: f}.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// Temporary says where path is if that place does not last, as in "in a temporary directory";
// otherwise it returns "". The path need not exist yet.
func Temporary(path string) string {
	path, _ = filepath.Abs(path) // "" is in no such place
	var disk unix.Statfs_t
	for unix.Statfs(path, &disk) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	for _, temp := range []string{filepath.Clean(os.TempDir()), "/tmp", "/var/tmp"} {
		if strings.HasPrefix(path+"/", temp+"/") {
			return "in a temporary directory, which may be emptied at a reboot"
		}
	}
	switch kernel.Describe(&disk).Kind {
	case kernel.InMemory:
		return "in memory, and is lost at a reboot"
	case kernel.Overlay:
		return "in a container's own file system, and is lost with the container"
	}
	return ""
}

// Open opens path. It creates the directory and the node id if they are missing.
func Open(fs vfs.FS, path string) (_ *Dir, err error) {
	if err := os.MkdirAll(path, 0o750); err != nil {
		return nil, fmt.Errorf("create data directory: %w", WithRemedy(err, path))
	}
	d := &Dir{fs: fs, path: path}
	if d.lock, err = os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR, 0o640); err != nil {
		return nil, fmt.Errorf("open data directory: %w", WithRemedy(err, path))
	}
	defer func() {
		if err != nil {
			d.Close()
		}
	}()
	if err := unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("data directory %s is in use by another weedd; stop that process; a second node needs another directory in the key data", path)
		}
		return nil, fmt.Errorf("lock data directory %s: %w", path, err)
	}
	id, err := d.Read(NodeFile)
	if err != nil {
		return nil, err
	}
	if id == "" {
		id = string(volume.NewNodeID())
		if err := d.Write(NodeFile, id); err != nil {
			return nil, err
		}
	}
	d.id = volume.NodeID(id)
	cluster, err := d.Read(ClusterFile)
	d.cluster.Store(&cluster)
	return d, err
}

// Read returns the text of a small file, "" if it does not exist.
func (d *Dir) Read(name string) (string, error) {
	b, err := vfs.ReadFile(d.fs, filepath.Join(d.path, name))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read data directory: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// Write replaces a small file atomically.
func (d *Dir) Write(name, text string) error {
	if d.isExchanged() {
		return fmt.Errorf("write %s in data directory: another disk is at %s now", name, d.path)
	}
	if err := vfs.Replace(d.fs, filepath.Join(d.path, name), []byte(text+"\n")); err != nil {
		return fmt.Errorf("write %s in data directory: %w", name, err)
	}
	return nil
}

// isExchanged reports whether the path leads to the directory of another node. A node ends a moment after its disk was
// exchanged, and must not overwrite that node's files meanwhile.
func (d *Dir) isExchanged() bool {
	held, err := d.lock.Stat()
	if err != nil { // d is not locked
		return false
	}
	there, err := os.Stat(filepath.Join(d.path, lockFile))
	return err == nil && !os.SameFile(held, there)
}

// ClusterID returns the cluster that the directory belongs to, "" if none yet.
func (d *Dir) ClusterID() string { return *d.cluster.Load() }

// SetClusterID records the cluster. Only LeaveCluster lets it change afterwards.
func (d *Dir) SetClusterID(id string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch own := d.ClusterID(); {
	case own == id:
		return nil
	case own != "":
		return fmt.Errorf("data directory %s belongs to cluster %s, not to %s; a node needs an empty data directory to join another cluster", d.path, own, id)
	}
	if err := d.Write(ClusterFile, id); err != nil {
		return err
	}
	d.cluster.Store(&id)
	return nil
}

// LeaveCluster makes the directory that of no cluster.
func (d *Dir) LeaveCluster() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.Write(ClusterFile, ""); err != nil {
		return err
	}
	d.cluster.Store(new(string))
	return nil
}

// Disks lists the volume directories in use. One without its marker file is a disk that
// is not mounted, and is not used.
func (d *Dir) Disks() ([]string, error) {
	text, err := d.Read(disksFile)
	if err != nil || text == "" {
		return nil, err
	}
	return strings.Split(text, "\n"), nil
}

// SetDisks records the volume directories in use. It writes only when they changed, because the disk may be
// full.
func (d *Dir) SetDisks(paths []string) error {
	if known, err := d.Disks(); err == nil && slices.Equal(known, paths) {
		return nil
	}
	return d.Write(disksFile, strings.Join(paths, "\n"))
}

// AddDisk records one more volume directory.
func (d *Dir) AddDisk(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	known, err := d.Disks()
	if err != nil || slices.Contains(known, path) {
		return err
	}
	return d.SetDisks(append(known, path))
}

// ClearStuck removes the mark of MarkStuck, and reports whether it was there.
func (d *Dir) ClearStuck() bool {
	return d.fs.Remove(filepath.Join(d.path, stuckFile)) == nil
}

// MarkStuck records that this run ends because raft cannot commit. It is best effort: the disk may be the very reason.
func (d *Dir) MarkStuck() {
	if f, err := d.fs.OpenFile(filepath.Join(d.path, stuckFile), os.O_RDWR|os.O_CREATE); err == nil {
		_ = f.Close()
	}
}

// Close unlocks the directory.
func (d *Dir) Close() error { return vfs.LockedFile{File: d.lock}.Close() }

// Summary is what a data directory says about its node.
type Summary struct {
	Runs      bool     `json:"runs"` // a running daemon holds it
	Node      string   `json:"node,omitempty"`
	ClusterID string   `json:"cluster_id,omitempty"`
	Disks     []string `json:"disks,omitempty"` // volume directories in use
	Members   []string `json:"members,omitempty"`
}

// Inspect reads a data directory without changing anything. It hangs if the disk does.
func Inspect(path string) Summary {
	h := Summary{Runs: InUse(path)}
	d := Unlocked(vfs.OS{}, path)
	h.Node, _ = d.Read(NodeFile)
	h.ClusterID, _ = d.Read(ClusterFile)
	h.Disks, _ = d.Disks()
	members, _ := d.Read(MembersFile)
	h.Members = strings.Fields(members)
	return h
}

// Unlocked returns the directory at path for reading its files while a node may hold it.
func Unlocked(fs vfs.FS, path string) *Dir { return &Dir{fs: fs, path: path} }

// Node returns the id of the node.
func (d *Dir) Node() volume.NodeID { return d.id }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.path }
