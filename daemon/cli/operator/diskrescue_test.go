package operator

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
)

func TestRescuedShardsGoToNoDiskThatIsToBuildOthers(t *testing.T) {
	t.Parallel()
	disks := []cluster.HostDisk{{Node: "same"}, {Node: "other"}, {Node: "free"}}
	e := volume.Entry{Joining: []volume.Holder{{Node: "same", Copy: 1}, {Node: "other", Copy: 2}},
		Coding: &volume.Coding{Data: 4, Parity: 2, Parts: []volume.Part{{Copy: 1, Shards: 0b001100}, {Copy: 2, Shards: 0b110000}}}}
	c := cluster.FormerCopy{Copy: 9, Shards: volume.Shards{Data: 4, Parity: 2, Here: 0b001100}}
	if got := disksThatKeep(c, e, disks); !slices.Equal(got, []cluster.HostDisk{disks[0], disks[2]}) {
		t.Errorf("the shards may go to %+v", got)
	}
	e.Coding = nil
	if got := disksThatKeep(c, e, disks); len(got) != len(disks) {
		t.Errorf("without a coding they may go to %+v", got)
	}
}

func TestARescueTakesTheOtherShardsOfItsVolumesToo(t *testing.T) {
	t.Parallel()
	needed := []cluster.FormerCopy{{Path: "/b", Volume: 1}, {Path: "/a", Volume: 1}, {Path: "/b", Volume: 2}}
	if got := copiesToTake(needed, "/a"); !slices.Equal(got, needed[:2]) {
		t.Errorf("it takes %+v", got)
	}
}

func TestOnlyOneRescueRunsAtATime(t *testing.T) {
	t.Parallel()
	var m clitest.Master
	want := func(text string) {
		if _, _, err := clitest.RunCommand(t, newDiskRescueCommand(), "-m", m.Addr, "/old"); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the rescue ends with %v, want %q", err, text)
		}
	}
	var isAsked atomic.Bool
	master := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isAsked.Swap(true) { // the first rescue waits for this view
			want("another weedd disk rescue is running")
		}
		_, _ = w.Write([]byte("{}"))
	}))
	m.Addr = master.Listener.Addr().String()
	master.Start()
	defer master.Close()
	startSupervisor(t, &m, func(diskset.Request) diskset.Answer {
		return diskset.Answer{Set: m.Addr, Disks: []cluster.HostDisk{{Path: "/old", State: cluster.DiskReplaced}}}
	})
	want("is not known to have data")
	want("weedd s3 salvage --from /old/weedd-node/volumes")
}

func TestARescueDoesNotDismissADiskThatItHasNotRead(t *testing.T) {
	t.Parallel()
	disks := []cluster.HostDisk{{Path: "/closed", State: cluster.DiskFailing, Why: "permission denied"}}
	for path, want := range map[string]string{"/closed": "permission denied", "/elsewhere": "mount the disk at a free path"} {
		if err := checkExamined(disks, path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
