package bucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket/buckettest"
	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/base/vnet/faultnet"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

const place = "s3+http://s3.test/backups/a b+c"

// With the small heap of these tests, garbage collections would take half of their time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(1000)
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %v, want %q", got, want)
	}
}

// lab is a server on a network in memory.
type lab struct {
	*testing.T
	server  *buckettest.Server
	network *faultnet.Network
	hosts   byte
}

func inLab(t *testing.T, test func(l *lab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(&lab{T: t, server: &buckettest.Server{Page: 3}, network: faultnet.New(1)})
	})
}

// host runs backups, through a proxy of its own.
type host struct {
	*lab
	opts  Options
	disk  *faultfs.FS
	proxy *buckettest.Proxy

	mu      sync.Mutex
	notices []string
}

func (l *lab) newHost() *host {
	l.hosts++
	h := &host{lab: l, disk: faultfs.New(1), proxy: &buckettest.Proxy{Server: l.server}}
	h.disk.SetSize(1 << 30) // which gives it the name of a device
	machine := l.network.Host(netip.AddrFrom4([4]byte{10, 0, 0, l.hosts}))
	address := machine.IP().String() + ":80"
	listener, err := machine.Listen(address, net.KeepAliveConfig{})
	must(l.T, err)
	server := &http.Server{Handler: h.proxy}
	go server.Serve(listener)
	l.Cleanup(func() { _ = server.Close() })
	h.opts = Options{
		Name: place, Endpoint: "http://s3.test", Bucket: buckettest.Bucket, Prefix: "a b+c", Spool: "/spool",
		AccessKey: buckettest.Writer, SecretKey: buckettest.Secret,
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return machine.DialContext(ctx, network, address)
		},
		Notice: func(line string) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.notices = append(h.notices, line)
		},
	}
	return h
}

// with runs one command.
func (h *host) with(do func(*FS) error) error {
	h.opts.Local = h.disk
	fs, err := Open(h.Context(), h.opts)
	if err != nil {
		return err
	}
	defer fs.Close()
	return do(fs)
}

// testLog is the log of a volume.
type testLog struct {
	id    volume.ID
	bytes []byte
}

// logOf returns a log with files of 100 bytes. One with fewer files is its prefix.
func logOf(id volume.ID, files int) testLog {
	super := format.SuperBlock{Version: needle.V3}.Encode()
	l := testLog{id, super[:]}
	for i := range files {
		l.bytes, _ = needle.Append(l.bytes, &needle.Needle{Key: volume.Key(i + 1), AppendedAt: uint64(i + 1), Data: fmt.Appendf(nil, "%100d", i)})
	}
	return l
}

func (l testLog) prefix(end int64) volume.LogPrefix {
	return volume.LogPrefix{End: end, Sum: needle.Checksum(l.bytes[:end])}
}

func (l testLog) volume() backup.Volume {
	return backup.Volume{ID: l.id, Log: l.prefix(int64(len(l.bytes)))}
}

// save stores what the backup lacks of a log.
func (l testLog) save(s *backup.Session) error {
	segments, err := s.Segments(l.id)
	if err != nil {
		return err
	}
	var from volume.LogPrefix
	for _, p := range segments.Candidates(l.volume().Log) {
		if p.End > from.End && p.End <= int64(len(l.bytes)) && p == l.prefix(p.End) {
			from = p
		}
	}
	w, err := s.NewWriter(l.id, from)
	if err != nil {
		return err
	}
	_, _ = w.Write(l.bytes[from.End:]) // Close has the error
	_, err = w.Close()
	return err
}

func (h *host) backUp(logs ...testLog) error {
	return h.with(func(fs *FS) (err error) {
		s, err := backup.Create(fs, place)
		if err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, s.Close()) }()
		sum, err := s.AddMetadata(h.Context(), func(w io.Writer) error {
			_, err := fmt.Fprintln(w, "volumes", len(logs))
			return err
		})
		if err != nil {
			return err
		}
		w, err := s.BeginRun(&backup.Metadata{Sum: sum})
		if err != nil {
			return err
		}
		defer w.Abort()
		for _, l := range logs {
			if err := cmp.Or(l.save(s), w.Add(l.volume())); err != nil {
				return err
			}
		}
		_, err = w.Commit(backup.Run{Began: time.Now()})
		return err
	})
}

func (h *host) read(do func(*backup.Dir) error) error {
	return h.with(func(fs *FS) error {
		d, err := backup.Open(fs, place)
		if err != nil {
			return err
		}
		return do(d)
	})
}

// prune keeps only the newest run.
func (h *host) prune() error {
	return h.read(func(d *backup.Dir) error {
		s, err := d.Lock()
		if err != nil {
			return err
		}
		_, err = s.Prune(h.Context(), backup.Retention{Last: 1})
		return cmp.Or(err, s.Close())
	})
}

// check returns ErrDamaged if it finds any damage.
func (h *host) check() error {
	return h.read(func(d *backup.Dir) error {
		report, err := d.Check(h.Context(), nil)
		if report.Damaged > 0 {
			return fmt.Errorf("%w: %+v", backup.ErrDamaged, report)
		}
		return err
	})
}

// compare returns ErrDamaged unless the newest run has these logs.
func (h *host) compare(logs ...testLog) error {
	return h.read(func(d *backup.Dir) error {
		run, err := d.NewestRun()
		if err != nil {
			return err
		}
		var got []testLog
		for v, err := range d.Volumes(run) {
			if err != nil {
				return err
			}
			log, err := d.OpenLog(v)
			if err != nil {
				return err
			}
			defer log.Close()
			var b bytes.Buffer
			if err := log.CopyTo(h.Context(), &b, 0, v.Log.End); err != nil {
				return err
			}
			got = append(got, testLog{v.ID, b.Bytes()})
		}
		if !slices.EqualFunc(got, logs, func(a, b testLog) bool { return a.id == b.id && bytes.Equal(a.bytes, b.bytes) }) {
			return errors.Join(backup.ErrDamaged, errors.New("the logs differ"))
		}
		return nil
	})
}

// at returns a choice for Inject that gives a fault to the request n.
func at(n int, fault buckettest.Fault) func(int, *http.Request) buckettest.Fault {
	return func(i int, _ *http.Request) buckettest.Fault {
		if i == n {
			return fault
		}
		return nil
	}
}

func denied(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
	http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
}
