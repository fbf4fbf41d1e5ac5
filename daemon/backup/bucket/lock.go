package bucket

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/targets/s3client"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

const (
	renewEvery = 20 * time.Second
	// lockLasts is how long after a renewal the server takes the holder's writes. It is above the patience.
	lockLasts = 8 * time.Minute
	// staleAfter is the age at which a lock is removed by others. The margin is for writes that are under way.
	staleAfter     = lockLasts + 2*time.Minute
	releaseTimeout = 10 * time.Second
	lockSuffix     = ".lock"
)

// lock is an object that keeps other writers away. BACKUP-FORMAT.md has the protocol.
type lock struct {
	fs    *FS
	flock io.Closer // of the spool
	// owner begins the keys of all locks that were taken with this flock. Their holders have ended.
	owner string
	key   string
	// keepsForEver says that no lifecycle rule of the bucket removes old versions of the backup's files.
	keepsForEver bool

	renewed      atomic.Pointer[time.Time] // by the server's clock, and no later than the object's time
	stopRenewing context.CancelFunc
	renewing     sync.WaitGroup
}

// Lock implements vfs.FS. It locks the whole backup, whatever the path. If it finds another lock, it waits
// until that is renewed, and then fails with vfs.ErrLocked, or until it is released or stale.
func (f *FS) Lock(string) (io.Closer, error) {
	flock, owner, err := f.lockSpool()
	if errors.Is(err, vfs.ErrLocked) {
		return nil, err
	} else if err != nil {
		return nil, f.spoolError(err)
	}
	l := &lock{fs: f, flock: flock, owner: f.prefix + tempFolder + "/" + owner}
	if err := l.acquire(); err != nil {
		l.remove(l.key)
		return nil, errors.Join(err, flock.Close())
	}
	var ctx context.Context
	ctx, l.stopRenewing = context.WithCancel(f.ctx)
	l.renewing.Go(func() { l.keepRenewing(ctx) })
	f.lock.Store(l)
	f.forgetListings()
	l.keepsForEver = f.readLifecycle()
	return l, nil
}

// lockSpool makes the spool and takes its flock. It returns a name for this spool on this running host.
func (f *FS) lockSpool() (flock io.Closer, owner string, err error) {
	for _, folder := range []string{f.opts.Spool, f.spool} {
		if err := f.local.Mkdir(folder); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, "", err
		}
	}
	if flock, err = f.local.Lock(filepath.Join(f.spool, "lock")); err != nil {
		return nil, "", err
	}
	file := filepath.Join(f.spool, "id")
	id, _ := vfs.ReadFile(f.local, file)
	space, _ := f.local.Space(f.spool) // its device tells a cloned host from the original
	if len(id) == 0 || space.Device == "" {
		id = []byte(rand.Text())
		_ = vfs.Write(f.local, file, id) // without it, the run after a killed one waits
	}
	host, _ := os.Hostname() // only for messages
	return flock, fmt.Sprintf("%s_%.8x_", host, sha256.Sum256(append(id, space.Device...))), nil
}

// acquire writes its lock, and has it if it then sees no other. Of two that do so, at least one sees the other.
func (l *lock) acquire() error {
	seen := map[string]time.Time{}
	for {
		l.key = l.owner + rand.Text() + lockSuffix
		if err := l.write(l.fs.ctx, nil); isFull(err) {
			return fmt.Errorf("the bucket is too full even for an empty lock, without which nothing is written or removed; "+
				"raise its quota or free other space there, and repeat this (%v)", err)
		} else if err != nil {
			return err
		}
		others, err := l.others()
		if err != nil || len(others) == 0 {
			return err
		}
		l.remove(l.key)
		for _, other := range others {
			first, known := seen[other.Key]
			if known && other.LastModified.After(first) {
				return vfs.ErrLocked
			}
			if len(seen) == 0 {
				host, _, _ := strings.Cut(filepath.Base(other.Key), "_")
				l.fs.opts.Notice(fmt.Sprintf("waiting for the lock of a backup or prune on the host %q; if that was killed, this takes up to %v", host, staleAfter))
			}
			seen[other.Key] = other.LastModified
		}
		if !pace.Sleep(l.fs.ctx, renewEvery/4+mathrand.N(renewEvery)) { // two that have both yielded must not meet again
			return context.Cause(l.fs.ctx)
		}
	}
}

// others returns the other locks whose holders may still write, and removes the rest. It compares only
// times that the server has given to objects.
func (l *lock) others() (live []s3client.Listed, err error) {
	all, err := l.fs.client.list(l.fs.ctx, l.fs.prefix+tempFolder+"/", false)
	if err != nil {
		return nil, err
	}
	own := slices.IndexFunc(all, func(o s3client.Listed) bool { return o.Key == l.key })
	if own < 0 {
		return nil, errors.New("the server does not list an object that it has just stored, so no lock can keep two backups apart")
	}
	for i, o := range all {
		switch {
		case i == own || !strings.HasSuffix(o.Key, lockSuffix):
		case strings.HasPrefix(o.Key, l.owner), all[own].LastModified.Sub(o.LastModified) > staleAfter:
			l.remove(o.Key)
		default:
			live = append(live, o)
		}
	}
	return live, nil
}

// write stores the lock's object. That is empty, so that a full bucket takes it. A renewal is a write under
// the lock itself, so it cannot bring back one that has ended.
func (l *lock) write(ctx context.Context, under *lock) error {
	sent, err := l.fs.client.put(ctx, l.key, io.NewSectionReader(strings.NewReader(""), 0, 0), under)
	if err == nil {
		l.renewed.Store(&sent)
	}
	return err
}

func (l *lock) keepRenewing(ctx context.Context) {
	for pace.Sleep(ctx, renewEvery) {
		if err := l.write(ctx, l); err != nil && ctx.Err() == nil {
			_ = l.fs.fail(err) // it ends ctx
		}
	}
}

func (l *lock) hasEnded() bool { return l.fs.client.Now().Sub(*l.renewed.Load()) >= lockLasts }

// remove deletes a lock, also after a failure or an interruption. One that stays becomes stale.
func (l *lock) remove(key string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.fs.ctx), releaseTimeout)
	defer cancel()
	_ = l.fs.client.remove(ctx, key, nil)
}

// Close waits for the uploads, and releases the lock. The answer to that may be the first sign of versioning.
func (l *lock) Close() error {
	l.fs.awaitUploads()
	l.stopRenewing()
	l.renewing.Wait()
	l.fs.lock.Store(nil)
	l.fs.forgetListings()
	l.remove(l.key)
	if l.keepsForEver && l.fs.KeepsVersions() {
		l.fs.opts.Notice("warning: the bucket keeps old versions, and no lifecycle rule expires them, so no prune frees space; " +
			`add the rule of "Against an intruder" in BACKUP.md`)
	}
	return l.flock.Close()
}
