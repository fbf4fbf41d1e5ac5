//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

const (
	yearFill     = 0.70 // the repository's share of what the new store takes
	weeklyChange = 0.07 // the share of the files that are replaced in a week
	leftUnused   = 0.05 // the share of the repository that a prune leaves although no backup needs it
	yearFileSize = 8 << 20
	yearClients  = 8 // that fill the store
)

// TestYear has restic back up to a host with small disks in memory, and prune, once for each week.
// E2E_WEEKS, E2E_DISKS and E2E_DISK_MIB change its size. The trash lasts about one of its weeks, or E2E_TRASH_FOR.
func TestYear(t *testing.T) {
	if exec.Command("env", "PATH="+clientsPath(), "restic", "version").Run() != nil {
		notChecked(t, "a year of backups: restic is not installed; E2E_S3_CLIENTS may name the directory of programs")
	}
	inNamespaces(t, func() { year(t) })
}

func year(t *testing.T) {
	var whenNew fullStore
	if !t.Run("a new store", func(t *testing.T) { whenNew = startYearHost(t).fillAndMeasure() }) {
		return
	}
	h := startYearHost(t)
	r := newRepository(h, int64(yearFill*float64(whenNew.bytes)))
	weeks := numbersIn(t, "E2E_WEEKS", "52")[0]
	for week := range weeks {
		began := time.Now()
		if week == weeks/4 {
			h.reboot()
		}
		if week == weeks/2 {
			h.withDeadDisk(h.disk(2), r.passWeek)
		} else {
			r.passWeek()
		}
		if week == weeks*3/4 {
			h.remove(h.fillToRefusal(yearClients))
		}
		t.Logf("week %d took %.0f s, and left %d MiB in %d volumes", week+1, time.Since(began).Seconds(), h.objectBytes()>>20, h.volumes())
	}
	whenOld := h.fillAndMeasure()
	r.restic("check", "--read-data") // the full store takes its lock
	if whenOld.bytes < whenNew.bytes*95/100 {
		t.Error("the store takes less than 95 % of what it took when new")
	}
	// Each of the two fills adds small volumes (limit 21).
	if whenOld.volumes > whenNew.volumes*2 || whenOld.descriptors > whenNew.descriptors*2 || whenOld.memory > whenNew.memory*2 {
		t.Error("volumes, descriptors or memory have piled up")
	}
}

// startYearHost starts a host whose waits of hours are as much shorter as its weeks.
func startYearHost(t *testing.T) sizedHost {
	size := fmt.Sprintf("size=%dm", numbersIn(t, "E2E_DISK_MIB", "768")[0])
	h := newSizedHost(t, numbersIn(t, "E2E_DISKS", "6")[0], func(path string) { mustRun(t, "mount", "-t", "tmpfs", "-o", size, "disk", path) })
	h.env = append(h.env, "WEEDD_MASTER_CODE_AFTER=1s", "WEEDD_S3_GARBAGE_AFTER=1s", "WEEDD_S3_TRASH_FOR="+cmp.Or(os.Getenv("E2E_TRASH_FOR"), "10s"))
	h.startWhole()
	return h
}

func (h sizedHost) reboot() {
	h.kill()
	h.diskHost.startWhole()
}

// withDeadDisk calls f while a disk is gone, and then replaces the disk.
func (h sizedHost) withDeadDisk(path string, f func()) {
	h.logs.Expect(warnings.HostDiskLost...)
	mustRun(h.t, "umount", "--lazy", path)
	h.awaitState(path, cluster.DiskMissing)
	f()
	h.mountBlank(path)
	h.weedd("disk", "replace", path)
	h.awaitWhole()
}

// remove deletes objects, and waits until the status no longer says that uploads are refused.
func (h sizedHost) remove(keys fillers) {
	client := h.sdk()
	for _, key := range keys {
		must(client.DeleteObject(h.t.Context(), &s3.DeleteObjectInput{Bucket: new("ledger"), Key: &key}))(h.t)
	}
	testkit.AwaitWithin(h.t, wholeWithin, "the store takes uploads again", func() error {
		v, err := view(h.t.Context(), h.node)
		if v.RefusesUploads() {
			return fmt.Errorf("%+v", v.Problems)
		}
		return err
	})
}

func (h sizedHost) objectBytes() (sum int64) {
	pages := s3.NewListObjectsV2Paginator(h.sdk(), &s3.ListObjectsV2Input{Bucket: new("ledger")})
	for pages.HasMorePages() {
		for _, object := range must(pages.NextPage(h.t.Context()))(h.t).Contents {
			sum += *object.Size
		}
	}
	return sum
}

func (h sizedHost) volumes() int { return len(must(view(h.t.Context(), h.node))(h.t).Volumes) }

// fullStore is what a host has at its first refusal.
type fullStore struct {
	bytes       int64 // of objects
	volumes     int
	descriptors int // of all its processes
	memory      int // bytes, likewise
}

func (h sizedHost) fillAndMeasure() fullStore {
	h.fillToRefusal(yearClients)
	full := fullStore{bytes: h.objectBytes(), volumes: h.volumes()}
	for _, pid := range must(h.Members())(h.t) {
		var pages, resident int
		must(fmt.Sscan(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)))(h.t)), &pages, &resident))(h.t)
		full.memory += resident * os.Getpagesize()
		full.descriptors += len(must(os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid)))(h.t))
	}
	h.t.Logf("full with %d MiB in %d volumes, %d descriptors and %d MiB of memory", full.bytes>>20, full.volumes, full.descriptors, full.memory>>20)
	h.logUseOfDisks()
	return full
}

// logUseOfDisks says where the bytes are that objects do not take.
func (h sizedHost) logUseOfDisks() {
	v := must(view(h.t.Context(), h.node))(h.t)
	var all cluster.Sum
	for _, vol := range v.Volumes {
		all.Add(vol.Sum())
	}
	h.t.Logf("the volumes have %d MiB, %d of them garbage, and take %d MiB", all.Size>>20, all.Garbage>>20, all.Physical>>20)
	for _, n := range v.Nodes {
		for _, d := range n.Disks {
			inVolumes, _ := exec.Command("du", "-sm", d.Dir).Output()
			h.t.Logf("%d MiB used, %d free, %d of them kept for compactions; MiB in volumes: %s", (d.AllB-d.FreeB)>>20, d.FreeB>>20, d.KeptB>>20, inVolumes)
		}
	}
}

// A repository has restic's backups of a directory with random files.
type repository struct {
	t     *testing.T
	ctx   context.Context // ends when an upload is refused
	env   []string
	dir   string
	files int
}

// newRepository makes the first backup. With the two that each prune keeps, the repository has about so many bytes.
// restic would repeat a refused upload, so it goes through a proxy that notices one.
func newRepository(h sizedHost, size int64) *repository {
	t := h.t
	ctx, refuse := context.WithCancelCause(t.Context())
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.addr + ":9000"})
	proxy.ModifyResponse = func(response *http.Response) error {
		if response.StatusCode == http.StatusInsufficientStorage {
			refuse(fmt.Errorf("%s was refused", response.Request.URL.Path))
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	files := int(float64(size) * (1 - leftUnused) / (1 + weeklyChange) / yearFileSize)
	r := &repository{t: t, ctx: ctx, dir: t.TempDir(), files: files, env: []string{
		"PATH=" + clientsPath(), "HOME=" + t.TempDir(), "AWS_ACCESS_KEY_ID=" + diskHostKey, "AWS_SECRET_ACCESS_KEY=" + diskHostSecret,
		"RESTIC_REPOSITORY=s3:" + server.URL + "/ledger/restic", "RESTIC_PASSWORD=of a test", "RESTIC_COMPRESSION=off", "RESTIC_PACK_SIZE=4",
	}}
	r.restic("init")
	r.backUpWithNew(r.files)
	return r
}

func (r *repository) passWeek() {
	r.backUpWithNew(int(weeklyChange * float64(r.files)))
	r.restic("forget", "--keep-last", "2", "--prune")
}

// backUpWithNew gives so many files a new content, and makes a backup.
func (r *repository) backUpWithNew(count int) {
	for _, number := range rand.Perm(r.files)[:count] {
		check(r.t, os.WriteFile(filepath.Join(r.dir, fmt.Sprint(number)), randomBytes(yearFileSize), 0o600))
	}
	r.restic("backup", r.dir)
}

func (r *repository) restic(args ...string) {
	r.t.Helper()
	cmd := exec.CommandContext(r.ctx, "env", append([]string{"restic"}, args...)...) // env searches the PATH of r.env
	cmd.Env = r.env
	out, err := cmd.CombinedOutput()
	if err != nil || r.ctx.Err() != nil {
		r.t.Fatalf("restic %q: %v, %v\n%s", args, err, context.Cause(r.ctx), out)
	}
}
