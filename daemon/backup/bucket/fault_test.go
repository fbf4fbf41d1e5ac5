package bucket

import (
	"errors"
	"hash/crc32"
	"net/http"
	"os"
	"testing"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/s3/targets/s3client"
)

var before, after = []testLog{logOf(1, 3), logOf(2, 3)}, []testLog{logOf(1, 5), logOf(3, 2), logOf(4, 1)}

// commands each begin with a backup of before. All but the first also begin with one of after.
var commands = []struct {
	name           string
	run            func(*host) error
	segments, runs int // that it leaves
}{
	{"backup", func(h *host) error { return h.backUp(after...) }, 5, 2},
	{"prune", (*host).prune, 4, 1},
	{"check", (*host).check, 5, 2},
	{"restore", func(h *host) error { return h.compare(after...) }, 5, 2},
}

// atEachRequest calls try for each command, with the number of each of its requests in turn. try injects
// faults and runs the command. It must leave the backup as the command does without faults. With -short, each test
// tries only every tenth request, beginning at one that depends on its name.
func atEachRequest(t *testing.T, try func(h *host, n int, command func(*host) error)) {
	t.Parallel()
	first, step := 0, 1
	if testing.Short() {
		first, step = int(crc32.ChecksumIEEE([]byte(t.Name()))%10), 10
	}
	for i, c := range commands {
		inLab(t, func(l *lab) {
			h := l.newHost()
			must(l.T, h.backUp(before...))
			if i > 0 {
				must(l.T, h.backUp(after...))
			}
			rewind := l.server.Remember()
			h.proxy.Inject(nil)
			must(l.T, c.run(h))
			for n, requests := first, h.proxy.Requests(); n < requests; n += step {
				rewind()
				h.notices = nil
				l.Logf("%s, request %d", c.name, n)
				try(h, n, c.run)
				h.proxy.Inject(nil)
				must(l.T, h.compare(after...))
				if segments, runs := l.server.Keys(".seg"), l.server.Keys(".run"); len(segments) != c.segments || len(runs) != c.runs {
					l.Fatalf("it has left %q and %q", segments, runs)
				}
			}
		})
	}
}

func TestAFaultAtAnyRequestCostsOnlyTime(t *testing.T) {
	for name, fault := range buckettest.Faults {
		t.Run(name, func(t *testing.T) {
			atEachRequest(t, func(h *host, n int, command func(*host) error) {
				h.proxy.Inject(at(n, fault))
				err := command(h)
				if err != nil && n < 2 && (name == "404 of a proxy" || name == "page of a proxy") { // it may be a wrong address
					wantText(h.T, err, "does not serve S3")
					err = command(h)
				}
				must(h.T, err)
			})
		})
	}
}

func TestAnOutageOfFiveMinutesCostsOnlyTime(t *testing.T) {
	atEachRequest(t, func(h *host, n int, command func(*host) error) {
		fault := []buckettest.Fault{buckettest.Freeze, buckettest.Reset}[n%2]
		h.proxy.Inject(buckettest.Outage(n, 5*time.Minute, fault))
		began := time.Now()
		must(h.T, command(h))
		if time.Since(began) > time.Minute { // else only the release of the lock was left
			wantText(h.T, h.notices, "waiting up to 6m0s for s3.test")
		}
	})
}

func TestAfterALongerOutageTheNextCommandContinues(t *testing.T) {
	atEachRequest(t, func(h *host, n int, command func(*host) error) {
		h.proxy.Inject(buckettest.Outage(n, time.Hour, buckettest.Freeze))
		err := command(h)
		if err == nil { // only the release of the lock was left
			return
		}
		if errors.Is(err, backup.ErrDamaged) {
			h.Fatal(err)
		}
		wantText(h.T, err, "s3.test has failed for 6m0s")
		h.proxy.Inject(nil)
		must(h.T, command(h))
	})
}

// A Writer takes a segment that it cannot read for a damaged one, and stores it again.
func TestNothingIsWrittenAfterAFailedRead(t *testing.T) {
	inLab(t, func(l *lab) {
		h := l.newHost()
		must(l.T, h.backUp(before...))
		err := h.with(func(fs *FS) error {
			s, err := backup.Create(fs, place)
			must(l.T, err)
			defer s.Close()
			w, err := s.NewWriter(1, before[0].prefix(0))
			must(l.T, err)
			h.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
				if r.Method == http.MethodGet {
					return buckettest.Reset
				}
				return nil
			})
			_, _ = w.Write(before[0].bytes)
			_, err = w.Close()
			return err
		})
		wantText(l.T, err, "has failed for")
		if segments := l.server.Keys(".seg"); len(segments) != 2 {
			l.Fatal(segments)
		}
	})
}

func TestNoRunNamesASegmentThatHasVanished(t *testing.T) {
	inLab(t, func(l *lab) {
		h := l.newHost()
		must(l.T, h.backUp(before...))
		h.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
			if old := l.server.Keys("volumes/1/00000-000000000000-"); len(old) > 0 && len(l.server.Keys("volumes/3/")) > 0 {
				l.server.Put(old[0], nil)
			}
			return nil
		})
		wantText(l.T, h.backUp(after...), "has vanished")
		if runs := l.server.Keys(".run"); len(runs) != 1 {
			l.Fatal(runs)
		}
		if err := h.check(); !errors.Is(err, backup.ErrDamaged) {
			l.Fatalf("the check has overlooked the loss: %v", err)
		}
	})
}

func TestAReaderThatPausesIsToldOfNoOutage(t *testing.T) {
	inLab(t, func(l *lab) {
		const size = 2 << 20
		h := l.newHost()
		l.server.Put(h.opts.Prefix+"/large", make([]byte, size))
		must(l.T, h.with(func(fs *FS) error {
			f, err := fs.OpenFile(place+"/large", os.O_RDONLY)
			must(l.T, err)
			_, err = f.ReadAt(make([]byte, 1), 0)
			must(l.T, err)
			time.Sleep(3 * s3client.StallLimit)
			_, err = f.ReadAt(make([]byte, size), 0)
			return err
		}))
		if len(h.notices) > 0 {
			l.Error(h.notices)
		}
	})
}
