//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"weedd/daemon/config"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
)

const (
	// promisedDisk is the least size of disks of which a store takes promisedShare of the guide's figure.
	promisedDisk  = 8 << 30
	promisedShare = 0.85
	fillerSize    = 4 << 20
)

// TestFirstCopy fills new stores with default settings in one go. Their disks are sparse images in the temporary directory.
// E2E_DISKS and E2E_CLIENTS are lists of numbers, and E2E_DISK_MIB is the size of each disk.
func TestFirstCopy(t *testing.T) {
	size := int64(numbersIn(t, "E2E_DISK_MIB", "8192")[0]) << 20
	for _, disks := range numbersIn(t, "E2E_DISKS", "4 6") {
		for _, clients := range numbersIn(t, "E2E_CLIENTS", "8 64") {
			t.Run(fmt.Sprintf("%d disks, %d clients", disks, clients), func(t *testing.T) {
				if needed := uint64(size) * uint64(disks); must(vfs.OS{}.Space(os.TempDir()))(t).Free < needed {
					notChecked(t, fmt.Sprintf("a first copy to %d disks: the temporary directory lacks %d MiB", disks, needed>>20))
				}
				inNamespaces(t, func() { firstCopy(t, disks, size, clients) })
			})
		}
	}
}

func firstCopy(t *testing.T, disks int, size int64, clients int) {
	sh(`[ -w /dev/loop-control ]; command -v mkfs.ext4`)
	h := newSizedHost(t, disks, func(path string) {
		mustRun(t, "sh", "-ec", `truncate -s "$1" "$2"; mkfs.ext4 -q -m 0 -E lazy_journal_init,nodiscard "$2"; mount -o loop,noinit_itable "$2" "$0"`,
			path, fmt.Sprint(size), t.TempDir()+"/image")
	})
	h.startWhole()
	usable := must(view(t.Context(), h.node))(t).Space.Usable
	began := time.Now()
	untilRefusal, _ := h.uploadUntilRefusal(clients)
	share := float64(untilRefusal.bytes()) / guideFigure(disks, size)
	t.Logf("the first refusal came after %d MiB and %v, at %.1f %% of the guide's figure", untilRefusal.bytes()>>20, time.Since(began).Round(time.Second), 100*share)
	fitted := untilRefusal.bytes() + h.fillToRefusal(clients).bytes()
	t.Logf("%d MiB have fitted; the empty store had %d MiB of usable space", fitted>>20, usable>>20)
	if size >= promisedDisk && share < promisedShare {
		t.Errorf("the store has taken less than %.0f %% of the guide's figure", 100*promisedShare)
	}
	if math.Abs(float64(usable-fitted)) > 0.05*float64(fitted) {
		t.Error("the usable space was not within 5 % of what has fitted")
	}
}

// guideFigure returns how many bytes the disks hold by DISKS.md.
func guideFigure(disks int, size int64) float64 {
	all := float64(disks) * float64(size)
	if disks >= 8 {
		return all * 3 / 4
	}
	return all * 2 / 3
}

// numbersIn returns the numbers in an environment variable, or else the usual ones.
func numbersIn(t *testing.T, name, usual string) (numbers []int) {
	for word := range strings.FieldsSeq(cmp.Or(strings.TrimSpace(os.Getenv(name)), usual)) {
		number, err := strconv.Atoi(word)
		if err != nil || number < 1 {
			t.Fatalf("%s: %q is no positive number", name, word)
		}
		numbers = append(numbers, number)
	}
	return numbers
}

// inNamespaces runs a test in a process with its own network and mounts, where the program is "weedd".
func inNamespaces(t *testing.T, test func()) {
	if !alone() {
		runAloneFor(t, testkit.Build(t, "weedd/daemon/weedd"), 2*time.Hour)
		return
	}
	sh(`ip link set lo up; mount --make-rprivate /; mount --bind "$0" /tmp`, os.Getenv("E2E_ALONE"))
	test()
}

// A sizedHost is a diskHost with default settings whose disks are file systems of their own, so that it can be filled.
type sizedHost struct {
	diskHost
	mountBlank func(path string)
}

func newSizedHost(t *testing.T, disks int, mountBlank func(path string)) sizedHost {
	h := sizedHost{newDiskHost(t, "weedd", disks), mountBlank}
	h.env = append(h.env, "WEEDD_DISKS_TRIAL=false", fmt.Sprint("WEEDD_MASTER_VOLUME_SIZE_LIMIT=", config.Default().Master.VolumeSizeLimit))
	h.logs.Expect(warnings.CompactionInterrupted...)
	h.logs.Expect("data directory is full")
	t.Cleanup(func() { _ = exec.Command("sh", "-c", `umount -l "$0"/disk*`, h.data).Run() })
	for i := 1; i <= disks; i++ {
		h.mountBlank(h.disk(i))
	}
	return h
}

// startWhole also has a failed test print the status.
func (h sizedHost) startWhole() {
	h.diskHost.startWhole()
	h.t.Cleanup(func() {
		if h.t.Failed() {
			status, _ := exec.Command(h.binary, "status", "--master", h.master()).CombinedOutput()
			h.t.Logf("the status:\n%s", status)
		}
	})
}

// fillers are the keys of objects in the bucket "ledger" that have fillerSize.
type fillers []string

func (f fillers) bytes() int64 { return int64(len(f)) * fillerSize }

// fillToRefusal has clients upload until one gets 507.
func (h sizedHost) fillToRefusal(clients int) (stored fillers) {
	h.t.Helper()
	const maxFruitless = 10
	for fruitless := 0; fruitless < maxFruitless; {
		more, isFull := h.uploadUntilRefusal(clients)
		stored = append(stored, more...)
		if isFull {
			return stored
		}
		if len(more) == 0 {
			fruitless++
		}
	}
	h.t.Fatal("the store neither takes uploads nor says that it is full")
	return nil
}

// uploadUntilRefusal has clients upload without retries, until one gets 507 or is told to slow down. Any other failure ends the test.
func (h sizedHost) uploadUntilRefusal(clients int) (stored fillers, isFull bool) {
	h.t.Helper()
	client := s3.New(h.sdk().Options(), func(o *s3.Options) { o.Retryer = aws.NopRetryer{} })
	content := randomBytes(fillerSize)
	var hasEnded atomic.Bool
	var mu sync.Mutex
	var failures []error
	var uploads sync.WaitGroup
	for range clients {
		uploads.Go(func() {
			for !hasEnded.Load() {
				key := "filler/" + rand.Text()
				_, err := client.PutObject(h.t.Context(), &s3.PutObjectInput{Bucket: new("ledger"), Key: &key, Body: bytes.NewReader(content)})
				mu.Lock()
				if err == nil {
					stored = append(stored, key)
				} else {
					failures = append(failures, err)
					hasEnded.Store(true)
				}
				mu.Unlock()
			}
		})
	}
	uploads.Wait()
	response, ok := errors.AsType[*awshttp.ResponseError](failures[0])
	isFull = ok && response.HTTPStatusCode() == http.StatusInsufficientStorage
	if !isFull && !strings.Contains(failures[0].Error(), "SlowDown") {
		h.t.Fatalf("after %d MiB: %v", stored.bytes()>>20, failures[0])
	}
	h.t.Logf("refused after %d MiB: %v", stored.bytes()>>20, failures[0])
	return stored, isFull
}
