package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/volume/base/vfs"
)

func TestOnlyOneHostHasTheLock(t *testing.T) {
	inLab(t, func(l *lab) {
		var holders, held atomic.Int32
		var racers sync.WaitGroup
		for range 5 {
			h := l.newHost()
			h.proxy.Inject(func(int, *http.Request) buckettest.Fault { return buckettest.Faults["slow"] }) // all write before any lists
			racers.Go(func() {
				err := h.with(func(fs *FS) error {
					lock, err := fs.Lock("")
					if err != nil {
						return err
					}
					held.Add(1)
					if holders.Add(1) > 1 {
						l.Error("two hosts have the lock")
					}
					time.Sleep(3 * staleAfter)
					holders.Add(-1)
					return lock.Close()
				})
				if err != nil && !errors.Is(err, vfs.ErrLocked) {
					l.Error(err)
				}
			})
		}
		racers.Wait()
		if left := l.server.Keys(lockSuffix); held.Load() != 1 || len(left) > 0 {
			l.Errorf("%d hosts have had the lock, and %q are left", held.Load(), left)
		}
	})
}

// killAtSegment makes a backup whose process ends while it uploads a segment.
func (h *host) killAtSegment(logs ...testLog) {
	var killed bool
	disk := h.disk
	h.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
		if !killed && strings.HasSuffix(r.URL.Path, ".seg") {
			killed, disk = true, disk.Kill()
		}
		if killed {
			return denied
		}
		return nil
	})
	if h.backUp(logs...) == nil {
		h.Fatal("the backup has outlived its process")
	}
	h.proxy.Inject(nil)
	h.disk, h.notices = disk, nil
}

func (h *host) spooled() (files int) {
	for name := range h.disk.Files() {
		if strings.HasSuffix(name, ".tmp") {
			files++
		}
	}
	return files
}

func TestAKilledBackupDoesNotBlockTheNext(t *testing.T) {
	for _, ahead := range []time.Duration{0, 3 * time.Hour, -3 * time.Hour} {
		inLab(t, func(l *lab) {
			l.server.Ahead = ahead
			h, other := l.newHost(), l.newHost()
			took := func(h *host) time.Duration {
				began := time.Now()
				must(l.T, h.backUp(after...))
				must(l.T, h.compare(after...))
				return time.Since(began)
			}
			h.killAtSegment(before...)
			if h.spooled() < 2 || len(l.server.Keys(lockSuffix)) != 1 {
				l.Fatal("the kill has left nothing behind")
			}
			if d := took(h); d > time.Second || h.spooled() > 0 {
				l.Errorf("the same host has waited for %v, and has left %d files in its spool", d, h.spooled())
			}
			h.killAtSegment(logOf(9, 1))
			if d := took(other); d < lockLasts || d > staleAfter+time.Minute {
				l.Errorf("another host has waited for %v", d)
			}
			wantText(l.T, other.notices, "waiting for the lock")
			h.killAtSegment(logOf(9, 1))
			time.Sleep(24 * time.Hour)
			if d, left := took(other), l.server.Keys(lockSuffix); d > time.Second || len(left) > 0 {
				l.Errorf("the next night's has waited for %v, and has left %q", d, left)
			}
		})
	}
}

// freezeAt lets no request of the host through from the first one on that matches. thaw then delivers
// them, as a process does that was stopped just before it sent them.
func (h *host) freezeAt(method, suffix string) (thaw func()) {
	var late []*http.Request
	var frozen bool
	h.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
		frozen = frozen || r.Method == method && strings.HasSuffix(r.URL.Path, suffix)
		if !frozen {
			return nil
		}
		return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			body, _ := io.ReadAll(r.Body)
			if !r.URL.Query().Has("list-type") && (r.Method != http.MethodDelete || !strings.HasSuffix(r.URL.Path, lockSuffix)) {
				copied := r.Clone(context.Background())
				copied.Body = io.NopCloser(bytes.NewReader(body))
				h.mu.Lock()
				late = append(late, copied)
				h.mu.Unlock()
			}
			buckettest.Freeze(w, r, server)
		}
	})
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, r := range late {
			h.server.ServeHTTP(httptest.NewRecorder(), r)
		}
	}
}

func TestAPruneThatWakesLateRemovesNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		frozen, other := l.newHost(), l.newHost()
		must(l.T, other.backUp(before...))
		must(l.T, other.backUp(after...))
		thaw := frozen.freezeAt(http.MethodDelete, ".seg")
		wantText(l.T, frozen.prune(), "has failed for")
		must(l.T, other.backUp(before...)) // it builds on the segment that the prune was about to remove
		thaw()
		must(l.T, other.check())
		if left := l.server.Keys(lockSuffix); len(left) > 0 {
			l.Errorf("a late renewal has brought %q back", left)
		}
	})
}

func TestABackupThatWakesLateAddsNoRun(t *testing.T) {
	inLab(t, func(l *lab) {
		frozen, other := l.newHost(), l.newHost()
		thaw := frozen.freezeAt(http.MethodPut, ".run")
		wantText(l.T, frozen.backUp(before...), "has failed for")
		must(l.T, other.backUp(after...))
		must(l.T, other.prune()) // it removes a segment that the late run names
		thaw()
		must(l.T, other.check())
	})
}

// Not every server may enforce the end of a signature.
func TestAHolderSendsNoWriteAfterItsLockHasEnded(t *testing.T) {
	inLab(t, func(l *lab) {
		h := l.newHost()
		must(l.T, h.backUp(before...))
		err := h.with(func(fs *FS) error {
			held, err := fs.Lock("")
			must(l.T, err)
			defer held.Close()
			_, err = fs.Stat(place + "/weedd-backup")
			must(l.T, err)
			fs.lock.Load().stopRenewing()
			time.Sleep(lockLasts)
			h.proxy.Inject(nil)
			err = fs.Remove(place + "/weedd-backup")
			if n := h.proxy.Requests(); n > 0 {
				l.Errorf("it has sent %d requests", n)
			}
			return err
		})
		if err != errLockLost {
			l.Fatal(err)
		}
	})
}

func TestACheckFindsNoDamageBesideABackupAndAPrune(t *testing.T) {
	inLab(t, func(l *lab) {
		reader, writer := l.newHost(), l.newHost()
		reader.opts.AccessKey, reader.opts.Spool = buckettest.Reader, ""
		must(l.T, writer.backUp(before...))
		rewind := l.server.Remember()
		must(l.T, reader.check())
		for n := range reader.proxy.Requests() {
			rewind()
			reader.proxy.Inject(at(n, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if err := errors.Join(writer.backUp(after...), writer.prune()); err != nil {
					l.Error(err)
				}
				server.ServeHTTP(w, r)
			}))
			if err := reader.check(); err != nil {
				l.Errorf("at request %d: %v", n, err)
			}
		}
	})
}
