//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"weedd/cluster"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// loopHost is a diskHost on four loop devices with ext4. Each image lies on a file system of its own, its shelf, so that
// the device can be made to hang.
type loopHost struct {
	diskHost
	load    *ledger
	images  map[string]string // by mount point
	shelves int
}

// The kinds of disk.
const (
	leadersDisk = "the leader's disk"
	mastersDisk = "the disk of another master"
	dataDisk    = "a disk with data alone"
)

// A diskFault makes a disk fail, and returns what ends the fault.
type diskFault struct {
	name   string
	inCI   string // the kind of disk that gets it in every run
	state  cluster.DiskState
	causes func(h *loopHost, path string) (mend func())
}

var diskFaultKinds = []diskFault{
	{"dies", leadersDisk, cluster.DiskDead, func(h *loopHost, path string) func() {
		h.shutDown(path)
		return func() { h.replace(path) }
	}},
	{"turns read-only", dataDisk, cluster.DiskReadOnly, func(h *loopHost, path string) func() {
		h.run("mount", "-o", "remount,abort", path)
		return func() {
			newPatient(h.diskHost).told(path, "unmount it, check it with fsck, and mount it again")
			h.unmount(path)
			h.mount(path)
		}
	}},
	{"is frozen", leadersDisk, cluster.DiskHanging, func(h *loopHost, path string) func() { return h.freeze(path) }},
	{"hangs below its file system", "", cluster.DiskHanging, func(h *loopHost, path string) func() { return h.freeze(filepath.Dir(h.images[path])) }},
	{"has a process that stands still", mastersDisk, cluster.DiskHanging, func(h *loopHost, path string) func() {
		pid := h.workerOf(path)
		_ = syscall.Kill(pid, syscall.SIGSTOP) // the state is awaited
		return func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
	}},
	{"has a process that is killed", "", "", func(h *loopHost, path string) func() {
		if err := syscall.Kill(h.workerOf(path), syscall.SIGKILL); err != nil {
			h.t.Fatal(err)
		}
		return func() {}
	}},
	{"is missing after a power cut", mastersDisk, cluster.DiskMissing, func(h *loopHost, path string) func() {
		h.cutPower(path)
		return func() { h.mount(path) }
	}},
}

// diskFaults gives disks each fault, under a load with Amazon's client. With E2E_ALL_DISK_FAULTS, each kind of disk gets each
// fault, and no request may take more than 5 s. That needs an idle machine.
func diskFaults(t *testing.T, binary string) {
	if !alone() {
		runAlone(t, binary)
		return
	}
	sh(`ip link set lo up; mount --make-rprivate /; [ -w /dev/loop-control ]; command -v mkfs.ext4 fsfreeze; mount --bind "$0" /tmp`, os.Getenv("E2E_ALONE"))
	h := &loopHost{diskHost: newDiskHost(t, binary, 4), images: map[string]string{}}
	h.env = append(h.env, "WEEDD_DISKS_TRIAL=false")
	t.Cleanup(func() { _ = exec.Command("sh", "-c", `umount -l "$0"/disk* "$0"/shelf*`, h.data).Run() })
	for i := 1; i <= 3; i++ {
		h.insertBlank(h.disk(i))
	}
	h.wantRefusal(h.disk(4) + " ")
	h.insertBlank(h.disk(4))
	// A first write through two loop devices may take so long that its disk counts as hanging for a moment.
	h.logs.Expect(slices.Concat(warnings.HostDiskLost, warnings.RaftDiskHangs)...)
	h.startWhole()
	h.load = newLedger(t, h.sdk())

	isAll := os.Getenv("E2E_ALL_DISK_FAULTS") != ""
	judge := func(what string) {
		failures, slowest := h.load.interval()
		t.Logf("%s: %d requests failed, the slowest took %.1f s", what, len(failures), slowest.Seconds())
		if len(failures) > 0 || isAll && slowest > 5*time.Second {
			t.Errorf("%s: the slowest request took %v, and these failed: %v", what, slowest, failures)
		}
	}
	h.freezeUnderOneClient()
	judge(leadersDisk + " is frozen under one client")
	h.load.load()
	for _, f := range diskFaultKinds {
		for _, kind := range []string{leadersDisk, mastersDisk, dataDisk} {
			if isAll || kind == f.inCI {
				h.suffer(f, h.diskOfKind(kind))
				judge(kind + " " + f.name)
			}
		}
	}
	h.load.verify()
	t.Logf("all %d acknowledged objects are intact", len(h.load.stored))
	h.restartBesideFrozenDisk()
}

// suffer causes a fault under the load, and mends it.
func (h *loopHost) suffer(f diskFault, path string) {
	h.load.await(100)
	mend := f.causes(h, path)
	if f.state != "" {
		h.awaitState(path, f.state)
	}
	h.load.await(400)
	mend()
	h.awaitState(path, cluster.DiskWorking)
	h.awaitWhole()
}

// freezeUnderOneClient freezes the leader's disk of a new store. No other volume can take the uploads yet, no
// other request makes the masters notice, and the client keeps its connection.
func (h *loopHost) freezeUnderOneClient() {
	h.load.timed(h.t.Context(), h.load.writeNext)
	path := h.diskOfKind(leadersDisk)
	thaw := h.freeze(path)
	for range 3 {
		h.load.timed(h.t.Context(), h.load.writeNext)
	}
	thaw()
	h.awaitState(path, cluster.DiskWorking)
}

// restartBesideFrozenDisk checks that a process which cannot be ended keeps no port and no other disk.
func (h *loopHost) restartBesideFrozenDisk() {
	path := h.diskOfKind(leadersDisk)
	thaw := h.freeze(path)
	h.awaitState(path, cluster.DiskHanging)
	h.logs.Expect("the process of a disk does not end")
	if err := syscall.Kill(h.Pid(), syscall.SIGTERM); err != nil {
		h.t.Fatal(err)
	}
	testkit.AwaitTrue(h.t, "the supervisor exits", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", h.Pid()))
		return err != nil || strings.Contains(string(stat), ") Z ")
	})
	next := diskHost{new(*h.node)} // the first has not ended for the test, since the stuck process has its log open
	next.Process = testkit.Process{}
	next.start()
	awaitReady(h.t, next.node)
	if err := h.load.writeNext(h.t.Context()); err != nil {
		h.t.Error(err)
	}
	thaw()
	next.awaitWhole()
	h.load.verify()
}

// wantRefusal expects that no store begins, and that nothing is written.
func (h *loopHost) wantRefusal(text string) {
	cmd := exec.Command(h.binary, "run", "--config", h.config)
	cmd.Env = append(os.Environ(), h.env...)
	out, _ := cmd.CombinedOutput()
	written, _ := filepath.Glob(h.data + "/disk*/weedd*")
	if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), text) || len(written) > 0 {
		h.t.Fatalf("exit code %d, written %v, want %q in:\n%s", cmd.ProcessState.ExitCode(), written, text, out)
	}
}

func (h *loopHost) diskOfKind(kind string) string {
	leader := must(view(h.t.Context(), h.node))(h.t).S3.Leader
	for _, d := range h.list().Disks {
		if d.IsMember() && (kind == leadersDisk) == (d.Node == leader) && (kind == dataDisk) == !d.Master {
			return d.Path
		}
	}
	h.t.Fatalf("%s is not found", kind)
	return ""
}

func (h *loopHost) workerOf(path string) int {
	for _, pid := range must(h.Members())(h.t) {
		if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); strings.HasSuffix(string(line), "\x00"+path+"\x00") {
			return pid
		}
	}
	h.t.Fatalf("%s has no process", path)
	return 0
}

func (h *loopHost) run(command ...string) {
	h.t.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		h.t.Fatalf("%q: %v: %s", command, err, out)
	}
}

func (h *loopHost) insertBlank(path string) {
	h.shelves++
	shelf := filepath.Join(h.data, fmt.Sprint("shelf", h.shelves))
	mkdir(h.t, shelf)
	h.images[path] = shelf + "/image"
	const format = `truncate -s "$1" "$0" && mkfs.ext4 -q -E lazy_journal_init,nodiscard "$0"`
	h.run("sh", "-c", format, shelf+".image", "3G")
	h.run("mount", "-o", "loop,noinit_itable", shelf+".image", shelf)
	h.run("sh", "-c", format, h.images[path], "2G")
	h.mount(path)
}

func (h *loopHost) mount(path string) {
	h.run("mount", "-o", "loop,noinit_itable", h.images[path], path)
}

// unmount fails if weedd keeps the mount busy.
func (h *loopHost) unmount(path string) {
	testkit.Await(h.t, path+" can be unmounted", func() error { return unix.Unmount(path, 0) })
}

// replace follows the status.
func (h *loopHost) replace(path string) {
	p := newPatient(h.diskHost)
	advice := p.told(path, "unmount it, and mount a blank disk there")
	h.unmount(path)
	h.insertBlank(path)
	p.run(advice.Command)
}

// shutDown makes a file system fail each access, and lose what was not synced.
func (h *loopHost) shutDown(path string) {
	const shutDown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	dir := must(os.Open(path))(h.t)
	defer dir.Close()
	if err := unix.IoctlSetPointerInt(int(dir.Fd()), shutDown, withoutFlush); err != nil {
		h.t.Fatal(err)
	}
}

// freeze makes each write to a file system wait. It is thawed even if the test is killed, since nothing could end those who wait.
func (h *loopHost) freeze(path string) (thaw func()) {
	keeper := exec.Command("sh", "-c", `read -r _; fsfreeze -u "$0"`, path)
	keeper.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	hold := must(keeper.StdinPipe())(h.t)
	if err := keeper.Start(); err != nil {
		h.t.Fatal(err)
	}
	thaw = func() { _, _ = hold.Close(), keeper.Wait() }
	h.t.Cleanup(thaw)
	h.run("fsfreeze", "-f", path)
	return thaw
}

// cutPower stops everything at once, in the middle of the load. Then it starts the host without one disk.
func (h *loopHost) cutPower(missing string) {
	if err := h.Signal(syscall.SIGSTOP); err != nil {
		h.t.Fatal(err)
	}
	for path := range h.images {
		h.shutDown(path)
	}
	h.kill()
	h.load.end()
	for path := range h.images {
		h.unmount(path)
		if path != missing {
			h.mount(path)
		}
	}
	h.start()
	awaitReady(h.t, h.node)
	h.load.interval() // nobody promises an answer without power
	h.load.load()
}
