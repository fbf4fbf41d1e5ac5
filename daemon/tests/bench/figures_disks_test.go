//go:build e2e

package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"weedd/volume/base/pace"
	"weedd/volume/base/testkit"
)

var (
	disksMetadata = flag.Int("disks-metadata", 12_000, "objects with 3 KiB of headers each, with which BenchmarkDisks fills the caches of the metadata")
	disksIdle     = flag.Duration("disks-idle", 10*time.Second, "how long it watches the idle host, after as long a rest")
)

// BenchmarkDisks measures one host with several disks, beside the MinIO that E2E_MINIO names. It needs root, for loop devices.
func BenchmarkDisks(b *testing.B) {
	requireOwnNetwork(b)
	must(b, sh(nil, "ip link set lo up"))
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM) // so that the data is removed
	defer stop()
	programs := diskPrograms(b)
	b.Run("speed", func(b *testing.B) { compareOnDisks(ctx, b, programs) })
	b.Run("syncs", func(b *testing.B) { countSyncsOnDisks(ctx, b, programs[0]) })
	b.Run("memory", func(b *testing.B) { weighTwelveDisks(ctx, b, programs[0]) })
	b.Run("limited", func(b *testing.B) { weighTwelveDisks(ctx, b, programs[0], "GOMEMLIMIT=600MiB") })
}

// program takes the command line of MinIO.
type program struct{ name, path string }

// diskPrograms returns weedd, and after it those of the others that are named.
func diskPrograms(b *testing.B) []program {
	programs := []program{{"weedd", weeddProgram(b)}, {"MinIO", os.Getenv("E2E_MINIO")}, {"old", *figuresOld}}
	return slices.DeleteFunc(programs, func(p program) bool { return p.path == "" })
}

// disks are ext4 on loop devices, at dir/disk1 and so on.
type disks struct {
	dir    string
	count  int
	stores int      // so far
	env    []string // for each of them
}

// mountDisks mounts new disks until the benchmark ends. Their images bypass the page cache, which would have each byte twice.
func mountDisks(b *testing.B, count int) *disks { return mountDisksOf(b, count, "8G", "") }

// mountDisksOf is mountDisks with a size, and with options for mkfs.ext4.
func mountDisksOf(b *testing.B, count int, size, options string) *disks {
	d := &disks{dir: scratchDir(b, *keptDir), count: count}
	for i := range count {
		path := filepath.Join(d.dir, fmt.Sprint("disk", i+1))
		must(b, sh(nil, `mkdir "$1"; truncate --size "$2" "$1.img"; mkfs.ext4 -q $3 -E lazy_itable_init=0,lazy_journal_init=0 "$1.img"; mount -o loop "$1.img" "$1"`, path, size, options))
		b.Cleanup(func() { must(b, sh(nil, `umount --lazy "$1"`, path)) }) // killed processes may not be gone yet
		must(b, sh(nil, `losetup --direct-io=on "$(findmnt --noheadings --output SOURCE "$1")"`, path))
	}
	return d
}

// start starts a store with its defaults, in a directory of its own on each disk.
func (d *disks) start(ctx context.Context, b *testing.B, with program) *store {
	d.stores++
	must(b, sh(nil, `for disk in "$1"/disk*/; do mkdir "$disk$2"; done`, d.dir, strconv.Itoa(d.stores)))
	return d.startAt(ctx, b, with, fmt.Sprintf("%s/disk{1...%d}/%d", d.dir, d.count, d.stores))
}

func (d *disks) startAll(ctx context.Context, b *testing.B, programs []program) (stores []*store) {
	for _, with := range programs {
		stores = append(stores, d.start(ctx, b, with))
	}
	return stores
}

func (d *disks) startAt(ctx context.Context, b *testing.B, with program, paths string) *store {
	p, host := new(process), fmt.Sprint("127.0.0.", d.stores)
	p.Dir, p.S3, p.LogFile = d.dir, fmt.Sprint(host, ":", 9000+d.stores), filepath.Join(d.dir, fmt.Sprint("log", d.stores))
	p.Command = []string{with.path, "server", "--address", p.S3, paths}
	p.Master = fmt.Sprint(host, ":", 9100+d.stores)
	p.Env = []string{
		"MINIO_ROOT_USER=" + s3Signer.AccessKey, "MINIO_ROOT_PASSWORD=" + s3Signer.Secret, "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
		"WEEDD_ADDRESS=" + host, "WEEDD_MASTER_HTTP=" + p.Master, "TMPDIR=" + d.dir, "HOME=" + d.dir,
	}
	p.Env = append(p.Env, d.env...)
	p.Start(b)
	c := cluster{p}
	must(b, c.createBucket(ctx))
	return &store{name: with.name, dir: d.dir, nodes: c, floating: c, all: c, stored: map[int]int64{}}
}

// compareOnDisks prints the figures that one address has, for stores that share four disks. Requests with a connection each
// also go to a store on one of these disks, which has no supervisor.
func compareOnDisks(ctx context.Context, b *testing.B, programs []program) {
	selected, err := regexp.Compile(*figuresRows)
	must(b, err)
	d := mountDisks(b, 4)
	stores := d.startAll(ctx, b, programs)
	for _, f := range figures {
		if selected.MatchString(f.String()) && f.method != list && !f.allNodes && !f.gigabit {
			f.print(stores, f.measure(ctx, b, stores))
		}
	}
	for _, s := range stores {
		must(b, s.nodes.checkListing(ctx, int(s.stored[s3Small])))
	}
	if f := (figure{method: http.MethodGet, size: s3Small, clients: 48, reconnects: true}); selected.MatchString(f.String()) {
		d.stores++
		stores = append(stores, d.startAt(ctx, b, program{"weedd, one disk", programs[0].path}, filepath.Join(d.dir, "disk1", "alone")))
		f.print(stores, f.measure(ctx, b, stores))
	}
}

// countSyncsOnDisks prints the syncs of one small PUT, as BenchmarkSyncs counts them. That way cannot count MinIO's,
// which are writes to files with O_DSYNC.
func countSyncsOnDisks(ctx context.Context, b *testing.B, weedd program) {
	if _, err := exec.LookPath("strace"); err != nil {
		b.Skip(err)
	}
	d := mountDisks(b, 4)
	measure := func(delay time.Duration) (latency, syncs float64) {
		with := program{weedd.name, withSlowSyncs(b, weedd.path, delay)}
		count := func() int {
			trace, err := os.ReadFile(with.path + syncsTrace)
			must(b, err)
			return bytes.Count(trace, []byte("sync("))
		}
		p := d.start(ctx, b, with).nodes[0]
		defer p.Kill()
		var latencies, counts []float64
		for i := range 21 {
			began, before := time.Now(), count()
			must(b, objectRequest(http.MethodPut, smallBody)(p, i))
			latencies = append(latencies, float64(time.Since(began)))
			pace.Sleep(ctx, 2*delay) // for the syncs that it has not waited for
			counts = append(counts, float64(count()-before))
		}
		return median(latencies), median(counts)
	}
	fast, _ := measure(time.Microsecond)
	slow, all := measure(syncDelay)
	fmt.Printf("\nsyncs of a PUT of 4 KiB: %.1f in a row, %.0f in all\n", (slow-fast)/float64(syncDelay), all)
}

// weighTwelveDisks prints the memory of all processes after each of several loads, and what the idle host does.
func weighTwelveDisks(ctx context.Context, b *testing.B, weedd program, env ...string) {
	d := mountDisks(b, 12)
	d.env = env
	s := d.start(ctx, b, weedd)
	p := s.nodes[0]
	weigh := func(when string) {
		fmt.Printf("  %-44s %4d MiB, of which %d are the program's file\n", when, sumOfMembers(b, p, "smaps_rollup", "Pss")>>10, sumOfMembers(b, p, "smaps_rollup", "Pss_File")>>10)
	}
	fmt.Printf("\ntwelve disks, as the sum of PSS %s\n", strings.Join(env, " "))
	weigh("after the start")

	uploads := s.nodes.putLane(keysPrefix, s3Small)
	plainHead, header := uploads.head, "Content-Disposition: "+strings.Repeat("x", 3<<10)
	uploads.head = func(buf []byte, i int64) []byte { return withHeader(plainHead(buf, i), header) }
	reads := s.nodes.readLane(http.MethodGet, keysPrefix, *disksMetadata, s3Small)
	sendEach(ctx, b, p, uploads)
	weigh(fmt.Sprintf("after %d small uploads", *disksMetadata))
	sendEach(ctx, b, p, reads)
	weigh("after as many downloads")
	s.work(ctx, b, figure{method: http.MethodPut, size: s3Large, clients: 12}, 3**figuresTurn)
	weigh("after uploads of 4 MiB, 12 at once")

	pace.Sleep(ctx, *disksIdle) // the nodes finish their own work
	must(b, sh(nil, `sync --file-system "$1"/disk*/`, d.dir))
	cpuBefore, err := p.CPU()
	must(b, err)
	wakeups := func() int64 { return sumOfMembers(b, p, "task/*/status", "voluntary_ctxt_switches") }
	wakeupsBefore, requestsBefore := wakeups(), d.requests(b)
	pace.Sleep(ctx, *disksIdle)
	cpu, err := p.CPU()
	must(b, err)
	fmt.Printf("  idle for %v: %.1f %% of a core, %.0f wakeups a second, %d requests to the disks\n", *disksIdle,
		100*float64(cpu-cpuBefore)/float64(*disksIdle), float64(wakeups()-wakeupsBefore)/disksIdle.Seconds(), d.requests(b)-requestsBefore)
	weigh("after that")
	must(b, testkit.Stop(&p.Process))
}

// sendEach sends a request for each of the names, from 48 clients. After an error it repeats the last few.
func sendEach(ctx context.Context, b *testing.B, p *process, l *lane) {
	const step = 1000
	for first := 0; first < *disksMetadata; first += step {
		must(b, p.retry(ctx, func(ctx context.Context) error {
			l.count.Store(int64(first))
			l.limit, l.finite = int64(min(first+step, *disksMetadata)), true
			_, err := drive(ctx, []*lane{l}, 48, http.StatusOK, startLimit, 0)
			return err
		}))
	}
}

// requests returns how many reads and writes the disks have got.
func (d *disks) requests(b *testing.B) (sum int64) {
	const reads, writes = 0, 4
	for i := range d.count {
		stat := d.stat(b, i)
		sum += stat[reads] + stat[writes]
	}
	return sum
}

// stat returns the counters of a disk, which the kernel's Documentation/block/stat.rst lists.
func (d *disks) stat(b *testing.B, i int) (counters []int64) {
	info, err := os.Stat(filepath.Join(d.dir, fmt.Sprint("disk", i+1)))
	must(b, err)
	device := info.Sys().(*syscall.Stat_t).Dev
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	must(b, err)
	for field := range strings.FieldsSeq(string(text)) {
		n, err := strconv.ParseInt(field, 10, 64)
		must(b, err)
		counters = append(counters, n)
	}
	return counters
}

// sumOfMembers adds up the lines "name: number" in the files of /proc/PID that match a pattern, for all processes of a server.
func sumOfMembers(b *testing.B, p *process, pattern, name string) (sum int64) {
	pids, err := p.Members()
	must(b, err)
	for _, pid := range pids {
		files, err := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern))
		must(b, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(b, err)
			var n int64
			_, value, _ := strings.Cut(string(text), "\n"+name+":")
			_, err = fmt.Sscan(value, &n)
			must(b, err)
			sum += n
		}
	}
	return sum
}

// withHeader adds a line to the head of a request.
func withHeader(head []byte, line string) []byte {
	return append(append(head[:len(head)-len("\r\n")], line...), "\r\n\r\n"...)
}
